/* SPDX-License-Identifier: Apache-2.0 */
/* The routes under /v1/ledger, for operators and for the consumer of the rows. */
#include "command/ledger/ledger.h"

#include "base/alloc.h"
#include "command/admin.h"
#include "command/budget/due.h"
#include "command/budget/words.h"
#include "http/ledger_json.h"
#include "http/routes/key_body.h"

#define PAGE_ROWS_DEFAULT 1000
#define PAGE_BYTES_MAX (2u << 20) /* approximate; a row can be long */

/* A consumer behind a load balancer cannot tell otherwise which region and shard have answered. */
static void write_origin(struct exchange *x)
{
    const struct view *view = x->service->ops->view(x->service->server);
    const char *region = view->self ? view->self->status.region : "";
    if (region[0]) buffer_u8(&x->answer->body, ',');
    if (region[0]) json_write_member(&x->answer->body, "region", bytes_of_text(region));
    view_drop(view);
    exchange_write_shard(x);
}

/* --- Reading --- */

static bool add_row(void *context, struct row_key key, const struct ledger_row *row)
{
    struct buffer *body = context;
    buffer_text(body, body->failed || body->ptr[body->len - 1] == '[' ? "{" : ",{");
    ledger_json_write_key(body, key);
    ledger_json_write_row(body, row);
    buffer_u8(body, '}');
    return body->len < PAGE_BYTES_MAX;
}

static void answer_page(struct exchange *x, uint32_t limit)
{
    struct buffer *body = &x->answer->body;
    struct ledger_status status;
    ledger_read_status(x->service, &status);
    buffer_printf(body, "{\"enabled\":%s,\"when_full\":\"%s\",\"waiting\":%llu,\"waiting_max\":%llu,\"time_ms\":%lld",
                  status.settings.is_enabled ? "true" : "false", ledger_when_full_names[status.settings.when_full],
                  (unsigned long long)status.waiting, (unsigned long long)status.waiting_max, (long long)status.now_ms);
    buffer_printf(body, ",\"checkpoint\":%lld", (long long)ledger_checkpoint_read(x->context));
    if (status.settings.since_ms > 0) buffer_printf(body, ",\"since_ms\":%lld", (long long)status.settings.since_ms);
    if (status.oldest_ms > 0) buffer_printf(body, ",\"oldest_ms\":%lld", (long long)status.oldest_ms);
    if (status.consumer.len > 0) {
        buffer_u8(body, ',');
        json_write_member(body, "consumer", bytes_of(status.consumer.name, status.consumer.len));
    }
    write_origin(x);
    buffer_text(body, ",\"rows\":[");
    if (exchange_succeeded(x, ledger_read(x->context, limit, add_row, body))) buffer_text(body, "]}");
}

void ledger_get(struct exchange *x)
{
    int64_t limit = PAGE_ROWS_DEFAULT;
    if (!query_integer(exchange_parameter(x, "limit"), 0, LEDGER_PAGE_ROWS_MAX, &limit)) {
        (void)exchange_refuse(x, "limit must be an integer from 0 to %u", LEDGER_PAGE_ROWS_MAX);
        return;
    }
    answer_page(x, (uint32_t)limit);
}

static void add_due_budget(void *context, const struct due_budget *budget)
{
    struct buffer *body = context;
    buffer_text(body, body->failed || body->ptr[body->len - 1] == '[' ? "{" : ",{");
    json_write_member(body, "budget", budget->name);
    if (budget->latest.chain != CHAIN_NONE) ledger_json_write_position(body, "", budget->latest);
    if (budget->latest.chain != CHAIN_NONE) {
        buffer_printf(body, ",\"at_ms\":%lld,\"balance\":\"%s\",\"purchased\":\"%s\"", (long long)budget->latest_ms,
                      word_of_amount(budget->balance).text, word_of_amount(budget->purchased).text);
    }
    if (!budget->error) buffer_printf(body, ",\"expiring\":\"%s\"", word_of_amount(budget->expiring).text);
    if (budget->is_absent) buffer_text(body, ",\"absent\":true");
    if (budget->is_reset) buffer_text(body, ",\"reset\":true");
    if (budget->error) buffer_text(body, ",\"error\":");
    if (budget->error) json_write_text(body, bytes_of_text(budget->error));
    buffer_text(body, ",\"rows\":[");
    for (struct reader rows = reader_of(budget->rows); reader_left(&rows) > 0;) {
        struct ledger_row row;
        REQUIRE(ledger_row_decode(reader_string(&rows, SIZE_MAX), &row));
        buffer_u8(body, '{');
        ledger_json_write_row(body, &row);
        buffer_text(body, reader_left(&rows) > 0 ? "}," : "}");
    }
    buffer_text(body, "]}");
}

void ledger_get_due(struct exchange *x)
{
    struct buffer *body = &x->answer->body;
    struct budget_name position;
    if (!due_parse_cursor(exchange_parameter(x, "cursor").text, &position)) {
        (void)exchange_refuse(x, "invalid cursor: pass that of the previous page, or none");
        return;
    }
    struct name room;
    struct bytes name = { 0 };
    if (!exchange_decode_parameter(x, "budget", &room, &name)) return;
    if (name.len > BUDGET_NAME_BYTES_MAX) {
        (void)exchange_refuse(x, "a budget's name has at most %u bytes", (unsigned)BUDGET_NAME_BYTES_MAX);
        return;
    }
    struct ledger_status status;
    ledger_read_status(x->service, &status);
    buffer_printf(body, "{\"time_ms\":%lld,\"budgets\":[", (long long)status.now_ms);
    const enum err err = name.len > 0 ? due_read(x->context, x->level, name, add_due_budget, body)
                                      : due_scan(x->context, x->level, &position, add_due_budget, body);
    if (err != ERR_PARTIAL && !exchange_succeeded(x, err)) return;
    buffer_u8(body, ']');
    if (err == ERR_PARTIAL) {
        buffer_text(body, ",\"cursor\":\"");
        due_write_cursor(&position, body);
        buffer_u8(body, '"');
    }
    write_origin(x);
    buffer_u8(body, '}');
}

/* --- Writing. A function that returns false has answered the exchange. --- */

static bool read_flag(struct key_body *b, const char *field, bool *flag)
{
    const json_t *value = json_object_get(b->root, field);
    *flag = json_is_true(value);
    return !value || json_is_boolean(value) || key_body_fail(b, "%s must be true or false", field);
}

static struct bytes text_of(const json_t *string)
{
    return json_is_string(string) ? bytes_of(json_string_value(string), json_string_length(string)) : bytes_of("", 0);
}

/* The body's parser has quoted a number such as 8e2. */
static bool read_checkpoint(struct key_body *b, int64_t *checkpoint)
{
    const json_t *value = json_object_get(b->root, "checkpoint");
    *checkpoint = json_integer_value(value);
    const bool is_integer = !value || json_is_integer(value) || json_parse_integer(text_of(value), checkpoint);
    return (is_integer && *checkpoint >= 0) ||
           key_body_fail(b, "checkpoint must be an integer from 0 to %lld", (long long)INT64_MAX);
}

static bool read_ack(struct key_body *b, struct ledger_ack *ack)
{
    const json_t *keys = json_object_get(b->root, "keys");
    ack->consumer = text_of(json_object_get(b->root, "consumer"));
    if (ack->consumer.len == 0 || ack->consumer.len > CONSUMER_BYTES_MAX)
        return key_body_fail(b, "consumer must be a name of 1 to %u bytes", CONSUMER_BYTES_MAX);
    if (keys && (!json_is_array(keys) || json_array_size(keys) > LEDGER_PAGE_ROWS_MAX))
        return key_body_fail(b, "keys must be an array of at most %u strings", LEDGER_PAGE_ROWS_MAX);
    ack->keys = mem_alloc_zero(json_array_size(keys) + 1, sizeof *ack->keys);
    if (!ack->keys) return exchange_succeeded(b->exchange, ERR_NOMEM);
    for (; ack->count < json_array_size(keys); ack->count++) {
        if (!ledger_json_parse_key(text_of(json_array_get(keys, ack->count)), &ack->keys[ack->count]))
            return key_body_fail(b, "keys[%u] must be the key of a row, as GET /v1/ledger returns it", ack->count);
    }
    return read_flag(b, "replace", &ack->replaces) && read_checkpoint(b, &ack->checkpoint);
}

static void acknowledge(struct exchange *x, struct ledger_ack *ack)
{
    const enum err err = ledger_acknowledge(x->context, ack);
    if (err == ERR_EXISTS)
        answer_fail(x->answer, FAULT_CONFLICT,
                    "the ledger has another consumer, which would miss these rows; send \"replace\":true to take over");
    else if (err == ERR_DENIED)
        answer_fail(x->answer, FAULT_FORBIDDEN, "acknowledging rows needs a writer with access to all keys");
    if (err == ERR_EXISTS || err == ERR_DENIED || !exchange_succeeded(x, err)) return;
    buffer_printf(&x->answer->body, "{\"acknowledged\":%u", ack->acknowledged);
    write_origin(x);
    buffer_u8(&x->answer->body, '}');
}

void ledger_post_ack(struct exchange *x)
{
    struct key_body body;
    struct ledger_ack ack = { 0 };
    if (key_body_read(x, "consumer, keys, replace, checkpoint", &body) && read_ack(&body, &ack)) acknowledge(x, &ack);
    mem_free(ack.keys);
    key_body_release(&body);
}

/* WHEN_FULL_COUNT if the field is missing. */
static bool read_when_full(struct key_body *b, enum ledger_when_full *ret_when_full)
{
    const json_t *value = json_object_get(b->root, "when_full");
    enum ledger_when_full i = 0;
    while (i < WHEN_FULL_COUNT && !bytes_equal(text_of(value), bytes_of_text(ledger_when_full_names[i]))) i++;
    *ret_when_full = i;
    return !value || i < WHEN_FULL_COUNT || key_body_fail(b, "when_full must be refuse or summarize");
}

static void configure(struct exchange *x, struct key_body *b)
{
    bool is_enabled;
    enum ledger_when_full when_full;
    if (!json_object_get(b->root, "enabled")) {
        (void)key_body_fail(b, "enabled is missing");
        return;
    }
    if (!read_flag(b, "enabled", &is_enabled) || !read_when_full(b, &when_full)) return;
    const enum err err = ledger_configure(x->context, is_enabled, when_full < WHEN_FULL_COUNT ? &when_full : NULL);
    if (exchange_succeeded(x, err)) answer_page(x, 0);
}

void ledger_put(struct exchange *x)
{
    struct key_body body;
    if (key_body_read(x, "enabled, when_full", &body)) configure(x, &body);
    key_body_release(&body);
}

struct discard {
    struct command_context *context;
    enum consistency level;
    struct flush flush;
};

static void release_discard(void *state)
{
    struct discard *d = state;
    command_flush_end(d->context, &d->flush);
    mem_free(d);
}

/* If a strict turn has failed, the session answers. */
static void discard_slice(struct exchange *x)
{
    struct discard *d = x->task->state;
    const enum request_verdict verdict = command_admit_slice(x->context, d->level, true);
    if (verdict == ADMIT_WAIT) x->finish = discard_slice;
    if (verdict != ADMIT_RUN || !exchange_succeeded(x, command_flush_step(x->context, &d->flush))) return;
    if (d->flush.has_ended)
        x->answer->status = 204;
    else
        exchange_yield(x, discard_slice);
}

void ledger_delete(struct exchange *x)
{
    struct discard *d = mem_alloc_zero(1, sizeof *d);
    if (!exchange_succeeded(x, d ? ERR_OK : ERR_NOMEM) || !d) return;
    *d = (struct discard){ .context = x->context, .level = x->level };
    *x->task = (struct task){ d, release_discard, .admits_slices = true, .must_finish = true };
    const enum err err = ledger_discard_begin(x->context, &d->flush);
    if (err == ERR_EXISTS)
        answer_fail(x->answer, FAULT_CONFLICT, "the ledger is enabled; disable it before you discard it");
    else if (exchange_succeeded(x, err))
        exchange_yield(x, discard_slice);
}
