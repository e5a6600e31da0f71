/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/row_history.h"

#include "command/bucket_text.h"

#include <inttypes.h>

/* The entries of a key besides its own. The last two are added to a resolution. */
enum { ENTRY_MEMBER = 1, ENTRY_FIRST_BUCKET, ENTRY_LAST_BUCKET = ENTRY_FIRST_BUCKET + RESOLUTIONS };

static uint64_t tagged_hash(uint64_t key, uint32_t tag)
{
    return seen_hash(bytes_of(&tag, sizeof tag), key);
}

/* Meters */

static bool reject_order(struct table *t, const struct row *row, struct bucket bucket, struct bucket other,
                         uint32_t other_line)
{
    return table_reject(t, "the meter", row->name,
                        "cannot keep both %s and %s (%s %" PRIu32
                        "); its days must end before its first hour, and its hours "
                        "before its first minute",
                        bucket_text_of(bucket).text, bucket_text_of(other).text, table_unit(row->is_item), other_line);
}

static bool check_order(const struct row_history *h, struct table *t, const struct row *row, uint64_t key,
                        struct bucket bucket)
{
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        const bool is_shorter = r < bucket.resolution;
        const struct seen_entry entry =
            seen_get(&h->table, tagged_hash(key, (is_shorter ? ENTRY_FIRST_BUCKET : ENTRY_LAST_BUCKET) + r));
        if (r == bucket.resolution || entry.line == 0) continue;
        const struct bucket other = { r, entry.value };
        if (bucket_start_ms(is_shorter ? other : bucket) < bucket_end_ms(is_shorter ? bucket : other))
            return reject_order(t, row, bucket, other, entry.line);
    }
    return true;
}

static bool add_bucket(struct row_history *h, struct table *t, const struct row *row, uint64_t key)
{
    struct bucket bucket;
    struct bucket_name room;
    REQUIRE(bucket_text_parse(row->field, &bucket));
    const struct seen_entry same =
        seen_add(&h->table, seen_hash(bucket_encode(bucket, &room), tagged_hash(key, ENTRY_MEMBER)), row->line, 0);
    if (same.line > 0) {
        return table_reject(t, "the meter", row->name,
                            "already has %s in %s %" PRIu32
                            "; an import sets buckets, so add the amounts up in one row",
                            bucket_text_of(bucket).text, table_unit(row->is_item), same.line);
    }
    const uint64_t first = tagged_hash(key, ENTRY_FIRST_BUCKET + bucket.resolution);
    const uint64_t last = tagged_hash(key, ENTRY_LAST_BUCKET + bucket.resolution);
    if (bucket.number < seen_add(&h->table, first, row->line, bucket.number).value)
        seen_put(&h->table, first, row->line, bucket.number);
    if (bucket.number >= seen_get(&h->table, last).value) seen_put(&h->table, last, row->line, bucket.number);
    return check_order(h, t, row, key, bucket);
}

/* Rows */

/* Rule (3). */
static bool take_repeat(struct row_history *h, struct table *t, const struct row *row, uint32_t earlier_line)
{
    const char *subject = data_type_has_members(row->type) ? "has a field that is" : "is";
    if (!h->sets)
        return table_reject(t, "the key", row->name,
                            "%s also set in %s %" PRIu32 "; to let the last value count, pass --set", subject,
                            table_unit(row->is_item), earlier_line);
    if (h->overwritten++ == 0)
        table_warn(t, WARN_REPEATED, "the key", row->name,
                   "%s also set in %s %" PRIu32 "; the last value counts, not the sum", subject,
                   table_unit(row->is_item), earlier_line);
    return true;
}

bool row_history_add(struct row_history *h, struct table *t, const struct row *row)
{
    const uint64_t key = seen_hash(row->name, h->seed + row->db);
    struct seen_entry entry = seen_add(&h->table, key, row->line, row->type);
    if (entry.line > 0 && !data_types_agree(entry.value, row->type)) {
        return table_reject(t, "the key", row->name, "is a %s here, but a %s in %s %" PRIu32, data_type_name(row->type),
                            data_type_name(entry.value), table_unit(row->is_item), entry.line);
    }
    if ((!h->sets && row_is_number(row)) || row->type == DATA_SET || row_has_ids(row)) return true;
    if (row->type == DATA_METER) return add_bucket(h, t, row, key);
    if (data_type_has_members(row->type))
        entry = seen_add(&h->table, seen_hash(row->field, tagged_hash(key, ENTRY_MEMBER)), row->line, 0);
    return entry.line == 0 || take_repeat(h, t, row, entry.line);
}

void row_history_release(struct row_history *h)
{
    seen_release(&h->table);
}
