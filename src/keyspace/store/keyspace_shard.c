/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_shard.h"
#include "keyspace/store/counter.h"

#include "base/alloc.h"
#include "base/short.h"
#include "crdt/block.h"
#include "crdt/tidy.h"
#include "crdt/window.h"
#include "keyspace/hash/key_index.h"
#include "keyspace/keyspace_change.h"
#include "keyspace/store/keyspace_form.h"
#include "keyspace/store/keyspace_held.h"
#include "keyspace/store/keyspace_table.h"

/* The change feed */

static bool stamp_is_fresh(struct stamp stamp, struct stamp before, uint32_t writer)
{
    return stamp.time > 0 && stamp.replica == writer && !stamp_equal(stamp, before);
}

/* The seq of the commit with the last increment. */
static uint64_t add_seq(const struct entry *entry)
{
    return entry->extras ? entry->extras->add_seq : entry->seq;
}

uint32_t entry_events(const struct entry *before, const struct entry *after, uint32_t writer)
{
    static const struct extras nothing;
    const struct extras *old = before->extras ? before->extras : &nothing,
                        *x = after->extras ? after->extras : &nothing;
    const struct stamp assigned = x->assigned.stamp;
    uint32_t events = add_seq(after) > add_seq(before) ? FEED_INCRBY : 0;
    /* A share that starts anew after its deadline assigns "none" at the stamp of that. */
    const bool is_assigned =
        stamp_is_fresh(assigned, old->assigned.stamp, writer) && !stamp_equal(assigned, old->due.set);
    if (is_assigned) events |= x->assigned.has_value ? FEED_SET : FEED_DEL;
    /* SET with KEEPTTL writes the deadline once more. */
    const bool is_kept = is_assigned && x->due.at_ms == old->due.at_ms;
    if (stamp_is_fresh(x->due.set, old->due.set, writer) && !is_kept)
        events |= x->due.at_ms == DEADLINE_NEVER ? FEED_PERSIST : FEED_EXPIRE;
    const bool is_drained =
        events == 0 && stamp_equal(x->due.set, old->due.set) && x->self_base.seq > old->self_base.seq;
    return is_drained ? FEED_INCRBY : events;
}

static void shard_note(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t events)
{
    if (feed_is_on(k->feed)) index_notify(k, s, number, events);
}

void shard_tell_own(const struct keyspace *k, const struct shard *s, uint32_t number, const struct entry *entry)
{
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_expanded(c)) {
        if (!feed_is_on(k->feed)) return;
        const bool was_there = cell_is_serialized(c) ? c->was_there : c->seq > 0;
        shard_note(k, s, number, was_there ? FEED_INCRBY : FEED_NEW | FEED_INCRBY);
        return;
    }
    /* What readers see may be the work of later changes: they are told with their own commits. */
    struct full *f = c->full;
    if (entry->seq == f->quiet_seq) return;
    uint32_t events = entry_events(&f->durable, entry, f->shares[f->own].replica);
    const bool makes = events & (FEED_SET | FEED_INCRBY), ends = events & FEED_DEL;
    if (makes && !f->was_there) events |= FEED_NEW;
    if (makes || ends) f->was_there = makes && ends ? f->exists : makes;
    shard_note(k, s, number, events);
}

static void cell_set_was_there(struct cell *c, bool was_there)
{
    if (cell_is_serialized(c)) c->was_there = was_there;
    if (cell_is_expanded(c)) c->full->was_there = was_there;
}

void shard_tell_joined(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                       const struct seen *before, uint32_t events)
{
    struct cell *c = shard_cell(s, number);
    struct seen after;
    shard_see(k, s, number, by, &after);
    const bool begins = after.exists && !before->exists, ends = before->exists && !after.exists;
    if (begins) events |= FEED_NEW;
    if (ends) events |= FEED_DEL;
    if (begins || ends) cell_set_was_there(c, begins);
    const bool is_same = after.value == before->value && after.expires_ms == before->expires_ms;
    if (begins || ends || !is_same) shard_note(k, s, number, events);
}

void shard_tell_nobody(const struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    cell_set_was_there(c, cell_exists(c));
}

static void shard_tell_passed(const struct keyspace *k, const struct shard *s, uint32_t number, bool existed)
{
    struct full *f = shard_cell(s, number)->full;
    const bool ends = existed && !f->exists;
    if (ends) f->was_there = false;
    shard_note(k, s, number, ends ? FEED_EXPIRED : 0);
}

/* Cells */

/* The number that has these low bits and is not above `most`, but near. */
static uint64_t widen(uint32_t low, uint64_t most)
{
    return most - (uint32_t)((uint32_t)most - low);
}

/* The commit that will make durable all that is pending. */
static uint64_t shard_commit_of(const struct shard *s, const struct cell *c)
{
    if (!c->open) return 0;
    if (c->kind & dirty_bit(s->number)) return s->number;
    if (c->kind & dirty_bit(s->number - 1)) return s->number - 1; /* its list was taken, but not encoded so far */
    return widen(shard_open_record(s, c->open)->commit, s->number);
}

/* A deadline of the counter has passed; or the clock was set back, and it has one to come again. False: there is no
 * memory to record that, and nothing has changed. */
static bool shard_pass(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = shard_cell(s, number);
    const bool was_serialized = cell_is_serialized(c);
    if ((cell_times(s, c).until_ms == DEADLINE_NEVER && ends_reserve(keyspace_ends(k, s)) != ERR_OK) ||
        shard_expand(s, number) != ERR_OK) {
        mem_forgive();
        return false;
    }
    const struct weight before = full_weight(c->full);
    shard_changed(k, s, number, by, before);
    if (before.exists && !c->full->exists && name_decode(cell_name(c)).kind != NAME_FIELD)
        keyspace_ends(k, s)->passed++;
    shard_tell_passed(k, s, number, before.exists);
    if (was_serialized) shard_fold(k, s, number); /* otherwise the caller may be using the shares */
    return true;
}

/* Evaluates a copy of a serialized counter, so that it expires on time even without memory. */
static void cell_see_copy(const struct shard *s, const struct cell *c, struct reader_view by, struct seen *seen)
{
    struct counter_room room;
    const struct counter_view view = cell_view(s, c, &room);
    const struct window w = window_judge(by.replicas, view.shares, view.count, view_ms(by));
    seen->value = value_shown(shares_value(by.replicas, view.shares, view.count));
    seen->exists = shares_exist(by.replicas, view.shares, view.count);
    seen->expires_ms = seen->exists ? window_expires_ms(&w, view.shares, view.count) : 0;
}

void shard_see(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by, struct seen *ret_seen)
{
    const struct cell *c = shard_cell(s, number);
    *ret_seen = (struct seen){ .value = c->net, .exists = !cell_is_free(c), .commit = shard_commit_of(s, c) };
    if (!cell_is_expanded(c) && !cell_is_serialized(c)) return;
    struct counter_times times = cell_times(s, c);
    if (!times_are_fresh(times, by)) {
        if (!shard_pass(k, s, number, by) && cell_is_serialized(c)) {
            cell_see_copy(s, c, by, ret_seen);
            return;
        }
        times = cell_times(s, c);
    }
    ret_seen->value = cell_is_expanded(c) ? value_shown(c->full->shown) : c->net;
    ret_seen->exists = cell_exists(c);
    ret_seen->expires_ms = times.expires_ms;
}

/* Scans one bucket of the expiry index. False: it ran out of *budget or of memory. */
static bool shard_end_bucket(const struct keyspace *k, struct shard *s, uint32_t first, struct reader_view by,
                             uint32_t *budget)
{
    const uint32_t before = *budget;
    uint64_t earliest_ms = DEADLINE_NEVER;
    for (uint32_t number = first; number < first + ENDS_BUCKET_CELLS && number <= s->cells.used; number++) {
        uint64_t until_ms = cell_times(s, shard_cell(s, number)).until_ms;
        if (until_ms <= view_ms(by)) {
            if (*budget == 0 || !shard_pass(k, s, number, by)) return false;
            --*budget;
            until_ms = cell_times(s, shard_cell(s, number)).until_ms;
        }
        if (until_ms < earliest_ms) earliest_ms = until_ms;
    }
    if (*budget == before) --*budget; /* a scan takes about as long as an expiry */
    ends_correct(keyspace_ends(k, s), first, earliest_ms);
    return true;
}

uint32_t shard_end_due(const struct keyspace *k, struct shard *s, uint32_t cells_max)
{
    const struct reader_view by = keyspace_view(k, s);
    uint32_t budget = cells_max;
    while (budget > 0) {
        const uint32_t first = ends_due(keyspace_ends(k, s), view_ms(by));
        if (first == 0 || !shard_end_bucket(k, s, first, by, &budget)) break;
    }
    shard_arrange(k, s);
    return cells_max - budget;
}

static enum err cell_set_name(struct shard *s, struct cell *c, uint64_t hash, struct bytes name)
{
    if (name.len <= NAME_INLINE_MAX) {
        c->name_len = (uint8_t)name.len;
        (void)short_copy(c->name, name.ptr, name.len);
        return ERR_OK;
    }
    arena_ref ref;
    if (arena_alloc(&s->arena, shard_next_cell(s), name.len, &ref) != ERR_OK) return ERR_NOMEM;
    c->name_len = NAME_IS_LONG;
    c->name_long.bytes = memcpy(arena_at(&s->arena, ref), name.ptr, name.len);
    c->name_long.hash = (uint32_t)hash;
    c->name_long.len = (uint16_t)name.len;
    return ERR_OK;
}

static uint32_t shard_take_cell(const struct keyspace *k, struct shard *s)
{
    const uint32_t number = s->cells_free;
    if (number == 0) return slab_take(&s->cells);
    s->cells_free = (uint32_t)shard_cell(s, number)->net;
    k->untidy[s - k->shards].free_count--;
    return number;
}

enum err shard_create(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name, uint32_t *ret_number,
                      void **ret_retired)
{
    *ret_retired = NULL;
    enum err err = table_reserve(k, s, ret_retired);
    if (err == ERR_OK && s->cells_free == 0) err = slab_reserve(&s->cells);
    struct cell cell = { 0 };
    if (err == ERR_OK) err = cell_set_name(s, &cell, hash, name);
    if (err == ERR_OK && name_is_scoped(name)) {
        if (!atomic_load(&k->has_scoped)) atomic_store((atomic_bool *)&k->has_scoped, true);
        err = index_add_cell(k, s, shard_next_cell(s), name);
        if (err != ERR_OK && cell_has_long_name(&cell)) arena_free(&s->arena, shard_next_cell(s), name.len);
    }
    if (err != ERR_OK) return err;
    if (cell_has_long_name(&cell)) s->heap_bytes += name.len;
    *ret_number = shard_take_cell(k, s);
    *shard_cell(s, *ret_number) = cell;
    keyspace_ends(k, s)->cells = s->cells.used;
    table_insert(s, hash, *ret_number);
    held_weigh(k, s);
    return ERR_OK;
}

void shard_resized(struct shard *s, const struct full *f, struct weight before)
{
    s->heap_bytes += full_bytes(f) - before.bytes;
}

static void shard_refresh(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                          struct weight before)
{
    struct full *f = shard_cell(s, number)->full;
    const uint64_t scheduled_ms = f->until_ms;
    full_refresh(f, by);
    shard_resized(s, f, before);
    const bool is_scheduled = f->until_ms < DEADLINE_NEVER;
    if (f->until_ms < scheduled_ms) ends_schedule(keyspace_ends(k, s), number, f->until_ms);
    if (is_scheduled != f->is_scheduled) keyspace_ends(k, s)->count += (uint32_t)is_scheduled - f->is_scheduled;
    f->is_scheduled = is_scheduled;
    index_counter_changed(k, s, number,
                          (struct counter_transition){ before.exists, f->exists, before.expires_ms, f->expires_ms });
}

void shard_changed(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                   struct weight before)
{
    shard_refresh(k, s, number, by, before);
    shard_list_untidy(k, s, number);
}

void shard_written(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                   struct weight before)
{
    const struct cell *c = shard_cell(s, number);
    shard_refresh(k, s, number, by, before);
    const bool is_in_hash = name_decode(cell_name(c)).kind != NAME_COUNTER; /* GC also maintains hashes */
    if (is_in_hash || !tidy_is_idle(c->full->shares, c->full->count)) shard_list_untidy(k, s, number);
}

enum err shard_create_empty(const struct keyspace *k, struct shard *s, uint64_t hash, struct bytes name,
                            uint32_t *ret_number, void **ret_retired)
{
    struct full *f = full_new(1);
    if (!f) return ERR_NOMEM;
    enum err err = shard_create(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) {
        full_free(f);
        return err;
    }
    shard_set_full(s, shard_cell(s, *ret_number), f);
    shard_list_untidy(k, s, *ret_number); /* should nothing come of it */
    return ERR_OK;
}

enum err shard_open_reserve(struct shard *s)
{
    return pool_reserve(&s->opens, &s->opens_free);
}

void shard_open(struct shard *s, uint32_t number, struct cell *c)
{
    const uint32_t open = pool_take(&s->opens, &s->opens_free);
    struct open_record *record = shard_open_record(s, open);
    *record = (struct open_record){ .cell = number, .net_durable = cell_is_expanded(c) ? 0 : c->net };
    c->open = open;
}

enum err shard_open_full(const struct keyspace *k, struct shard *s, uint32_t number, struct cell *c, uint32_t own)
{
    enum err err = c->open ? ERR_OK : shard_open_reserve(s);
    if (err == ERR_OK && !cell_is_expanded(c)) err = shard_spill(s, c);
    if (err != ERR_OK) return err;
    if (!c->full->open) {
        const struct weight before = full_weight(c->full);
        err = full_open(&c->full, own, keyspace_gone(k));
        shard_resized(s, c->full, before);
    }
    if (err == ERR_OK && !c->open) shard_open(s, number, c);
    return err;
}

void shard_settle(struct shard *s, struct cell *c)
{
    if (!c->open || c->kind & CELL_LISTED) return;
    struct open_record *record = shard_open_record(s, c->open);
    if (record->in_flight > 0) return;
    if (cell_is_expanded(c)) {
        s->heap_bytes -= extras_bytes(c->full->durable.extras);
        full_close(c->full);
    }
    pool_give(&s->opens, &s->opens_free, c->open);
    c->open = 0;
}

enum err shard_begin_own(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                         struct own_change *ret_change)
{
    struct cell *c = shard_cell(s, number);
    enum err err = ends_reserve(keyspace_ends(k, s)); /* it may come under a deadline, also under another's */
    if (err == ERR_OK) err = shard_open_full(k, s, number, c, atomic_load_explicit(&k->own, memory_order_relaxed));
    if (err != ERR_OK) return err;
    struct full *f = c->full;
    struct entry *entry = full_own(f);
    *ret_change = (struct own_change){ .by = by,
                                       .shares = f->shares,
                                       .count = f->count,
                                       .entry = entry,
                                       .full = f,
                                       .seq_open = shard_seq_open(k, c, entry),
                                       .before = full_weight(f) };
    return ERR_OK;
}

void shard_end_own(struct keyspace *k, struct shard *s, uint32_t number, const struct own_change *change)
{
    struct cell *c = shard_cell(s, number);
    change->full->is_quiet = change->is_quiet;
    if (change->has_changed) {
        shard_written(k, s, number, change->by, change->before);
        shard_mark_dirty(k, s, c);
    } else {
        shard_changed(k, s, number, change->by, change->before);
        shard_settle(s, c);
    }
}

void shard_report_dirty(struct keyspace *k, const struct shard *s)
{
    const size_t at = (size_t)(s - k->shards);
    atomic_fetch_or(&k->marks[at / 64], UINT64_C(1) << at % 64);
    if (!atomic_load(&k->dirty)) atomic_store(&k->dirty, true);
}

/* Tells the list, which is empty so far, the commit that will take it. Here a mark is set and then the number read;
 * keyspace_take raises the number and then looks for marks. So a commit finds the marks of all lists that have its
 * number. It may find that of a list with the next one, too, and leaves it. */
static void shard_begin_list(struct keyspace *k, struct shard *s)
{
    shard_report_dirty(k, s);
    const uint64_t next = atomic_load(&k->next);
    REQUIRE(s->taken == 0 || s->number == next);
    s->number = next;
}

void shard_mark_dirty(struct keyspace *k, struct shard *s, struct cell *c)
{
    if (s->dirty == 0) shard_begin_list(k, s);
    if (c->kind & dirty_bit(s->number)) return;
    c->kind |= dirty_bit(s->number);
    s->dirty_count++;
    if (c->kind & listed_bit(s->number)) return;
    c->kind |= listed_bit(s->number);
    const bool has_extras = cell_is_expanded(c) && c->full->has_extras;
    const struct entry entry = { .extras = has_extras ? c->full->shares[c->full->own].entry.extras : NULL };
    shard_open_record(s, c->open)->next[s->number % 2] = s->dirty;
    s->dirty = c->open;
    s->dirty_bytes += block_put_bytes(cell_name(c), &entry);
}

enum err keyspace_writes_refused(const struct keyspace *k)
{
    return (enum err)atomic_load_explicit(&k->refused, memory_order_relaxed);
}

/* Who begins counts first and then asks whether writes are refused; who refuses them says so first and then looks who
 * has begun. So one of the two sees the other. */

void keyspace_begin_work(struct keyspace *k)
{
    atomic_fetch_add(&k->works, 1);
    atomic_thread_fence(memory_order_seq_cst);
}

void keyspace_end_work(struct keyspace *k)
{
    REQUIRE(atomic_fetch_sub(&k->works, 1) > 0);
}

bool keyspace_has_work(const struct keyspace *k)
{
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load(&k->works) > 0;
}
