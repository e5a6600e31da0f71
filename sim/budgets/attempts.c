/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/attempts.h"

#include "command/counter.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define MARK_NAME_BYTES 32u

uint32_t attempts_add(struct attempts *a, struct attempt attempt)
{
    a->items = sim_grow(a->items, &a->cap, ++a->count, sizeof *a->items);
    a->items[a->count] = attempt;
    return a->count;
}

void attempts_answer(struct attempts *a, uint32_t attempt, enum strict_reply answer)
{
    a->items[attempt].answer = answer;
    a->items[attempt].answered_after = a->count;
}

static struct key mark_key(const struct command_context *c, uint32_t mark, char name[MARK_NAME_BYTES])
{
    snprintf(name, MARK_NAME_BYTES, STRICT_KEY_PREFIX "mark%u", mark);
    return command_key(c, bytes_of_text(name));
}

uint32_t attempts_write_mark(struct attempts *a, struct sim_session *session)
{
    struct command_context *c = &session->context;
    const struct change change = { .kind = CHANGE_SET, .amount = 1 };
    char name[MARK_NAME_BYTES];
    if (!sim_admits_others(session->sim, session->node)) return 0;
    sim_tick_clock(session->sim, session->node);
    session->waits.needs_step = true;
    return command_apply(c, mark_key(c, ++a->marks, name), &change, &(struct changed){ 0 }) == ERR_OK ? a->marks : 0;
}

struct attempt_run attempts_note_run(const struct attempts *a, uint32_t attempt, struct sim_session *session)
{
    char name[MARK_NAME_BYTES];
    struct read_result mark;
    REQUIRE(command_peek(&session->context, mark_key(&session->context, a->items[attempt].mark, name), &mark) ==
            ERR_OK);
    return (struct attempt_run){ attempt, session->node, .sees_mark = mark.value == 1 };
}

void attempts_check_run(struct attempts *a, struct sim *s, const struct attempt_run *run)
{
    struct attempt *attempt = &a->items[run->attempt];
    const bool is_answered = attempt->answered_after > 0;
    if (is_answered && attempt->answer == REPLY_NOREPLICAS)
        oracle_fail(s, run->node, "FORWARD_REFUSED", "attempt %u was refused, but took effect", run->attempt);
    if (attempt->is_concluded || (is_answered && attempt->answered_after < a->latest_concluded))
        oracle_fail(s, run->node, "FORWARD_LATE", "attempt %u took effect after its answer", run->attempt);
    if (attempt->mark > 0 && !run->sees_mark)
        oracle_fail(s, run->node, "FORWARD_ORDER", "attempt %u missed its client's earlier write", run->attempt);
    attempt->is_concluded = run->is_acknowledged;
    if (run->is_acknowledged && run->attempt > a->latest_concluded) a->latest_concluded = run->attempt;
    if (run->node == attempt->node) return;
    s->tally->checks[CHECK_FORWARD_ORDER] += attempt->mark > 0;
    s->tally->checks[CHECK_FORWARD_LATE] += is_answered && !run->is_acknowledged;
}

static bool share_limit(const struct budget_step_sent *a, const struct budget_step_sent *b)
{
    return a->limits_count > 0 && b->limits_count > 0 && step_limit_key(a, 0) == step_limit_key(b, 0);
}

static bool must_precede(const struct attempt *attempt, enum repetition repetition, const struct attempt *later)
{
    if (repetition == REPEATS_NOTHING) return true;
    if (attempt->sent.request > 0 && attempt->sent.request == later->sent.request) return true;
    return repetition == REPEATS_COPY_WITHOUT_RECORD &&
           (step_named_budgets(&attempt->sent) & later->used_budgets || share_limit(&attempt->sent, &later->sent));
}

/* Rule (2) covers the attempts that were sent after the answer. */
void attempts_check_order(struct attempts *a, struct sim *s, const struct attempt_run *run, enum repetition repetition,
                          uint32_t budgets)
{
    struct attempt *attempt = &a->items[run->attempt];
    attempt->has_run = true;
    attempt->used_budgets |= budgets;
    for (uint32_t i = 1, later = attempt->next; i < PIPELINE_STEPS && later > 0; i++, later = a->items[later].next) {
        if (a->items[later].has_run && must_precede(attempt, repetition, &a->items[later]))
            oracle_fail(s, run->node, "PIPELINE", "attempt %u (%s) runs after attempt %u (%s) of its connection",
                        run->attempt, budget_steps[attempt->sent.action].name, later,
                        budget_steps[a->items[later].sent.action].name);
    }
    if (attempt->next == 0) return;
    const bool has_forwarded_follower = a->items[attempt->next].is_follower;
    s->tally->checks[CHECK_PIPELINE] += has_forwarded_follower && run->node != attempt->node;
    s->tally->checks[CHECK_PIPELINE_AFRESH] += has_forwarded_follower && repetition == REPEATS_COPY_WITHOUT_RECORD;
    s->tally->checks[CHECK_PIPELINE_REPLAYED] += has_forwarded_follower && repetition == REPEATS_COPY_WITH_RECORD;
}

void attempts_release(struct attempts *a)
{
    free(a->items);
}
