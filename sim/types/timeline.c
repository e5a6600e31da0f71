/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/types/timeline.h"

#include <inttypes.h>
#include <stdio.h>

static bool must_have_seen(const struct conditions *c, const struct request *now, const struct step *earlier)
{
    const struct request *then = &earlier->request;
    if (then->node == now->node && then->incarnation == now->incarnation) return true;
    return !c->is_diverged && (earlier->round < c->round || client_has_synced(c->client, now->node, then));
}

static bool may_have_seen(const struct conditions *c, const struct request *now, const struct step *earlier)
{
    const struct request *then = &earlier->request;
    if (then->node == now->node) return true;
    const bool is_partitioned = c->isolated_since_ms > 0 && then->sent_ms > c->isolated_since_ms &&
                                (then->node == c->isolated_node || now->node == c->isolated_node);
    return then->sent_ms < now->sent_ms && !is_partitioned;
}

struct step *timeline_append(struct timeline *t, const struct conditions *c, enum step_kind kind,
                             const struct request *request)
{
    REQUIRE(t->count < TIMELINE_STEPS_MAX);
    struct step *step = &t->steps[t->count];
    *step = (struct step){ .kind = kind, .request = *request, .round = c->round, .is_doubtful = c->may_lose_writes };
    step->is_diverged = c->is_diverged;
    for (uint32_t i = 0; i < t->count; i++) {
        if (must_have_seen(c, request, &t->steps[i])) step->seen |= step_bit(i);
        if (may_have_seen(c, request, &t->steps[i])) step->maybe_seen |= step_bit(i);
    }
    t->count++;
    return step;
}

step_set timeline_select(const struct timeline *t, enum step_kind kind)
{
    step_set steps = 0;
    for (uint32_t i = 0; i < t->count; i++) steps |= t->steps[i].kind == kind ? step_bit(i) : 0;
    return steps;
}

bool timeline_update_outcomes(struct timeline *t, const struct client *c)
{
    bool is_pending = false;
    for (struct step *step = t->steps; step < t->steps + t->count; step++) {
        client_update_outcome(c, &step->request);
        is_pending |= step->request.outcome == OUTCOME_PENDING;
    }
    return is_pending;
}

void timeline_doubt(struct timeline *t, const struct conditions *c, uint32_t node)
{
    for (struct step *step = t->steps; step < t->steps + t->count; step++)
        step->is_doubtful |= step->round == c->round && step->request.node == node;
}

void timeline_print(const struct timeline *t, const struct conditions *c)
{
    static const char *const kinds[] = { "increment", "assign", "insert", "delete", "remove" };
    fprintf(stderr, "steps, in ms from now; skew below %u; amounts in hex quanta:\n", c->client->margin_ms);
    for (uint32_t i = 0; i < t->count; i++) {
        const struct step *s = &t->steps[i];
        fprintf(stderr, "%2u: %8" PRId64 " round %u%s n%u.%u %-9s %12" PRIx64 ", %s; saw %" PRIx64 " to %" PRIx64 "\n",
                i, (int64_t)(s->request.sent_ms - c->client->now_ms), s->round, c->had_absence[s->round] ? "*" : "",
                s->request.node, s->request.incarnation, kinds[s->kind], (uint64_t)s->quanta,
                step_is_certain(s) ? "certain" : "doubtful", s->seen, s->maybe_seen);
    }
}
