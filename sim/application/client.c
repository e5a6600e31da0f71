/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/client.h"

#include "node/barrier_rounds.h"
#include "node/context.h"
#include "node/counters.h"
#include "sim/application/encodings.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define BARRIER_EVERY_MS 200u

bool client_can_reach(const struct client *c, uint32_t node)
{
    if (!sim_is_up(c->sim, node) || sim_machine(c->sim, node)->paused) return false;
    /* After a start, the server accepts no connection until it can set TTLs. */
    return !keyspace_ttls_refused(node_keyspace(sim_node(c->sim, node)));
}

static bool is_ready(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const bool ready = view->ready;
    view_drop(view);
    return ready;
}

/* A read barrier asks only members, so it proves nothing about a node that has been forgotten. */
static bool has_forgotten_a_node(const struct client *c, uint32_t node)
{
    FOR_EACH_MEMBER (sim_node(c->sim, node), m) {
        if (!member_is_active(m) && c->sim->options.forget_after_ms > 0) return true;
    }
    return false;
}

static void poll_barrier(struct client *c, uint32_t node)
{
    struct client_node *n = &c->nodes[node];
    const uint32_t incarnation = sim_machine(c->sim, node)->incarnation;
    if (n->incarnation != incarnation) *n = (struct client_node){ .incarnation = incarnation };
    if (!client_can_reach(c, node)) return;
    const struct barrier_rounds *rounds = node_barrier_rounds(sim_node(c->sim, node));
    n->is_round_partial |= has_forgotten_a_node(c, node);
    if (n->round > 0 && barrier_has_ended(rounds, n->round)) {
        if (barrier_is_complete(rounds, n->round) && !n->is_round_partial) n->synced_ms = n->requested_ms;
        n->round = 0;
    }
    if (n->round > 0 || c->now_ms < n->requested_ms + BARRIER_EVERY_MS) return;
    if (c->follows_readiness && !is_ready(c->sim, node)) return;
    n->requested_ms = c->now_ms;
    n->is_round_partial = has_forgotten_a_node(c, node);
    n->round = oracle_barrier_request(c->sim, node);
}

void client_poll(struct client *c)
{
    uint32_t excusals = 0;
    bool have_all_synced = true;
    c->now_ms = sim_wall_ms(c->sim, 0) - (uint64_t)sim_machine(c->sim, 0)->clock.wall_offset_ms;
    for (uint32_t node = 0; node < c->nodes_count; node++) {
        poll_barrier(c, node);
        excusals += sim_notices(c->sim, node, NOTICE_EXCUSED);
        if (c->sim->options.forget_after_ms > 0) excusals += sim_notices(c->sim, node, NOTICE_PEER_LEFT);
        have_all_synced &= c->nodes[node].synced_ms > c->excused_ms;
    }
    if (have_all_synced) c->excused_ms = 0;
    if (excusals != c->excusals) c->excused_ms = c->now_ms;
    c->excusals = excusals;
}

struct request client_begin(const struct client *c, uint32_t node)
{
    REQUIRE(client_can_reach(c, node) && c->nodes[node].incarnation == sim_machine(c->sim, node)->incarnation);
    sim_tick_clock(c->sim, node);
    return (struct request){ .node = node, .incarnation = c->nodes[node].incarnation, .sent_ms = c->now_ms };
}

static struct bytes field_name(uint32_t field)
{
    static const char names[KEY_FIELDS + 1] = "xyz";
    return bytes_of(names + field, 1);
}

static enum err write_field(struct keyspace *k, const struct key_ref *ref, const struct client_command *command,
                            struct changed *changed)
{
    const struct change *change = &command->change;
    struct member_value field = { .name = field_name(command->field), .value = change->amount };
    changed->done = true;
    if (change->kind == CHANGE_ADD) return keyspace_field_add(k, ref, field.name, field.value, &changed->after);
    const struct member_write write = { .kind = change->kind, .conditions = change->conditions };
    const enum err err = keyspace_members_write(k, ref, KEY_HASH, &write, &field, 1, &changed->after);
    changed->done = field.exists ? !(change->conditions & IF_ABSENT) : change->kind == CHANGE_SET;
    return err;
}

static enum err write_key(struct keyspace *k, const struct key_ref *ref, const struct client_command *command,
                          struct changed *changed)
{
    struct name_buffer room;
    const struct bytes name = key_stored_name(ref, &room);
    struct change change = command->change;
    change.lower = INT64_MIN;
    change.upper = INT64_MAX;
    change.any_type = change.kind != CHANGE_ADD;
    if (command->id > 0)
        return keyspace_add_once(k, ref->hash, name, &change, (struct request_id){ .low = command->id }, changed);
    if (change.kind != CHANGE_ADD || change.ttl != TTL_CHANGE_KEEP || change.is_decimal)
        return keyspace_change(k, ref->hash, name, &change, changed);
    changed->done = true;
    return keyspace_add(k, ref->hash, name, change.amount, &changed->after);
}

enum err client_write(struct client *c, struct request *request, const struct client_key *key,
                      const struct client_command *command, bool *ret_done)
{
    struct keyspace *k = node_keyspace(sim_node(c->sim, request->node));
    const struct key_ref ref = client_key_ref(k, key);
    struct changed changed = { 0 };
    struct client_command plain = *command;
    const bool is_encoded = key->encoding == ENCODING_MEMBERS
                                ? command->change.kind == CHANGE_ADD
                                : key->encoding == ENCODING_DECIMALS && command->is_on_field;
    if (key->encoding == ENCODING_DECIMALS) encode_amount(key, &plain.change);
    const enum err err = is_encoded ? encoded_write(c, request, key, command, ret_done)
                                    : (command->is_on_field ? write_field : write_key)(k, &ref, &plain, &changed);
    if (err != ERR_OK && err != ERR_WRONG_TYPE && !is_refusal(err))
        oracle_fail(c->sim, request->node, "WRITES", "a write to %s fails: %s", key->name, err_text(err));
    if (err != ERR_OK || is_encoded) return err;
    c->sim->tally->commands++;
    request_wait_for(request, changed.after.commit);
    *ret_done = changed.done && !changed.is_replay;
    return ERR_OK;
}

struct key_view client_read(struct client *c, struct request *request, const struct client_key *key)
{
    if (key->encoding != ENCODING_INTEGERS) return encoded_read(c, request, key);
    struct keyspace *k = node_keyspace(sim_node(c->sim, request->node));
    const struct key_ref ref = client_key_ref(k, key);
    struct name_buffer room;
    struct read_result reading;
    keyspace_get(k, ref.hash, key_stored_name(&ref, &room), &reading);
    c->sim->tally->reads++;
    request_wait_for(request, reading.commit);
    struct key_view view = { .exists = reading.exists,
                             .is_hash = reading.type == KEY_HASH,
                             .expires_ms = reading.expires_ms };
    if (reading.type == KEY_COUNTER) {
        view.has_field[0] = reading.exists;
        view.values[0] = reading.value;
        return view;
    }
    const int64_t length = reading.value;
    int64_t found = 0;
    for (uint32_t i = 0; i < KEY_FIELDS; i++) {
        struct member_value field = { .name = field_name(i) };
        REQUIRE(keyspace_members_read(k, &ref, KEY_HASH, &field, 1, NULL, &reading) == ERR_OK);
        request_wait_for(request, reading.commit);
        view.has_field[i] = field.exists;
        view.values[i] = field.value;
        found += field.exists;
    }
    if (found != length)
        oracle_fail(c->sim, request->node, "EXISTS", "HLEN of %s is %" PRId64 ", but %" PRId64 " fields exist",
                    key->name, length, found);
    return view;
}

void client_end(struct client *c, struct request *request)
{
    request->commit = sim_reply_commit(c->sim, request->node, request->commit);
    sim_event(c->sim, request->node, &(struct event){ .kind = EVENT_DIRTY });
}

void client_update_outcome(const struct client *c, struct request *request)
{
    const struct machine *m = sim_machine(c->sim, request->node);
    if (request->outcome != OUTCOME_PENDING) return;
    request->ended_ms = c->now_ms;
    if (m->incarnation != request->incarnation)
        request->outcome = OUTCOME_UNKNOWN;
    else if (flush_acknowledged(&m->flush.state) >= request->commit)
        request->outcome = OUTCOME_ACKNOWLEDGED;
}

bool key_view_equal(const struct key_view *a, const struct key_view *b)
{
    for (uint32_t i = 0; i < KEY_FIELDS; i++) {
        if (a->has_field[i] != b->has_field[i] || a->values[i] != b->values[i]) return false;
    }
    return a->exists == b->exists && a->is_hash == b->is_hash && a->expires_ms == b->expires_ms;
}

void key_view_print(const char *label, const struct key_view *view)
{
    fprintf(stderr, "%s: %s, expiry %" PRIu64, label,
            !view->exists   ? "absent"
            : view->is_hash ? "hash"
                            : "counter",
            view->expires_ms);
    for (uint32_t i = 0; i < KEY_FIELDS; i++) {
        if (view->has_field[i]) fprintf(stderr, ", field %u = %" PRId64, i, view->values[i]);
    }
    fputc('\n', stderr);
}
