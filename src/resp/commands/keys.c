/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on keys of any type: deleting, inspecting, copying and flushing. */
#include "base/alloc.h"
#include "command/flush.h"
#include "command/jobs.h"
#include "command/write_group.h"
#include "resp/commands/counter.h"
#include "resp/consistency.h"

/* DEL. It pauses between two keys, once their members have filled a slice. */

struct deletion {
    int64_t count;
    struct key_slice slice;
    struct buffer names; /* the keys that remained at the first pause */
    struct reader rest;
};

static enum err delete_key(struct resp_session *s, struct deletion *d, struct bytes name)
{
    static const struct change change = { .kind = CHANGE_DELETE, .any_type = true };
    struct changed changed = { 0 };
    const enum err err = command_apply(&s->context, command_key(&s->context, name), &change, &changed);
    d->count += changed.done;
    slice_add(&d->slice, changed.work);
    return err;
}

static void reply_deleted(struct resp_session *s, const struct deletion *d, enum err err)
{
    if (err == ERR_FENCED && d->count > 0) /* a second run would not count the keys that are gone */
        reply_errorf(&s->reply, "ERR %s", refusal_text(err));
    else if (succeeded(s, err))
        reply_integer(&s->reply, d->count);
}

static bool delete_slice(struct resp_session *s)
{
    struct deletion *d = s->incremental.state;
    enum err err = command_step_jobs(&s->context);
    if (err == ERR_PARTIAL) return false;
    key_locks_take(s->service, LOCKS_ALL); /* a job releases them */
    d->slice = (struct key_slice){ 0 };
    while (err == ERR_OK && reader_left(&d->rest) > 0 && !slice_is_exceeded(&d->slice))
        err = delete_key(s, d, reader_string(&d->rest, NAME_BYTES_MAX));
    if (err == ERR_OK && (s->context.jobs || reader_left(&d->rest) > 0)) return false;
    reply_deleted(s, d, err);
    return true;
}

static void deletion_free(void *state)
{
    struct deletion *d = state;
    buffer_release(&d->names);
    mem_free(d);
}

/* Deletes the keys from argument `first` on incrementally. */
static enum err delete_later(struct resp_session *s, const struct request *q, uint32_t first, int64_t count)
{
    struct deletion *d = mem_alloc_zero(1, sizeof *d);
    if (!d) return ERR_NOMEM;
    d->count = count;
    for (uint32_t i = first; i < q->argc; i++) buffer_string(&d->names, request_arg(q, i));
    if (buffer_end(&d->names) != ERR_OK) {
        deletion_free(d);
        return ERR_NOMEM;
    }
    d->rest = reader_of(buffer_view(&d->names));
    s->incremental.state = d;
    s->incremental.free_state = deletion_free;
    s->incremental.must_finish = true;
    incremental_begin(s, delete_slice);
    return ERR_OK;
}

void keys_del(struct resp_session *s, const struct request *q)
{
    struct deletion d = { 0 };
    enum err err = ERR_OK;
    for (uint32_t i = 1; i < q->argc && err == ERR_OK; i++)
        err = command_check_key(&s->context, RIGHT_WRITE, request_arg(q, i));
    if (!succeeded(s, err)) return;
    uint32_t i = 1;
    const bool has_several_keys = q->argc > 2;
    if (has_several_keys) write_group_begin(&s->context);
    while (err == ERR_OK && i < q->argc && (s->context.is_atomic || !slice_is_exceeded(&d.slice)))
        err = delete_key(s, &d, request_arg(q, i++));
    if (has_several_keys) write_group_end(&s->context);
    if (err == ERR_OK && i < q->argc) {
        err = delete_later(s, q, i, d.count);
        if (err == ERR_OK) return;
    }
    reply_deleted(s, &d, await_jobs(s, err));
}

void keys_type(struct resp_session *s, const struct request *q)
{
    struct read_result reading;
    if (key_lookup(s, q, &reading)) reply_status(&s->reply, reading.exists ? key_types[reading.type].name : "none");
}

#define EMBEDDED_BYTES_MAX 44u /* Redis calls shorter text embstr */

static const char *encoding_of(const struct read_result *reading, const struct buffer *text)
{
    if (reading->form == VALUE_INTEGER) return key_types[reading->type].encoding;
    return text->len <= EMBEDDED_BYTES_MAX ? "embstr" : "raw";
}

void keys_encoding(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 2);
    struct read_result reading;
    struct buffer text = { 0 };
    if (succeeded(s, command_read(&s->context, command_key(&s->context, name), &reading, &text))) {
        if (reading.exists)
            reply_bulk_text(&s->reply, encoding_of(&reading, &text));
        else
            reply_null(&s->reply);
    }
    buffer_release(&text);
}

/* RENAME, RENAMENX, COPY */

static struct copy_request copy_request_of(const struct resp_session *s, const struct request *q)
{
    return (struct copy_request){ .from = command_key(&s->context, request_arg(q, 1)),
                                  .to = command_key(&s->context, request_arg(q, 2)),
                                  .to_db = s->context.db };
}

/* Takes the read barrier before copying a meter, whose latest events may still be on other nodes. */
static bool awaits_events(struct resp_session *s, const struct copy_request *request)
{
    return command_needs_barrier(&s->context) && command_copy_has_meter(&s->context, request) && consistency_retries(s);
}

static void refuse_copy(struct resp_session *s, enum err err)
{
    if (err == ERR_STALE)
        reply_error(&s->reply, "ERR an event in this meter counts twice or has only partly arrived; retry later, "
                               "with every member connected");
    else
        reply_refused(s, err);
}

static void rename_key(struct resp_session *s, const struct request *q, bool replaces)
{
    struct copy_request request = copy_request_of(s, q);
    request.moves = true;
    request.replaces = replaces;
    if (awaits_events(s, &request)) return;
    const enum err err = await_jobs(s, command_copy(&s->context, &request));
    if (err == ERR_NOT_FOUND)
        reply_error(&s->reply, "ERR no such key");
    else if (err != ERR_OK && err != ERR_EXISTS)
        refuse_copy(s, err);
    else if (replaces)
        reply_ok(&s->reply);
    else
        reply_integer(&s->reply, err == ERR_OK);
}

void keys_rename(struct resp_session *s, const struct request *q)
{
    rename_key(s, q, true);
}

void keys_renamenx(struct resp_session *s, const struct request *q)
{
    rename_key(s, q, false);
}

void keys_copy(struct resp_session *s, const struct request *q)
{
    struct copy_request request = copy_request_of(s, q);
    for (uint32_t i = 3; i < q->argc; i++) {
        if (arg_is(request_arg(q, i), "replace")) {
            request.replaces = true;
        } else if (arg_is(request_arg(q, i), "db") && i + 1 < q->argc) {
            if (!read_database(s, request_arg(q, ++i), &request.to_db)) return;
        } else {
            reply_syntax_error(s);
            return;
        }
    }
    if (request.to_db == s->context.db && bytes_equal(request.from.name, request.to.name)) {
        reply_error(&s->reply, "ERR source and destination objects are the same");
        return;
    }
    if (awaits_events(s, &request)) return;
    const enum err err = await_jobs(s, command_copy(&s->context, &request));
    if (err == ERR_OK || err == ERR_NOT_FOUND || err == ERR_EXISTS)
        reply_integer(&s->reply, err == ERR_OK);
    else
        refuse_copy(s, err);
}

/* FLUSHALL, FLUSHDB */

static bool flush_slice(struct resp_session *s)
{
    struct database_flush *flush = &s->incremental.flush;
    enum err err = database_flush_step(&s->context, flush);
    if (err == ERR_OK && !flush->cells.has_ended) return false;
    if (succeeded(s, err)) reply_ok(&s->reply);
    return true;
}

/* ASYNC and SYNC behave alike: the reply comes at the end, and other clients are served meanwhile. */
static void flush_except(struct resp_session *s, const struct request *q, uint32_t spared_dbs)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "async") && !arg_is(request_arg(q, 1), "sync"))) {
        reply_syntax_error(s);
        return;
    }
    s->incremental.flush.cells.spared_dbs = spared_dbs;
    if (succeeded(s, database_flush_begin(&s->context, &s->incremental.flush))) incremental_begin(s, flush_slice);
}

void keys_flush(struct resp_session *s, const struct request *q)
{
    flush_except(s, q, 0);
}

void keys_flushdb(struct resp_session *s, const struct request *q)
{
    flush_except(s, q, ~(1u << s->context.db));
}
