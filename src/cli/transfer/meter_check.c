/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/meter_check.h"

#include "base/alloc.h"
#include "cli/transfer/file_meters.h"
#include "cli/transfer/meter_commands.h"
#include "command/bucket_text.h"

#include <stdio.h>
#include <stdlib.h>

#define RECORD_HINT "to add to the meter, use --merge or quipu record --file; to replace it, delete it first"

struct bucket_row {
    struct row *row;
    struct bucket bucket;
    bool is_dropped; /* the node would not set it */
    bool is_expired; /* the node would not set its day either */
};

struct meter_batch {
    struct meter_check *check;
    struct pipeline *node;
    struct row_rejecter rejecter;
    struct bucket_row *rows, *end;
};

/* Asking the node */

static bool read_is_dropped(const struct meter_batch *b, struct row *row)
{
    const redisReply *reply = pipeline_read(b->node);
    if (redis_reply_is_error(reply, "")) b->rejecter.refuse(b->rejecter.context, row, reply->str);
    return reply && reply->type == REDIS_REPLY_INTEGER && reply->integer == 0;
}

static bool find_dropped(const struct meter_batch *b)
{
    struct bucket_row *r;
    for (r = b->rows; r < b->end; r++) meter_queue_dry_run(b->node, r->row->name, r->bucket);
    for (r = b->rows; r < b->end; r++) r->is_dropped = read_is_dropped(b, r->row);
    for (r = b->rows; r < b->end; r++)
        if (r->is_dropped)
            meter_queue_dry_run(b->node, r->row->name, bucket_at(RESOLUTION_DAY, bucket_start_ms(r->bucket)));
    for (r = b->rows; r < b->end; r++) {
        r->is_expired = r->is_dropped && read_is_dropped(b, r->row);
        b->check->expired += r->is_expired;
        r->row->is_omitted |= r->is_expired && b->check->merges;
    }
    return !b->node->failed;
}

static bool parse_pair(redisReply *const *pair, struct buffer *leaves, struct buffer *ids)
{
    const struct bytes field = redis_reply_bytes(pair[0]), value = redis_reply_bytes(pair[1]);
    struct bucket_amount leaf = { .amount = DECIMAL_MAX };
    if (!bucket_text_parse(field, &leaf.bucket)) return ids && file_ids_parse(field, value, ids);
    const bool ok = decimal_parse(value, &leaf.amount) != ERR_NOT_NUMBER;
    buffer_bytes(leaves, bytes_of(&leaf, sizeof leaf));
    return ok;
}

bool meter_check_read(struct pipeline *node, struct bytes name, struct buffer *leaves, struct buffer *ids)
{
    struct pipeline_scan scan = { node, "QUIPU.BUCKETS", name, .options = { bytes_of_text(ids ? "WITHIDS" : "") } };
    for (const redisReply *pairs; (pairs = pipeline_scan_next(&scan));) {
        for (size_t i = 0; i + 1 < pairs->elements; i += 2)
            if (!parse_pair(pairs->element + i, leaves, ids)) pipeline_reject(node, scan.command, pairs);
    }
    if (leaves->failed || (ids && ids->failed)) pipeline_fail(node, "%s", err_text(ERR_NOMEM));
    return pipeline_scan_end(&scan);
}

/* Buckets that the meter has merged */

void meter_check_finish(struct meter_check *m, struct row_rejecter rejecter)
{
    char reason[256];
    if (!m->merged.is_open) return;
    m->merged.is_open = false;
    if (m->merged.sum == m->merged.target.amount) return;
    snprintf(reason, sizeof reason, "the meter keeps that time only as %s, and the rows for it have another sum; %s",
             bucket_text_of(m->merged.target.bucket).text, RECORD_HINT);
    rejecter.refuse(rejecter.context, &m->merged.first, reason);
}

static void add_merged(const struct meter_batch *b, struct row *row, struct bucket_amount target)
{
    struct meter_check *m = b->check;
    const bool continues = m->merged.is_open && m->merged.first.db == row->db &&
                           bytes_equal(m->merged.first.name, row->name) &&
                           m->merged.target.bucket.resolution == target.bucket.resolution &&
                           m->merged.target.bucket.number == target.bucket.number;
    if (!continues) {
        meter_check_finish(m, b->rejecter);
        m->merged.is_open = true;
        m->merged.first =
            (struct row){ .name = bytes_of(memcpy(m->merged.name, row->name.ptr, row->name.len), row->name.len),
                          .line = row->line,
                          .db = row->db };
        m->merged.target = target;
        m->merged.sum = 0;
    }
    decimal amount = decimal_make(row->value, 0);
    REQUIRE(!row->has_text || decimal_parse(row->text, &amount) == ERR_OK);
    m->merged.sum += amount;
    row->is_omitted = true;
}

/* One meter */

struct leaves {
    const struct bucket_amount *next, *end;           /* those that end after the start of the current row */
    const struct bucket_amount *shorter[RESOLUTIONS]; /* the first that is shorter than this resolution, or NULL */
};

static void check_bucket(const struct meter_batch *b, const struct bucket_row *r, struct leaves *leaves)
{
    char reason[256];
    const uint64_t start_ms = bucket_start_ms(r->bucket);
    const struct bucket_amount *shorter = leaves->shorter[r->bucket.resolution];
    while (leaves->next < leaves->end && bucket_end_ms(leaves->next->bucket) <= start_ms) leaves->next++;
    if (r->is_dropped && leaves->next < leaves->end && bucket_start_ms(leaves->next->bucket) <= start_ms) {
        add_merged(b, r->row, *leaves->next);
    } else if (r->is_dropped) {
        b->rejecter.refuse(b->rejecter.context, r->row,
                           "the meter keeps only longer buckets of that time; " RECORD_HINT);
    } else if (shorter && bucket_start_ms(shorter->bucket) < bucket_end_ms(r->bucket)) {
        snprintf(reason, sizeof reason, "the meter would lose its shorter buckets from %s on; " RECORD_HINT,
                 bucket_text_of(shorter->bucket).text);
        b->rejecter.refuse(b->rejecter.context, r->row, reason);
    }
}

static bool check_meter(const struct meter_batch *b, const struct bucket_row *begin, const struct bucket_row *end)
{
    struct buffer stored = { 0 };
    const bool ok = meter_check_read(b->node, begin->row->name, &stored, NULL);
    struct leaves leaves = { .next = (const void *)stored.ptr };
    leaves.end = stored.len > 0 ? leaves.next + stored.len / sizeof *leaves.next : leaves.next;
    for (const struct bucket_amount *leaf = leaves.next; leaf != leaves.end; leaf++) {
        for (enum resolution r = leaf->bucket.resolution + 1; r < RESOLUTIONS; r++)
            if (!leaves.shorter[r]) leaves.shorter[r] = leaf;
    }
    for (const struct bucket_row *r = begin; ok && r < end; r++)
        if (!r->row->is_omitted && !r->is_expired) check_bucket(b, r, &leaves);
    buffer_release(&stored);
    return ok;
}

static int by_meter_and_time(const void *left, const void *right)
{
    const struct bucket_row *a = left, *b = right;
    const uint64_t a_ms = bucket_start_ms(a->bucket), b_ms = bucket_start_ms(b->bucket);
    const struct bytes a_name = a->row->name, b_name = b->row->name;
    if (a_name.len != b_name.len) return a_name.len < b_name.len ? -1 : 1;
    const int order = memcmp(a_name.ptr, b_name.ptr, a_name.len);
    return order != 0 ? order : (a_ms > b_ms) - (a_ms < b_ms);
}

bool meter_check_rows(struct meter_check *m, struct pipeline *node, struct row *rows, size_t count,
                      struct row_rejecter rejecter)
{
    struct meter_batch b = { m, node, rejecter, .rows = mem_alloc_zero(count, sizeof *b.rows) };
    if (!b.rows) return pipeline_fail(node, "%s", err_text(ERR_NOMEM));
    b.end = b.rows;
    for (struct row *row = rows; row < rows + count; row++) {
        if (row->type != DATA_METER || row->is_omitted || row_has_ids(row)) continue;
        if (bucket_text_parse(row->field, &b.end->bucket))
            (b.end++)->row = row;
        else
            rejecter.refuse(rejecter.context, row, "the source gave an invalid bucket");
    }
    qsort(b.rows, (size_t)(b.end - b.rows), sizeof *b.rows, by_meter_and_time);
    bool ok = find_dropped(&b);
    for (const struct bucket_row *begin = b.rows, *end = begin; ok && !m->merges && begin < b.end; begin = end) {
        while (end < b.end && bytes_equal(end->row->name, begin->row->name)) end++;
        ok = begin->row->line == 0 || check_meter(&b, begin, end); /* a meter from a server replaces the whole key */
    }
    mem_free(b.rows);
    return ok;
}
