/* SPDX-License-Identifier: Apache-2.0 */
/* QUIPU.DRAIN, QUIPU.EXPLAIN and MEMORY USAGE: commands that use a key's per-replica state. */
#include "command/remainder.h"
#include "node/view.h"
#include "resp/commands/counter.h"

/* A string if it has a fraction or is beyond 64 bits. */
static void put_amount(struct reply *r, const char *name, struct amount amount)
{
    char text[AMOUNT_TEXT_BYTES];
    reply_bulk_text(r, name);
    if (amount_is_int64(amount))
        reply_integer(r, (int64_t)amount.whole);
    else
        reply_bulk_text(r, amount_text(amount, text));
}

/* The remainder is an option, because RESP2 clients unpack the reply by position. */
void quipu_drain(struct resp_session *s, const struct request *q)
{
    const struct change change = { .kind = CHANGE_DRAIN };
    const bool shows_remainder = q->argc > 2;
    struct changed changed;
    if (shows_remainder && (q->argc > 3 || !arg_is(request_arg(q, 2), "withremainder"))) {
        reply_syntax_error(s);
        return;
    }
    struct amount remainder;
    if (!succeeded(s, command_find_remainder(&s->context, request_key(q), &remainder))) return;
    if (!counter_change(s, q, &change, &changed)) return;
    command_record_remainder(&s->context, remainder);
    reply_map(&s->reply, shows_remainder ? 3 : 2);
    reply_bulk_text(&s->reply, "name");
    reply_bulk(&s->reply, request_arg(q, 1));
    reply_pair_integer(&s->reply, "drained", changed.applied);
    if (shows_remainder) put_amount(&s->reply, "remainder", remainder);
}

static void put_part(struct reply *r, const struct view *view, const struct explained_part *part)
{
    char hex[33];
    id128_hex(&part->replica, hex);
    reply_map(r, 6);
    reply_pair_text(r, "replica", hex);
    reply_bulk_text(r, "node");
    const char *node = explained_part_node(part, view);
    if (node)
        reply_bulk_text(r, node);
    else
        reply_null(r);
    put_amount(r, "net", part->net);
    put_amount(r, "base", (struct amount){ .whole = part->cleared });
    put_amount(r, "counts", part->counts);
    reply_pair_integer(r, "seq", (int64_t)part->seq);
}

static void put_explanation(struct resp_session *s, struct bytes name, const struct explanation *e)
{
    struct reply *r = &s->reply;
    const struct view *view = s->service->ops->view(s->service->server);
    const bool has_ttl = e->reading.expires_ms > 0;
    char text[AMOUNT_TEXT_BYTES];
    reply_map(r, has_ttl ? 6 : 5);
    reply_bulk_text(r, "name");
    reply_bulk(r, name);
    put_amount(r, "value", e->value);
    reply_pair_text(r, "value_string", amount_text(e->value, text));
    if (has_ttl) {
        reply_pair_integer(r, "expires_at_ms", (int64_t)e->reading.expires_ms);
    }
    if (e->is_assigned) {
        put_amount(r, "assigned", e->assigned);
    } else {
        reply_bulk_text(r, "assigned");
        reply_null(r);
    }
    reply_bulk_text(r, "parts");
    reply_array(r, e->count);
    for (uint32_t i = 0; i < e->count; i++) put_part(r, view, &e->parts[i]);
    view_drop(view);
}

void quipu_explain(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 1);
    struct explanation e;
    if (!succeeded(s, command_explain(&s->context, request_key(q), &e))) return;
    if (explanation_is_of_number(&e)) {
        put_explanation(s, name, &e);
    } else if (e.reading.exists) {
        reply_refused(s, ERR_WRONG_TYPE);
    } else {
        reply_null(&s->reply);
    }
    explanation_release(&e);
}

/* MEMORY USAGE. The size is not sampled, so SAMPLES is only validated. */
void keys_memory(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 2);
    int64_t samples;
    if (q->argc > 3) {
        const bool is_valid = q->argc == 5 && arg_is(request_arg(q, 3), "samples");
        if (!is_valid) reply_syntax_error(s);
        if (!is_valid || !read_integer(s, request_arg(q, 4), &samples)) return;
        if (samples < 0) {
            reply_syntax_error(s);
            return;
        }
    }
    struct explanation e;
    if (!succeeded(s, command_explain(&s->context, command_key(&s->context, name), &e))) return;
    if (e.reading.exists)
        reply_integer(&s->reply, (int64_t)e.bytes);
    else
        reply_null(&s->reply);
    explanation_release(&e);
}
