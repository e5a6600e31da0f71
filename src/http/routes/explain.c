/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/explain.h"

#include "command/budget/ownership.h"
#include "http/exchange.h"

#include <inttypes.h>

void amount_write(struct buffer *out, struct amount amount)
{
    char text[AMOUNT_TEXT_BYTES];
    const char *quote = amount_is_int64(amount) ? "" : "\"";
    buffer_printf(out, "%s%s%s", quote, amount_text(amount, text), quote);
}

void remainder_write(struct buffer *out, struct amount remainder)
{
    if (amount_is_zero(remainder)) return;
    buffer_text(out, ",\"remainder\":");
    amount_write(out, remainder);
}

static void write_part(struct buffer *out, const struct view *view, const struct explained_part *part)
{
    char hex[33];
    id128_hex(&part->replica, hex);
    buffer_printf(out, "{\"replica\":\"%s\",\"node\":", hex);
    const char *node = explained_part_node(part, view);
    if (node)
        json_write_text(out, bytes_of_text(node));
    else
        buffer_text(out, "null");
    buffer_text(out, ",\"net\":");
    amount_write(out, part->net);
    buffer_text(out, ",\"base\":");
    amount_write(out, (struct amount){ .whole = part->cleared });
    buffer_text(out, ",\"counts\":");
    amount_write(out, part->counts);
    buffer_printf(out, ",\"seq\":%" PRIu64 "}", part->seq);
}

static void write_explanation(struct exchange *x, const struct explanation *e)
{
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    buffer_u8(body, '{');
    json_write_name(body, x->path_key);
    char room[AMOUNT_TEXT_BYTES];
    const char *value = amount_text(e->value, room);
    buffer_printf(body, ",\"value\":%s,\"value_string\":\"%s\"", value, value);
    expiry_write(body, &e->reading);
    remainder_write(body, explanation_remainder(e, view));
    buffer_text(body, ",\"assigned\":");
    if (e->is_assigned)
        amount_write(body, e->assigned);
    else
        buffer_text(body, "null");
    buffer_text(body, ",\"parts\":[");
    for (uint32_t i = 0; i < e->count; i++) {
        if (i > 0) buffer_u8(body, ',');
        write_part(body, view, &e->parts[i]);
    }
    buffer_text(body, "]}");
    view_drop(view);
}

/* A budget is not a key, and may share its name with one. So every response, also a 404 or 409, reports it. */
static void report_budget_name(struct exchange *x)
{
    struct buffer *body = &x->answer->body;
    if (body->failed || !budget_exists(x->context, x->path_key)) return;
    body->len--; /* the closing brace */
    buffer_text(body, ",\"has_budget\":true}");
}

void route_explain(struct exchange *x)
{
    struct explanation e;
    if (!exchange_succeeded(x, command_explain(x->context, command_lock_key(x->context, x->path_key), &e))) return;
    if (explanation_is_of_number(&e))
        write_explanation(x, &e);
    else if (e.reading.exists)
        answer_fail(x->answer, FAULT_WRONG_TYPE, NULL);
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, "there is no such counter");
    explanation_release(&e);
    report_budget_name(x);
}
