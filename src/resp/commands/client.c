/* SPDX-License-Identifier: Apache-2.0 */
/* CLIENT: inspecting, naming and closing connections. */
#include "resp/commands/counter.h"
#include "resp/pubsub/subscriptions.h"
#include "resp/shared.h"
#include "resp/transaction.h"

#include <inttypes.h>

#define LABEL_BYTES_MAX 1024u

bool client_set_label(struct resp_session *s, struct buffer *text, struct bytes value, const char *label)
{
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] >= '!' && value.ptr[i] <= '~') continue;
        reply_errorf(&s->reply, "ERR %s cannot contain spaces, newlines or special characters.", label);
        return false;
    }
    if (value.len > LABEL_BYTES_MAX) {
        reply_errorf(&s->reply, "ERR %s cannot be longer than %u bytes.", label, LABEL_BYTES_MAX);
        return false;
    }
    struct buffer copy = { 0 };
    buffer_bytes(&copy, value);
    if (copy.failed) {
        buffer_release(&copy);
        reply_refused(s, ERR_NOMEM);
        return false;
    }
    clients_replace_label(&s->service->resp->clients, text, &copy);
    return true;
}

void client_id(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_integer(&s->reply, (int64_t)s->context.peer->id);
}

void client_getname(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (s->client.labels.name.len > 0) {
        reply_bulk(&s->reply, buffer_view(&s->client.labels.name));
    } else {
        reply_null(&s->reply);
    }
}

void client_setname(struct resp_session *s, const struct request *q)
{
    if (client_set_label(s, &s->client.labels.name, request_arg(q, 2), "Client names")) reply_ok(&s->reply);
}

void client_setinfo(struct resp_session *s, const struct request *q)
{
    struct bytes attribute = request_arg(q, 2), value = request_arg(q, 3);
    bool done;
    if (arg_is(attribute, "lib-name")) {
        done = client_set_label(s, &s->client.labels.library, value, "lib-name");
    } else if (arg_is(attribute, "lib-ver")) {
        done = client_set_label(s, &s->client.labels.library_version, value, "lib-ver");
    } else {
        reply_errorf(&s->reply, "ERR Unrecognized option '%.*s'", reply_shown(attribute, 512),
                     (const char *)attribute.ptr);
        return;
    }
    if (done) reply_ok(&s->reply);
}

/* A running EXEC finishes first, so that the transaction is not half applied. */
bool resp_session_is_killed(const struct resp_session *s)
{
    return atomic_load(&s->client.is_killed) && !transaction_is_running(s);
}

/* --- CLIENT INFO --- */

void client_publish(struct resp_session *s, const struct command *c)
{
    struct client *client = &s->client;
    size_t memory = sizeof *s + s->parser.cap * sizeof *s->parser.spans + s->parser.inline_text.cap +
                    s->incremental.filter.found.len;
    memory += client->labels.name.cap + client->labels.library.cap + client->labels.library_version.cap;
    if (s->transaction) memory += transaction_bytes(s->transaction);
    if (s->subscriptions) memory += subscriptions_bytes(s->subscriptions);
    memory += s->incremental.reply.cap + s->context.pages.cap;
    atomic_store_explicit(&client->db, s->context.db, memory_order_relaxed);
    atomic_store_explicit(&client->command, c, memory_order_relaxed);
    atomic_store_explicit(&client->active_ms, keyspace_clock_ms(s->service->keyspace), memory_order_relaxed);
    atomic_store_explicit(&client->input_bytes, s->input_bytes, memory_order_relaxed);
    atomic_store_explicit(&client->output_bytes, s->reply.out->len, memory_order_relaxed);
    atomic_store_explicit(&client->memory_bytes, memory, memory_order_relaxed);
    atomic_store_explicit(&client->multi, transaction_length(s), memory_order_relaxed);
    atomic_store_explicit(&client->channels, session_channel_count(s), memory_order_relaxed);
    atomic_store_explicit(&client->patterns, session_pattern_count(s), memory_order_relaxed);
    atomic_store_explicit(&client->version, s->reply.version, memory_order_relaxed);
    client_block(&s->service->resp->clients, client, s->context.blocked.handle != NULL);
}

static void put_pair(struct buffer *line, const char *name, const struct buffer *text)
{
    buffer_text(line, name);
    buffer_bytes(line, buffer_view(text));
}

static bool is_subscriber(struct client *c)
{
    return atomic_load(&c->channels) + atomic_load(&c->patterns) > 0;
}

static char flag_of(struct client *c)
{
    if (atomic_load(&c->is_monitor)) return 'O';
    return is_subscriber(c) ? 'P' : 'N';
}

static uint64_t seconds_since(uint64_t then_ms, uint64_t now_ms)
{
    return now_ms > then_ms ? (now_ms - then_ms) / 1000 : 0;
}

/* As in Redis, an unauthenticated client is shown as `default`. */
static const char *name_of_user(struct client *c)
{
    const struct user *user = atomic_load(&c->user);
    return user ? user->name : user_default.name;
}

/* Includes every field that client libraries parse as a number, even those that are always 0 here. */
static void put_client(struct buffer *out, struct client *c, uint64_t now_ms)
{
    const struct peer_info *peer = c->peer;
    const struct command *last = atomic_load(&c->command);
    const struct command_name command = last ? command_full_name(last) : (struct command_name){ "NULL" };
    buffer_printf(out, "id=%" PRIu64 " addr=%s laddr=%s fd=-1", peer->id, peer->address, peer->local);
    put_pair(out, " name=", &c->labels.name);
    buffer_printf(out, " age=%" PRIu64 " idle=%" PRIu64 " flags=%c db=%u sub=%u psub=%u ssub=0 multi=%" PRId64,
                  seconds_since(peer->connected_ms, now_ms), seconds_since(atomic_load(&c->active_ms), now_ms),
                  flag_of(c), atomic_load(&c->db), atomic_load(&c->channels), atomic_load(&c->patterns),
                  (int64_t)atomic_load(&c->multi));
    buffer_printf(out,
                  " qbuf=%" PRIu64 " qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=%" PRIu64
                  " oll=0 omem=0 tot-mem=%" PRIu64 " events=r cmd=%s user=%s redir=-1 resp=%u",
                  (uint64_t)atomic_load(&c->input_bytes), (uint64_t)atomic_load(&c->output_bytes),
                  (uint64_t)atomic_load(&c->memory_bytes), command.text, name_of_user(c), atomic_load(&c->version));
    put_pair(out, " lib-name=", &c->labels.library);
    put_pair(out, " lib-ver=", &c->labels.library_version);
    buffer_text(out, "\n");
}

void client_info(struct resp_session *s, const struct request *q)
{
    struct buffer line = { 0 };
    client_publish(s, request_resolve(q));
    put_client(&line, &s->client, keyspace_clock_ms(s->service->keyspace));
    reply_owned(&s->reply, &line);
}

/* --- CLIENT LIST and CLIENT KILL --- */

/* Selects clients. A field that is 0 or NULL matches all. */
struct client_filter {
    uint64_t id;
    struct bytes address, local, user;
    enum { TYPE_ANY, TYPE_NORMAL, TYPE_PUBSUB, TYPE_NONE } type;
    const struct client *excluded;
    const struct request *ids; /* matches the IDs in the arguments from index 3 on */
    /* Results. */
    struct buffer *lines; /* NULL: kill the matching clients instead of listing them */
    uint64_t now_ms, count;
};

static bool is_among(const struct request *q, uint64_t id)
{
    int64_t one;
    for (uint32_t i = 3; i < q->argc; i++) {
        if (bytes_to_int64(request_arg(q, i), &one) == ERR_OK && (uint64_t)one == id) return true;
    }
    return false;
}

static bool filter_matches(const struct client_filter *filter, struct client *c)
{
    if (c == filter->excluded || (filter->id > 0 && c->peer->id != filter->id)) return false;
    if (filter->ids && !is_among(filter->ids, c->peer->id)) return false;
    if (filter->address.ptr && !bytes_equal(filter->address, bytes_of_text(c->peer->address))) return false;
    if (filter->local.ptr && !bytes_equal(filter->local, bytes_of_text(c->peer->local))) return false;
    if (filter->user.len > 0 && !bytes_equal(filter->user, bytes_of_text(name_of_user(c)))) return false;
    return filter->type == TYPE_ANY || filter->type == (is_subscriber(c) ? TYPE_PUBSUB : TYPE_NORMAL);
}

static void on_client(void *context, struct client *c)
{
    struct client_filter *filter = context;
    if (!filter_matches(filter, c)) return;
    filter->count++;
    if (filter->lines)
        put_client(filter->lines, c, filter->now_ms);
    else
        atomic_store(&c->is_killed, true);
}

static void visit_all(struct resp_session *s, struct client_filter *filter)
{
    uint64_t id = 0;
    while (clients_visit(&s->service->resp->clients, &id, on_client, filter)) continue;
}

/* Nodes have no replicas in Redis's sense, so the replication types match no client. False after an error reply. */
static bool read_type(struct resp_session *s, struct bytes text, struct client_filter *filter)
{
    if (arg_is(text, "normal"))
        filter->type = TYPE_NORMAL;
    else if (arg_is(text, "pubsub"))
        filter->type = TYPE_PUBSUB;
    else if (arg_is(text, "master") || arg_is(text, "replica") || arg_is(text, "slave"))
        filter->type = TYPE_NONE;
    else
        reply_errorf(&s->reply, "ERR Unknown client type '%.*s'", reply_shown(text, 128), (const char *)text.ptr);
    return filter->type != TYPE_ANY;
}

void client_list(struct resp_session *s, const struct request *q)
{
    struct buffer lines = { 0 };
    struct client_filter filter = { .lines = &lines, .now_ms = keyspace_clock_ms(s->service->keyspace) };
    if (q->argc > 3 && arg_is(request_arg(q, 2), "id")) {
        int64_t id;
        for (uint32_t i = 3; i < q->argc; i++) {
            if (bytes_to_int64(request_arg(q, i), &id) == ERR_OK) continue;
            reply_error(&s->reply, "ERR Invalid client ID");
            return;
        }
        filter.ids = q;
    } else if (q->argc == 4 && arg_is(request_arg(q, 2), "type")) {
        if (!read_type(s, request_arg(q, 3), &filter)) return;
    } else if (q->argc != 2) {
        reply_syntax_error(s);
        return;
    }
    client_publish(s, request_resolve(q));
    visit_all(s, &filter);
    reply_owned(&s->reply, &lines);
}

/* Reads one filter of CLIENT KILL. False after an error reply. */
static bool read_filter(struct resp_session *s, struct bytes name, struct bytes value, struct client_filter *filter)
{
    int64_t id;
    if (arg_is(name, "id")) {
        if (bytes_to_int64(value, &id) == ERR_OK && id > 0) {
            filter->id = (uint64_t)id;
            return true;
        }
        reply_error(&s->reply, "ERR client-id should be greater than 0");
        return false;
    }
    if (arg_is(name, "type")) return read_type(s, value, filter);
    if (arg_is(name, "addr")) {
        filter->address = value;
    } else if (arg_is(name, "laddr")) {
        filter->local = value;
    } else if (arg_is(name, "user")) {
        const struct access *access = s->service->resp->access;
        filter->user = value;
        if (bytes_equal(value, bytes_of_text(user_default.name))) return true;
        if (access && users_find(access->users, value)) return true;
        reply_errorf(&s->reply, "ERR No such user '%.*s'", reply_shown(value, 128), (const char *)value.ptr);
        return false;
    } else if (arg_is(name, "skipme") && (arg_is(value, "yes") || arg_is(value, "no"))) {
        filter->excluded = arg_is(value, "yes") ? &s->client : NULL;
    } else {
        reply_syntax_error(s);
        return false;
    }
    return true;
}

void client_kill(struct resp_session *s, const struct request *q)
{
    const bool is_old_form = q->argc == 3;
    struct client_filter filter = { .excluded = is_old_form ? NULL : &s->client };
    if (is_old_form) filter.address = request_arg(q, 2);
    for (uint32_t i = 2; i < q->argc && !is_old_form; i += 2) {
        if (i + 1 == q->argc) {
            reply_syntax_error(s);
            return;
        }
        if (!read_filter(s, request_arg(q, i), request_arg(q, i + 1), &filter)) return;
    }
    visit_all(s, &filter);
    if (resp_session_is_killed(s)) s->close = true; /* after this reply */
    if (filter.count > 0) s->service->ops->end_killed(s->service->server);
    if (!is_old_form)
        reply_integer(&s->reply, (int64_t)filter.count);
    else if (filter.count > 0)
        reply_ok(&s->reply);
    else
        reply_error(&s->reply, "ERR No such client");
}

/* --- Switches --- */

void client_switch(struct resp_session *s, const struct request *q)
{
    struct bytes how = request_arg(q, 2);
    if (arg_is(how, "on") || arg_is(how, "off")) {
        reply_ok(&s->reply);
    } else {
        reply_syntax_error(s);
    }
}

void client_reply(struct resp_session *s, const struct request *q)
{
    struct bytes how = request_arg(q, 2);
    if (arg_is(how, "on")) {
        s->mode = REPLY_ON;
        reply_ok(&s->reply);
    } else if (arg_is(how, "off")) {
        s->mode = REPLY_OFF;
    } else if (arg_is(how, "skip")) {
        if (s->mode != REPLY_OFF) s->mode = REPLY_SKIP_NEXT;
    } else {
        reply_syntax_error(s);
    }
}
