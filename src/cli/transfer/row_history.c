/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/row_history.h"

#include "command/bucket_text.h"

#include <inttypes.h>

#define ENTRIES_PER_ROW_MAX 4u /* the key, the member, and a meter's first and last bucket */

/* The entries of a key besides its own. The last two are added to a resolution. */
enum { ENTRY_MEMBER = 1, ENTRY_FIRST_BUCKET, ENTRY_LAST_BUCKET = ENTRY_FIRST_BUCKET + RESOLUTIONS };

static uint64_t tagged_hash(uint64_t key, uint32_t tag)
{
    return row_table_hash(bytes_of(&tag, sizeof tag), key);
}

/* Meters */

static bool reject_order(struct input *in, const struct row *row, struct bucket bucket, struct bucket other,
                         uint32_t other_line)
{
    return input_reject(in, "the meter", row->name,
                        "cannot keep both %s and %s (%s %" PRIu32
                        "); its days must end before its first hour, and its hours "
                        "before its first minute",
                        bucket_text_of(bucket).text, bucket_text_of(other).text, row_unit(row->is_item), other_line);
}

static bool check_order(const struct row_history *h, struct input *in, const struct row *row, uint64_t key,
                        struct bucket bucket)
{
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        const bool is_shorter = r < bucket.resolution;
        const struct row_entry *entry =
            row_table_find(&h->table, tagged_hash(key, (is_shorter ? ENTRY_FIRST_BUCKET : ENTRY_LAST_BUCKET) + r));
        if (r == bucket.resolution || entry->line == 0) continue;
        const struct bucket other = { r, entry->value };
        if (bucket_start_ms(is_shorter ? other : bucket) < bucket_end_ms(is_shorter ? bucket : other))
            return reject_order(in, row, bucket, other, entry->line);
    }
    return true;
}

static bool add_bucket(struct row_history *h, struct input *in, const struct row *row, uint64_t key)
{
    struct bucket bucket;
    struct bucket_name room;
    REQUIRE(bucket_text_parse(row->field, &bucket));
    struct row_entry *same =
        row_table_add(&h->table, row_table_hash(bucket_encode(bucket, &room), tagged_hash(key, ENTRY_MEMBER)));
    if (same->line > 0) {
        return input_reject(in, "the meter", row->name,
                            "already has %s in %s %" PRIu32
                            "; an import sets buckets, so add the amounts up in one row",
                            bucket_text_of(bucket).text, row_unit(row->is_item), same->line);
    }
    row_entry_set(same, row->line, 0);
    struct row_entry *first = row_table_add(&h->table, tagged_hash(key, ENTRY_FIRST_BUCKET + bucket.resolution));
    if (first->line == 0 || bucket.number < first->value) row_entry_set(first, row->line, bucket.number);
    struct row_entry *last = row_table_add(&h->table, tagged_hash(key, ENTRY_LAST_BUCKET + bucket.resolution));
    if (last->line == 0 || bucket.number > last->value) row_entry_set(last, row->line, bucket.number);
    return check_order(h, in, row, key, bucket);
}

/* Rows */

static void warn_of_repeat(struct row_history *h, struct input *in, const struct row *row, uint32_t earlier_line)
{
    if (h->overwritten++ > 0) return;
    input_warn(in, WARN_REPEATED, "the key", row->name,
               "%s also set in %s %" PRIu32 "; the last value counts, not the sum",
               data_type_has_members(row->type) ? "has a field that is" : "is", row_unit(row->is_item), earlier_line);
}

bool row_history_add(struct row_history *h, struct input *in, const struct row *row)
{
    REQUIRE(row->line > 0);
    if (!row_table_reserve(&h->table, ENTRIES_PER_ROW_MAX)) return input_fail(in, "%s", err_text(ERR_NOMEM));
    const uint64_t key = row_table_hash(row->name, h->seed + row->db);
    struct row_entry *entry = row_table_add(&h->table, key);
    if (entry->line > 0 && !data_types_agree(entry->value, row->type)) {
        return input_reject(in, "the key", row->name, "is a %s here, but a %s in %s %" PRIu32,
                            data_type_name(row->type), data_type_name(entry->value), row_unit(row->is_item),
                            entry->line);
    }
    uint32_t earlier_line = entry->line;
    row_entry_set(entry, row->line, row->type);
    if (!h->sets || row->type == DATA_SET || row_has_ids(row)) return true;
    if (row->type == DATA_METER) return add_bucket(h, in, row, key);
    if (data_type_has_members(row->type)) {
        entry = row_table_add(&h->table, row_table_hash(row->field, tagged_hash(key, ENTRY_MEMBER)));
        earlier_line = entry->line;
        row_entry_set(entry, row->line, 0);
    }
    if (earlier_line > 0) warn_of_repeat(h, in, row, earlier_line);
    return true;
}

void row_history_release(struct row_history *h)
{
    row_table_release(&h->table);
}
