/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/retry.h"

#include "os/clock.h"
#include "os/entropy.h"

#define BACKOFF_MS_MIN UINT64_C(250)
#define BACKOFF_MS_MAX 30000
#define REPORT_INTERVAL_MS 300000

bool retry_is_due(const struct retry *r)
{
    return clock_ms() >= r->due_ms;
}

void retry_fail(struct retry *r, const struct output *out, uint32_t choices, const char *task, const char *reason)
{
    const uint64_t now_ms = clock_ms();
    if (r->failures % choices == 0) {
        r->is_quiet = r->failures > 0 && now_ms - r->reported_ms < REPORT_INTERVAL_MS;
        if (!r->is_quiet) r->reported_ms = now_ms;
    }
    if (!r->is_quiet) output_error(out, "cannot %s: %s; retrying", task, reason);
    r->due_ms = now_ms;
    if (++r->failures % choices != 0) return;
    const uint64_t backoff_ms = lesser(BACKOFF_MS_MIN << lesser(r->failures / choices - 1, 16), BACKOFF_MS_MAX);
    r->due_ms += backoff_ms - entropy_u64() % (backoff_ms / 4);
}

void retry_succeed(struct retry *r, const struct output *out, const char *task, uint64_t pause_ms)
{
    if (r->failures > 0) output_error(out, "can %s again", task);
    *r = (struct retry){ .due_ms = clock_ms() + pause_ms };
}
