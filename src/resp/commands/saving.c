/* SPDX-License-Identifier: Apache-2.0 */
/* The SAVE family, and SHUTDOWN. The journal persists writes continuously. A snapshot compacts it, and so removes
 * deleted data from the disk. */
#include "resp/commands/saving.h"

#include "command/admin.h"
#include "resp/commands/counter.h"
#include "resp/shared.h"

static bool can_save(struct resp_session *s)
{
    if (session_has_disk(s)) return true;
    reply_error(&s->reply, "ERR cannot save: this node has no data directory (--data-dir none)");
    return false;
}

static void reply_saved(struct resp_session *s, enum admin_result result)
{
    if (result == ADMIN_RESULT_DONE)
        reply_ok(&s->reply);
    else
        reply_errorf(&s->reply, "ERR cannot save: %s",
                     result == ADMIN_RESULT_FULL ? "no space left on the disk" : admin_result_text(result));
}

static void finish_save(struct resp_session *s)
{
    reply_saved(s, s->context.blocked.result.admin_request);
}

void server_save(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (can_save(s))
        session_block(s, command_admin_request(&s->context, ADMIN_SNAPSHOT, bytes_of(NULL, 0)), finish_save);
}

static uint64_t count_snapshots(const struct service *service)
{
    return service->ops->stat(service->server, STAT_snapshots);
}

/* The context is the worker's service, because the client may be gone. */
static void on_saved_in_background(void *context, enum admin_result result)
{
    const struct service *service = context;
    struct background_saves *saves = &service->resp->saves;
    atomic_store(&saves->failed_before, result == ADMIN_RESULT_DONE ? 0 : count_snapshots(service) + 1);
    atomic_fetch_sub(&saves->running, 1);
}

static void save_in_background(struct resp_session *s)
{
    const struct service *service = s->service;
    atomic_fetch_add(&service->resp->saves.running, 1);
    const bool has_begun = service->ops->admin_request(service->worker, ADMIN_SNAPSHOT, bytes_of(NULL, 0),
                                                       on_saved_in_background, (void *)service) != NULL;
    if (!has_begun) atomic_fetch_sub(&service->resp->saves.running, 1);
    if (succeeded(s, has_begun ? ERR_OK : ERR_NOMEM)) reply_literal(&s->reply, "+Background saving started\r\n");
}

void server_bgsave(struct resp_session *s, const struct request *q)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "schedule")))
        reply_syntax_error(s);
    else if (keyspace_writes_refused(s->service->keyspace) == ERR_FULL)
        reply_saved(s, ADMIN_RESULT_FULL);
    else if (can_save(s))
        save_in_background(s);
}

enum background_save background_save_state(const struct service *service)
{
    struct background_saves *saves = &service->resp->saves;
    if (atomic_load(&saves->running) > 0) return BACKGROUND_SAVE_RUNNING;
    const uint64_t failed_before = atomic_load(&saves->failed_before);
    return failed_before > 0 && count_snapshots(service) < failed_before ? BACKGROUND_SAVE_FAILED
                                                                         : BACKGROUND_SAVE_DONE;
}

/* All writes are journaled, so this is the current time. But tools poll it after BGSAVE until it changes, so it keeps
 * its value until that snapshot has succeeded. */
void server_lastsave(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (!can_save(s)) return;
    atomic_uint_fast64_t *reported_s = &s->service->resp->saves.reported_s;
    if (background_save_state(s->service) == BACKGROUND_SAVE_DONE || atomic_load(reported_s) == 0)
        atomic_store(reported_s, session_now_us(s) / 1000000);
    reply_integer(&s->reply, (int64_t)atomic_load(reported_s));
}

/* Acknowledged writes are kept even with NOSAVE. */
void server_shutdown(struct resp_session *s, const struct request *q)
{
    bool has_save = false, has_nosave = false, has_now_or_force = false, has_abort = false;
    for (uint32_t i = 1; i < q->argc; i++) {
        const struct bytes word = request_arg(q, i);
        const bool is_save = arg_is(word, "save"), is_nosave = arg_is(word, "nosave"), is_abort = arg_is(word, "abort");
        const bool is_now_or_force = arg_is(word, "now") || arg_is(word, "force");
        has_save |= is_save;
        has_nosave |= is_nosave;
        has_now_or_force |= is_now_or_force;
        has_abort |= is_abort;
        if (is_save || is_nosave || is_now_or_force || is_abort) continue;
        reply_syntax_error(s);
        return;
    }
    if ((has_save && has_nosave) || (has_abort && (has_save || has_nosave || has_now_or_force))) {
        reply_syntax_error(s);
    } else if (has_abort) {
        reply_error(&s->reply, "ERR No shutdown in progress.");
    } else {
        command_shutdown(&s->context);
        s->close = true;
    }
}
