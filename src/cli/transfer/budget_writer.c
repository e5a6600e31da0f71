/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_writer.h"

#include "cli/shard_set.h"
#include "cli/table/table.h"
#include "os/clock.h"
#include "os/text.h"

#include <inttypes.h>
#include <uv.h>

#define RESTORE "QUIPU.BUDGET RESTORE"
#define BATCH_BUDGETS 1000u
#define BATCH_BYTES (1u << 20)
#define CURSOR_BYTES 64u
#define REFUSALS_SHOWN_MAX 10u
#define RETRY_PAUSE_MS 100

/* Its name and its rows are in w->bytes. */
struct queued_budget {
    size_t name, rows, end; /* offsets */
    size_t next, sent;      /* the first row of the current call, and that of the next */
    bool replaces, may_be_written, is_done, existed;
    char cursor[CURSOR_BYTES];
};

static struct bytes bytes_at(const struct budget_writer *w, size_t begin, size_t end)
{
    return bytes_of(w->bytes.ptr + begin, end - begin);
}

void budget_writer_refuse(struct budget_writer *w, struct bytes name, const char *reason)
{
    char shown[TABLE_SHOWN_BYTES];
    text_show(name, shown, sizeof shown);
    if (w->refused++ < REFUSALS_SHOWN_MAX)
        output_error(w->out, "the budget \"%s\" cannot be imported: %s", shown, reason);
}

/* The node checks only the types of the keys, so one row of each is enough. */
static void copy_first_rows(struct budget_writer *w, const struct whole_budget *b)
{
    struct reader rows = reader_of(buffer_view(&b->rows));
    struct bytes previous = { 0 };
    for (struct dump_row row; dump_row_next(&rows, &row); previous = row.suffix) {
        if (!bytes_equal(row.suffix, previous) && !dump_row_is_sum(&row, "version")) dump_row_write(&w->bytes, &row);
    }
}

void budget_writer_add(struct budget_writer *w, const struct whole_budget *b, bool may_be_written)
{
    REQUIRE(w->batch.len == 0 || w->db == b->db);
    if (w->node->shards && !budget_has_tag(b->name)) {
        budget_writer_refuse(
            w, b->name, "with shards, its name needs a {hash tag}; to rename it, import a file with --tag-budgets");
        return;
    }
    struct queued_budget q = { .name = w->bytes.len,
                               .replaces = w->replaces && b->is_marked,
                               .may_be_written = may_be_written };
    buffer_bytes(&w->bytes, b->name);
    q.rows = q.next = w->bytes.len;
    if (w->is_dry_run) copy_first_rows(w, b);
    if (w->bytes.len == q.rows) buffer_bytes(&w->bytes, buffer_view(&b->rows));
    q.end = w->bytes.len;
    buffer_bytes(&w->batch, bytes_of(&q, sizeof q));
    w->db = b->db;
}

bool budget_writer_is_full(const struct budget_writer *w)
{
    return w->batch.len >= BATCH_BUDGETS * sizeof(struct queued_budget) || w->bytes.len >= BATCH_BYTES;
}

/* Sets q->sent, and returns the number of rows before it. */
static size_t measure_call(const struct budget_writer *w, struct queued_budget *q)
{
    struct reader rows = reader_of(bytes_at(w, q->next, q->end));
    size_t count = 0;
    q->sent = q->next;
    for (struct dump_row row; count < DUMP_ROWS_MAX && q->sent - q->next < DUMP_BYTES_MAX && dump_row_next(&rows, &row);
         count++)
        q->sent = q->end - reader_left(&rows);
    return count;
}

static void send_call(const struct budget_writer *w, struct queued_budget *q)
{
    struct pipeline *p = w->node;
    const struct bytes name = bytes_at(w, q->name, q->rows);
    const size_t count = measure_call(w, q);
    const bool has_more = q->sent < q->end;
    pipeline_shard_command(p, p->shards ? shard_of_key(p->cluster, name) : 0, "QUIPU.BUDGET",
                           5U + q->replaces + w->is_dry_run + has_more + count * DUMP_ROW_WORDS);
    pipeline_text(p, "RESTORE");
    pipeline_bytes(p, name);
    if (q->replaces) pipeline_text(p, "REPLACE");
    if (w->is_dry_run) pipeline_text(p, "DRY_RUN");
    if (has_more) pipeline_text(p, "MORE");
    pipeline_text(p, "CURSOR");
    pipeline_text(p, q->cursor);
    pipeline_text(p, "ROWS");
    struct reader rows = reader_of(bytes_at(w, q->next, q->sent));
    for (struct dump_row row; dump_row_next(&rows, &row);) {
        pipeline_bytes(p, row.suffix);
        pipeline_bytes(p, row.field);
        pipeline_bytes(p, row.value);
        pipeline_integer(p, row.expires_at_ms);
    }
}

/* Whether the error concerns only this budget. */
static bool is_refusal(const redisReply *reply)
{
    return redis_reply_is_error(reply, "WRONGTYPE") || redis_reply_is_error(reply, "NOPERM") ||
           redis_reply_is_error(reply, "ERR row") || redis_reply_is_error(reply, "ERR the budget");
}

/* Returns whether the node has no majority at present, so that the call has not run. */
static bool read_result(struct budget_writer *w, struct queued_budget *q, bool may_wait)
{
    const struct bytes name = bytes_at(w, q->name, q->rows);
    const redisReply *reply = pipeline_read(w->node);
    if (may_wait && redis_reply_is_error(reply, "NOREPLICAS")) return true;
    q->is_done = true;
    if (is_refusal(reply)) {
        budget_writer_refuse(w, name, reply->str);
    } else if (redis_reply_is_error(reply, "ERR unknown")) {
        pipeline_fail(w->node, "%s cannot import whole budgets; upgrade it, or use the quipu of its release",
                      w->node->server);
    } else if (!redis_reply_is_strings(reply) || reply->elements != 2 || reply->element[1]->len >= CURSOR_BYTES) {
        pipeline_reject(w->node, RESTORE, reply);
    } else if (strcmp(reply->element[0]->str, "skipped") == 0 && q->may_be_written) {
        w->written++;
    } else if (strcmp(reply->element[0]->str, "skipped") == 0) {
        budget_writer_refuse(w, name,
                             w->replaces ? "it exists, and the input has only its costs; to replace it, delete it first"
                                         : "it exists; " ROW_SET_ADVICE);
    } else {
        if (q->next == q->rows) q->existed = strcmp(reply->element[0]->str, "updated") == 0;
        snprintf(q->cursor, sizeof q->cursor, "%s", reply->element[1]->str);
        q->next = q->sent;
        q->is_done = q->next == q->end;
        w->written += q->is_done;
        w->replaced += q->is_done && q->existed;
    }
    return false;
}

bool budget_writer_flush(struct budget_writer *w)
{
    if (w->batch.failed || w->bytes.failed) return pipeline_fail(w->node, "%s", err_text(ERR_NOMEM));
    struct queued_budget *const batch = (void *)w->batch.ptr;
    const size_t count = w->batch.len / sizeof *batch;
    uint64_t until_ms = clock_ms() + CLIENT_TIMEOUT_MS;
    for (bool has_more = count > 0; has_more && !w->node->failed;) {
        const bool may_wait = clock_ms() < until_ms;
        bool waits = has_more = false;
        for (size_t i = 0; i < count; i++)
            if (!batch[i].is_done) send_call(w, &batch[i]);
        for (size_t i = 0; i < count && !w->node->failed; i++) {
            if (!batch[i].is_done) waits |= read_result(w, &batch[i], may_wait);
            has_more |= !batch[i].is_done;
        }
        if (waits) uv_sleep(RETRY_PAUSE_MS);
        if (!waits) until_ms = clock_ms() + CLIENT_TIMEOUT_MS;
    }
    buffer_clear(&w->batch);
    buffer_clear(&w->bytes);
    return !w->node->failed;
}

void budget_writer_close(struct budget_writer *w)
{
    if (w->refused > REFUSALS_SHOWN_MAX)
        output_error(w->out, "%" PRIu64 " more budget%s cannot be imported", w->refused - REFUSALS_SHOWN_MAX,
                     output_plural(w->refused - REFUSALS_SHOWN_MAX));
    buffer_release(&w->batch);
    buffer_release(&w->bytes);
}
