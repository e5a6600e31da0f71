/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/resend_client.h"

#include "sim/budgets/homes.h"
#include "sim/ledger/step_counts.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define REPLY_MS_MAX 10000u
#define COMMIT_MS_MAX 200u /* between a step and the date of its receipts */
#define DIGIT_BITS 2u

enum { DELETED_BUDGET = TRACKED_BUDGETS, LOAD_BUDGET };

/* --- Steps --- */

static void wait_for_node(struct sim *s, uint64_t sent_ms)
{
    scenario_expect(s, s->now_ms < sent_ms + REPLY_MS_MAX, "the node answers");
    sim_run_ms(s, 1);
}

struct step_run {
    uint64_t ran_ms; /* the node's time */
    bool is_replay;
};

/* If the home is the other region, the operator takes the budgets over by force, so that both regions run steps. */
static struct step_run begin_step(struct sim_session *session, struct sim *s, uint32_t node,
                                  struct budget_step_sent step)
{
    const uint64_t sent_ms = s->now_ms;
    budget_step_send(session, s, node, &step);
    session->service.budget_id_retention_ms = RESEND_RETENTION_MS;
    while (sim_session_poll(session) != ADMIT_RUN || gate_is_closed(keyspace_merge_gate(session->service.keyspace)))
        wait_for_node(s, sent_ms);
    char *reply = budget_step_run(&session->context, &step);
    if (reply && strstr(reply, WRONG_REGION_WORD)) {
        free(reply);
        sim_session_end_feed(session);
        sim_session_close(session);
        for (uint32_t i = 0; i < step.count; i++) homes_take_by_force(s, node, 1, step.budgets[i]);
        return begin_step(session, s, node, step);
    }
    scenario_expect(s, reply && strstr(reply, step.action == BUDGET_DELETE ? "deleted" : "settled"), "a step succeeds");
    const bool is_replay = strstr(reply, REPLAYED_WORD) != NULL;
    free(reply);
    sim_session_end_feed(session);
    return (struct step_run){ sim_expiry_clock_ms(s, node), is_replay };
}

/* The same, with the acknowledgement. */
static struct step_run run_step(struct sim *s, uint32_t node, struct budget_step_sent step)
{
    struct sim_session session = { 0 };
    const uint64_t sent_ms = s->now_ms;
    const struct step_run run = begin_step(&session, s, node, step);
    while (sim_session_reply(&session) != REPLIES_LEAVE) wait_for_node(s, sent_ms);
    while (flush_acknowledged(&sim_machine(s, node)->flush.state) < session.context.wait_commit)
        wait_for_node(s, sent_ms);
    sim_session_close(&session);
    return run;
}

static struct budget_step_sent settlement(uint32_t id, uint32_t budget, decimal amount)
{
    return (struct budget_step_sent){ BUDGET_SETTLE,     CONSISTENCY_STRICT, id,
                                      { budget },        .count = 1,         .amount = amount,
                                      .meters_count = 1, .metered = amount };
}

/* The budgets take turns at being the first, which has the record. */
static struct budget_step_sent tracked_step(uint32_t request, enum consistency level)
{
    struct budget_step_sent step = settlement(request + 1, request % 2, (decimal)DECIMAL_ONE << DIGIT_BITS * request);
    step.level = level;
    step.budgets[1] = 1 - step.budgets[0];
    step.count = step.meters_count = TRACKED_BUDGETS;
    return step;
}

static void note_copy(struct resend_client *c, uint32_t request, uint32_t node, enum consistency level, uint64_t ran_ms)
{
    struct tracked_request *t = &c->tracked[request];
    if (level == CONSISTENCY_STRICT) t->strict_regions |= 1u << sim_is_in_west(c->sim, node);
    t->has_lower_level |= level != CONSISTENCY_STRICT;
    t->nodes |= 1u << node;
    t->sent = time_range_union(t->sent, (struct time_range){ ran_ms, ran_ms });
}

uint32_t resend_client_track(struct resend_client *c)
{
    REQUIRE(c->tracked_count < TRACKED_REQUESTS_MAX);
    return c->tracked_count++;
}

void resend_client_settle(struct resend_client *c, uint32_t request, uint32_t node, enum consistency level)
{
    sim_trace(c->sim, node, "settle: request, level", request, level);
    const struct step_run run = run_step(c->sim, node, tracked_step(request, level));
    note_copy(c, request, node, level, run.ran_ms);
    c->tracked[request].new_copies += level == CONSISTENCY_STRICT && !run.is_replay;
}

void resend_client_lose_reply(struct resend_client *c, uint32_t request, uint32_t node)
{
    struct sim_session session = { 0 };
    note_copy(c, request, node, CONSISTENCY_STRICT,
              begin_step(&session, c->sim, node, tracked_step(request, CONSISTENCY_STRICT)).ran_ms);
    sim_run_ms(c->sim, sim_random(c->sim, 4));
    sim_isolate(c->sim, node);
    sim_session_close(&session);
}

void resend_client_add_load(struct resend_client *c, uint32_t node)
{
    (void)run_step(c->sim, node, settlement(++c->other_requests, LOAD_BUDGET, DECIMAL_ONE));
}

void resend_client_delete_and_resend(struct resend_client *c, uint32_t node, uint32_t other, uint32_t wait_ms)
{
    const struct budget_step_sent step = settlement(++c->other_requests, DELETED_BUDGET, DECIMAL_ONE);
    const struct budget_step_sent deletion = { BUDGET_DELETE, CONSISTENCY_STRICT, 0, { DELETED_BUDGET }, .count = 1 };
    (void)run_step(c->sim, node, step);
    sim_run_ms(c->sim, wait_ms);
    (void)run_step(c->sim, node, deletion);
    (void)run_step(c->sim, other, step);
    c->deleted_spent = 1;
    c->deleted_usage += 2;
}

/* --- The oracle --- */

/* Rule (2). */
static bool is_excused(const struct tracked_request *t, struct time_range unverified)
{
    return t->may_be_unverified && unverified.from_ms <= t->sent.from_ms + COMMIT_MS_MAX &&
           t->sent.to_ms <= unverified.to_ms + COMMIT_MS_MAX;
}

static void check_sum(const struct resend_client *c, uint32_t node, uint64_t sum, const char *place)
{
    const struct time_range unverified = keyspace_unverified_range(node_keyspace(sim_node(c->sim, node)));
    for (uint32_t request = 0; request < TRACKED_REQUESTS_MAX; request++, sum >>= DIGIT_BITS) {
        const struct tracked_request *t = &c->tracked[request];
        const uint32_t count = sum % (1u << DIGIT_BITS), expected = (t->nodes & ~c->lost_nodes) != 0;
        if (count != expected && !(count == 2 && is_excused(t, unverified)))
            oracle_fail(c->sim, node, "RESENT_STEP", "request %u counts %u times in %s", request, count, place);
    }
}

bool resend_client_confirm(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    const uint32_t replies = m->admin_replies;
    const uint64_t sent_ms = s->now_ms;
    struct event event = { .kind = EVENT_ADMIN_REQUEST,
                           .as.admin = { ADMIN_CONFIRM, ADMIN_CONFIRM, bytes_of_text("1") } };
    sim_event(s, node, &event);
    while (m->admin_replies == replies) wait_for_node(s, sent_ms);
    return m->admin_result == ADMIN_RESULT_DONE;
}

bool resend_client_check_meters(struct resend_client *c, uint32_t node)
{
    if (!resend_client_confirm(c->sim, node)) return false;
    bool are_complete = true;
    for (uint32_t budget = 0; budget <= DELETED_BUDGET; budget++) {
        const struct usage usage = budget_meter_verify(c->sim, node, budget);
        const uint64_t sum = (uint64_t)decimal_whole(usage.total);
        if (usage.has_duplicates || usage.needs_repair)
            are_complete = false;
        else if (budget < TRACKED_BUDGETS)
            check_sum(c, node, sum, "a complete answer");
        else
            scenario_expect(c->sim, sum == c->deleted_usage, "a meter counts a resend after its budget's deletion");
    }
    return are_complete;
}

static uint64_t read_spent(struct sim *s, uint32_t node, uint32_t budget)
{
    char name[48];
    snprintf(name, sizeof name, BUDGET_NAME_FORMAT ":spent", budget);
    return (uint64_t)sim_value(s, node, name);
}

void resend_client_check_budgets(struct resend_client *c, uint32_t node)
{
    for (uint32_t budget = 0; budget < TRACKED_BUDGETS; budget++)
        check_sum(c, node, read_spent(c->sim, node, budget), "a budget");
    scenario_expect(c->sim, read_spent(c->sim, node, DELETED_BUDGET) == c->deleted_spent,
                    "a budget counts a resend after its deletion");
}

void resend_client_check_rows(struct resend_client *c, uint32_t node, const struct consumer *consumer)
{
    struct step_counts counts = { .unlisted_budgets = (1u << TRACKED_BUDGETS) - 1 };
    for (uint32_t request = 0; request < c->tracked_count; request++) {
        const struct tracked_request *t = &c->tracked[request];
        const struct budget_step_sent step = tracked_step(request, CONSISTENCY_STRICT);
        const uint32_t rows_min = (uint32_t)greater(t->new_copies, !t->has_lower_level);
        const uint32_t rows_max = (uint32_t)__builtin_popcount(t->strict_regions);
        for (uint32_t budget = 0; budget < TRACKED_BUDGETS; budget++) {
            (void)step_counts_add(
                &counts, (struct counted_step){ budget, STORED_SETTLE, step.request, step.amount, rows_min, rows_max });
        }
    }
    step_counts_check(&counts, &consumer->store, 0, TRACKED_BUDGETS);
    step_counts_release(&counts);
    for (uint32_t budget = 0; budget <= LOAD_BUDGET; budget++)
        consumer_expect_balance(consumer, budget, -(decimal)read_spent(c->sim, node, budget) * DECIMAL_ONE);
}
