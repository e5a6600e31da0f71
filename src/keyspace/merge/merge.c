/* SPDX-License-Identifier: Apache-2.0 */
/* Entries of peers, and of this node's own journal when it starts, come in; single ones are looked up to be sent on. */
#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/gc/receiver.h"
#include "crdt/replicas.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/merge/lost_resets.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/table.h"

/* Rows for the older versions that come along, ready to be added under the shard's lock. */
struct older_rows {
    struct older_row rows[BLOCK_OLDER_MAX];
    uint32_t count;
};

static void older_rows_drop(struct older_rows *rows, struct entry *older)
{
    for (uint32_t i = 0; i < rows->count; i++) {
        if (rows->rows[i].kind == OLDER_WIDE) older[i].extras = rows->rows[i].wide->extras;
        if (rows->rows[i].kind == OLDER_WIDE) rows->rows[i].wide->extras = NULL;
        older_unmake(&rows->rows[i]);
    }
    rows->count = 0;
}

/* Room is made where the counter is, or will be. */
static enum err older_rows_make(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t replica,
                                const struct entry *older, uint32_t count, struct older_rows *ret_rows)
{
    ret_rows->count = 0;
    if (count == 0) return ERR_OK;
    enum err err = older_reserve(keyspace_older(k, s), number > 0 ? number : shard_next_cell(s), count);
    for (; err == ERR_OK && ret_rows->count < count; ret_rows->count++) {
        err = older_make(0, replica, &older[ret_rows->count], &ret_rows->rows[ret_rows->count]);
        if (err != ERR_OK) break;
    }
    return err;
}

/* The entry was taken in: its older versions take the place of those kept so far. */
static void older_rows_join(struct older *o, uint32_t cell, uint32_t replica, struct older_rows *rows)
{
    older_retain(o, cell, replica, NULL, 0);
    for (uint32_t i = 0; i < rows->count; i++) {
        rows->rows[i].cell = cell;
        older_add(o, &rows->rows[i]);
    }
    rows->count = 0;
}

/* What an entry has changed. */
struct news {
    bool is_new; /* false: the entry was old, and is gone as well */
    bool has_new_stamp;
};

static bool has_new_stamp(const struct entry *old, const struct entry *entry)
{
    if (!extras_assign(entry->extras)) return false;
    const struct assignment *a = &entry->extras->assigned, *before = old->extras ? &old->extras->assigned : NULL;
    return !before || a->created != before->created || a->stamp.time != before->stamp.time;
}

static enum err shard_join_any(struct keyspace *k, struct shard *s, struct reader_view by, uint32_t replica,
                               uint64_t hash, struct bytes name, struct entry *entry, uint32_t *number,
                               struct news *ret_news, void **ret_retired)
{
    const bool is_heard = feed_is_on(k->feed);
    const uint64_t seq = entry->seq;
    struct seen seen = { 0 };
    struct entry old = { 0 };
    struct counter_room room;
    if (*number > 0 && shard_expand(s, *number) != ERR_OK) return ERR_NOMEM;
    if (*number > 0) old = cell_entry(s, shard_cell(s, *number), replica, &room);
    const uint64_t before = old.seq;
    ret_news->is_new = seq > before;
    ret_news->has_new_stamp = ret_news->is_new && has_new_stamp(&old, entry);
    if (*number > 0 && is_heard) shard_see(k, s, *number, by, &seen);
    const uint32_t events = is_heard ? entry_events(&old, entry) : 0;
    const bool was_bare = entry_is_bare(&old), is_bare = entry_is_bare(entry);
    /* With one more the counter may come under a deadline, whosever it is; if there ever was one here. */
    const bool may_end = entry->extras || generation_ends_by_itself(entry->generation) || keyspace_ends(k, s)->cap > 0;
    enum err err = may_end ? ends_reserve(keyspace_ends(k, s)) : ERR_OK;
    if (err != ERR_OK) return err;
    static const struct fork none;
    entry_read_steps(k, entry);
    shard_read_steps(k, s, *number, by, &none);
    if (!ret_news->is_new) { /* but its boot may be one that was not known here, when a reset that saw it was read */
        extras_free(entry->extras);
        if (is_heard) shard_tell_joined(k, s, *number, by, &seen, 0);
        return ERR_OK;
    }
    if (gc_may_lose_reset(&old, entry)) {
        err = shard_copy_lost_resets(k, s, *number, by, (struct counter_view){ &(struct share){ replica, *entry }, 1 });
        if (err != ERR_OK || ends_reserve(keyspace_ends(k, s)) != ERR_OK) return ERR_NOMEM;
    }
    err = *number > 0 ? shard_join(k, s, *number, replica, by, &old, entry)
                      : shard_join_first(k, s, hash, name, replica, by, entry, number, ret_retired);
    if (err != ERR_OK) return err;
    replicas_note_entry(k->replicas, replica, before, seq);
    if (was_bare) replicas_note_bare(k->replicas, replica, before);
    if (is_bare) replicas_note_bare(k->replicas, replica, seq);
    if (is_heard)
        shard_tell_joined(k, s, *number, by, &seen, events);
    else
        shard_tell_nobody(s, *number);
    return ERR_OK;
}

/* One entry on its way in. */
struct arrival {
    uint32_t replica;
    uint64_t hash;
    struct bytes name;
    struct entry *entry, *older;
    uint32_t older_count;
};

/* Under the lock of the merge, so that no client builds on a half-deleted key. If this node cannot write, the other
 * nodes do it. */
static enum err complete_deletion(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_member(c)) return ERR_OK;
    const struct key_type_row *row = member_row(c);
    if (!row->complete_deletion || !k->has_recovered || keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    const struct key_ref key = collection_key(collection_of(s, c));
    struct open_key o = key_open(k, &key, by);
    return row->complete_deletion(&o, row->member_generation(cell_stored_bytes(c)));
}

void keyspace_end_recovery(struct keyspace *k)
{
    k->has_recovered = true;
}

/* *number: the counter's, or 0 before there is one. */
static enum err shard_join_versions(struct keyspace *k, struct shard *s, const struct arrival *a, uint32_t *number,
                                    void **ret_retired)
{
    const struct reader_view by = keyspace_view(k, s);
    struct older_rows rows; /* mostly none, and large */
    struct news news = { 0 };
    enum err err = older_rows_make(k, s, *number, a->replica, a->older, a->older_count, &rows);
    if (err == ERR_OK)
        err = shard_join_any(k, s, by, a->replica, a->hash, a->name, a->entry, number, &news, ret_retired);
    if (err == ERR_OK && news.is_new) older_rows_join(keyspace_older(k, s), *number, a->replica, &rows);
    older_rows_drop(&rows, a->older);
    if (err != ERR_OK) return err;
    a->entry->extras = NULL; /* the counter's now, or gone */
    for (uint32_t i = 0; i < a->older_count; i++) {
        if (!news.is_new) extras_free(a->older[i].extras);
        a->older[i].extras = NULL;
    }
    shard_fold(k, s, *number);
    if (news.has_new_stamp) err = complete_deletion(k, s, *number, by);
    shard_arrange(k, s);
    return err;
}

static enum err join_arrival(struct keyspace *k, const struct arrival *a, cell_ref *cell)
{
    REQUIRE(a->name.len > 0 && a->name.len <= STORED_NAME_BYTES_MAX);
    REQUIRE(a->replica != REPLICA_NONE && a->replica <= REPLICAS_MAX);
    REQUIRE(a->entry->seq > 0 && a->older_count <= BLOCK_OLDER_MAX);
    struct shard *s = keyspace_shard(k, a->hash);
    void *retired = NULL;
    enum err err = ERR_OK;
    spinlock_take(&s->lock);
    uint32_t number = table_find_guessed(s, a->hash, a->name, (uint32_t)*cell);
    OBSERVE(s, number, false);
    if (number == 0 || a->older_count > 0 || !shard_join_plain(k, s, number, a->replica, a->entry))
        err = shard_join_versions(k, s, a, &number, &retired);
    OBSERVE(s, number, true);
    spinlock_give(&s->lock);
    if (retired) mem_free(retired);
    if (err == ERR_OK) *cell = cell_ref_of(k, s, number);
    return err;
}

enum err keyspace_join_older(struct keyspace *k, uint32_t replica, uint64_t hash, struct bytes name,
                             struct entry *entry, struct entry *older, uint32_t older_count, cell_ref *cell)
{
    return join_arrival(k, &(struct arrival){ replica, hash, name, entry, older, older_count }, cell);
}

enum err keyspace_join(struct keyspace *k, uint32_t replica, uint64_t hash, struct bytes name, struct entry *entry,
                       cell_ref *ret_cell)
{
    *ret_cell = CELL_REF_NONE;
    return keyspace_join_older(k, replica, hash, name, entry, NULL, 0, ret_cell);
}

/* The version of that seq: the durable entry, whose extras may be in *room, or one that is kept beside it. seq 0: there
 * is none. */
static struct entry cell_version(const struct keyspace *k, const struct shard *s, cell_ref ref, uint32_t replica,
                                 uint64_t seq, struct counter_room *room)
{
    const struct cell *c = cell_ref_cell(s, ref);
    const struct entry now = cell_entry(s, c, replica, room);
    if (now.seq == seq) return now;
    return older_version(keyspace_older(k, s), (uint32_t)ref, replica, seq);
}

bool keyspace_put_entry(struct keyspace *k, cell_ref cell, uint32_t replica, uint64_t seq, struct block_writer *block)
{
    REQUIRE(seq > 0);
    struct shard *s = cell_ref_shard(k, cell);
    spinlock_take(&s->lock);
    struct entry entry = { 0 };
    struct counter_room room;
    if ((uint32_t)cell <= s->cells.used)
        entry = cell_version(k, s, cell, replica, seq, &room); /* else it is long gone */
    if (entry.seq > 0) {
        struct entry older[BLOCK_OLDER_MAX];
        struct name_buffer name;
        uint32_t older_count = older_find(keyspace_older(k, s), (uint32_t)cell, replica, seq, older);
        block_put_older(block, k->replicas, cell_name(s, cell_ref_cell(s, cell), &name), &entry, older, older_count);
    }
    spinlock_give(&s->lock);
    return entry.seq > 0;
}
