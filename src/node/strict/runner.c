/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/runner.h"

#include "keyspace/proposal.h"
#include "keyspace/section.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/disk_health.h"
#include "node/forward_gate.h"
#include "node/strict/electorate.h"
#include "node/strict/proposer.h"
#include "node/strict/vote_quorum.h"
#include "node/strict/voter.h"

#define MISSED_TURNS_MAX 3u
#define QUEUE_BYTES_MAX (2 * FORWARD_STEPS_MAX * FORWARD_STEP_BYTES_MAX)

struct runner {
    step_runner *run;
    void *context;
    struct vote_id turn;      /* the latest that has run steps */
    uint64_t serves_until_ms; /* rule (1) */
    uint64_t offer_until_ms, offer_again_ms;
    bool wants_offer, has_queue; /* the latter may stay true for a step after the last queue has emptied */
};

struct queued_step {
    uint64_t number, origin_seq, pipeline;
    struct bytes request;
};

void node_run_steps(struct node *n, step_runner *run, void *context)
{
    n->runner->run = run;
    n->runner->context = context;
}

/* --- A link's queue --- */

static bool read_step(struct reader *r, struct queued_step *ret_step)
{
    ret_step->number = reader_u64(r);
    ret_step->origin_seq = reader_u64(r);
    ret_step->request = reader_string(r, FORWARD_STEP_BYTES_MAX);
    ret_step->pipeline = reader_left(r) > 0 ? reader_u64(r) : 0; /* only a follower's message has it */
    return !r->failed;
}

/* Removes the steps up to this number. */
static void drop_steps(struct runner_link *link, uint64_t last)
{
    struct reader r = reader_of(buffer_view(&link->queue));
    size_t left = link->queue.len;
    for (struct queued_step step; read_step(&r, &step) && step.number <= last;) left = reader_left(&r);
    if (left == link->queue.len) return;
    buffer_drop(&link->queue, link->queue.len - left);
    link->missed_turns = 0;
}

bool runner_receive(struct node *n, struct peer_link *l, struct reader *r)
{
    struct runner_link *link = &l->runner;
    link->permit.electorate = reader_u64(r);
    link->permit.number = reader_u64(r);
    const uint64_t ended = reader_u64(r);
    drop_steps(link, ended);
    step_marks_drop(&link->marks, ended);
    if (reader_left(r) == 0) return true;
    struct queued_step step;
    if (!read_step(r, &step) || reader_left(r) > 0) return false;
    buffer_u64(&link->queue, step.number);
    buffer_u64(&link->queue, step.origin_seq);
    buffer_string(&link->queue, step.request);
    buffer_u64(&link->queue, step.pipeline);
    node_fail(n, buffer_end(&link->queue));
    n->runner->has_queue = true;
    return link->queue.len <= QUEUE_BYTES_MAX;
}

static bool holds_earlier_writes(const struct node *n, struct peer_link *l, const struct queued_step *step)
{
    const uint32_t replica = link_replica(n, l);
    return step->origin_seq <= (replica == REPLICA_NONE ? 0 : replicas_version(n->replicas, replica)->complete);
}

/* --- Replies --- */

static void put_result(struct buffer *out, uint64_t number, enum forward_state state, struct bytes result)
{
    buffer_u64(out, number);
    buffer_u8(out, (uint8_t)state);
    buffer_string(out, result);
}

static struct buffer begin_results(const struct node *n, enum forward_message kind, const struct frontier *floor)
{
    struct buffer body = { 0 };
    buffer_u8(&body, (uint8_t)kind);
    frontier_write(n, floor, &body);
    return body;
}

static void return_steps(struct node *n, struct peer_link *l, enum forward_message kind)
{
    if (l->runner.queue.len == 0) return;
    struct buffer body = begin_results(n, kind, &(struct frontier){ 0 });
    struct reader r = reader_of(buffer_view(&l->runner.queue));
    for (struct queued_step step; read_step(&r, &step); l->runner.broken = step.number)
        put_result(&body, step.number, FORWARD_RETURNED, bytes_of(NULL, 0));
    drop_steps(&l->runner, UINT64_MAX);
    node_send_body(n, l, FRAME_FORWARD, &body);
}

/* The cause may be as short as a pause of the journal, so the origins go on until the offer lapses. */
void runner_return_steps(struct node *n)
{
    FOR_EACH_PEER (n, l) return_steps(n, l, FORWARD_RESULTS);
}

static void report_failure(struct node *n, struct peer_link *l)
{
    struct buffer body = begin_results(n, FORWARD_DECLINED, &(struct frontier){ 0 });
    for (struct reader r = reader_of(buffer_view(&l->runner.results)); reader_left(&r) > 0;) {
        const uint64_t number = reader_u64(&r);
        l->runner.broken = greater(l->runner.broken, number);
        put_result(&body, number, FORWARD_UNKNOWN, bytes_of(NULL, 0));
        (void)reader_u8(&r);
        (void)reader_string(&r, SIZE_MAX);
    }
    node_send_body(n, l, FRAME_FORWARD, &body);
}

static void report_results(struct node *n, struct peer_link *l)
{
    acceptor_step(n);
    REQUIRE(!acceptor_state(n)->writes.bytes); /* rule (3): the floor includes them */
    struct buffer body = begin_results(n, FORWARD_RESULTS, &acceptor_state(n)->floor);
    buffer_bytes(&body, buffer_view(&l->runner.results));
    node_send_body(n, l, FRAME_FORWARD, &body);
    vote_link_expedite(n, l, replicas_version(n->replicas, n->own)->known);
}

static void send_early(struct node *n, struct peer_link *l, enum early_stage stage)
{
    struct buffer body = { 0 };
    buffer_u8(&body, stage == EARLY_PROPOSED ? FORWARD_PROPOSED : FORWARD_VOTED);
    buffer_u64(&body, n->runner->turn.electorate);
    buffer_u64(&body, n->runner->turn.number);
    if (stage == EARLY_PROPOSED) buffer_bytes(&body, buffer_view(&l->runner.results));
    node_send_body(n, l, FRAME_FORWARD, &body);
    l->runner.early = stage;
}

void runner_send_early(struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->runner.results.len == 0 || l->votes.asked.number != n->runner->turn.number) continue;
        if (l->runner.early == EARLY_NONE && l->options & OPTION_EARLY_RESULTS && vote_quorum_is_pair(n, l))
            send_early(n, l, EARLY_PROPOSED);
        if (l->runner.early != EARLY_PROPOSED || !proposer_has_voted(n)) continue;
        send_early(n, l, EARLY_VOTED);
        if (n->commits.proposed > 0) barrier_proposal_disclosed(n);
    }
}

void runner_report(struct node *n, bool is_confirmed)
{
    FOR_EACH_PEER (n, l) {
        if (l->runner.results.len > 0) (is_confirmed ? report_results : report_failure)(n, l);
        buffer_release(&l->runner.results);
        l->runner.early = EARLY_NONE;
    }
}

/* --- Turns --- */

bool runner_wants_turn(const struct node *n)
{
    if (!n->runner->has_queue) return false;
    FOR_EACH_PEER (n, l) {
        struct reader r = reader_of(buffer_view(&l->runner.queue));
        struct queued_step step;
        const bool is_current = l->runner.permit.number >= proposer_latest_turn(n);
        if (is_current && read_step(&r, &step) && holds_earlier_writes(n, l, &step)) return true;
    }
    return false;
}

/* Rule (5). As on the origin, returning the follower of a broken pipeline breaks no others. */
static bool run_step(struct node *n, struct runner_link *link, const struct queued_step *step, uint64_t until_ms,
                     struct buffer *result)
{
    if (pipeline_is_broken(step->pipeline, link->broken)) return false;
    struct step_marks marks = { &link->marks, step->number, step->pipeline };
    const bool has_run = n->runner->run(n->runner->context, step->request, until_ms, &marks, result);
    if (!has_run) link->broken = step->number;
    node_fail(n, buffer_end(&link->marks));
    return has_run;
}

/* The node answers no peer meanwhile, so all links together get half a barrier period. */
static void run_steps(struct node *n, struct peer_link *l)
{
    const uint64_t until_ms = n->now_ms + 1 + n->config.barrier_period_ms / 2;
    struct reader r = reader_of(buffer_view(&l->runner.queue));
    struct buffer result = { 0 };
    uint64_t last = 0;
    for (struct queued_step step; read_step(&r, &step) && holds_earlier_writes(n, l, &step); last = step.number) {
        const bool has_run = run_step(n, &l->runner, &step, until_ms, &result);
        node_fail(n, buffer_end(&result));
        put_result(&l->runner.results, step.number, has_run ? FORWARD_ANSWERED : FORWARD_RETURNED,
                   buffer_view(&result));
        stats_add(n->stats, STAT_steps_served, has_run);
        buffer_clear(&result);
    }
    node_fail(n, buffer_end(&l->runner.results));
    buffer_release(&result);
    drop_steps(&l->runner, last);
}

/* Rule (2). */
static bool is_permitted(const struct node *n, struct vote_id permit, struct vote_id turn)
{
    if (permit.electorate != turn.electorate || voter_latest_proposal(n).number + 1 != turn.number) return false;
    return permit.number >= proposer_latest_turn(n) && permit.number < turn.number;
}

/* A step would wait forever at a gate that the node itself has to open. */
void runner_run(struct node *n, struct vote_id turn)
{
    if (!n->runner->has_queue) return;
    n->runner->turn = turn;
    const bool may_run = keyspace_is_proposing(n->keyspace) && !n->commits.awaits_writers &&
                         !gate_is_closed(keyspace_merge_gate(n->keyspace));
    FOR_EACH_PEER (n, l) {
        struct runner_link *link = &l->runner;
        REQUIRE(link->results.len == 0);
        link->missed_turns += link->queue.len > 0;
        if (may_run && is_permitted(n, link->permit, turn)) run_steps(n, l);
        if (link->missed_turns >= MISSED_TURNS_MAX) return_steps(n, l, FORWARD_DECLINED);
    }
}

/* --- Rule (1) --- */

void runner_note_own_step(struct node *n)
{
    struct runner *r = n->runner;
    if (!r->run) return;
    r->serves_until_ms = n->now_ms + timeout_ms(n, TIMEOUT_RUNNER_IDLE);
    r->wants_offer = n->now_ms >= r->offer_again_ms && !disk_health_holds_up_steps(n);
}

static void offer(struct node *n)
{
    n->runner->offer_until_ms = n->now_ms + timeout_ms(n, TIMEOUT_OFFER);
    n->runner->offer_again_ms = n->now_ms + n->config.barrier_period_ms;
    FOR_EACH_PEER (n, l) {
        if (!l->is_greeted || !electorate_includes(n, &n->members.members[l->member])) continue;
        if (!link_is_present(n, l) || !node_may_answer(l)) continue;
        struct buffer body = { 0 };
        buffer_u8(&body, FORWARD_OFFER);
        node_send_body(n, l, FRAME_FORWARD, &body);
    }
}

bool runner_is_offering(const struct node *n)
{
    return n->now_ms < n->runner->offer_until_ms;
}

bool runner_is_active(const struct node *n)
{
    return n->runner->wants_offer || n->runner->has_queue;
}

/* An origin's earlier writes are merged without waiting for this node's disk. */
void runner_step(struct node *n, bool is_healthy)
{
    struct runner *r = n->runner;
    if (r->wants_offer && is_healthy) offer(n);
    if (!is_healthy || n->now_ms >= r->serves_until_ms) runner_return_steps(n);
    r->wants_offer = r->has_queue = false;
    FOR_EACH_PEER (n, l) r->has_queue |= l->runner.queue.len > 0;
    if (r->has_queue && staging_blocks(n)->count > 0) commit_hurry(n, true);
}

const struct node_part runner_part = { .size = sizeof(struct runner) };
