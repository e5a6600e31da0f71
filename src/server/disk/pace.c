/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/pace.h"

#define REST_LONG 15u /* times as long as the work before it */
#define REST_SHORT 1u

uint64_t pace_rest_ns(const struct pace *p, uint64_t now_ns, uint64_t journal_bytes, bool is_awaited)
{
    const bool hurries = is_awaited || p->done_bytes < journal_bytes - p->journal_bytes;
    const uint64_t rest_ns = (hurries ? REST_SHORT : REST_LONG) * (now_ns - p->began_ns);
    return rest_ns < PACE_REST_NS_MAX ? rest_ns : PACE_REST_NS_MAX;
}
