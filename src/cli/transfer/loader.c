/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/loader.h"

#include "base/alloc.h"
#include "cli/transfer/budget_probe.h"
#include "cli/transfer/cluster_pipeline.h"
#include "cli/transfer/lagging_members.h"
#include "cli/transfer/meter_commands.h"
#include "cli/transfer/type_check.h"
#include "http/json.h"
#include "os/text.h"

#include <inttypes.h>

#define BATCH_ROWS 10000u
#define TRANSACTION_ROWS 2500u /* other clients wait for a transaction */
#define BATCH_NAME_BYTES (1u << 20)
/* A row's position (checkpoint.h) is its line. Held rows follow all others, and then come the budgets by number. */
#define HELD_POSITIONS (INT64_C(1) << 40)
#define BUDGET_POSITIONS (2 * HELD_POSITIONS)

static bool uses_checkpoint(const struct loader *l)
{
    return !l->sets && l->mode == LOADER_WRITE && !l->uses_http;
}

static int64_t position_of(const struct row *row)
{
    return (int64_t)row->line + (row->is_held ? HELD_POSITIONS : 0);
}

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
    if (first > 0 && count == 1) snprintf(place, sizeof place, "%s %" PRIu64 ": ", table_unit(l->has_items), first);
    if (first > 0 && count > 1)
        snprintf(place, sizeof place, "%ss %" PRIu64 " to %" PRIu64 ": ", table_unit(l->has_items), first,
                 l->refusal.last_line);
    if (count > 1) snprintf(more, sizeof more, " and %" PRIu64 " more", count - 1);
    output_error(l->out, "%s%s%s %s %s: %s", place, l->refusal.name, more, verb, past_tense(l), l->refusal.reason);
    l->refusal.count = 0;
}

static void refuse(void *loader, struct row *row, const char *reason)
{
    struct loader *l = loader;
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
    if (row->type == DATA_METER) seen_put(&l->refused_meters, row_key_hash(row), 1, 0);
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

static bool has_collection_ttl(const struct row *row)
{
    return !row->is_omitted && !data_type_is_scalar(row->type) && has_expiry(row);
}

/* A refused field must not put its TTL on a counter of the same name. */
static bool needs_check(const struct loader *l, const struct row_batch *batch)
{
    for (const struct row *row = batch->rows; row < batch->rows + batch->count; row++)
        if (l->sets || l->mode != LOADER_WRITE || !row_is_number(row) || has_collection_ttl(row)) return true;
    return false;
}

static void note_own_key(struct loader *l, const struct row *row)
{
    if (!l->sets && data_type_has_members(row->type) && row->type != DATA_HASH)
        seen_put(&l->own_keys, row_key_hash(row), 1, 0);
}

void loader_note_skipped(struct loader *l, const struct row *row)
{
    note_own_key(l, row);
}

static bool check_batch(struct loader *l, struct row_batch *batch)
{
    const struct row_rejecter rejecter = { refuse_after_check, l };
    if (!needs_check(l, batch)) return true;
    bool ok = check_owners(l, batch) &&
              type_check_rows(&l->node, batch->rows, batch->count, l->sets, &l->own_keys, rejecter) &&
              meter_check_rows(&l->meters, &l->node, batch->rows, batch->count, rejecter);
    for (const struct row *row = batch->rows; row < batch->rows + batch->count; row++) {
        l->has_meters |= row->type == DATA_METER;
        if (!row->is_omitted) note_own_key(l, row);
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
    if (l->sets || !row_is_number(row)) return !l->sets && row->type == DATA_HASH ? "HSETNX" : replacing[row->type];
    return row->type == DATA_HASH ? "HINCRBYFLOAT" : has_expiry(row) ? "INCREX" : "INCRBYFLOAT";
}

static void queue_value(struct pipeline *p, const struct row *row)
{
    char digits[INT128_TEXT_BYTES];
    pipeline_bytes(p, row_value(row, digits));
}

static void queue_scalar(struct loader *l, const struct row *row)
{
    struct pipeline *p = &l->node;
    const bool expires = has_expiry(row), adds = !l->sets && row_is_number(row), is_new = !l->sets && !adds;
    pipeline_key_command(p, command_for(l, row), 2U + is_new + (expires ? 2U + adds : 0), row->name);
    if (expires && adds) pipeline_text(p, "BYFLOAT");
    queue_value(p, row);
    if (is_new) pipeline_text(p, "NX");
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

/* Whether this is the last of consecutive rows that give one collection a TTL. */
static bool sets_collection_ttl(const struct row *row, const struct row *end)
{
    const struct row *next = row + 1;
    return has_collection_ttl(row) && (next == end || !has_collection_ttl(next) || !bytes_equal(next->name, row->name));
}

/* An id without its amount would make the meter ignore the event for good. So outside a transaction, ids wait until
 * the buckets are acknowledged. */
static bool is_in_pass(const struct loader *l, const struct row *row, bool is_second)
{
    return !row->is_omitted && is_second == (l->sets && row_has_ids(row));
}

static void queue_row(struct loader *l, struct row *row, const struct row *end)
{
    if (row_has_ids(row) && seen_get(&l->refused_meters, row_key_hash(row)).line > 0)
        refuse_after_check(l, row, "the meter's ids need all of its buckets");
    else if (row->event_id.len > 0)
        queue_event(l, row);
    else
        (data_type_is_scalar(row->type) && !row->is_receipt ? queue_scalar : queue_member)(l, row);
    row->sends_ttl =
        sets_collection_ttl(row, end) || (has_collection_ttl(row) && row + 1 < end && row_has_ids(row + 1));
    if (!row->sends_ttl) return;
    pipeline_key_command(&l->node, row->ttl_ms > 0 ? "PEXPIRE" : "PEXPIREAT", 2, row->name);
    pipeline_integer(&l->node, row->ttl_ms > 0 ? row->ttl_ms : row->expires_at_ms);
}

static void queue_rows(struct loader *l, bool is_second)
{
    struct row *const end = l->sent.rows + l->sent.count;
    for (struct row *row = l->sent.rows; row < end && !l->node.failed; row++) {
        if (is_in_pass(l, row, is_second)) queue_row(l, row, end);
        if ((size_t)(row - l->sent.rows) % LOADER_SMALL_BATCH_ROWS == 0 && !pipeline_flush(&l->node))
            break; /* lets the node start */
    }
}

static void take_result(struct loader *l, struct row *row, const redisReply *reply)
{
    const bool is_zero = reply->type == REDIS_REPLY_INTEGER && reply->integer == 0;
    const bool adds_nothing = reply->type == REDIS_REPLY_ARRAY && reply->elements == 2 &&
                              bytes_equal(redis_reply_bytes(reply->element[1]), bytes_of_text("0"));
    if (row->is_receipt && reply->type == REDIS_REPLY_ERROR)
        refuse_receipt(l, row, reply->str);
    else if (reply->type == REDIS_REPLY_ERROR)
        refuse(l, row, reply->str);
    else if (adds_nothing && (row->has_text || row->value != 0))
        refuse(l, row, "the value would overflow");
    else if (!l->sets && (reply->type == REDIS_REPLY_NIL || (is_zero && row->type == DATA_HASH)))
        refuse(l, row, "the value exists; " ROW_SET_ADVICE);
    else if (row->type == DATA_METER && is_zero && !row_has_ids(row))
        *(row->event_id.len > 0 ? &l->replays : &l->old_buckets) += 1;
}

static void take_ttl_result(struct loader *l, const struct row *row, const redisReply *reply)
{
    char name[128];
    if (!redis_reply_is_error(reply, "") || row->is_omitted) return;
    text_show(row->name, name, sizeof name);
    output_error(l->out, "the %s %s was written without its TTL: %s", data_type_name(row->type), name, reply->str);
    l->refused++;
}

/* From the connection, where a transaction's commands get QUEUED or an error, or else from the results of its EXEC. */
static void read_rows(struct loader *l, bool is_second, bool is_executed)
{
    for (struct row *row = l->sent.rows; row < l->sent.rows + l->sent.count; row++) {
        int64_t deleted;
        if (!is_in_pass(l, row, is_second)) continue;
        if (row->starts_key && !pipeline_expect_integer(&l->node, "DEL", &deleted)) return;
        for (int is_ttl = 0; is_ttl <= row->sends_ttl; is_ttl++) {
            const redisReply *reply =
                is_executed ? checkpoint_next_result(&l->checkpoint, row->name) : pipeline_read(&l->node);
            if (!reply) return;
            if (is_ttl)
                take_ttl_result(l, row, reply);
            else
                take_result(l, row, reply);
        }
    }
}

/* Whether the batch was applied, apart from the rows that were refused. */
static bool read_results(struct loader *l)
{
    read_rows(l, false, false);
    if (uses_checkpoint(l)) {
        if (!checkpoint_read_commit(&l->checkpoint, l->db)) return l->node.failed && report_failure(l);
        read_rows(l, false, true);
    } else {
        queue_rows(l, true);
        read_rows(l, true, false);
    }
    return !l->node.failed || report_failure(l);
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
    const bool is_acknowledged =
        l->uses_http ? http_batches_post(&l->http, l->sent.rows, l->sent.count, (struct row_rejecter){ refuse, l })
                     : read_results(l);
    report_refusal(l);
    if (is_acknowledged) l->acknowledged_line = greater(l->acknowledged_line, last_line(&l->sent));
    clear(&l->sent);
    l->failed = !is_acknowledged || l->refused > l->tolerated;
    return !l->failed;
}

/* False after a message. */
static bool find_applied(struct loader *l, struct checkpoint_row row, bool *ret_is_applied)
{
    if (!checkpoint_take(&l->checkpoint, l->db, row, ret_is_applied)) return report_failure(l);
    if (!l->checkpoint.is_resumed || l->checkpoint.is_found) return true;
    return output_error(l->out, "the cluster has no checkpoint of this import: it has finished, was interrupted over a "
                                "week ago, or went to another cluster or only to a node that is lost");
}

/* A row that expires at a fixed time may have done so before the run is resumed. */
static uint64_t hash_of(const struct row *row)
{
    uint64_t hash = row_key_hash(row) + row->line;
    if (row->field.len > 0) hash = seen_hash(row->field, hash);
    hash = seen_hash(row->has_text ? row->text : bytes_of(&row->value, sizeof row->value), hash);
    return row->expires_at_ms > 0 ? 0 : hash;
}

/* Leaves the rows that an interrupted run has not applied. */
static bool drop_applied_rows(struct loader *l, struct row_batch *batch)
{
    size_t kept = 0;
    for (const struct row *row = batch->rows; row < batch->rows + batch->count; row++) {
        bool is_applied;
        if (!find_applied(l, (struct checkpoint_row){ row->name, position_of(row), hash_of(row) }, &is_applied))
            return false;
        if (is_applied)
            note_own_key(l, row);
        else
            batch->rows[kept++] = *row;
    }
    l->resumed_rows += batch->count - kept;
    batch->count = kept;
    return true;
}

static bool send_batch(struct loader *l)
{
    struct row_batch *batch = &l->filling;
    if (batch->count == 0) return true;
    if (!complete_sent(l)) return false;
    if (!l->uses_http && !(prepare(l, batch->rows[0].db) && (!uses_checkpoint(l) || drop_applied_rows(l, batch)) &&
                           check_batch(l, batch)))
        return false;
    if (uses_checkpoint(l) && l->refused > l->tolerated) { /* what has been added cannot be taken back */
        l->failed = true;
        return output_error(l->out, "the import has stopped before %s %" PRIu64, table_unit(l->has_items),
                            batch->rows[0].line);
    }
    if (l->mode != LOADER_WRITE || batch->count == 0) {
        clear(batch);
        return true;
    }
    if (!compare_meters(l)) return false;
    if (uses_checkpoint(l) && !checkpoint_begin(&l->checkpoint, l->db)) return report_failure(l);
    const struct row_batch empty = l->sent;
    l->sent = *batch;
    *batch = empty;
    if (l->uses_http) return complete_sent(l);
    queue_rows(l, false);
    if (uses_checkpoint(l)) checkpoint_commit(&l->checkpoint, l->db, position_of(&l->sent.rows[l->sent.count - 1]));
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
    l->http = (struct http_batches){ l->options, l->out, .checkpoint = &l->checkpoint };
    l->overlap.node = l->checkpoint.node = &l->node;
    l->overlap.merges = l->meters.merges = l->options->flags.merge;
    l->overlap.allows_overlap = l->options->flags.allow_overlap;
    if (l->batch_rows == 0) l->batch_rows = uses_checkpoint(l) ? TRANSACTION_ROWS : BATCH_ROWS;
    if (connect_node(l)) return true;
    l->uses_http = l->node.needs_http;
    l->batch_rows = LOADER_SMALL_BATCH_ROWS;
    l->is_offline = !l->uses_http && l->mode != LOADER_WRITE;
    return (l->uses_http && !l->checkpoint.is_resumed) || l->is_offline || report_failure(l);
}

bool loader_is_plain(const struct loader *l, const struct row *row)
{
    return !l->sets && row_is_number(row) && row->type != DATA_HASH && !has_expiry(row) && utf8_is_valid(row->name);
}

bool loader_require_resp(const struct loader *l)
{
    return !l->uses_http || report_failure(l);
}

bool loader_add(struct loader *l, const struct row *row)
{
    struct row_batch *batch = &l->filling;
    if (l->is_offline) return true;
    if (l->uses_http && !loader_is_plain(l, row)) return loader_require_resp(l);
    if (batch->count > 0 && batch->rows[0].db != row->db && !send_batch(l)) return false;
    REQUIRE(row->name.len <= NAME_BYTES_MAX && row->field.len <= NAME_BYTES_MAX && row->text.len <= TEXT_BYTES_MAX);
    struct row *copy = &batch->rows[batch->count++];
    *copy = *row;
    l->has_items = row->is_item;
    copy->name = row_keep_text(&batch->names, row->name);
    copy->field = row_keep_text(&batch->names, row->field);
    copy->text = row_keep_text(&batch->names, row->text);
    copy->event_id = row_keep_text(&batch->names, row->event_id);
    return (batch->count < l->batch_rows && batch->names.len < BATCH_NAME_BYTES) || send_batch(l);
}

bool loader_flush(struct loader *l)
{
    return send_batch(l) && complete_sent(l);
}

/* Budgets cannot be part of a transaction. So the checkpoint precedes them, and covers those that may be written. */
static bool announce_budgets(struct loader *l)
{
    if (!checkpoint_begin(&l->checkpoint, l->db)) return false;
    checkpoint_commit(&l->checkpoint, l->db, BUDGET_POSITIONS + (int64_t)l->offered_budgets);
    return checkpoint_read_commit(&l->checkpoint, l->db);
}

/* The rows go first, because a node refuses to create an ordinary key with the name of an existing budget's. */
static bool send_budgets(struct loader *l)
{
    if (l->budgets.batch.len == 0 && !l->budgets.batch.failed) return true;
    if (!loader_flush(l) || !prepare(l, l->budgets.db)) return false;
    return ((!uses_checkpoint(l) || announce_budgets(l)) && budget_writer_flush(&l->budgets)) || report_failure(l);
}

bool loader_add_budget(struct loader *l, const struct whole_budget *budget)
{
    bool is_applied = false;
    if (l->is_offline) return true;
    if (!loader_require_resp(l) || (budget->db != l->budgets.db && !send_budgets(l))) return false;
    const struct checkpoint_row row = { budget->name, BUDGET_POSITIONS + (int64_t)++l->offered_budgets,
                                        seen_hash(budget->name, budget->db) };
    if (uses_checkpoint(l) && !(loader_flush(l) && prepare(l, l->db) && find_applied(l, row, &is_applied)))
        return false;
    budget_writer_add(&l->budgets, budget, is_applied);
    return !budget_writer_is_full(&l->budgets) || send_budgets(l);
}

/* The end */

static bool has_held_rows(const struct loader *l)
{
    return l->held_line && *l->held_line > 0 && *l->held_line <= l->acknowledged_line;
}

/* Whether only the checkpoint can tell which rows an incomplete import has applied. A node that has failed may have
 * lost rows that it has acknowledged. */
static bool needs_checkpoint(const struct loader *l)
{
    const struct checkpoint *c = &l->checkpoint;
    if (!uses_checkpoint(l)) return false;
    const bool has_written = l->acknowledged_line > 0 || l->budgets.written > 0;
    return c->is_unsure || c->is_found || (l->node.failed && (has_written || l->offered_budgets > 0)) ||
           has_held_rows(l) || l->budgets.written > 0;
}

static void report_resumption(const struct loader *l)
{
    const char *unit = table_unit(l->has_items);
    const uint64_t last = l->acknowledged_line;
    char done[96];
    if (needs_checkpoint(l)) {
        output_error(l->out,
                     "the import is incomplete; to add the other rows once, repeat the command with --resume %s",
                     l->checkpoint.run);
        return;
    }
    if (last == 0 || l->http.is_unsure) return;
    if (has_held_rows(l) || (l->sets && l->node.failed)) {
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
}

/* `is_sent`: the node has answered every row, although it may have refused some. */
static void close_checkpoint(struct loader *l, bool is_sent)
{
    const bool has_added =
        l->checkpoint.shards && !l->node.failed && (l->acknowledged_line > 0 || l->budgets.written > 0);
    const bool lacks_copy = has_added && !(prepare(l, l->db) && lagging_members_await_one(&l->node));
    l->checkpoint.is_unsure |= lacks_copy;
    if (!is_sent) report_resumption(l);
    if (is_sent && lacks_copy)
        output_error(l->out,
                     "warning: no peer of the node has all rows yet; if its disk is lost before one has, repeat the "
                     "command with --resume %s",
                     l->checkpoint.run);
    http_batches_close(&l->http, greater(l->acknowledged_line, l->skipped_lines));
    const bool is_kept = lacks_copy || (!is_sent && needs_checkpoint(l)) || !l->checkpoint.shards || l->node.failed;
    if (!is_kept && !(prepare(l, l->db) && checkpoint_delete(&l->checkpoint, l->db)))
        output_error(l->out, "warning: a counter with %s in its name remains for a week", l->checkpoint.run);
    checkpoint_release(&l->checkpoint);
}

bool loader_close(struct loader *l, bool is_complete)
{
    is_complete = is_complete && send_batch(l) && send_budgets(l);
    is_complete = complete_sent(l) && is_complete && (checkpoint_check_end(&l->checkpoint) || report_failure(l));
    const bool is_sent = is_complete && (l->refused == 0 || needs_checkpoint(l));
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
    close_checkpoint(l, is_sent);
    pipeline_close(&l->node);
    seen_release(&l->refused_meters);
    seen_release(&l->own_keys);
    seen_release(&l->overlap.receipts);
    mem_free(l->filling.rows);
    mem_free(l->sent.rows);
    buffer_release(&l->filling.names);
    buffer_release(&l->sent.names);
    return is_complete;
}
