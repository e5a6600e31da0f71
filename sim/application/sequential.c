/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/sequential.h"

#include "sim/dump.h"
#include "sim/world/world.h"

#include <stdio.h>

enum reply { REPLY_DONE, REPLY_NOT_DONE, REPLY_WRONG_TYPE };

/* The model of Redis */

static bool allows_expiry(const struct key_view *key, uint32_t conditions, uint64_t at_ms)
{
    const uint64_t current_ms = key->expires_ms > 0 ? key->expires_ms : UINT64_MAX;
    if (conditions & (key->expires_ms > 0 ? IF_NO_TTL : IF_HAS_TTL)) return false;
    if (conditions & IF_EXPIRES_LATER) return at_ms > current_ms;
    return !(conditions & IF_EXPIRES_SOONER) || at_ms < current_ms;
}

static enum reply model_field(struct key_view *key, uint32_t field, const struct change *change)
{
    if (key->exists && !key->is_hash) return REPLY_WRONG_TYPE;
    if (key->has_field[field] ? change->conditions & IF_ABSENT : change->kind == CHANGE_DELETE) return REPLY_NOT_DONE;
    key->has_field[field] = change->kind != CHANGE_DELETE;
    if (change->kind != CHANGE_ADD) key->values[field] = 0;
    if (change->kind != CHANGE_DELETE) key->values[field] += change->amount;
    key->is_hash = key->exists = false;
    for (uint32_t i = 0; i < KEY_FIELDS; i++) key->is_hash = key->exists |= key->has_field[i];
    if (!key->exists) key->expires_ms = 0;
    return REPLY_DONE;
}

static enum reply model_key(struct key_view *key, const struct change *change)
{
    const bool creates = change->kind == CHANGE_ADD || change->kind == CHANGE_SET;
    if (change->kind == CHANGE_ADD && key->is_hash) return REPLY_WRONG_TYPE;
    if (!key->exists && !creates) return REPLY_NOT_DONE;
    if (change->conditions & (key->exists ? IF_ABSENT : IF_PRESENT)) return REPLY_NOT_DONE;
    if (!allows_expiry(key, change->conditions, change->at_ms)) return REPLY_NOT_DONE;
    if (change->kind == CHANGE_SET) *key = (struct key_view){ .expires_ms = key->expires_ms };
    if (change->kind == CHANGE_DELETE) *key = (struct key_view){ 0 };
    if (creates) {
        key->exists = key->has_field[0] = true;
        key->values[0] += change->amount;
    }
    if (change->ttl != TTL_CHANGE_KEEP && allows_expiry(key, change->ttl_conditions, change->at_ms))
        key->expires_ms = change->ttl == TTL_CHANGE_AT ? change->at_ms : 0;
    return REPLY_DONE;
}

/* The client */

static uint32_t draw(struct random *random, uint32_t below)
{
    return (uint32_t)random_below(random, below);
}

static struct client_command draw_command(const struct sequential *s, struct random *random)
{
    static const enum change_kind kinds[] = { CHANGE_ADD, CHANGE_ADD, CHANGE_ADD, CHANGE_ADD, CHANGE_TTL,
                                              CHANGE_TTL, CHANGE_TTL, CHANGE_SET, CHANGE_SET, CHANGE_DELETE };
    static const uint32_t ttls_ms[] = { 100, 300, 1000, 1000, 3000, 9000, 20000, 600000 };
    static const uint32_t if_ttl[] = { 0, 0, 0, 0, IF_NO_TTL, IF_HAS_TTL, IF_EXPIRES_LATER, IF_EXPIRES_SOONER };
    static const uint32_t if_value[] = { 0, IF_ABSENT, 0, IF_PRESENT };
    const bool prefers_fields = s->model.exists ? s->model.is_hash : draw(random, 2) == 0;
    struct client_command command = { .change.kind = kinds[draw(random, 10)] };
    struct change *change = &command.change;
    change->amount = (int64_t)draw(random, 5) - 2;
    change->at_ms = s->client->now_ms + s->client->margin_ms + ttls_ms[draw(random, 8)];
    command.is_on_field = change->kind != CHANGE_TTL && (draw(random, 8) > 0) == prefers_fields;
    command.field = draw(random, KEY_FIELDS);
    if (change->kind == CHANGE_SET) change->conditions = if_value[draw(random, command.is_on_field ? 2 : 4)];
    if (command.is_on_field) return command;
    if (change->kind == CHANGE_SET) change->ttl = (enum ttl_change)draw(random, TTL_CHANGE_AT + 1);
    if (change->kind == CHANGE_ADD && draw(random, 4) == 0) { /* INCREX */
        change->ttl = TTL_CHANGE_AT;
        change->ttl_conditions = draw(random, 2) == 0 ? IF_NO_TTL : 0;
    }
    if (change->kind == CHANGE_TTL) {
        change->ttl = draw(random, 5) == 0 ? TTL_CHANGE_PERSIST : TTL_CHANGE_AT;
        change->conditions = change->ttl == TTL_CHANGE_PERSIST ? IF_HAS_TTL : if_ttl[draw(random, 8)];
    }
    return command;
}

void sequential_advance(struct sequential *s)
{
    const struct client *c = s->client;
    if (s->writes_count > 0) client_update_outcome(c, &s->last_write);
    if (s->model.expires_ms > 0 && s->model.expires_ms + c->margin_ms < c->now_ms) s->model = (struct key_view){ 0 };
}

static bool is_determined(const struct sequential *s, uint32_t node)
{
    const struct client *c = s->client;
    if (s->last_write.outcome == OUTCOME_UNKNOWN) return false;
    if (s->writes_count > 0 && !client_has_synced(c, node, &s->last_write)) return false;
    return s->model.expires_ms == 0 || c->now_ms + c->margin_ms < s->model.expires_ms;
}

static void compare(struct sequential *s, struct request *request, const char *when)
{
    const struct key_view view = client_read(s->client, request, &s->key);
    s->client->sim->tally->checks[CHECK_AS_REDIS]++;
    if (key_view_equal(&view, &s->model)) return;
    dump_key(s->client->sim, s->key.name);
    key_view_print("Redis", &s->model);
    key_view_print("the reply", &view);
    oracle_fail(s->client->sim, request->node, "AS_REDIS", "%s differs from Redis %s write %u", s->key.name, when,
                s->writes_count);
}

void sequential_read(struct sequential *s, uint32_t node)
{
    if (!is_determined(s, node)) return;
    struct request request = client_begin(s->client, node);
    compare(s, &request, "some time after");
}

void sequential_write(struct sequential *s, uint32_t node, struct random *random)
{
    if (!is_determined(s, node)) return;
    const struct client_command command = draw_command(s, random);
    const struct change *change = &command.change;
    struct request request = client_begin(s->client, node);
    bool is_done = false;
    compare(s, &request, "some time after");
    const enum err err = client_write(s->client, &request, &s->key, &command, &is_done);
    if (is_refusal(err)) return;
    if (s->client->sim->tally->prints_trace)
        printf("n%u %s: kind %d, field %d, amount %lld, TTL change %d until %llu, conditions %u and %u\n", request.node,
               s->key.name, (int)change->kind, command.is_on_field ? (int)command.field : -1, (long long)change->amount,
               (int)change->ttl, (unsigned long long)change->at_ms, change->conditions, change->ttl_conditions);
    const enum reply reply = err == ERR_WRONG_TYPE ? REPLY_WRONG_TYPE : is_done ? REPLY_DONE : REPLY_NOT_DONE;
    const enum reply expected =
        command.is_on_field ? model_field(&s->model, command.field, change) : model_key(&s->model, change);
    if (reply != expected)
        oracle_fail(s->client->sim, node, "AS_REDIS", "a command of kind %d on %s replies %d, and Redis %d",
                    (int)change->kind, s->key.name, (int)reply, (int)expected);
    s->writes_count += is_done;
    compare(s, &request, "directly after");
    if (is_done) s->last_write = request;
    client_end(s->client, &request);
}
