/* SPDX-License-Identifier: Apache-2.0 */
/* SAVE and its kin. There is no point in time at which a node saves: its journal always does. So these wait until
 * everything that was written so far is on the disk, or say that it soon will be. */
#include "command/admin.h"
#include "resp/commands/counter.h"

static bool can_save(struct resp_session *s)
{
    if (session_has_disk(s)) return true;
    reply_error(&s->reply, "ERR cannot save: this node has no data directory (--data-dir none)");
    return false;
}

static void put_saved(struct resp_session *s)
{
    reply_ok(&s->reply);
}

void server_save(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct ack_wanted wanted = { .commit = ACK_ALL, .local = true };
    if (can_save(s)) ack_wait(s, &wanted, put_saved);
}

void server_bgsave(struct resp_session *s, const struct request *q)
{
    if (q->argc > 2 || (q->argc == 2 && !arg_is(request_arg(q, 1), "schedule")))
        reply_syntax_error(s);
    else if (can_save(s))
        reply_literal(&s->reply, "+Background saving started\r\n");
}

/* Tools ask again and again after a BGSAVE, until this has changed. */
void server_lastsave(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (can_save(s)) reply_integer(&s->reply, (int64_t)(session_now_us(s) / 1000000));
}

/* With NOSAVE as well, what was answered is kept. */
void server_shutdown(struct resp_session *s, const struct request *q)
{
    bool saves = false, saves_not = false, hurries = false, aborts = false;
    for (uint32_t i = 1; i < q->argc; i++) {
        const struct bytes word = request_arg(q, i);
        const bool is_save = arg_is(word, "save"), is_nosave = arg_is(word, "nosave"), is_abort = arg_is(word, "abort");
        const bool is_way = arg_is(word, "now") || arg_is(word, "force");
        saves |= is_save;
        saves_not |= is_nosave;
        hurries |= is_way;
        aborts |= is_abort;
        if (is_save || is_nosave || is_way || is_abort) continue;
        reply_syntax_error(s);
        return;
    }
    if ((saves && saves_not) || (aborts && (saves || saves_not || hurries))) {
        reply_syntax_error(s);
    } else if (aborts) {
        reply_error(&s->reply, "ERR No shutdown in progress.");
    } else {
        command_shutdown(&s->context);
        s->close = true;
    }
}
