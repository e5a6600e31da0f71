/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/row_history.h"

#include "base/alloc.h"
#include "command/bucket_text.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#define ENTRIES_PER_ROW_MAX 4u /* the key, the member, and a meter's first and last bucket */
#define CAPACITY_MIN 1024u

struct history_entry {
    uint64_t hash;  /* 0: free */
    uint32_t line;  /* 0: new */
    uint32_t value; /* a key's type, or a bucket's number */
};

/* The entries of a key besides its own. The last two are added to a resolution. */
enum { ENTRY_MEMBER = 1, ENTRY_FIRST_BUCKET, ENTRY_LAST_BUCKET = ENTRY_FIRST_BUCKET + RESOLUTIONS };

/* The table */

static struct history_entry *find_slot(const struct row_history *h, uint64_t hash)
{
    size_t at = hash & (h->capacity - 1);
    while (h->entries[at].hash != 0 && h->entries[at].hash != hash) at = (at + 1) & (h->capacity - 1);
    return &h->entries[at];
}

static bool reserve_row(struct row_history *h)
{
    if (h->count + ENTRIES_PER_ROW_MAX <= h->capacity / 4 * 3) return true;
    struct row_history grown = *h;
    grown.capacity = h->capacity > 0 ? 2 * h->capacity : CAPACITY_MIN;
    grown.entries = mem_alloc_zero(grown.capacity, sizeof *grown.entries);
    if (!grown.entries) return false;
    for (size_t i = 0; i < h->capacity; i++)
        if (h->entries[i].hash != 0) *find_slot(&grown, h->entries[i].hash) = h->entries[i];
    mem_free(h->entries);
    *h = grown;
    return true;
}

static struct history_entry *find_or_add(struct row_history *h, uint64_t hash)
{
    struct history_entry *entry = find_slot(h, hash);
    h->count += entry->hash == 0;
    entry->hash = hash;
    return entry;
}

static uint64_t hash_of(struct bytes bytes, uint64_t seed)
{
    const uint64_t hash = XXH64(bytes.ptr, bytes.len, seed);
    return hash + (hash == 0);
}

static uint64_t tagged_hash(uint64_t key, uint32_t tag)
{
    return hash_of(bytes_of(&tag, sizeof tag), key);
}

static void remember(struct history_entry *entry, const struct row *row, uint32_t value)
{
    entry->line = row->line < UINT32_MAX ? (uint32_t)row->line : UINT32_MAX;
    entry->value = value;
}

/* Meters */

static bool reject_order(struct input *in, const struct row *row, struct bucket bucket, struct bucket other,
                         uint32_t other_line)
{
    char reason[INPUT_ERROR_BYTES];
    snprintf(reason, sizeof reason,
             "cannot keep both %s and %s (%s %" PRIu32 "); its days must end before its first hour, and its hours "
             "before its first minute",
             bucket_text_of(bucket).text, bucket_text_of(other).text, row_unit(row->is_item), other_line);
    return input_reject(in, "the meter", row->name, reason);
}

static bool check_order(const struct row_history *h, struct input *in, const struct row *row, uint64_t key,
                        struct bucket bucket)
{
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        const bool is_shorter = r < bucket.resolution;
        const struct history_entry *entry =
            find_slot(h, tagged_hash(key, (is_shorter ? ENTRY_FIRST_BUCKET : ENTRY_LAST_BUCKET) + r));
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
    struct history_entry *same = find_or_add(h, hash_of(bucket_encode(bucket, &room), tagged_hash(key, ENTRY_MEMBER)));
    if (same->line > 0) {
        char reason[INPUT_ERROR_BYTES];
        snprintf(reason, sizeof reason,
                 "already has %s in %s %" PRIu32 "; an import sets buckets, so add the amounts up in one row",
                 bucket_text_of(bucket).text, row_unit(row->is_item), same->line);
        return input_reject(in, "the meter", row->name, reason);
    }
    remember(same, row, 0);
    struct history_entry *first = find_or_add(h, tagged_hash(key, ENTRY_FIRST_BUCKET + bucket.resolution));
    if (first->line == 0 || bucket.number < first->value) remember(first, row, bucket.number);
    struct history_entry *last = find_or_add(h, tagged_hash(key, ENTRY_LAST_BUCKET + bucket.resolution));
    if (last->line == 0 || bucket.number > last->value) remember(last, row, bucket.number);
    return check_order(h, in, row, key, bucket);
}

/* Rows */

static void warn_of_repeat(struct row_history *h, struct input *in, const struct row *row, uint32_t earlier_line)
{
    char reason[128];
    if (h->overwritten++ > 0) return;
    snprintf(reason, sizeof reason, "%s also set in %s %" PRIu32 "; the last value counts, not the sum",
             data_type_has_members(row->type) ? "has a field that is" : "is", row_unit(row->is_item), earlier_line);
    input_warn(in, WARN_REPEATED, "the key", row->name, reason);
}

bool row_history_add(struct row_history *h, struct input *in, const struct row *row)
{
    REQUIRE(row->line > 0);
    if (!reserve_row(h)) return input_fail(in, "%s", err_text(ERR_NOMEM));
    const uint64_t key = hash_of(row->name, h->seed + row->db);
    struct history_entry *entry = find_or_add(h, key);
    if (entry->line > 0 && !data_types_agree(entry->value, row->type)) {
        char reason[128];
        snprintf(reason, sizeof reason, "is a %s here, but a %s in %s %" PRIu32, data_type_name(row->type),
                 data_type_name(entry->value), row_unit(row->is_item), entry->line);
        return input_reject(in, "the key", row->name, reason);
    }
    uint32_t earlier_line = entry->line;
    remember(entry, row, row->type);
    if (!h->sets || row->type == DATA_SET) return true;
    if (row->type == DATA_METER) return add_bucket(h, in, row, key);
    if (data_type_has_members(row->type)) {
        entry = find_or_add(h, hash_of(row->field, tagged_hash(key, ENTRY_MEMBER)));
        earlier_line = entry->line;
        remember(entry, row, 0);
    }
    if (earlier_line > 0) warn_of_repeat(h, in, row, earlier_line);
    return true;
}

void row_history_release(struct row_history *h)
{
    mem_free(h->entries);
    h->entries = NULL;
    h->count = h->capacity = 0;
}
