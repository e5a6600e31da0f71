/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/transaction.h"

#include "base/alloc_guard.h"
#include "command/atomic.h"
#include "command/memory_report.h"
#include "resp/call.h"
#include "resp/claims.h"
#include "resp/commands/counter.h"
#include "resp/commands/limit.h"
#include "resp/consistency.h"
#include "resp/cost.h"
#include "resp/diagnostics/monitor.h"
#include "resp/locking.h"
#include "resp/script/growth.h"

#define CREATOR_DISTANCE_MAX 16u /* a longer search would make large transactions quadratic */
#define SHORT_REPLY_BYTES_MAX 256u

struct queued {
    const struct command *command, *run; /* as in struct request; the command or subcommand to call */
    uint32_t first, argc;                /* range in `spans` */
};

struct watched {
    struct span name; /* in names */
    uint64_t hash;
    uint32_t db;
    struct fingerprint snapshot;
};

struct transaction {
    bool is_open;           /* from MULTI until EXEC has ended */
    bool has_failed;        /* a command was refused */
    bool is_running;        /* EXEC is in progress */
    bool writes;            /* some queued command may write */
    lock_set locks;         /* of the queued commands and watched keys */
    enum consistency level; /* the highest that a queued limit needs */
    struct buffer text, names;
    struct span *spans; /* in text */
    struct queued *queued;
    struct watched *watched;
    uint32_t spans_count, spans_cap, queued_count, queued_cap, watched_count, watched_cap;
    uint32_t snapshots; /* how many of the watched keys have been read */
    size_t out_len_max; /* earlier replies of the pipeline do not count against this one */
    uint32_t next;      /* the next command to execute */
};

/* --- Lifecycle --- */

static bool transaction_ensure(struct resp_session *s)
{
    if (!s->transaction) s->transaction = mem_alloc_zero(1, sizeof *s->transaction);
    if (!s->transaction) reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
    return s->transaction != NULL;
}

/* Frees the memory, since most connections need it only once. */
void transaction_discard(struct resp_session *s)
{
    struct transaction *t = s->transaction;
    if (!t) return;
    command_atomic_end(&s->context);
    command_drop_pages(&s->context);
    buffer_release(&t->text);
    buffer_release(&t->names);
    mem_free(t->spans);
    mem_free(t->queued);
    mem_free(t->watched);
    mem_free(t);
    s->transaction = NULL;
}

bool transaction_is_running(const struct resp_session *s)
{
    return s->transaction && s->transaction->is_running;
}

int64_t transaction_length(const struct resp_session *s)
{
    return s->transaction && s->transaction->is_open ? (int64_t)s->transaction->queued_count : -1;
}

bool transaction_writes(const struct resp_session *s)
{
    return s->transaction && s->transaction->writes;
}

bool transaction_is_watching(const struct resp_session *s)
{
    return s->transaction && s->transaction->watched_count > 0;
}

enum consistency transaction_level(const struct resp_session *s)
{
    return s->transaction && s->transaction->level > s->consistency ? s->transaction->level : s->consistency;
}

/* Makes room for `needed` items. */
static bool list_grow(void **items, uint32_t *cap, uint32_t needed, size_t size)
{
    if (needed <= *cap) return true;
    const uint32_t new_cap = needed < 8 ? 8 : 2 * needed;
    void *grown = mem_resize_guarded(*items, new_cap * size);
    if (!grown) return false;
    *items = grown;
    *cap = new_cap;
    return true;
}

/* --- Queueing --- */

static bool enqueue(struct transaction *t, const struct request *q, const struct command *c)
{
    const size_t len = t->text.len;
    const bool has_room = list_grow((void **)&t->spans, &t->spans_cap, t->spans_count + q->argc, sizeof *t->spans) &&
                          list_grow((void **)&t->queued, &t->queued_cap, t->queued_count + 1, sizeof *t->queued);
    if (!has_room) return false;
    for (uint32_t i = 0; i < q->argc; i++) {
        const struct bytes arg = request_arg(q, i);
        t->spans[t->spans_count + i] = (struct span){ (uint32_t)t->text.len, (uint32_t)arg.len };
        buffer_bytes(&t->text, arg);
    }
    if (t->text.failed) {
        t->text.failed = false;
        t->text.len = len;
        return false;
    }
    t->queued[t->queued_count++] = (struct queued){ q->command, c, t->spans_count, q->argc };
    t->spans_count += q->argc;
    t->writes |= command_may_write(c);
    return true;
}

uint64_t transaction_bytes(const struct transaction *t)
{
    return t->text.len + t->queued_count * sizeof *t->queued + t->spans_count * sizeof *t->spans + t->names.cap +
           t->watched_cap * sizeof *t->watched;
}

/* The memory used with q queued too. Even an empty argument needs a span. */
static uint64_t bytes_with(const struct transaction *t, const struct request *q)
{
    uint64_t bytes = transaction_bytes(t) + sizeof *t->queued + q->argc * sizeof *t->spans;
    for (uint32_t i = 0; i < q->argc; i++) bytes += request_arg(q, i).len;
    return bytes;
}

bool transaction_try_queue(struct resp_session *s, const struct request *q, const struct command *c)
{
    struct transaction *t = s->transaction;
    if (!t->is_open || c->traits & TRAIT_NOT_QUEUED) return false;
    if (bytes_with(t, q) > TRANSACTION_BYTES_MAX) {
        t->has_failed = true;
        reply_errorf(&s->reply, "ERR transaction exceeds the limit of %u MiB", TRANSACTION_BYTES_MAX >> 20);
    } else if (!enqueue(t, q, c)) {
        t->has_failed = true;
        reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
    } else {
        t->locks |= request_locks(s, q, c);
        if (c->traits & TRAIT_CHECKS_LIMIT && limit_request_level(s, q) > t->level)
            t->level = limit_request_level(s, q);
        reply_literal(&s->reply, "+QUEUED\r\n");
    }
    return true;
}

void transaction_mark_failed(struct resp_session *s)
{
    if (s->transaction->is_open) s->transaction->has_failed = true; /* WATCH alone also creates the struct */
}

void command_multi(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (!transaction_ensure(s)) {
        s->close = true; /* or the commands that were sent with it would run one by one */
        return;
    }
    if (s->transaction->is_open) {
        reply_error(&s->reply, "ERR MULTI calls can not be nested");
        return;
    }
    s->transaction->is_open = true;
    reply_ok(&s->reply);
}

void command_discard(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (transaction_length(s) < 0) {
        reply_error(&s->reply, "ERR DISCARD without MULTI");
        return;
    }
    transaction_discard(s);
    reply_ok(&s->reply);
}

/* --- Watching --- */

static struct bytes watched_name(const struct transaction *t, const struct watched *w)
{
    return bytes_of(t->names.ptr + w->name.at, w->name.len);
}

/* Watching a key again does nothing, because the first snapshot must be kept. */
static bool is_watched(const struct transaction *t, uint32_t db, uint64_t hash, struct bytes name)
{
    for (uint32_t i = 0; i < t->watched_count; i++) {
        const struct watched *w = &t->watched[i];
        if (w->hash == hash && w->db == db && bytes_equal(watched_name(t, w), name)) return true;
    }
    return false;
}

/* False after an error reply. */
static bool watch(struct resp_session *s, struct bytes name)
{
    struct transaction *t = s->transaction;
    struct watched w = { .db = s->context.db,
                         .hash = command_hash(&s->context, name),
                         .name = { (uint32_t)t->names.len, (uint32_t)name.len } };
    if (is_watched(t, w.db, w.hash, name)) return true;
    if (t->watched_count == WATCHED_MAX) {
        reply_errorf(&s->reply, "ERR a connection can watch at most %u keys", WATCHED_MAX);
        return false;
    }
    if (!succeeded(s, command_check_key(&s->context, RIGHT_READ, name))) return false;
    bool has_room = list_grow((void **)&t->watched, &t->watched_cap, t->watched_count + 1, sizeof *t->watched);
    if (has_room) buffer_bytes(&t->names, name);
    if (!has_room || t->names.failed) {
        t->names.failed = false;
        t->names.len = w.name.at;
        reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
        return false;
    }
    t->watched[t->watched_count++] = w;
    t->locks |= command_lock_of(&s->context, w.hash);
    return true;
}

/* True when all watched keys have been read. */
static bool take_snapshots(struct resp_session *s)
{
    struct transaction *t = s->transaction;
    for (struct key_slice slice = { 0 }; t->snapshots < t->watched_count && !slice_is_exceeded(&slice);) {
        struct watched *w = &t->watched[t->snapshots];
        const struct key key = { watched_name(t, w), w->hash };
        t->snapshots += command_snapshot_key(&s->context, key, w->db, &w->snapshot, &slice);
    }
    return t->snapshots == t->watched_count;
}

static bool watch_slice(struct resp_session *s)
{
    if (!take_snapshots(s)) return false;
    reply_ok(&s->reply);
    return true;
}

void command_watch(struct resp_session *s, const struct request *q)
{
    if (transaction_length(s) >= 0) {
        reply_error(&s->reply, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    if (!check_key_names(s, q, 1, 1) || !transaction_ensure(s)) return;
    uint32_t i = 1;
    while (i < q->argc && watch(s, request_arg(q, i))) i++;
    if (i < q->argc)
        (void)take_snapshots(s); /* a key that remains unread counts as changed */
    else if (!watch_slice(s))
        incremental_begin(s, watch_slice);
}

void command_unwatch(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct transaction *t = s->transaction;
    if (t) t->watched_count = t->snapshots = 0;
    if (t) buffer_clear(&t->names);
    reply_ok(&s->reply);
}

static bool watched_has_changed(struct resp_session *s)
{
    const struct transaction *t = s->transaction;
    for (uint32_t i = 0; i < t->watched_count; i++) {
        const struct watched *w = &t->watched[i];
        const struct key key = { watched_name(t, w), w->hash };
        if (i >= t->snapshots || command_key_has_changed(&s->context, key, w->db, &w->snapshot.reading)) return true;
    }
    return false;
}

/* --- Preflight --- */

static bool sets_ttl(const struct request *q)
{
    if (q->command->traits & TRAIT_RUNS_SCRIPT) return command_may_write(q->command);
    if (q->command->traits & TRAIT_SETS_TTL) return true;
    if (!(q->command->traits & TRAIT_TTL_OPTION)) return false;
    return request_has_word(q, "ex") || request_has_word(q, "px") || request_has_word(q, "exat") ||
           request_has_word(q, "pxat");
}

static void follow_select(struct resp_session *s, const struct request *q)
{
    int64_t db;
    if (!(q->command->traits & TRAIT_SELECTS_DB) || bytes_to_int64(request_arg(q, 1), &db) != ERR_OK) return;
    if (db >= 0 && db < DATABASES) s->context.db = (uint32_t)db;
}

static struct request queued_request(const struct transaction *t, uint32_t index)
{
    const struct queued *queued = &t->queued[index];
    return (struct request){
        .base = t->text.ptr, .spans = t->spans + queued->first, .argc = queued->argc, .command = queued->command
    };
}

bool transaction_has_command(struct resp_session *s, request_test *test)
{
    const struct transaction *t = s->transaction;
    for (uint32_t i = 0; t && i < t->queued_count; i++) {
        const struct request q = queued_request(t, i);
        if (test(s, &q, t->queued[i].run)) return true;
    }
    return false;
}

static bool is_created_before(const struct transaction *t, uint32_t index, struct bytes name)
{
    for (uint32_t i = index; i > 0 && index - i < CREATOR_DISTANCE_MAX; i--) {
        const struct request q = queued_request(t, i - 1);
        if (q.command->traits & TRAIT_SELECTS_DB) return false;
        const bool creates_key = q.command->flags & COMMAND_DENYOOM && q.command->key_last == 1;
        if (creates_key && bytes_equal(request_arg(&q, 1), name)) return true;
    }
    return false;
}

/* Whether a queued command of the EXPIRE family may miss its key. */
static bool may_miss_ttl_key(struct resp_session *s)
{
    const struct transaction *t = s->transaction;
    const uint32_t db = s->context.db;
    bool misses = false;
    for (uint32_t i = 0; i < t->queued_count && !misses; i++) {
        const struct request q = queued_request(t, i);
        struct read_result reading;
        follow_select(s, &q);
        if (!(q.command->traits & TRAIT_CHANGES_TTL) || is_created_before(t, i, request_arg(&q, 1))) continue;
        const struct key key = command_key(&s->context, request_arg(&q, 1));
        misses = command_peek(&s->context, key, &reading) == ERR_OK && !reading.exists;
    }
    s->context.db = db;
    return misses;
}

/* After a rename, a write to a key that exists now may create it again, beside the renamed one. */
static bool exceeds_memory_limit(struct resp_session *s, const struct request *q, bool follows_rename)
{
    if (q->command->traits & TRAIT_RUNS_SCRIPT) return queued_script_exceeds_limit(s, q);
    return (follows_rename && q->command->flags & COMMAND_DENYOOM) || request_would_create(s, q);
}

static bool renames_key(const struct command *c)
{
    return c->flags & COMMAND_WRITE && !(c->flags & COMMAND_DENYOOM) && c->categories & CATEGORY_KEYSPACE &&
           c->key_last == 2;
}

/* Returns the error that would refuse some of the commands, and so leave the transaction half applied. */
static enum err preflight(void *context, struct write_limits limits)
{
    struct resp_session *s = context;
    const struct transaction *t = s->transaction;
    const uint32_t db = s->context.db;
    enum err err = ERR_OK;
    bool follows_rename = false;
    for (uint32_t i = 0; i < t->queued_count && err == ERR_OK; i++) {
        const struct request q = queued_request(t, i);
        if (limits.refuses_ttls && sets_ttl(&q))
            err = ERR_SKEWED;
        else if (limits.refuses_new_keys && exceeds_memory_limit(s, &q, follows_rename))
            err = ERR_NOMEM;
        follows_rename |= renames_key(q.command);
        follow_select(s, &q);
    }
    s->context.db = db;
    return err;
}

static void list_requests(struct resp_session *s, const void *transaction, struct estimate *estimate)
{
    const struct transaction *t = transaction;
    const uint32_t db = s->context.db;
    for (uint32_t i = 0; i < t->queued_count; i++) {
        const struct request q = queued_request(t, i);
        estimate_add(estimate, &q);
        follow_select(s, &q);
    }
    s->context.db = db;
}

static void list_keys(struct command_context *context, const void *transaction)
{
    const struct transaction *t = transaction;
    for (uint32_t i = 0; i < t->queued_count; i++) {
        const struct request q = queued_request(t, i);
        request_claim_keys(context, &q, t->queued[i].run);
    }
    for (uint32_t i = 0; i < t->watched_count; i++)
        command_claim_key(context, watched_name(t, &t->watched[i]), CLAIM_READ);
}

static bool spans_slots(const struct resp_session *s)
{
    const struct transaction *t = s->transaction;
    struct key_route route = { 0 };
    for (uint32_t i = 0; i < t->queued_count; i++) {
        const struct request q = queued_request(t, i);
        request_route_keys(&route, s, &q, t->queued[i].run);
    }
    const enum key_spread widest = s->redirect.client == REDIRECT_LOCAL ? SPREAD_ONE_SHARD : SPREAD_ONE_SLOT;
    return key_route_verdict(route, s->service->shard_table, widest) == ROUTE_TOO_WIDE;
}

/* --- Executing --- */

static void reply_too_long(struct resp_session *s)
{
    reply_errorf(&s->reply, "ERR transaction replies exceed the limit of %u MiB", TRANSACTION_REPLY_BYTES_MAX >> 20);
}

/* No output is sent during EXEC, and a short command may have a long reply. Writes are always executed. */
static bool is_too_long(struct resp_session *s, const struct command *c)
{
    if (c->flags & COMMAND_WRITE || c->traits & TRAIT_SELECTS_DB) return false;
    if (s->reply.out->len < s->transaction->out_len_max) return false;
    reply_too_long(s);
    return true;
}

/* Beyond the limit, replaces a long value that a write such as GETEX has returned at `start` by an error. */
static void drop_long_value(struct resp_session *s, const struct command *c, size_t start)
{
    if (start < s->transaction->out_len_max || !(c->categories & CATEGORY_STRING)) return;
    if (s->pause.waits || s->reply.out->len - start <= SHORT_REPLY_BYTES_MAX) return;
    s->reply.out->len = start;
    reply_too_long(s);
}

/* Inside the atomic section. */
static void run(struct resp_session *s)
{
    struct transaction *t = s->transaction;
    t->is_running = true;
    while (t->next < t->queued_count && !s->pause.waits) {
        const struct queued *queued = &t->queued[t->next++];
        const bool affects_data = command_may_write(queued->run) || queued->run->traits & TRAIT_SELECTS_DB;
        if (s->is_abandoned && !affects_data && !(queued->run->flags & COMMAND_ADMIN)) continue;
        const bool is_over_limit = is_too_long(s, queued->run);
        if (is_over_limit && !command_may_write(queued->run)) continue;
        const size_t out_len = s->reply.out->len;
        struct request q = { .base = t->text.ptr, .argc = queued->argc, .command = queued->command };
        request_prepare(s, &q, t->spans + queued->first);
        s->commands++;
        command_call(s, &q, queued->run);
        if (is_over_limit) s->reply.out->len = out_len; /* a script runs for its writes, and loses its reply */
        drop_long_value(s, queued->run, out_len);
    }
    t->is_running = s->pause.waits;
}

/* Ends EXEC, or suspends it if a command is blocked. A client killed meanwhile is closed after the whole reply. */
static void end(struct resp_session *s)
{
    if (transaction_is_running(s)) {
        command_atomic_suspend(&s->context);
        return;
    }
    transaction_discard(s);
    if (s->is_monitored) monitor_publish_exec(s);
    if (atomic_load(&s->client.is_killed)) s->close = true;
}

void transaction_resume(struct resp_session *s)
{
    if (!transaction_is_running(s)) return;
    command_atomic_resume(&s->context);
    run(s);
    end(s);
}

static void reply_discarded(struct resp_session *s, enum err err)
{
    const char *cause = err == ERR_NOMEM ? memory_report_refusal(s->service, refusal_text(err)) : refusal_text(err);
    reply_errorf(&s->reply, "EXECABORT Transaction discarded because of: %s", cause);
}

void command_exec(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct transaction *t = s->transaction;
    if (transaction_length(s) < 0) {
        reply_error(&s->reply, "ERR EXEC without MULTI");
        return;
    }
    if (t->has_failed || (s->service->shard_table && spans_slots(s))) {
        reply_error(&s->reply,
                    t->has_failed ? "EXECABORT Transaction discarded because of previous errors." : CROSS_SLOT_ERROR);
        if (s->is_monitored) monitor_publish_exec(s);
        transaction_discard(s);
        return;
    }
    if (command_needs_barrier(&s->context) && may_miss_ttl_key(s) && consistency_retries(s)) return;
    const enum err refused = command_atomic_begin(&s->context, t->locks, t->writes ? preflight : NULL, s);
    if (refused == ERR_FENCED && consistency_retries_fenced(s)) return;
    if (refused != ERR_OK) {
        reply_discarded(s, refused);
    } else if (claims_defer(s, list_keys, t)) {
        command_atomic_end(&s->context);
        if (s->pause.waits) return;
    } else if (watched_has_changed(s)) {
        reply_null_array(&s->reply);
    } else if (t->writes && !requests_are_admitted(s, list_requests, t)) {
        reply_discarded(s, ERR_NOMEM);
    } else {
        t->out_len_max = s->reply.out->len + TRANSACTION_REPLY_BYTES_MAX;
        reply_array(&s->reply, t->queued_count);
        run(s);
    }
    end(s);
}
