/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/loader.h"

#include "base/alloc.h"
#include "cli/ask.h"
#include "cli/transfer/budget_probe.h"
#include "cli/transfer/cluster_pipeline.h"
#include "cli/transfer/lagging_members.h"
#include "cli/transfer/meter_commands.h"
#include "cli/transfer/type_check.h"
#include "http/json.h"
#include "os/text.h"

#include <inttypes.h>

#define BATCH_ROWS 10000u
#define BATCH_NAME_BYTES (1u << 20)
#define HTTP_NAME_BYTES (128u << 10) /* a request may have 1 MiB, and JSON needs up to six bytes for one */
#define UNSURE "the last batch may or may not have been applied"
#define UNSURE_BYTES 192

static const char *past_tense(const struct loader *l)
{
    return l->sets && !l->meters.merges ? "set" : "added";
}

static bool has_expiry(const struct row *row)
{
    return row->expires_at_ms > 0 || row->ttl_ms > 0;
}

static bool report_failure(const struct loader *l)
{
    return output_error(l->out, "%s", l->node.failure.text);
}

/* Refused rows */

static void report_refusal(struct loader *l)
{
    const uint64_t count = l->refusal.count, first = l->refusal.first_line;
    const char *verb = l->mode == LOADER_DRY_RUN ? "would not be" : count == 1 ? "was not" : "were not";
    char place[64] = "", more[48] = "";
    if (count == 0) return;
    if (first > 0 && count == 1) snprintf(place, sizeof place, "%s %" PRIu64 ": ", row_unit(l->has_items), first);
    if (first > 0 && count > 1)
        snprintf(place, sizeof place, "%ss %" PRIu64 " to %" PRIu64 ": ", row_unit(l->has_items), first,
                 l->refusal.last_line);
    if (count > 1) snprintf(more, sizeof more, " and %" PRIu64 " more", count - 1);
    output_error(l->out, "%s%s%s %s %s: %s", place, l->refusal.name, more, verb, past_tense(l), l->refusal.reason);
    l->refusal.count = 0;
}

static void refuse(struct loader *l, struct row *row, const char *reason)
{
    if (l->refusal.count == 0 || l->refusal.next != row || strcmp(reason, l->refusal.reason) != 0) {
        report_refusal(l);
        l->refusal.first_line = row->line;
        text_show(row->name, l->refusal.name, sizeof l->refusal.name);
        snprintf(l->refusal.reason, sizeof l->refusal.reason, "%s", reason);
    }
    l->refusal.next = row + 1;
    l->refusal.last_line = row->line;
    l->refusal.count++;
    l->refused++;
    row->is_omitted = true;
    if (row->type != DATA_METER) return;
    if (row_table_reserve(&l->refused_meters, 1))
        row_table_add(&l->refused_meters, file_meter_key(row))->value = 1;
    else
        pipeline_fail(&l->node, "%s", err_text(ERR_NOMEM));
}

/* Checks */

/* A file stops, so that it can be resumed. A copy from a server is repeated as a whole. */
static void refuse_after_check(void *context, struct row *row, const char *reason)
{
    struct loader *l = context;
    refuse(l, row, reason);
    l->tolerated += l->mode != LOADER_WRITE || row->line == 0;
}

static bool continues_key(const struct row_batch *batch, const struct row *row)
{
    return row > batch->rows && bytes_equal(row->name, row[-1].name);
}

static bool check_owners(struct loader *l, struct row_batch *batch)
{
    struct row *const end = batch->rows + batch->count, *row;
    struct bytes owner = { 0 };
    for (row = batch->rows; row < end; row++)
        if (!continues_key(batch, row)) budget_probe_request(&l->node, row->name, l->node.shards != NULL);
    for (row = batch->rows; row < end; row++) {
        char name[128], reason[sizeof l->refusal.reason];
        if (!continues_key(batch, row)) owner = budget_probe_read(&l->node, row->name, l->node.shards != NULL).name;
        if (owner.len == 0 || row->is_omitted) continue;
        text_show(owner, name, sizeof name);
        snprintf(reason, sizeof reason, "the key belongs to the budget %s, which can only be imported whole", name);
        refuse_after_check(l, row, reason);
    }
    return !l->node.failed;
}

static bool check_batch(struct loader *l, struct row_batch *batch)
{
    const struct row_rejecter rejecter = { refuse_after_check, l };
    if (l->mode == LOADER_WRITE && !l->sets) return true;
    bool ok = check_owners(l, batch) && type_check_rows(&l->node, batch->rows, batch->count, l->sets, rejecter) &&
              meter_check_rows(&l->meters, &l->node, batch->rows, batch->count, rejecter);
    for (const struct row *row = batch->rows; row < batch->rows + batch->count; row++) {
        l->has_meters |= row->type == DATA_METER;
        if (ok && l->file_meters && row->type == DATA_METER && !file_meters_add(l->file_meters, row))
            ok = pipeline_fail(&l->node, "%s", err_text(ERR_NOMEM));
    }
    report_refusal(l);
    return ok || report_failure(l);
}

/* RESP */

static const char *command_for(const struct loader *l, const struct row *row)
{
    static const char *const replacing[DATA_TYPES_COUNT] = {
        [DATA_COUNTER] = "SET",
        [DATA_DECIMAL] = "SET",
        [DATA_STRING] = "SET",
        [DATA_HASH] = "HSET",
        [DATA_ZSET] = "ZADD",
        [DATA_SET] = "SADD",
        [DATA_HYPERLOGLOG] = "QUIPU.PFLOAD",
        [DATA_METER] = "QUIPU.SETBUCKET",
    };
    if (row->is_receipt) return "QUIPU.ADDRECEIPT";
    if (row_has_ids(row)) return "QUIPU.ADDIDS";
    if (l->sets) return replacing[row->type];
    REQUIRE(!row->has_text && (row->type == DATA_COUNTER || row->type == DATA_HASH));
    return row->type == DATA_HASH ? "HINCRBY" : has_expiry(row) ? "INCREX" : "INCRBY";
}

static void queue_value(struct pipeline *p, const struct row *row)
{
    if (row->has_text)
        pipeline_bytes(p, row->text);
    else
        pipeline_integer(p, row->value);
}

static void queue_scalar(struct loader *l, const struct row *row)
{
    struct pipeline *p = &l->node;
    const bool expires = has_expiry(row);
    pipeline_key_command(p, command_for(l, row), !expires ? 2 : l->sets ? 4 : 5, row->name);
    if (expires && !l->sets) pipeline_text(p, "BYINT");
    queue_value(p, row);
    if (!expires) return;
    pipeline_text(p, row->ttl_ms > 0 ? "PX" : "PXAT");
    pipeline_integer(p, row->ttl_ms > 0 ? row->ttl_ms : row->expires_at_ms);
}

static void queue_member(struct loader *l, const struct row *row)
{
    struct pipeline *p = &l->node;
    const bool has_field = data_type_has_members(row->type) || row->is_receipt, has_value = row->type != DATA_SET;
    if (row->starts_key) {
        pipeline_key_command(p, "DEL", 1, row->name);
    }
    pipeline_key_command(p, command_for(l, row), 1U + has_field + has_value, row->name);
    if (row->type == DATA_ZSET) queue_value(p, row);
    if (has_field) pipeline_bytes(p, row->field);
    if (has_value && row->type != DATA_ZSET) queue_value(p, row);
}

static void queue_event(struct loader *l, const struct row *row)
{
    struct bucket bucket;
    REQUIRE(row->has_text && bucket_text_parse(row->field, &bucket));
    meter_queue_event(&l->node, row->name, row->text, (int64_t)bucket_start_ms(bucket), "ID", row->event_id);
}

/* The values are still copied. */
static void refuse_receipt(struct loader *l, struct row *row, const char *error)
{
    char reason[sizeof l->refusal.reason];
    snprintf(reason, sizeof reason, "a recent id was refused: %s", error);
    refuse_after_check(l, row, reason);
}

static void read_result(struct loader *l, struct row *row)
{
    int64_t deleted;
    if (row->is_omitted) return;
    if (row->starts_key && !pipeline_expect_integer(&l->node, "DEL", &deleted)) return;
    const redisReply *reply = pipeline_read(&l->node);
    if (!reply) return;
    if (row->is_receipt && reply->type == REDIS_REPLY_ERROR)
        refuse_receipt(l, row, reply->str);
    else if (reply->type == REDIS_REPLY_ERROR)
        refuse(l, row, reply->str);
    else if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 && reply->element[1]->integer != row->value)
        refuse(l, row, "the value would overflow"); /* INCREX then adds 0 */
    else if (row->type == DATA_METER && reply->integer == 0 && !row_has_ids(row))
        *(row->event_id.len > 0 ? &l->replays : &l->old_buckets) += 1;
}

static bool has_collection_ttl(const struct row *row)
{
    return !row->is_omitted && !data_type_is_scalar(row->type) && has_expiry(row);
}

/* Whether this is the last of consecutive rows that give one collection a TTL. */
static bool sets_collection_ttl(const struct row *row, const struct row *end)
{
    const struct row *next = row + 1;
    return has_collection_ttl(row) && (next == end || !has_collection_ttl(next) || !bytes_equal(next->name, row->name));
}

/* Runs after the fields are acknowledged. Otherwise a refused field could put its TTL on a counter of the same name. */
static void expire_collections(struct loader *l)
{
    const struct row *const end = l->sent.rows + l->sent.count;
    for (const struct row *row = l->sent.rows; row < end; row++) {
        if (!sets_collection_ttl(row, end)) continue;
        pipeline_key_command(&l->node, row->ttl_ms > 0 ? "PEXPIRE" : "PEXPIREAT", 2, row->name);
        pipeline_integer(&l->node, row->ttl_ms > 0 ? row->ttl_ms : row->expires_at_ms);
    }
    for (const struct row *row = l->sent.rows; row < end; row++) {
        if (!sets_collection_ttl(row, end)) continue;
        const redisReply *reply = pipeline_read(&l->node);
        if (redis_reply_is_error(reply, "")) {
            char name[128];
            text_show(row->name, name, sizeof name);
            output_error(l->out, "the %s %s was written without its TTL: %s", data_type_name(row->type), name,
                         reply->str);
            l->refused++;
        }
    }
}

/* An id without its amount would make the meter ignore the event for good. */
static void add_ids(struct loader *l)
{
    struct row *const end = l->sent.rows + l->sent.count, *row;
    for (row = l->sent.rows; row < end; row++) {
        if (row->is_omitted || !row_has_ids(row)) continue;
        if (row_table_find(&l->refused_meters, file_meter_key(row))->value)
            refuse_after_check(l, row, "the meter's ids need all of its buckets");
        else
            queue_member(l, row);
    }
    for (row = l->sent.rows; row < end; row++)
        if (row_has_ids(row)) read_result(l, row);
}

static const char *describe_unsure_batch(const struct loader *l, char text[UNSURE_BYTES])
{
    snprintf(text, UNSURE_BYTES, UNSURE ": %ss %" PRIu64 " to %" PRIu64 "%s", row_unit(l->has_items),
             l->sent.rows[0].line, l->sent.rows[l->sent.count - 1].line,
             l->sets ? "" : "; check their counters before you resume, or some may be added twice");
    return text;
}

static bool read_results(struct loader *l)
{
    for (size_t i = 0; i < l->sent.count; i++)
        if (!row_has_ids(&l->sent.rows[i])) read_result(l, &l->sent.rows[i]);
    add_ids(l);
    expire_collections(l);
    if (!l->node.failed) return true;
    char unsure[UNSURE_BYTES];
    report_failure(l);
    if (l->sent.rows[l->sent.count - 1].line > 0) output_error(l->out, "%s", describe_unsure_batch(l, unsure));
    return false;
}

static bool connect_node(struct loader *l)
{
    pipeline_close(&l->node);
    l->db = 0;
    return cluster_pipeline_open(&l->node, l->options, l->out, &l->options->node, 0);
}

/* The connection may have been closed while the input was idle. Nothing is outstanding, so reconnecting is safe. */
static bool prepare(struct loader *l, uint32_t db)
{
    const bool ok =
        (pipeline_keep_alive(&l->node) || connect_node(l)) && (db == l->db || pipeline_select(&l->node, db));
    l->db = db;
    return ok || report_failure(l);
}

/* Whether no meter is refused. */
static bool compare_meters(struct loader *l)
{
    const uint64_t refused = l->refused;
    for (uint32_t i = 0; l->file_meters && i < l->file_meters->count; i++) {
        struct file_meter *m = &l->file_meters->items[i];
        struct row first = { .name = buffer_view(&m->name), .line = m->first.line };
        char reason[OVERLAP_REASON_BYTES];
        if (!prepare(l, m->first.db)) return false;
        if (!meter_overlap_check(&l->overlap, m, reason)) return report_failure(l);
        if (reason[0]) refuse(l, &first, reason);
        report_refusal(l);
    }
    if (l->file_meters && l->mode == LOADER_WRITE) file_meters_release(l->file_meters);
    return l->refused == refused;
}

/* HTTP */

static json_t *increments_of(const struct row_batch *batch)
{
    struct buffer text = { 0 };
    for (size_t i = 0; i < batch->count; i++) {
        buffer_text(&text, i == 0 ? "[{" : ",{");
        json_write_name(&text, batch->rows[i].name);
        buffer_printf(&text, ",\"delta\":%" PRId64 "}", batch->rows[i].value);
    }
    buffer_u8(&text, ']');
    json_t *items = text.failed ? NULL : json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL, NULL);
    buffer_release(&text);
    return items;
}

static bool post_increments(struct loader *l)
{
    char unsure[UNSURE_BYTES];
    json_t *items = increments_of(&l->sent);
    const struct question q = { .method = "POST",
                                .path = "/v1/increments",
                                .db = l->sent.rows[0].db,
                                .body = items,
                                .indeterminate_hint = describe_unsure_batch(l, unsure) };
    if (!items) output_error(l->out, "%s", err_text(ERR_NOMEM));
    json_t *answer = items ? ask(l->options, l->out, &q) : NULL;
    const json_t *results = json_object_get(answer, "results");
    const bool ok = json_array_size(results) == l->sent.count;
    if (answer && !ok) (void)ask_report_unexpected(l->out, &l->options->node);
    for (size_t i = 0; ok && i < l->sent.count; i++) {
        const char *error = ask_text(json_array_get(results, i), "error");
        if (error) refuse(l, &l->sent.rows[i], error);
    }
    json_decref(answer);
    json_decref(items);
    return ok;
}

/* Batches */

static void clear(struct row_batch *batch)
{
    batch->count = 0;
    buffer_clear(&batch->names);
}

/* Rows that were held back follow those of later lines. */
static uint64_t last_line(const struct row_batch *batch)
{
    uint64_t line = 0;
    for (size_t i = 0; i < batch->count; i++) line = greater(line, batch->rows[i].line);
    return line;
}

static bool complete_sent(struct loader *l)
{
    if (l->sent.count == 0) return !l->failed;
    const bool is_acknowledged = l->uses_http ? post_increments(l) : read_results(l);
    report_refusal(l);
    if (is_acknowledged) l->acknowledged_line = greater(l->acknowledged_line, last_line(&l->sent));
    clear(&l->sent);
    l->failed = !is_acknowledged || l->refused > l->tolerated;
    return !l->failed;
}

static bool send_batch(struct loader *l)
{
    if (l->filling.count == 0) return true;
    if (!complete_sent(l)) return false;
    if (!l->uses_http && !(prepare(l, l->filling.rows[0].db) && check_batch(l, &l->filling))) return false;
    if (l->mode != LOADER_WRITE) {
        clear(&l->filling);
        return true;
    }
    if (!compare_meters(l)) return false;
    const struct row_batch empty = l->sent;
    l->sent = l->filling;
    l->filling = empty;
    if (l->uses_http) return complete_sent(l);
    for (size_t i = 0; i < l->sent.count; i++) {
        const struct row *row = &l->sent.rows[i];
        if (row->event_id.len > 0 && !row->is_omitted)
            queue_event(l, row);
        else if (!row->is_omitted && !row_has_ids(row))
            (data_type_is_scalar(row->type) && !row->is_receipt ? queue_scalar : queue_member)(l, row);
        if (i % LOADER_SMALL_BATCH_ROWS == 0 && !pipeline_flush(&l->node)) break; /* lets the node start */
    }
    return pipeline_flush(&l->node) || complete_sent(l);
}

static bool allocate(struct row_batch *batch)
{
    batch->rows = mem_alloc_zero(BATCH_ROWS, sizeof *batch->rows);
    return batch->rows && buffer_reserve(&batch->names, BATCH_NAME_BYTES + 3 * NAME_BYTES_MAX + TEXT_BYTES_MAX);
}

bool loader_open(struct loader *l)
{
    if (!allocate(&l->filling) || !allocate(&l->sent)) return output_error(l->out, "%s", err_text(ERR_NOMEM));
    l->budgets = (struct budget_writer){ &l->node, l->out, .replaces = l->sets, .is_dry_run = l->mode != LOADER_WRITE };
    l->overlap.node = &l->node;
    l->overlap.merges = l->meters.merges = l->options->flags.merge;
    l->overlap.allows_overlap = l->options->flags.allow_overlap;
    if (l->batch_rows == 0) l->batch_rows = BATCH_ROWS;
    if (connect_node(l)) return true;
    l->uses_http = l->node.needs_http;
    l->batch_rows = LOADER_SMALL_BATCH_ROWS;
    l->is_offline = !l->uses_http && l->mode != LOADER_WRITE;
    return l->uses_http || l->is_offline || report_failure(l);
}

bool loader_is_plain(const struct loader *l, const struct row *row)
{
    return !l->sets && row->type == DATA_COUNTER && !has_expiry(row);
}

bool loader_require_resp(const struct loader *l)
{
    return !l->uses_http || report_failure(l);
}

bool loader_add(struct loader *l, const struct row *row)
{
    struct row_batch *batch = &l->filling;
    if (l->is_offline) return true;
    if (!loader_is_plain(l, row) && !loader_require_resp(l)) return false;
    if (batch->count > 0 && batch->rows[0].db != row->db && !send_batch(l)) return false;
    REQUIRE(row->name.len <= NAME_BYTES_MAX && row->field.len <= NAME_BYTES_MAX && row->text.len <= TEXT_BYTES_MAX);
    struct row *copy = &batch->rows[batch->count++];
    *copy = *row;
    l->has_items = row->is_item;
    copy->name = row_keep_text(&batch->names, row->name);
    copy->field = row_keep_text(&batch->names, row->field);
    copy->text = row_keep_text(&batch->names, row->text);
    copy->event_id = row_keep_text(&batch->names, row->event_id);
    const size_t bytes_max = l->uses_http ? HTTP_NAME_BYTES : BATCH_NAME_BYTES;
    return (batch->count < l->batch_rows && batch->names.len < bytes_max) || send_batch(l);
}

bool loader_flush(struct loader *l)
{
    return send_batch(l) && complete_sent(l);
}

/* The rows go first, because a node refuses to create an ordinary key with the name of an existing budget's. */
static bool send_budgets(struct loader *l)
{
    if (l->budgets.batch.len == 0 && !l->budgets.batch.failed) return true;
    return loader_flush(l) && prepare(l, l->budgets.db) && (budget_writer_flush(&l->budgets) || report_failure(l));
}

bool loader_add_budget(struct loader *l, const struct whole_budget *budget)
{
    if (l->is_offline) return true;
    if (!loader_require_resp(l) || (budget->db != l->budgets.db && !send_budgets(l))) return false;
    budget_writer_add(&l->budgets, budget);
    return !budget_writer_is_full(&l->budgets) || send_budgets(l);
}

static void report_resumption(const struct loader *l)
{
    const char *unit = row_unit(l->has_items);
    const uint64_t last = l->acknowledged_line;
    const uint64_t held = l->held_line && *l->held_line <= last ? *l->held_line : 0;
    char done[96];
    if (held > 0 && l->sets) {
        output_error(l->out, "the import is incomplete; repeat the whole import, without --skip");
        return;
    }
    if (l->refused > 0)
        snprintf(done, sizeof done, "all other %ss up to %s %" PRIu64 " were", unit, unit, last);
    else if (last == 1)
        snprintf(done, sizeof done, "%s 1 was", unit);
    else
        snprintf(done, sizeof done, "%ss 1 to %" PRIu64 " were", unit, last);
    output_error(l->out, "%s %s; resume with --skip %" PRIu64, done, past_tense(l), last);
    if (held > 0)
        output_error(l->out,
                     "but budgets, and keys with names like theirs, are written last, so those in %ss %" PRIu64
                     " to %" PRIu64 " may be missing; import them with --set and --match",
                     unit, held, last);
}

bool loader_close(struct loader *l, bool is_complete)
{
    is_complete = is_complete && send_batch(l) && send_budgets(l);
    is_complete = complete_sent(l) && is_complete;
    if (is_complete) meter_check_finish(&l->meters, (struct row_rejecter){ refuse_after_check, l });
    report_refusal(l);
    budget_writer_close(&l->budgets);
    l->refused += l->budgets.refused;
    is_complete = is_complete && l->refused == 0 && compare_meters(l);
    if (is_complete && l->overlap.replaced > 0)
        output_error(l->out, "warning: the file replaces the amounts of %" PRIu64 " meter bucket%s",
                     l->overlap.replaced, output_plural(l->overlap.replaced));
    if (is_complete && (l->has_meters || l->budgets.written > 0) && l->mode != LOADER_VALIDATE)
        lagging_members_warn(&l->node, l->out);
    const uint64_t old_buckets = l->mode == LOADER_DRY_RUN || l->meters.merges ? l->meters.expired : l->old_buckets;
    if (old_buckets > 0)
        output_error(l->out, "warning: %s %" PRIu64 " meter bucket%s beyond the node's retention",
                     l->mode == LOADER_DRY_RUN ? "would drop" : "dropped", old_buckets, output_plural(old_buckets));
    if (!is_complete && l->acknowledged_line > 0) report_resumption(l);
    pipeline_close(&l->node);
    row_table_release(&l->refused_meters);
    row_table_release(&l->overlap.receipts);
    mem_free(l->filling.rows);
    mem_free(l->sent.rows);
    buffer_release(&l->filling.names);
    buffer_release(&l->sent.names);
    return is_complete;
}
