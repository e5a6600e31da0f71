/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/readers.h"

#include "keyspace/proposal.h"
#include "node/context.h"
#include "node/strict/turns.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define READERS_PER_NODE 2u
#define TURN_WRITES_MAX (4 * REQUEST_OPS_MAX) /* two clients, and two keys for each operation */
#define THINK_MS_MAX 40u
#define READ_MS_MAX 4u
#define PIPELINE_MAX 3u

struct history_key {
    uint32_t history, key;
};

/* A key that an operation may have written. */
struct turn_write {
    struct history_key target;
    struct model_key before, after;
};

/* The latest turn of a node that has run a command, as that command's client saw it. */
struct turn_record {
    uint32_t incarnation;
    uint64_t number;
    struct id128 replica;
    struct turn_write writes[TURN_WRITES_MAX];
    uint32_t count;
};

struct reader_client {
    enum { READER_THINKING, READER_WAITING, READER_READING } stage;
    struct sim_session session;
    struct history_key target;
    char name[HISTORY_KEY_BYTES];
    uint32_t reads_left; /* in its pipeline */
    uint64_t due_ms;
};

struct strict_readers {
    struct sim *sim;
    const struct strict_workload *workload;
    struct turn_record turns[STRICT_NODES_MAX];
    struct reader_client clients[STRICT_NODES_MAX][READERS_PER_NODE];
};

struct strict_readers *strict_readers_new(struct sim *s, const struct strict_workload *w)
{
    struct strict_readers *r = calloc(1, sizeof *r);
    REQUIRE(r != NULL);
    r->sim = s;
    r->workload = w;
    return r;
}

void strict_readers_free(struct strict_readers *r)
{
    free(r);
}

/* --- Turns --- */

static bool is_reading(const struct reader_client *client)
{
    return client->stage == READER_READING && sim_session_is_open(&client->session);
}

static void note_write(struct turn_record *turn, struct history_key target, const struct strict_op *op,
                       const struct model_key after[HISTORY_KEYS])
{
    REQUIRE(turn->count < TURN_WRITES_MAX);
    turn->writes[turn->count++] = (struct turn_write){ target, op->seen[target.key], after[target.key] };
}

void strict_readers_note(struct strict_readers *r, const struct sim_session *writer, uint32_t history,
                         const struct strict_op *op)
{
    if (!command_is_proposing(&writer->context)) return; /* a lone node has no votes */
    for (uint32_t i = 0; i < READERS_PER_NODE; i++) {
        const struct reader_client *client = &r->clients[writer->node][i];
        if (is_reading(client))
            oracle_fail(r->sim, writer->node, "READ_EXCLUDES_TURN", "a turn runs during a read of %s", client->name);
    }
    const struct node *n = sim_node(r->sim, writer->node);
    const uint64_t number = writer->context.waits.last_turn;
    struct turn_record *turn = &r->turns[writer->node];
    if (turn->incarnation != writer->incarnation || turn->number != number)
        *turn = (struct turn_record){ writer->incarnation, number, .replica = *replicas_id(n->replicas, n->own) };
    if (op->kind == OP_READ) return;
    struct model_key after[HISTORY_KEYS];
    memcpy(after, op->seen, sizeof after);
    if (op->effect == EFFECT_APPLIED) (void)model_apply(after, op);
    note_write(turn, (struct history_key){ history, op->key }, op, after);
    if (op->kind == OP_TRANSFER) note_write(turn, (struct history_key){ history, op->to }, op, after);
}

static bool has_ended(const struct strict_readers *r, uint32_t node)
{
    const struct turn_record *turn = &r->turns[node];
    return turn->incarnation != sim_machine(r->sim, node)->incarnation ||
           atomic_load(&node_strict_gate(sim_node(r->sim, node))->ended) >= turn->number;
}

/* Under its next replica ID, the node may learn that the writes were chosen after all. */
static bool is_being_undone(const struct strict_readers *r, uint32_t node)
{
    const struct turn_record *turn = &r->turns[node];
    struct node *n = sim_node(r->sim, node);
    return turn->incarnation == sim_machine(r->sim, node)->incarnation &&
           atomic_load(&node_strict_gate(n)->failed) == turn->number &&
           replicas_find(n->replicas, &turn->replica) == n->own;
}

/* Whether a turn's commands have run, and it is voting, publishing or being undone. */
static bool is_sealed(const struct strict_readers *r, uint32_t node)
{
    struct node *n = sim_node(r->sim, node);
    return keyspace_is_proposing(n->keyspace) && turns_wait_cause(n) != CAUSE_LOCK;
}

static bool is_same_key(struct history_key a, struct history_key b)
{
    return a.history == b.history && a.key == b.key;
}

static bool is_same_value(struct model_key a, struct model_key b)
{
    return a.value == b.value && a.ttl == b.ttl;
}

static bool may_be_written(const struct turn_record *turn, struct history_key target)
{
    if (turn->number == 0) return true; /* the turn ran before the readers were added */
    for (uint32_t i = 0; i < turn->count; i++) {
        if (is_same_key(turn->writes[i].target, target)) return true;
    }
    return false;
}

static bool shows_write(const struct turn_record *turn, struct history_key target, struct model_key seen)
{
    for (const struct turn_write *w = turn->writes; w < turn->writes + turn->count; w++) {
        if (is_same_key(w->target, target) && is_same_value(seen, w->after) && !is_same_value(seen, w->before))
            return true;
    }
    return false;
}

/* --- Reads --- */

static bool avoids_proposal(struct command_context *c, const void *name)
{
    return !command_key_is_proposed(c, bytes_of_text(name));
}

/* Mostly a key of the node's latest turn, or another key of the same history. */
static struct history_key draw_target(const struct strict_readers *r, uint32_t node)
{
    struct sim *s = r->sim;
    const struct turn_record *turn = &r->turns[node];
    const uint32_t histories = r->workload->count, key = sim_random(s, HISTORY_KEYS - 1);
    if (turn->count == 0 || sim_random(s, 3) == 0)
        return (struct history_key){ histories - sim_random(s, (uint32_t)lesser(histories - 1, DATA_TYPES_COUNT)),
                                     key };
    const struct history_key written = turn->writes[sim_random(s, turn->count - 1)].target;
    return sim_random(s, 3) == 0 ? written : (struct history_key){ written.history, key };
}

/* Some reads do not name their key, like a script. */
static enum request_verdict send_read(struct strict_readers *r, uint32_t node, struct reader_client *client)
{
    struct sim *s = r->sim;
    client->target = draw_target(r, node);
    history_key_name(strict_workload_keys(r->workload, client->target.history), client->target.key, client->name);
    client->stage = READER_WAITING;
    client->reads_left--;
    const enum consistency level = sim_random(s, 15) == 0 ? CONSISTENCY_FRESH : CONSISTENCY_LOCAL;
    const struct request_profile profile = {
        .level = level,
        .use = USES_ALL_VALUES,
        .reads_undecided = command_key_is_undecided(&client->session.context, bytes_of_text(client->name)),
        .avoids_proposal = sim_random(s, 15) == 0 ? NULL : avoids_proposal,
        .request = client->name,
    };
    return sim_session_send(&client->session, profile);
}

static void end_pipeline(struct strict_readers *r, struct reader_client *client)
{
    client->stage = READER_THINKING;
    client->due_ms = r->sim->now_ms + sim_random(r->sim, THINK_MS_MAX);
    sim_session_end_feed(&client->session);
}

/* Rule (2). The node may make the reader wait for other reasons, such as a read barrier or its own catch-up. */
static void check_wait(struct strict_readers *r, uint32_t node, const struct reader_client *client)
{
    const struct client_wait *wait = &client->session.context.waits.request;
    if (wait->number == 0 || (wait->kind != WAIT_GATE && wait->kind != WAIT_READERS)) return;
    if (!client->session.request.avoids_proposal) return;
    if (!may_be_written(&r->turns[node], client->target))
        oracle_fail(r->sim, node, "READ_PASSES", "a read of %s waits for a turn that has not written it", client->name);
    r->sim->tally->checks[CHECK_READ_UNDECIDED]++;
}

/* Rule (1). */
static void execute(struct strict_readers *r, uint32_t node, struct reader_client *client)
{
    struct sim *s = r->sim;
    const struct history_keys *keys = strict_workload_keys(r->workload, client->target.history);
    sim_tick_clock(s, node);
    const struct model_key seen = transaction_read(&client->session.context, keys, client->target.key);
    const bool is_undone = is_being_undone(r, node);
    if ((is_undone || !has_ended(r, node)) && shows_write(&r->turns[node], client->target, seen))
        oracle_fail(s, node, "READ_UNDECIDED", "a read of %s (%s) shows the write of a turn that is %s", client->name,
                    data_type_name(keys->type), is_undone ? "being undone" : "undecided");
    s->tally->checks[CHECK_READ_PASSES] += is_sealed(r, node);
    s->tally->checks[CHECK_READ_EXCLUDES_TURN] += turns_wait_cause(sim_node(s, node)) == CAUSE_SCRIPT;
}

/* `was_sealed` is from before the request was dispatched. As on the server, a feed ends when its client is blocked. */
static void take_verdict(struct strict_readers *r, uint32_t node, struct reader_client *client,
                         enum request_verdict verdict, bool was_sealed)
{
    if (verdict == ADMIT_RUN) {
        client->stage = READER_READING;
        client->due_ms = r->sim->now_ms + sim_random(r->sim, 1) * sim_random(r->sim, READ_MS_MAX);
    } else if (verdict == ADMIT_WAIT) {
        if (was_sealed && is_sealed(r, node)) check_wait(r, node, client);
        command_end_feed(&client->session.context, false);
    } else {
        end_pipeline(r, client);
    }
}

/* The node may crash when the session is polled, or ends its feed. */
static void advance(struct strict_readers *r, uint32_t node, struct reader_client *client)
{
    struct sim_session *session = &client->session;
    if (client->stage == READER_THINKING && r->sim->now_ms >= client->due_ms) {
        if (!sim_session_is_open(session)) transaction_open_session(session, r->sim, node);
        client->reads_left = 1 + sim_random(r->sim, PIPELINE_MAX - 1);
        take_verdict(r, node, client, send_read(r, node, client), is_sealed(r, node));
    }
    if (client->stage == READER_WAITING) {
        const bool was_sealed = is_sealed(r, node);
        const enum request_verdict verdict = sim_session_poll(session);
        if (!sim_session_is_open(session)) return;
        take_verdict(r, node, client, verdict, was_sealed);
    }
    while (client->stage == READER_READING && r->sim->now_ms >= client->due_ms) {
        execute(r, node, client);
        if (client->reads_left == 0)
            end_pipeline(r, client);
        else
            take_verdict(r, node, client, send_read(r, node, client), is_sealed(r, node));
    }
}

void strict_readers_step(struct strict_readers *r, uint32_t node, bool is_active)
{
    for (struct reader_client *client = r->clients[node]; client < r->clients[node] + READERS_PER_NODE; client++) {
        if (!is_active || !sim_session_is_open(&client->session)) {
            sim_session_close(&client->session);
            client->stage = READER_THINKING;
        }
        if (is_active && sim_is_up(r->sim, node) && r->workload->count > 0) advance(r, node, client);
    }
}
