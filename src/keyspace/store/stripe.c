/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/stripe.h"
#include "keyspace/store/counter.h"

#include "base/alloc.h"
#include "base/short.h"
#include "crdt/gc/rules.h"
#include "keyspace/change.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"
#include "keyspace/store/versions.h"

/* The change feed */

/* The seq of the commit with the last increment. */
static uint64_t add_seq(const struct entry *entry)
{
    return entry->extras ? entry->extras->add_seq : entry->seq;
}

uint32_t entry_events(const struct entry *before, const struct entry *after)
{
    static const struct extras nothing;
    const struct extras *old = before->extras ? before->extras : &nothing,
                        *x = after->extras ? after->extras : &nothing;
    const struct assignment *was = &old->assigned, *is = &x->assigned;
    uint32_t events = add_seq(after) > add_seq(before) ? FEED_INCRBY : 0;
    if (events && x->is_decimal && (after->net - before->net) % DECIMAL_ONE != 0) events |= FEED_FRACTION;
    if (is->timestamp.time > was->timestamp.time || is->created > was->created)
        events |= is->has_value ? FEED_SET : FEED_DEL;
    if (is->created > 0 && is->created == was->created && assignment_compare(is, was) != 0) events |= FEED_SET;
    if (was->has_value && !is->has_value && !x->after) events |= FEED_DEL; /* an observed removal keeps the timestamp */
    if (x->ttls.current.timestamp > old->ttls.current.timestamp)
        events |= x->ttls.current.at_ms == EXPIRY_NEVER ? FEED_PERSIST : FEED_EXPIRE;
    const bool is_drained = events == 0 && (x->self_baseline.seq > old->self_baseline.seq || x->after != old->after);
    return is_drained ? FEED_INCRBY : events;
}

static bool entry_holds_nothing(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return x && !entry_has_open_part(entry) && x->parts.count == 0 && !x->assigned.has_value;
}

static void stripe_note(const struct keyspace *k, const struct stripe *s, uint32_t number, uint32_t events)
{
    if (feed_is_on(k->feed)) index_notify(s, number, events);
}

bool cell_is_proposed(const struct stripe *s, const struct cell *c)
{
    return commit_is_proposed(s->keyspace,
                              cell_is_in_collection(c) ? collection_of(s, c)->commit : stripe_commit_of(s, c));
}

static void cell_set_feed_exists(struct cell *c, bool feed_exists)
{
    if (cell_is_serialized(c)) c->feed_exists = feed_exists;
    if (cell_is_expanded(c)) c->expanded->feed_exists = feed_exists;
}

/* The cached value may include later changes, which are reported with their own commits. */
void stripe_notify_own(const struct stripe *s, uint32_t number, const struct entry *before, const struct entry *after)
{
    struct cell *c = stripe_cell(s, number);
    const bool feed_exists = cell_is_inline(c)     ? before->seq > 0
                             : cell_is_expanded(c) ? c->expanded->feed_exists
                                                   : c->feed_exists;
    uint32_t events = entry_events(before, after);
    if (cell_is_member(c) && entry_holds_nothing(after)) /* members are not drained, so it was removed */
        events = (add_seq(after) > add_seq(before) ? FEED_INCRBY : 0) | FEED_DEL;
    const bool creates = events & (FEED_SET | FEED_INCRBY), deletes = events & FEED_DEL;
    if (creates && !feed_exists) events |= FEED_NEW;
    if (creates || deletes) cell_set_feed_exists(c, creates && deletes ? cell_exists(c) : creates);
    stripe_note(s->keyspace, s, number, events);
}

void stripe_notify_merged(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                          const struct read_result *before, uint32_t events)
{
    struct cell *c = stripe_cell(s, number);
    struct read_result after;
    stripe_read(k, s, number, by, &after);
    const bool appears = after.exists && !before->exists, disappears = before->exists && !after.exists;
    if (appears) events |= FEED_NEW;
    if (disappears) events = (cell_is_member(c) ? 0 : events) | FEED_DEL;
    if (appears || disappears) cell_set_feed_exists(c, appears);
    /* Only integers can be compared here. */
    const bool is_integer = after.form == VALUE_INTEGER && before->form == VALUE_INTEGER;
    const bool is_same_value =
        is_integer ? after.value == before->value : after.form == before->form && !(events & (FEED_SET | FEED_INCRBY));
    const bool is_same = is_same_value && after.expires_ms == before->expires_ms;
    const bool is_visible = appears || disappears || !is_same || cell_name_kind(c) == NAME_HEAD;
    if (cell_is_proposed(s, c)) /* an abort may reveal a change that the proposal hides */
        stripe_note(k, s, number, FEED_TENTATIVE | (is_visible ? events : 0));
    else if (is_visible)
        stripe_note(k, s, number, events);
}

void stripe_skip_notify(const struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    cell_set_feed_exists(c, cell_exists(c));
}

static void stripe_notify_expiry(const struct keyspace *k, const struct stripe *s, uint32_t number, bool existed)
{
    const struct cell *c = stripe_cell(s, number);
    const bool has_expired = existed && !c->expanded->exists, is_proposed = cell_is_proposed(s, c);
    if (has_expired) c->expanded->feed_exists = false;
    if (has_expired) expiry_count(k, keyspace_expiry_index(k, s), is_proposed);
    stripe_note(k, s, number, (has_expired ? FEED_EXPIRED : 0u) | (is_proposed ? FEED_TENTATIVE : 0u));
}

/* Cells */

uint64_t stripe_commit_of(const struct stripe *s, const struct cell *c)
{
    if (!c->pending) return 0;
    if (c->kind & dirty_bit(s->number)) return s->number;
    if (c->kind & dirty_bit(s->number - 1)) return s->number - 1; /* its list is taken, but not encoded yet */
    return s->number - ((s->number - stripe_pending_record(s, c->pending)->commit) & PENDING_COMMIT_MASK);
}

bool stripe_reevaluate(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = stripe_cell(s, number);
    const bool was_serialized = cell_is_serialized(c);
    if ((cell_times(s, c).until_ms == EXPIRY_NEVER && expiry_index_reserve(keyspace_expiry_index(k, s)) != ERR_OK) ||
        stripe_expand(s, number) != ERR_OK) {
        mem_tolerate_failure();
        return false;
    }
    const struct counter_summary before = expanded_summary(c->expanded);
    stripe_changed(s, number, by, before);
    stripe_notify_expiry(k, s, number, before.exists);
    if (was_serialized) stripe_serialize(s, number); /* otherwise the caller may be using the entries */
    return true;
}

int128 cell_exact_value(const struct cell *c)
{
    return cell_whole(c);
}

void stripe_read(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                 struct read_result *ret_reading)
{
    if (number_is_packed(number)) {
        collection_read_packed(s, number, by, ret_reading);
        return;
    }
    const struct cell *c = stripe_cell(s, number);
    *ret_reading =
        (struct read_result){ .value = c->net, .exists = !cell_is_free(c), .commit = stripe_commit_of(s, c) };
    if (cell_is_member(c)) {
        reading_set_value(ret_reading, cell_form(c), cell_exact_value(c));
        collection_read_member(s, c, by, ret_reading);
        return;
    }
    if (!cell_is_expanded(c) && !cell_is_serialized(c)) return;
    struct counter_times times = cell_times(s, c);
    if (!times_are_current(times, by)) {
        if (!stripe_reevaluate(k, s, number, by) && cell_is_serialized(c)) {
            cell_read_uncached(s, c, by, ret_reading); /* so that it expires on time even without memory */
            return;
        }
        times = cell_times(s, c);
    }
    reading_set_value(ret_reading, cell_form(c), cell_exact_value(c));
    ret_reading->exists = cell_exists(c);
    ret_reading->expires_ms = times.expires_ms;
}

static enum err cell_store_bytes(struct stripe *s, struct cell *c, struct bytes bytes, size_t inline_max)
{
    if (bytes.len <= inline_max) {
        if (bytes.len > 0) (void)short_copy(c->name, bytes.ptr, bytes.len);
        return ERR_OK;
    }
    arena_ref ref;
    if (arena_alloc(&s->arena, stripe_next_cell(s), bytes.len, &ref) != ERR_OK) return ERR_NOMEM;
    c->name_long.bytes = memcpy(arena_at(&s->arena, ref), bytes.ptr, bytes.len);
    c->name_long.len = (uint16_t)bytes.len;
    return ERR_OK;
}

static enum err cell_set_key(struct stripe *s, struct cell *c, uint64_t hash, struct bytes name)
{
    c->name_len = name.len <= NAME_INLINE_MAX ? (uint8_t)name.len : NAME_IS_LONG;
    if (cell_has_long_name(c)) c->name_long.hash = (uint32_t)hash;
    return cell_store_bytes(s, c, name, NAME_INLINE_MAX);
}

static enum err cell_join_collection(struct stripe *s, struct cell *c, const struct name_parts *name)
{
    const bool is_long = name->field.len > MEMBER_INLINE_MAX;
    uint32_t collection, run = 0;
    c->name_len = (uint8_t)(NAME_IN_COLLECTION + 16 * name->kind + (is_long ? MEMBER_IS_LONG : name->field.len));
    if (cell_store_bytes(s, c, name->field, MEMBER_INLINE_MAX) != ERR_OK) return ERR_NOMEM;
    if (index_add_cell(s, stripe_next_cell(s), name, &collection, &run) != ERR_OK) {
        if (is_long) arena_free(&s->arena, stripe_next_cell(s), name->field.len);
        return ERR_NOMEM;
    }
    if (is_long)
        c->name_long.hash = collection;
    else
        little_endian_store(c->name + MEMBER_INLINE_MAX, collection, NAME_INLINE_MAX - MEMBER_INLINE_MAX);
    if (run > 0) little_endian_store(c->name + BUCKET_RUN_AT, run, sizeof run);
    if (!atomic_load(&s->keyspace->has_collections)) atomic_store((atomic_bool *)&s->keyspace->has_collections, true);
    if (name->kind == NAME_BUCKET && !atomic_load(&s->keyspace->has_had_meters))
        atomic_store((atomic_bool *)&s->keyspace->has_had_meters, true);
    return ERR_OK;
}

bool keyspace_has_collections(const struct keyspace *k)
{
    return atomic_load(&k->has_collections);
}

static uint32_t stripe_take_cell(const struct keyspace *k, struct stripe *s)
{
    const uint32_t number = s->cells_free;
    if (number == 0) return slab_take(&s->cells);
    s->cells_free = (uint32_t)stripe_cell(s, number)->net;
    k->gc_queues[s - k->stripes].free_count--;
    return number;
}

enum err stripe_create(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                       uint32_t *ret_number, void **ret_retired)
{
    *ret_retired = NULL;
    enum err err = table_reserve(k, s, ret_retired);
    if (err == ERR_OK && s->cells_free == 0) err = slab_reserve(&s->cells);
    struct cell cell = { .generation = GENERATION_DISCARDED };
    const struct name_parts parts = name_decode(name);
    if (err == ERR_OK)
        err = parts.kind == NAME_COUNTER ? cell_set_key(s, &cell, hash, name) : cell_join_collection(s, &cell, &parts);
    if (err != ERR_OK) return err;
    if (cell_has_long_name(&cell)) s->heap_bytes += cell.name_long.len;
    *ret_number = stripe_take_cell(k, s);
    *stripe_cell(s, *ret_number) = cell;
    keyspace_expiry_index(k, s)->cells = s->cells.used;
    table_insert(s, hash, *ret_number);
    memory_usage_update(k, s);
    return ERR_OK;
}

static void counter_refresh(struct stripe *s, uint32_t number, struct reader_view by, struct counter_summary before)
{
    struct cell *c = stripe_cell(s, number);
    struct expanded *copy = c->expanded;
    struct expiry_index *index = keyspace_expiry_index(s->keyspace, s);
    const uint64_t scheduled_ms = copy->until_ms;
    const generation_id longest = expanded_refresh(copy, ROLE_COUNTER, by);
    if (longest != 0) c->generation = longest;
    const bool is_scheduled = copy->until_ms < EXPIRY_NEVER;
    if (copy->until_ms < scheduled_ms) expiry_index_schedule(index, number, copy->until_ms);
    if (is_scheduled != copy->is_scheduled) index->count += (uint32_t)is_scheduled - copy->is_scheduled;
    copy->is_scheduled = is_scheduled;
    index_counter_changed(
        s, c, (struct counter_transition){ before.exists, copy->exists, before.expires_ms, copy->expires_ms });
}

/* Returns whether all that the cell holds is in use. */
static bool collection_cell_refresh(struct stripe *s, uint32_t number, struct reader_view by)
{
    struct cell *c = stripe_cell(s, number);
    struct collection *coll = collection_of(s, c);
    if (!cell_is_member(c)) {
        (void)expanded_refresh(c->expanded, ROLE_HEAD, by);
        collection_refresh(s, coll, by);
        return collection_count_stored(s, coll) > 0;
    }
    (void)expanded_refresh(c->expanded, ROLE_MEMBER, by);
    collection_regroup(s, number, expanded_view(c->expanded), by);
    return collection_group(coll, c).state < GROUP_MIXED;
}

void stripe_changed(struct stripe *s, uint32_t number, struct reader_view by, struct counter_summary before)
{
    const struct cell *c = stripe_cell(s, number);
    bool is_in_use;
    if (cell_is_in_collection(c)) {
        is_in_use = collection_cell_refresh(s, number, by);
        if (before.exists || c->expanded->exists) derived_index_update(s, c, number, by);
    } else {
        counter_refresh(s, number, by, before);
        is_in_use = c->expanded->exists && !c->expanded->has_ended;
    }
    stripe_resized(s, c->expanded);
    if (!is_in_use || !gc_is_idle(expanded_view(c->expanded)))
        gc_queue_add(s, number);
    else if (cell_run(c) > 0)
        gc_queue_withdraw(s, number); /* or a new bucket could not be packed until GC runs */
}

void stripe_created_plain(struct stripe *s, uint32_t number, generation_id generation, uint32_t position,
                          struct reader_view by)
{
    struct cell *c = stripe_cell(s, number);
    if (cell_is_in_collection(c)) {
        struct replica_entry writer = { .entry = { .seq = 1, .generation = generation, .position = position } };
        collection_regroup(s, number, (struct counter_view){ &writer, 1 }, by);
    } else {
        index_counter_changed(s, c, (struct counter_transition){ .exists = true });
    }
    c->generation = generation;
    derived_index_update(s, c, number, by);
}

enum err stripe_create_empty(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                             uint32_t *ret_number, void **ret_retired)
{
    struct expanded *copy = expanded_new(1);
    if (!copy) return ERR_NOMEM;
    enum err err = stripe_create(k, s, hash, name, ret_number, ret_retired);
    if (err != ERR_OK) {
        expanded_free(copy);
        return err;
    }
    stripe_set_expanded(s, stripe_cell(s, *ret_number), copy);
    gc_queue_add(s, *ret_number); /* so that it is freed if it gets no entry */
    return ERR_OK;
}

enum err stripe_reserve_pending(struct stripe *s)
{
    return pending_pool_reserve(&s->pending_pool, &s->pending_stock);
}

void stripe_begin_pending(struct stripe *s, uint32_t number, struct cell *c)
{
    const uint32_t pending = pending_pool_take(&s->pending_pool, &s->pending_stock);
    struct pending_record *record = stripe_pending_record(s, pending);
    *record = (struct pending_record){ .cell = number, .net_stored = cell_is_expanded(c) ? 0 : c->net };
    c->pending = pending & INT32_MAX;
}

void stripe_end_pending(struct stripe *s, struct cell *c)
{
    if (!c->pending || c->kind & CELL_LISTED) return;
    struct pending_record *record = stripe_pending_record(s, c->pending);
    if (record->is_in_flight) return;
    for (struct own_version *version = cell_versions(s, c); version;) version = version_free(s, version);
    pending_pool_give(&s->pending_pool, &s->pending_stock, c->pending);
    c->pending = 0;
}

enum err stripe_begin_rewrite(struct stripe *s, uint32_t number, struct cell *c)
{
    /* An expanded cell keeps these bytes until it is serialized again. */
    struct serialized data = cell_is_serialized(c) ? cell_serialized(s, c) : (struct serialized){ 0 };
    enum err err = c->pending ? ERR_OK : stripe_reserve_pending(s);
    if (err == ERR_OK) err = stripe_force_expand(s, c);
    if (err == ERR_OK) err = expanded_make_own(&c->expanded, stripe_own(s), keyspace_dropped_seq(s->keyspace));
    if (err != ERR_OK) return err;
    if (!c->pending) stripe_begin_pending(s, number, c);
    struct pending_record *record = stripe_pending_record(s, c->pending);
    if (record->state != OWN_COMMITTED) return ERR_OK;
    struct expanded *copy = c->expanded;
    if (view_has_baselines(expanded_view(copy))) data.len = 0;
    err = versions_save(s, record, &copy->entries[copy->own].entry, data);
    if (err == ERR_OK) return ERR_OK;
    stripe_resized(s, copy);
    stripe_end_pending(s, c);
    return err;
}

enum err stripe_begin_own(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                          struct own_change *ret_change)
{
    struct cell *c = stripe_cell(s, number);
    enum err err =
        cell_is_in_collection(c)
            ? ERR_OK
            : expiry_index_reserve(keyspace_expiry_index(k, s)); /* a TTL may start to apply, also another replica's */
    if (err == ERR_OK) err = stripe_begin_rewrite(s, number, c);
    if (err != ERR_OK) return err;
    struct expanded *copy = c->expanded;
    struct entry *entry = expanded_own(copy);
    *ret_change = (struct own_change){ .by = by,
                                       .view = expanded_view(copy),
                                       .entry = entry,
                                       .replica = stripe_own(s),
                                       .pending_seq = stripe_pending_seq(k, c, entry),
                                       .before = expanded_summary(copy) };
    return ERR_OK;
}

void stripe_end_own(struct keyspace *k, struct stripe *s, uint32_t number, const struct own_change *change)
{
    stripe_changed(s, number, change->by, change->before);
    stripe_store_own(k, s, number, change);
}

void stripe_store_own(struct keyspace *k, struct stripe *s, uint32_t number, const struct own_change *change)
{
    struct cell *c = stripe_cell(s, number);
    struct pending_record *record = stripe_pending_record(s, c->pending);
    record->is_quiet = change->is_quiet;
    if (record->rewrites < REWRITES_HOT) record->rewrites++;
    if (change->has_changed)
        stripe_mark_dirty(k, s, c);
    else
        stripe_end_pending(s, c);
    if (change->has_changed && cell_is_in_collection(c) && !change->is_quiet) collection_of(s, c)->commit = s->number;
    stripe_serialize(s, number);
}

void stripe_report_dirty(struct keyspace *k, const struct stripe *s)
{
    const size_t at = (size_t)(s - k->stripes);
    atomic_fetch_or(&k->marks[at / 64], UINT64_C(1) << at % 64);
    if (!atomic_load(&k->dirty)) atomic_store(&k->dirty, true);
}

/* Assigns the empty dirty list to a commit. This sets the mark and then reads the number, while keyspace_take raises
 * the number and then reads the marks. So a commit finds the marks of all its lists. It may also find a list of the
 * next commit, and leaves it. */
static void stripe_begin_list(struct keyspace *k, struct stripe *s)
{
    stripe_report_dirty(k, s);
    const uint64_t next = atomic_load(&k->next);
    REQUIRE(s->taken == 0 || s->number == next);
    s->number = next;
}

void stripe_mark_dirty(struct keyspace *k, struct stripe *s, struct cell *c)
{
    if (s->dirty == 0) stripe_begin_list(k, s);
    if (c->kind & dirty_bit(s->number)) return;
    c->kind |= dirty_bit(s->number);
    s->dirty_count++;
    if (c->kind & listed_bit(s->number)) return;
    c->kind |= listed_bit(s->number);
    const bool has_extras = cell_is_expanded(c) && c->expanded->has_extras;
    const struct entry entry = { .extras = has_extras ? c->expanded->entries[c->expanded->own].entry.extras : NULL };
    stripe_pending_record(s, c->pending)->next[s->number % 2] = s->dirty;
    s->dirty = c->pending;
    s->dirty_bytes += cell_block_bytes(s, c, &entry);
}

enum err keyspace_writes_refused(const struct keyspace *k)
{
    return (enum err)atomic_load_explicit(&k->refused, memory_order_relaxed);
}

/* A writer increments the count and then checks for refusal; the node loop refuses writes and then reads the count.
 * With the fences, at least one of them sees the other. */

void keyspace_begin_work(struct keyspace *k)
{
    atomic_fetch_add(&k->work_count, 1);
    atomic_thread_fence(memory_order_seq_cst);
}

void keyspace_end_work(struct keyspace *k)
{
    REQUIRE(atomic_fetch_sub(&k->work_count, 1) > 0);
}

bool keyspace_has_work(const struct keyspace *k)
{
    atomic_thread_fence(memory_order_seq_cst);
    return atomic_load(&k->work_count) > 0;
}
