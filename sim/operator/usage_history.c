/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/usage_history.h"

#include "sim/world/world.h"

#define LAST_WRITES_MS 500u

void usage_history_note_grant(struct usage_history *h, uint32_t quota, uint32_t node)
{
    struct quota *q = &h->quotas[quota];
    h->sim->tally->checks[CHECK_GRANTED_ONCE]++;
    if (q->granted_ms > 0)
        oracle_fail(h->sim, node, q->is_budget ? "CREDIT_ONCE" : "LIMIT_ONCE",
                    "it grants quota %u, which n%u granted at %llu ms", quota, q->granted_by,
                    (unsigned long long)q->granted_ms);
    q->granted_ms = sim_now_ms(h->sim);
    q->granted_by = node;
}

void usage_history_note_event(struct usage_history *h, uint32_t event)
{
    if (h->acknowledged_ms[event] == 0) h->acknowledged_ms[event] = sim_now_ms(h->sim);
}

void usage_history_check_sums(const struct usage_history *h, uint32_t node, uint64_t asked_ms, const decimal *sums)
{
    h->sim->tally->checks[CHECK_COMPLETE_SUM]++;
    for (uint32_t event = 0; event < EVENTS_MAX; event++) {
        const bool must_count = h->acknowledged_ms[event] > 0 && h->acknowledged_ms[event] < asked_ms;
        if (sums[event] == DECIMAL_ONE || (sums[event] == 0 && !must_count)) continue;
        oracle_fail(h->sim, node, sums[event] == 0 ? "COMPLETE_SUM" : "EVENT_ONCE",
                    "a complete answer counts event %u, which was acknowledged at %llu ms, %d times", event,
                    (unsigned long long)h->acknowledged_ms[event], (int)(sums[event] / DECIMAL_ONE));
    }
}

void usage_history_note_stop(struct usage_history *h, uint32_t node)
{
    for (struct quota *q = h->quotas; q < h->quotas + h->quotas_count; q++) {
        if (!q->is_budget && q->granted_by == node && q->granted_ms + LAST_WRITES_MS > sim_now_ms(h->sim))
            q->granted_ms = 0;
    }
}

void usage_history_roll_back(struct usage_history *h, uint64_t backup_ms)
{
    for (struct quota *q = h->quotas; q < h->quotas + h->quotas_count; q++) {
        if (q->granted_ms > backup_ms) q->granted_ms = 0;
    }
    for (uint32_t event = 0; event < h->events_count; event++) {
        if (h->acknowledged_ms[event] > backup_ms) h->acknowledged_ms[event] = 0;
    }
}
