/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/shared.h"

#include "base/alloc.h"

enum err resp_shared_new(struct resp_shared **ret_shared)
{
    struct resp_shared *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return ERR_NOMEM;
    enum err err = subscriber_counts_new(&s->subscriber_counts);
    if (err != ERR_OK) {
        mem_free(s);
        return err;
    }
    s->scripting.timeout_ms = SCRIPT_TIMEOUT_MS_DEFAULT;
    TAILQ_INIT(&s->clients.list);
    slowlog_init(&s->slowlog);
    atomic_init(&s->latency.threshold_ms, LATENCY_THRESHOLD_MS_DEFAULT);
    *ret_shared = s;
    return ERR_OK;
}

void resp_shared_free(struct resp_shared *s)
{
    if (!s) return;
    REQUIRE(TAILQ_EMPTY(&s->clients.list));
    scripting_release(&s->scripting);
    slowlog_release(&s->slowlog);
    resp_stats_release(&s->stats);
    subscriber_counts_free(s->subscriber_counts);
    mem_free(s);
}
