/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_list.h"

#include "keyspace/feed.h"
#include "keyspace/store/keyspace_ref.h"

static bool begins_with(struct bytes name, struct bytes prefix)
{
    return name.len >= prefix.len && bytes_equal(bytes_of(name.ptr, prefix.len), prefix);
}

static void shard_look(const struct keyspace *k, struct shard *s, uint32_t number, struct listed *ret_listed)
{
    const struct bytes name = cell_name(shard_cell(s, number));
    shard_see(k, s, number, keyspace_view(k), &ret_listed->seen);
    ret_listed->at = (struct walk){ .shard = (uint32_t)(s - k->shards), .cell = number - 1 };
    ret_listed->name_len = name.len;
    memcpy(ret_listed->name, name.ptr, name.len);
}

/* Looks at one cell; true if it belongs on the list. */
static bool shard_list_cell(const struct keyspace *k, struct shard *s, uint32_t number, struct bytes prefix,
                            struct listed *ret_listed)
{
    if (!begins_with(cell_name(shard_cell(s, number)), prefix)) return false;
    shard_look(k, s, number, ret_listed);
    return ret_listed->seen.exists;
}

bool keyspace_look(struct keyspace *k, const struct feed_record *record, struct listed *ret_listed)
{
    struct shard *s = cell_ref_shard(k, record->cell);
    const uint32_t number = (uint32_t)record->cell;
    spinlock_take(&s->lock);
    const struct cell *c = number <= s->cells.used ? shard_cell(s, number) : NULL;
    const bool is_there = c && !cell_is_free(c) && (uint32_t)keyspace_hash(k, cell_name(c)) == record->hash;
    if (is_there) shard_look(k, s, number, ret_listed);
    spinlock_give(&s->lock);
    return is_there;
}

/* A cell never changes hands while its counter is there, so a number says what was looked at. */
enum listing keyspace_list(struct keyspace *k, struct walk *walk, struct bytes prefix, uint32_t *cells,
                           struct listed *ret_listed)
{
    while (*cells > 0 && walk->shard < k->count) {
        struct shard *s = &k->shards[walk->shard];
        const uint32_t slice = *cells < SLICE_ITEMS ? *cells : SLICE_ITEMS;
        uint32_t looked = 0;
        bool is_found = false;
        spinlock_take(&s->lock);
        while (!is_found && looked < slice && walk->cell < s->cells.used) {
            is_found = shard_list_cell(k, s, ++walk->cell, prefix, ret_listed);
            looked++;
        }
        const bool has_ended = walk->cell >= s->cells.used;
        spinlock_give(&s->lock);
        *cells -= looked > 0 ? looked : 1; /* many shards may be empty */
        if (has_ended) *walk = (struct walk){ .shard = walk->shard + 1 };
        if (is_found) return LISTING_FOUND;
    }
    return walk->shard < k->count ? LISTING_PAUSED : LISTING_ENDED;
}
