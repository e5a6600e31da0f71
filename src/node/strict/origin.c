/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/origin.h"

#include "node/context.h"
#include "node/replication/early_release.h"
#include "node/replication/gossip.h"
#include "node/strict/runner.h"
#include "node/strict/turns.h"
#include "node/strict/vote_quorum.h"
#include "node/strict/voter.h"

#define LATE_PERIODS 2u             /* a recall is always safe, and the node's own turn may need most of a second */
#define LATE_PERIODS_UNWRITABLE 15u /* on a node that is stopping or full, a recall ends in UNCONFIRMED */

struct open_step {
    struct forwarded_step *shared;
    uint64_t append;       /* rule (3): to be published before it is sent */
    link_id link;          /* 0: it has not been sent */
    struct frontier floor; /* rule (4). The first step of a message has it, since the others end later */
};

struct origin {
    struct open_step *steps; /* the first has the number ended + 1 */
    uint32_t count, cap;
    uint32_t routed; /* this many have been sent or returned */
    uint64_t ended;
    uint64_t offers_until_ms; /* of all links */
    link_id link;             /* of the latest step that was sent */
    uint64_t broken;          /* rule (6), for pipeline_is_broken */
};

static struct forward_gate *gate_of(struct node *n)
{
    return &node_strict_gate(n)->forwarding;
}

static void avoid(const struct node *n, struct peer_link *l)
{
    l->origin.avoid_until_ms = n->now_ms + timeout_ms(n, TIMEOUT_AVOID_RUNNER);
}

static void break_pipelines(struct origin *o, uint64_t number)
{
    o->broken = greater(o->broken, number);
}

/* Rule (1). NULL: this node. One that would refuse a step, or could not merge its writes, forwards none. */
static struct peer_link *choose_runner(const struct node *n)
{
    struct peer_link *best = NULL;
    FOR_EACH_PEER (n, l) {
        if (n->now_ms >= l->origin.offer_until_ms || n->now_ms < l->origin.avoid_until_ms) continue;
        if (region_link_is_slow(n, l)) continue;
        if (!best || strcmp(link_name(n, l), link_name(n, best)) < 0) best = l;
    }
    if (!best || (runner_is_offering(n) && strcmp(n->name, link_name(n, best)) < 0)) return NULL;
    return turns_is_healthy(n) && node_may_answer(best) ? best : NULL;
}

/* --- Sending --- */

/* Rule (2). */
static struct buffer begin_permit(const struct node *n, struct peer_link *l)
{
    struct buffer body = { 0 };
    l->origin.permit = voter_latest_proposal(n);
    buffer_u8(&body, FORWARD_PERMIT);
    buffer_u64(&body, l->origin.permit.electorate);
    buffer_u64(&body, l->origin.permit.number);
    buffer_u64(&body, n->origin->ended);
    return body;
}

static void send_permit(struct node *n, struct peer_link *l)
{
    struct buffer body = begin_permit(n, l);
    node_send_body(n, l, FRAME_FORWARD, &body);
}

static void send_step(struct node *n, struct peer_link *l, uint32_t index)
{
    struct open_step *step = &n->origin->steps[index];
    const uint64_t seq = replicas_version(n->replicas, n->own)->known;
    struct buffer body = begin_permit(n, l);
    buffer_u64(&body, step->shared->number);
    buffer_u64(&body, seq);
    buffer_string(&body, buffer_view(&step->shared->request));
    if (step->shared->pipeline > 0) buffer_u64(&body, step->shared->pipeline);
    node_send_body(n, l, FRAME_FORWARD, &body);
    vote_link_expedite(n, l, seq);
    n->origin->link = step->link = l->id;
    l->origin.last_step = step->shared->number;
    l->origin.unanswered++;
}

/* Rule (3). */
static bool publish(struct node *n, uint64_t append)
{
    if (append > n->commits.appended) commit_hurry(n, true);
    if (append > n->commits.published && !early_release_publish(n)) staging_expedite(n, append);
    return append <= n->commits.published;
}

/* Returning the follower of a broken pipeline breaks no others, or busy clients would keep breaking each other's. */
static void route_steps(struct node *n, struct peer_link *runner)
{
    for (struct origin *o = n->origin; o->routed < o->count; o->routed++) {
        struct forwarded_step *step = o->steps[o->routed].shared;
        if (runner && runner->id != o->link) break_pipelines(o, step->number - 1);
        if (pipeline_is_broken(step->pipeline, o->broken)) {
            step->state = FORWARD_RETURNED;
        } else if (o->routed >= FORWARD_STEPS_MAX || !runner || step->request.len > FORWARD_STEP_BYTES_MAX) {
            step->state = FORWARD_RETURNED;
            break_pipelines(o, step->number);
        } else if (publish(n, o->steps[o->routed].append)) {
            send_step(n, runner, o->routed);
        } else {
            return;
        }
    }
}

/* --- Receiving --- */

struct step_result {
    uint64_t number;
    uint8_t state;
    struct bytes result;
};

static bool read_result(struct reader *r, struct step_result *ret_result)
{
    ret_result->number = reader_u64(r);
    ret_result->state = reader_u8(r);
    ret_result->result = reader_string(r, FORWARD_STEP_BYTES_MAX);
    return !r->failed && ret_result->state >= FORWARD_ANSWERED && ret_result->state <= FORWARD_UNKNOWN;
}

/* Results of recalled steps are ignored, and so is the second result of a step, by rule (7). False: they are
 * malformed. */
static bool take_results(struct node *n, struct peer_link *l, struct reader *r, struct frontier *floor)
{
    struct origin *o = n->origin;
    for (struct step_result got; reader_left(r) > 0;) {
        if (!read_result(r, &got)) return false;
        if (got.number <= o->ended) continue;
        struct open_step *step = got.number - o->ended <= o->count ? &o->steps[got.number - o->ended - 1] : NULL;
        if (!step || step->link != l->id) return false;
        if (step->shared->state != FORWARD_OPEN && got.number <= l->origin.early.last_step) continue;
        if (step->shared->state != FORWARD_OPEN) return false;
        buffer_bytes(&step->shared->result, got.result);
        if (step->shared->result.failed) continue; /* it stays open, so it is recalled together with its followers */
        step->shared->state = got.state;
        if (got.state != FORWARD_ANSWERED) break_pipelines(o, got.number);
        step->floor = *floor;
        *floor = (struct frontier){ 0 };
        l->origin.unanswered--;
    }
    return true;
}

static bool read_early(struct node *n, struct peer_link *l, struct reader *r, enum forward_message kind)
{
    struct early_results *early = &l->origin.early;
    struct vote_id id;
    id.electorate = reader_u64(r);
    id.number = reader_u64(r);
    if (kind == FORWARD_VOTED) {
        const bool is_current = early->id.electorate == id.electorate && early->id.number == id.number;
        if (is_current && early->stage == EARLY_PROPOSED) early->stage = EARLY_VOTED;
        return true;
    }
    early->stage = EARLY_PROPOSED;
    early->id = id;
    buffer_clear(&early->results);
    buffer_bytes(&early->results, reader_bytes(r, reader_left(r)));
    node_fail(n, buffer_end(&early->results));
    struct reader results = reader_of(buffer_view(&early->results));
    for (struct step_result got; reader_left(&results) > 0; early->last_step = got.number) {
        if (!read_result(&results, &got)) return false;
    }
    return true;
}

void forward_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader r = reader_of(body);
    struct frontier floor = { 0 };
    const uint8_t kind = reader_u8(&r);
    bool is_valid = kind == FORWARD_OFFER;
    if (kind == FORWARD_OFFER)
        n->origin->offers_until_ms = l->origin.offer_until_ms = n->now_ms + timeout_ms(n, TIMEOUT_OFFER);
    if (kind == FORWARD_PERMIT) is_valid = runner_receive(n, l, &r);
    if (kind == FORWARD_RESULTS || kind == FORWARD_DECLINED)
        is_valid = frontier_read(n, &r, &floor) && take_results(n, l, &r, &floor);
    if (kind == FORWARD_PROPOSED || kind == FORWARD_VOTED) is_valid = read_early(n, l, &r, kind);
    if (kind == FORWARD_DECLINED) avoid(n, l);
    frontier_release(&floor);
    if (!is_valid || reader_end(&r) != ERR_OK) link_broken(n, l, "malformed message about forwarded steps");
}

/* --- The queue --- */

static void take_steps(struct node *n)
{
    struct origin *o = n->origin;
    while (o->ended + o->count < atomic_load(&gate_of(n)->submitted)) {
        struct open_step *steps = node_grow(n, o->steps, o->count, &o->cap, sizeof *steps);
        if (!steps) return;
        const bool is_dirty = keyspace_is_dirty(n->keyspace);
        const bool is_published = !is_dirty && replicas_version(n->replicas, n->own)->known == n->own_seq;
        o->steps = steps;
        steps[o->count++] = (struct open_step){ .shared = forward_gate_take(gate_of(n)),
                                                .append = is_published ? 0 : n->commits.appended + is_dirty };
    }
}

static void drop_steps(struct origin *o, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        forwarded_step_drop(o->steps[i].shared);
        frontier_release(&o->steps[i].floor);
    }
    o->count -= count;
    o->routed -= (uint32_t)lesser(o->routed, count);
    o->ended += count;
    if (count > 0) memmove(o->steps, o->steps + count, o->count * sizeof *o->steps);
}

/* Rule (4). The merge does not wait for this node's disk. */
static void end_steps(struct node *n)
{
    struct origin *o = n->origin;
    uint32_t count = 0;
    for (; count < o->count && o->steps[count].shared->state != FORWARD_OPEN; count++) {
        if (frontier_is_held(n, &o->steps[count].floor)) continue;
        commit_hurry(n, true);
        break;
    }
    drop_steps(o, count);
}

/* Rule (5). An answered step runs again too, since that turn fetches the writes which the node lacks. The permits only
 * spare the runner some work. */
static void recall(struct node *n)
{
    struct origin *o = n->origin;
    struct peer_link *late = origin_awaited_link(n);
    if (late) avoid(n, late);
    for (uint32_t i = 0; i < o->count; i++) {
        enum forward_state *state = &o->steps[i].shared->state;
        *state = o->steps[i].link == 0 || *state == FORWARD_RETURNED ? FORWARD_RETURNED : FORWARD_UNKNOWN;
    }
    drop_steps(o, o->count);
    break_pipelines(o, o->ended);
    FOR_EACH_LINK (n, l) {
        if (l->origin.unanswered > 0 && l->stage == LINK_ESTABLISHED) send_permit(n, l);
        l->origin.unanswered = 0;
    }
}

/* Steps whose results have come with a proposal need no further permit. */
static bool awaits_turn(const struct peer_link *l)
{
    return l->origin.unanswered > 0 && l->origin.last_step > l->origin.early.last_step;
}

static void tell_workers(struct node *n)
{
    atomic_store(&gate_of(n)->broken, n->origin->broken);
    atomic_store(&gate_of(n)->ended, n->origin->ended);
}

void origin_step(struct node *n)
{
    struct origin *o = n->origin;
    take_steps(n);
    if (o->count == 0 && n->now_ms >= o->offers_until_ms) return;
    end_steps(n);
    if (n->now_ms >= origin_wake_at_ms(n) || (o->routed > 0 && !origin_awaited_link(n))) recall(n);
    struct peer_link *runner = choose_runner(n);
    route_steps(n, runner);
    end_steps(n);
    FOR_EACH_PEER (n, l) {
        if (awaits_turn(l) && l->origin.permit.number != voter_latest_proposal(n).number) send_permit(n, l);
    }
    atomic_store(&gate_of(n)->offer_until_ms, runner ? runner->origin.offer_until_ms : 0);
    tell_workers(n);
}

/* The writes take the path of a block from their owner, whose own copy is then a duplicate. */
static void take_chosen(struct node *n, struct peer_link *l)
{
    const struct acceptor_state *value = acceptor_state(n);
    struct reader results = reader_of(buffer_view(&l->origin.early.results));
    struct frontier floor = { 0 };
    frontier_of_value(n, &floor, &value->floor, &value->writes);
    if (!take_results(n, l, &results, &floor)) link_broken(n, l, "malformed message about forwarded steps");
    frontier_release(&floor);
    l->origin.early.stage = EARLY_NONE;
    for (struct reader r = reader_of(writes_view(&value->writes)); reader_left(&r) > 0 && l->stage == LINK_ESTABLISHED;)
        gossip_block(n, l, writes_next_block(&r));
}

void origin_learn(struct node *n)
{
    struct peer_link *l = origin_awaited_link(n);
    if (!l || l->origin.early.stage != EARLY_VOTED || l->origin.early.last_step <= n->origin->ended) return;
    if (!voter_has_accepted(n, l, l->origin.early.id) || !vote_quorum_is_pair(n, l)) return;
    take_chosen(n, l);
    end_steps(n);
    tell_workers(n);
}

uint64_t origin_wake_at_ms(const struct node *n)
{
    if (n->origin->count == 0) return UINT64_MAX;
    const uint64_t periods = keyspace_writes_refused(n->keyspace) == ERR_OK ? LATE_PERIODS : LATE_PERIODS_UNWRITABLE;
    return n->origin->steps[0].shared->submitted_ms + periods * n->config.barrier_period_ms;
}

struct peer_link *origin_awaited_link(const struct node *n)
{
    struct peer_link *l = n->origin->routed > 0 ? link_find(n, n->origin->steps[0].link) : NULL;
    return l && l->stage == LINK_ESTABLISHED ? l : NULL;
}

static void init(struct node *n, const struct node_options *options)
{
    gate_of(n)->origin = (struct forward_origin){ member_name_hash(options->name) | 1, options->incarnation_id };
}

static void release(struct node *n)
{
    drop_steps(n->origin, n->origin->count);
    mem_free(n->origin->steps);
}

static const char *check(const struct node *n)
{
    const struct origin *o = n->origin;
    FOR_EACH_PEER (n, l) {
        uint32_t open = 0;
        for (uint32_t i = 0; i < o->routed; i++)
            open += o->steps[i].link == l->id && o->steps[i].shared->state == FORWARD_OPEN;
        if (open != l->origin.unanswered) return "origin.h (2): permits are renewed for open steps alone";
        if (l->origin.permit.number > voter_highest(n)) return "origin.h (2): no own turn precedes a permitted one";
    }
    return NULL;
}

const struct node_part origin_part = {
    .size = sizeof(struct origin), .init = init, .release = release, .check = check
};
