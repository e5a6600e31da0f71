/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/meter_overlap.h"

#include "cli/transfer/meter_check.h"
#include "command/meter/meters.h"
#include "os/clock.h"

#include <stdio.h>
#include <stdlib.h>

enum id_place { ID_IN_FILE = 1, ID_ON_NODE = 2, ID_ONLY_IN_FILE = 4, ID_ONLY_ON_NODE = 8 };
#define ENCLOSING_SHIFT 4 /* for the ids that are known to be in a shorter period within this one */

struct comparison {
    struct meter_overlap *overlap;
    const struct file_meter *meter;
    struct row key;
    struct buffer leaves, ids; /* of the node's meter */
    struct seen id_places, period_places;
    uint64_t shared_ids;
    char *reason;
};

static void mark(struct seen *table, uint64_t hash, uint32_t places)
{
    seen_put(table, hash, 0, seen_get(table, hash).value | places);
}

static uint32_t places_of(const struct seen *table, uint64_t hash)
{
    return seen_get(table, hash).value;
}

/* Ids */

static uint64_t period_key(uint64_t meter, enum resolution r, struct bucket within)
{
    struct bucket_name room;
    return seen_hash(bucket_encode(bucket_at(r, bucket_start_ms(within)), &room), meter);
}

/* An id's hash covers only the time of day. */
static uint64_t id_key(struct stored_id id)
{
    return period_key(id.hash, RESOLUTION_DAY, id.period);
}

/* Untimed ids are listed for several hours at once. */
static struct bucket id_period(struct stored_id id)
{
    return id.is_untimed ? bucket_at(RESOLUTION_DAY, bucket_start_ms(id.period)) : id.period;
}

static void mark_period(struct seen *table, uint64_t meter, struct bucket period, uint32_t places)
{
    mark(table, period_key(meter, period.resolution, period), places);
    for (enum resolution r = period.resolution + 1; r < RESOLUTIONS; r++)
        mark(table, period_key(meter, r, period), places << ENCLOSING_SHIFT);
}

/* The places of all ids whose events may be in the period. */
static uint32_t period_places(const struct seen *table, uint64_t meter, struct bucket period)
{
    uint32_t places = places_of(table, period_key(meter, period.resolution, period)) >> ENCLOSING_SHIFT;
    for (enum resolution r = period.resolution; r < RESOLUTIONS; r++)
        places |= places_of(table, period_key(meter, r, period)) % (1U << ENCLOSING_SHIFT);
    return places;
}

static void compare_ids(struct comparison *c)
{
    const struct stored_id *file = (const void *)c->meter->ids.ptr, *node = (const void *)c->ids.ptr;
    const size_t file_count = c->meter->ids.len / sizeof *file, node_count = c->ids.len / sizeof *node;
    for (size_t i = 0; i < node_count; i++) mark(&c->id_places, id_key(node[i]), ID_ON_NODE);
    for (size_t i = 0; i < file_count; i++) {
        const uint32_t places = places_of(&c->id_places, id_key(file[i]));
        c->shared_ids += places == ID_ON_NODE;
        if (places) mark(&c->id_places, id_key(file[i]), ID_IN_FILE);
        mark_period(&c->period_places, 0, id_period(file[i]), ID_IN_FILE | (places ? 0 : ID_ONLY_IN_FILE));
    }
    for (size_t i = 0; i < node_count; i++) {
        const bool is_shared = places_of(&c->id_places, id_key(node[i])) & ID_IN_FILE;
        mark_period(&c->period_places, 0, id_period(node[i]), ID_ON_NODE | (is_shared ? 0 : ID_ONLY_ON_NODE));
    }
}

/* The items are a key, a receipt and an amount. An event's receipt has its bucket after the id. */
static void mark_receipt(struct comparison *c, redisReply *const *items)
{
    const struct row key = { .name = redis_reply_bytes(items[0]), .db = c->key.db };
    struct bucket b;
    if (items[1]->len > REQUEST_ID_BYTES && bucket_text_parse(bytes_of_text(items[1]->str + REQUEST_ID_BYTES), &b))
        mark_period(&c->overlap->receipts, row_key_hash(&key), b, ID_ON_NODE);
}

/* A meter does not list the ids of budget steps, nor those that it had no room for. */
static bool read_receipts(struct comparison *c)
{
    struct pipeline_scan scan = { c->overlap->node, .command = "QUIPU.RECEIPTS" };
    if (c->overlap->receipts_read >> c->key.db & 1) return true;
    c->overlap->receipts_read |= 1U << c->key.db;
    for (const redisReply *items; (items = pipeline_scan_next(&scan));) {
        for (size_t i = 0; i + 3 <= items->elements; i += 3) mark_receipt(c, items->element + i);
    }
    return pipeline_scan_end(&scan);
}

/* Periods */

struct period_sums {
    struct bucket period;
    decimal node, file; /* without the buckets that have been merged */
    bool is_one_bucket; /* on both sides */
};

static bool is_merged(const struct comparison *c, struct bucket bucket)
{
    return c->overlap->merges && places_of(&c->id_places, id_key(file_meter_marker(c->meter, bucket))) & ID_ON_NODE;
}

static void refuse_period(const struct comparison *c, const struct period_sums *p, const char *why)
{
    struct sum_text node, file;
    const struct bytes n = sum_format(p->node, &node), f = sum_format(p->file, &file);
    snprintf(c->reason, OVERLAP_REASON_BYTES, "in %s the meter has %.*s and the file %.*s; %s",
             bucket_text_of(p->period).text, (int)n.len, (const char *)n.ptr, (int)f.len, (const char *)f.ptr, why);
}

/* Rule (1). */
static void check_set(struct comparison *c, const struct period_sums *p)
{
    const uint32_t places = period_places(&c->period_places, 0, p->period);
    if (p->node == p->file && !(places & ID_ONLY_IN_FILE)) return;
    if (places & ID_ONLY_ON_NODE || (p->node != p->file && read_receipts(c) &&
                                     period_places(&c->overlap->receipts, row_key_hash(&c->key), p->period)))
        refuse_period(c, p,
                      "the meter's events would be lost, and their ids would stay; to add the file to them, pass "
                      "--merge; to replace the meter, delete it first");
    else
        c->overlap->replaced += p->is_one_bucket && p->node != p->file;
}

/* Rule (3). */
static void check_merge(const struct comparison *c, const struct period_sums *p)
{
    const uint32_t places = period_places(&c->period_places, 0, p->period);
    const bool has_ids = places & ID_IN_FILE && places & ID_ON_NODE;
    const bool is_larger = p->file > 0 ? p->node > p->file : p->node < p->file;
    if (p->file != 0 && !c->overlap->allows_overlap && (p->node == p->file || (is_larger && !has_ids)))
        refuse_period(c, p,
                      "the meter may already count the file's events, so the sum is unknown; if they are different "
                      "events, pass --allow-overlap");
}

static void check_periods(struct comparison *c)
{
    const struct bucket_amount *file = (const void *)c->meter->buckets.ptr, *node = (const void *)c->leaves.ptr;
    const size_t file_count = c->meter->buckets.len / sizeof *file, node_count = c->leaves.len / sizeof *node;
    for (size_t f = 0, n = 0; f < file_count && n < node_count && !c->reason[0];) {
        if (bucket_end_ms(file[f].bucket) <= bucket_start_ms(node[n].bucket)) {
            f++;
        } else if (bucket_end_ms(node[n].bucket) <= bucket_start_ms(file[f].bucket)) {
            n++;
        } else {
            const bool is_longer = file[f].bucket.resolution > node[n].bucket.resolution;
            struct period_sums p = { .period = is_longer ? file[f].bucket : node[n].bucket };
            const uint64_t end_ms = bucket_end_ms(p.period);
            p.is_one_bucket = file[f].bucket.resolution == node[n].bucket.resolution;
            for (; n < node_count && bucket_start_ms(node[n].bucket) < end_ms; n++) p.node += node[n].amount;
            for (; f < file_count && bucket_start_ms(file[f].bucket) < end_ms; f++) {
                const bool was_merged = is_merged(c, file[f].bucket);
                p.node -= was_merged ? file[f].amount : 0;
                p.file += was_merged ? 0 : file[f].amount;
            }
            if (c->overlap->merges)
                check_merge(c, &p);
            else
                check_set(c, &p);
        }
    }
}

/* Rule (4). A query that starts inside the bucket needs shorter ones. Its range has not ended, so it polls no peer. */
static void check_resolution(const struct comparison *c, struct bucket bucket)
{
    struct pipeline *node = c->overlap->node;
    pipeline_key_command(node, "QUIPU.USAGE", 3, c->key.name);
    pipeline_integer(node, (int64_t)(bucket_start_ms(bucket) + resolution_ms(bucket.resolution - 1)));
    pipeline_integer(node, (int64_t)((clock_wall_us() / 1000 / DAY_MS + 3) * DAY_MS));
    const redisReply *reply = pipeline_read(node);
    if (reply && reply->type != REDIS_REPLY_ERROR)
        snprintf(c->reason, OVERLAP_REASON_BYTES,
                 "the node keeps shorter buckets than %s, and their sums are unknown; add that amount with quipu "
                 "record, and remove its row",
                 bucket_text_of(bucket).text);
}

/* Rules (2) and (4). A merge writes the ids last, so those in both may be its own only if it has added all buckets. */
static void check_unmerged(const struct comparison *c)
{
    const struct bucket_amount *file = (const void *)c->meter->buckets.ptr;
    enum resolution checked = RESOLUTION_MINUTE;
    for (size_t i = c->meter->buckets.len / sizeof *file; i-- > 0 && !c->reason[0];) {
        if (is_merged(c, file[i].bucket)) continue;
        if (c->shared_ids > 0) {
            snprintf(c->reason, OVERLAP_REASON_BYTES,
                     "the meter already counts %llu of the file's events, and ids have no amounts, so the sum is "
                     "unknown; to rebuild the meter, delete it, import the file and send the later events again",
                     (unsigned long long)c->shared_ids);
        } else if (file[i].bucket.resolution > checked) {
            checked = file[i].bucket.resolution;
            check_resolution(c, file[i].bucket);
        }
    }
}

static int by_start(const void *left, const void *right)
{
    const uint64_t a = bucket_start_ms(((const struct bucket_amount *)left)->bucket);
    const uint64_t b = bucket_start_ms(((const struct bucket_amount *)right)->bucket);
    return (a > b) - (a < b);
}

bool meter_overlap_check(struct meter_overlap *o, struct file_meter *m, char ret_reason[OVERLAP_REASON_BYTES])
{
    struct comparison c = { o, m, { .name = buffer_view(&m->name), .db = m->first.db }, .reason = ret_reason };
    ret_reason[0] = '\0';
    if (m->buckets.len == 0) return true;
    qsort(m->buckets.ptr, m->buckets.len / sizeof(struct bucket_amount), sizeof(struct bucket_amount), by_start);
    if (meter_check_read(o->node, c.key.name, &c.leaves, &c.ids)) {
        compare_ids(&c);
        if (o->merges) check_unmerged(&c);
        check_periods(&c);
    }
    buffer_release(&c.leaves);
    buffer_release(&c.ids);
    seen_release(&c.id_places);
    seen_release(&c.period_places);
    return !o->node->failed;
}
