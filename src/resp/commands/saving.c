/* SPDX-License-Identifier: Apache-2.0 */
/* The SAVE family, and SHUTDOWN. The journal persists writes continuously, so SAVE only waits until all earlier writes
 * are durable, and BGSAVE does nothing. */
#include "command/admin.h"
#include "resp/commands/counter.h"

static bool can_save(struct resp_session *s)
{
    if (session_has_disk(s)) return true;
    reply_error(&s->reply, "ERR cannot save: this node has no data directory (--data-dir none)");
    return false;
}

void server_save(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct ack_wanted wanted = { .commit = ACK_ALL, .local = true };
    if (can_save(s)) ack_wait(s, &wanted, session_reply_ok);
}

void server_bgsave(struct resp_session *s, const struct request *q)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "schedule")))
        reply_syntax_error(s);
    else if (can_save(s))
        reply_literal(&s->reply, "+Background saving started\r\n");
}

/* Returns the current time, because tools poll this after BGSAVE until it changes. */
void server_lastsave(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (can_save(s)) reply_integer(&s->reply, (int64_t)(session_now_us(s) / 1000000));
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
