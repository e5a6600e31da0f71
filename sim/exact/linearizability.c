/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/exact/linearizability.h"

#include "keyspace/change.h"
#include "node/context.h"
#include "sim/world/world.h"

#define DIGIT_BITS 15u
#define COUNTER "counter"
#define REGISTER "register"

static bool is_recent(const struct linearizability *h, uint64_t ends_ms)
{
    return ends_ms == UINT64_MAX || (ends_ms > 0 && h->sim->now_ms < ends_ms + RECONNECT_MS);
}

static bool is_partitioned(const struct linearizability *h, uint32_t a, uint32_t b)
{
    return is_recent(h, h->partition_ends_ms[a][b]);
}

static bool is_failing(const struct linearizability *h, uint32_t node)
{
    return h->nodes[node].fault_ends_ms == UINT64_MAX;
}

/* Whether `node` may miss the latest transaction of `other`. */
static bool is_excused(const struct linearizability *h, uint32_t node, uint32_t other)
{
    const struct node_history *o = &h->nodes[other];
    return other != node &&
           (is_partitioned(h, node, other) || (is_recent(h, o->fault_ends_ms) && !o->has_run_since_fault));
}

/* Whether it may miss writes of `writer` that a third node has seen. Those of a failed node have to be relayed, but
 * once it is back they come over its own link. */
static bool is_relay_excused(const struct linearizability *h, uint32_t node, uint32_t writer)
{
    return is_partitioned(h, node, writer) || (!is_failing(h, writer) && is_excused(h, node, writer));
}

static struct counts read_counts(struct linearizability *h, uint32_t node)
{
    const uint64_t value = (uint64_t)sim_value(h->sim, node, COUNTER);
    struct counts counts;
    for (uint32_t i = 0; i < EXACT_NODES_MAX; i++) counts.of[i] = value >> i * DIGIT_BITS & ((1u << DIGIT_BITS) - 1);
    return counts;
}

/* Returns whether the node has seen all writes, including the excused ones. */
static bool check_counts(struct linearizability *h, uint32_t node, const struct counts *seen)
{
    bool has_all = true;
    for (uint32_t other = 0; other < h->sim->options.nodes; other++) {
        for (uint32_t writer = 0; writer < h->sim->options.nodes; writer++) {
            const uint32_t earlier = h->nodes[other].last.of[writer];
            if (seen->of[writer] >= earlier) continue;
            has_all = false;
            if (is_excused(h, node, other) || (writer != other && is_relay_excused(h, node, writer))) continue;
            oracle_fail(h->sim, node, "LINEARIZABLE", "it sees %u writes of n%u, after n%u has seen %u",
                        seen->of[writer], writer, other, earlier);
        }
    }
    return has_all;
}

static void check_register(struct linearizability *h, uint32_t node)
{
    const struct read_result reading = sim_read(h->sim, node, REGISTER);
    if (reading.exists == (h->register_value != 0) && reading.value == h->register_value) return;
    oracle_fail(h->sim, node, "LINEARIZABLE", "the register reads %lld after n%u has written %lld",
                (long long)reading.value, h->register_writer, (long long)h->register_value);
}

static void write_both(struct linearizability *h, uint32_t node, bool has_all)
{
    struct node_history *own = &h->nodes[node];
    struct keyspace *k = node_keyspace(sim_node(h->sim, node));
    const struct bytes counter = bytes_of_text(COUNTER), name = bytes_of_text(REGISTER);
    const int64_t value = sim_random(h->sim, 3) == 0 ? 0 : 1 + sim_random(h->sim, 1000000);
    const struct change change = { .kind = value ? CHANGE_SET : CHANGE_DELETE,
                                   .amount = value,
                                   .ttl = TTL_CHANGE_PERSIST };
    struct read_result reading;
    struct changed changed;
    REQUIRE(++own->last.of[node] < 1u << DIGIT_BITS);
    REQUIRE(keyspace_add(k, keyspace_hash(k, counter), counter, INT64_C(1) << node * DIGIT_BITS, &reading) == ERR_OK);
    REQUIRE(keyspace_change(k, keyspace_hash(k, name), name, &change, &changed) == ERR_OK);
    h->sim->tally->commands++;
    own->seen_by[own->last.of[node] % RECENT_WRITES] = own->last;
    h->register_value = value;
    h->register_writer = node;
    h->is_register_known = has_all && !is_failing(h, node);
    if (own->pending_commit > 0 && own->pending_commit < reading.commit) return;
    own->pending = own->last.of[node];
    own->pending_commit = reading.commit;
}

static void promise(struct linearizability *h, struct node_history *own)
{
    for (uint32_t i = 0; i < EXACT_NODES_MAX && !h->sim->options.async; i++) {
        if (own->shown.of[i] > h->promised.of[i]) h->promised.of[i] = own->shown.of[i];
    }
    own->shown_commit = 0;
}

/* Follows one reply of the node at a time, and each one that does not wait. */
static void reply(struct linearizability *h, uint32_t node)
{
    struct node_history *own = &h->nodes[node];
    const uint64_t commit = sim_key_reply_commit(h->sim, node, COUNTER, sim_read(h->sim, node, COUNTER).commit);
    const bool waits = commit > flush_acknowledged(&sim_machine(h->sim, node)->flush.state);
    if (waits && own->shown_commit > 0) return;
    own->shown = read_counts(h, node);
    own->shown_commit = commit;
    if (!waits) promise(h, own);
}

void linearizability_check_survivors(struct linearizability *h, bool is_after_blackout)
{
    const struct counts left = read_counts(h, 0);
    for (uint32_t writer = 0; writer < h->sim->options.nodes; writer++) {
        if (left.of[writer] < h->promised.of[writer])
            oracle_fail(h->sim, writer, "LINEARIZABLE", "%u of its writes are left, but a reply has shown %u",
                        left.of[writer], h->promised.of[writer]);
        const struct counts *seen = &h->nodes[writer].seen_by[left.of[writer] % RECENT_WRITES];
        for (uint32_t other = 0; is_after_blackout && other < h->sim->options.nodes; other++) {
            if (seen->of[writer] != left.of[writer] || seen->of[other] <= left.of[other]) continue;
            oracle_fail(h->sim, writer, "LINEARIZABLE",
                        "its write %u is left, which saw %u writes of n%u, but only %u are", left.of[writer],
                        seen->of[other], other, left.of[other]);
        }
    }
}

void linearizability_run(struct linearizability *h, uint32_t node, bool writes)
{
    sim_tick_clock(h->sim, node);
    const struct counts seen = read_counts(h, node);
    const bool has_all = check_counts(h, node, &seen);
    if (has_all && h->is_register_known) check_register(h, node);
    h->sim->tally->checks[CHECK_LINEARIZABLE]++;
    h->nodes[node].last = seen;
    h->nodes[node].has_run_since_fault = !is_failing(h, node);
    if (writes && keyspace_writes_refused(node_keyspace(sim_node(h->sim, node))) == ERR_OK)
        write_both(h, node, has_all);
    reply(h, node);
}

void linearizability_read_local(struct linearizability *h, uint32_t node)
{
    const struct counts seen = read_counts(h, node), *floor = &h->nodes[node].floor;
    reply(h, node);
    if (h->is_overloaded && catch_up_is_overdue(sim_node(h->sim, node))) return; /* `local` waits for a limited time */
    for (uint32_t writer = 0; writer < h->sim->options.nodes; writer++) {
        if (floor->of[writer] == 0 || is_partitioned(h, node, writer) || is_recent(h, h->nodes[writer].fault_ends_ms))
            continue;
        h->sim->tally->checks[CHECK_CAUGHT_UP]++;
        if (seen.of[writer] < floor->of[writer])
            oracle_fail(h->sim, node, "CAUGHT_UP",
                        "it reads %u writes of n%u, which had acknowledged %u before it woke", seen.of[writer], writer,
                        floor->of[writer]);
    }
}

static void note_lags(struct linearizability *h)
{
    struct sim *s = h->sim;
    for (uint32_t a = 0; a < s->options.nodes; a++) {
        /* Only a change of replica ID is not sliced. The scenarios of sim/bulk check that. */
        if (sim_machine(s, a)->busy_until_us / 1000 > s->now_ms + BARRIER_TIMEOUT_MS_DEFAULT / 2)
            h->nodes[a].lagged_ms = s->now_ms;
        for (uint32_t b = 0; b < s->options.nodes; b++) {
            if (a == b || !sim_is_up(s, a) || !sim_is_up(s, b)) continue;
            const struct node *writer = sim_node(s, a), *peer = sim_node(s, b);
            const uint32_t replica = replicas_find(peer->replicas, replicas_id(writer->replicas, writer->own));
            const uint64_t merged = replica == REPLICA_NONE ? 0 : replicas_version(peer->replicas, replica)->known;
            if (merged + bulk_backlog(writer) < writer->own_seq) h->nodes[b].lagged_ms = s->now_ms;
        }
    }
}

void linearizability_poll(struct linearizability *h)
{
    if (h->is_overloaded) note_lags(h);
    for (uint32_t node = 0; node < h->sim->options.nodes; node++) {
        struct node_history *own = &h->nodes[node];
        const struct machine *m = sim_machine(h->sim, node);
        if (own->shown_commit > 0 && m->up && flush_acknowledged(&m->flush.state) >= own->shown_commit) promise(h, own);
        if (own->pending_commit == 0 || !m->up || flush_acknowledged(&m->flush.state) < own->pending_commit) continue;
        own->acknowledged = own->pending;
        own->pending_commit = 0;
    }
}

void linearizability_fault_begins(struct linearizability *h, uint32_t node)
{
    h->nodes[node].fault_ends_ms = UINT64_MAX;
    h->nodes[node].has_run_since_fault = false;
    h->nodes[node].floor = (struct counts){ 0 };
    h->is_register_known &= h->register_writer != node;
}

void linearizability_fault_ends(struct linearizability *h, uint32_t node, bool must_catch_up)
{
    h->nodes[node].fault_ends_ms = h->sim->now_ms;
    for (uint32_t writer = 0; writer < h->sim->options.nodes && must_catch_up; writer++) {
        if (writer == node || is_partitioned(h, node, writer) || is_recent(h, h->nodes[writer].fault_ends_ms)) continue;
        h->nodes[node].floor.of[writer] = h->nodes[writer].acknowledged;
    }
}

/* What it had seen of others may not have reached its disk, and its unacknowledged writes may be lost. */
void linearizability_restarted(struct linearizability *h, uint32_t node, bool keeps_acknowledged)
{
    struct node_history *own = &h->nodes[node];
    const uint32_t kept = read_counts(h, node).of[node];
    if (keeps_acknowledged && kept < own->acknowledged)
        oracle_fail(h->sim, node, "LINEARIZABLE", "it has kept %u of %u acknowledged writes", kept, own->acknowledged);
    own->last = (struct counts){ 0 };
    own->last.of[node] = own->acknowledged = kept;
    own->pending_commit = own->shown_commit = 0;
    for (uint32_t other = 0; other < h->sim->options.nodes; other++) h->nodes[other].floor.of[node] = 0;
}

void linearizability_partition(struct linearizability *h, uint32_t a, uint32_t b, uint64_t ends_ms)
{
    h->partition_ends_ms[a][b] = h->partition_ends_ms[b][a] = ends_ms;
    h->nodes[a].floor.of[b] = h->nodes[b].floor.of[a] = 0;
}

bool linearizability_is_partitioned(const struct linearizability *h)
{
    bool has_partition = false;
    for (uint32_t a = 0; a < h->sim->options.nodes; a++) {
        for (uint32_t b = 0; b < a; b++) has_partition |= is_partitioned(h, a, b);
    }
    return has_partition;
}

bool linearizability_may_be_behind(const struct linearizability *h, uint32_t node)
{
    const struct node_history *own = &h->nodes[node];
    return is_recent(h, own->fault_ends_ms) || is_recent(h, own->lagged_ms) || linearizability_is_partitioned(h);
}

bool linearizability_has_healthy_peers(const struct linearizability *h, uint32_t node)
{
    bool has_fault = linearizability_is_partitioned(h);
    for (uint32_t peer = 0; peer < h->sim->options.nodes; peer++) {
        const struct node_history *p = &h->nodes[peer];
        const bool lags = p->lagged_ms > 0 && h->sim->now_ms < p->lagged_ms + BARRIER_TIMEOUT_MS_DEFAULT;
        has_fault |= peer != node && (lags || is_recent(h, p->fault_ends_ms));
    }
    return !has_fault;
}
