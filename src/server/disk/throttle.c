/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/throttle.h"

#define SLEEP_LONG 15u /* multiples of the slice's duration */
#define SLEEP_SHORT 1u

uint64_t throttle_sleep_ns(const struct throttle *t, uint64_t now_ns, uint64_t journal_bytes, bool is_awaited)
{
    const bool hurries = is_awaited || t->done_bytes < journal_bytes - t->journal_bytes;
    const uint64_t sleep_ns = (hurries ? SLEEP_SHORT : SLEEP_LONG) * (now_ns - t->began_ns);
    return sleep_ns < THROTTLE_SLEEP_NS_MAX ? sleep_ns : THROTTLE_SLEEP_NS_MAX;
}
