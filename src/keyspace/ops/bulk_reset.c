/* SPDX-License-Identifier: Apache-2.0 */
/* Observed resets of several counters at once (MSET, MSETNX), and of all (FLUSHALL). */
#include "base/alloc.h"
#include "keyspace/budget_keys.h"
#include "keyspace/change.h"
#include "keyspace/keys/copy_intent.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/packing.h"

#include <stdlib.h>

#define FLUSH_UNCOMMITTED_MAX 2048u /* cells: about 2 MB of working copies */

/* FLUSHALL */

/* Releases the stripe's lock for the call. A cell that exists is not reused so soon, but the cells may move. */
static bool is_spared(struct stripe *s, const struct flush *flush, struct name_parts name)
{
    uint8_t key[NAME_BYTES_MAX];
    memcpy(key, name.key.ptr, name.key.len);
    spinlock_give(&s->lock);
    const bool spares = flush->spares(flush->context, name.db, bytes_of(key, name.key.len));
    spinlock_take(&s->lock);
    return spares;
}

/* 0 after the last. The stripe may have been emptied meanwhile. */
static uint32_t flush_next_address(const struct stripe *s, const struct flush *flush)
{
    const uint32_t after = flush->address;
    const uint32_t next =
        stripe_next_address(s, after < flush->cells_end ? after : (uint32_t)greater(after, BUCKET_ADDRESS_FIRST));
    return address_is_of_bucket(next) && address_run(next) > flush->runs_end ? 0 : next;
}

static enum err flush_counter(struct keyspace *k, struct stripe *s, struct flush *flush)
{
    static const struct assign_request deletion = { .kind = ASSIGN_DELETE };
    uint32_t number = stripe_locate(s, flush->address);
    if (number == 0) return ERR_OK;
    struct bucket_name room;
    const struct name_parts name = stripe_name_parts(s, number, &room);
    if (flush->spared_dbs >> name.db & 1 || key_is_reserved(name.key) != flush->takes_reserved) return ERR_OK;
    if (flush->spares && stripe_holds(s, number) && budget_key_is_possible(name.key)) {
        number = is_spared(s, flush, name) ? 0 : stripe_locate(s, flush->address);
        if (number == 0) return ERR_OK;
    }
    if (stripe_unpack(s, &number) != ERR_OK) return ERR_NOMEM;
    const struct reader_view by = keyspace_view(k, s);
    struct read_result reading;
    stripe_read(k, s, number, by, &reading);
    const struct cell *c = stripe_cell(s, number);
    flush->has_deleted_meter |= cell_exists(c) && cell_name_kind(c) == NAME_BUCKET;
    const enum err err = cell_exists(c) ? stripe_assign(k, s, number, by, &deletion) : ERR_OK;
    if (err != ERR_OK) return err;
    stripe_read(k, s, number, by, &reading);
    if (reading.commit > flush->commit) flush->commit = reading.commit;
    return ERR_OK;
}

/* Moves on to the next stripe after the last counter. */
static enum err stripe_flush(struct keyspace *k, struct stripe *s, struct flush *flush, uint32_t cells_max)
{
    enum err err = ERR_OK;
    if (address_is_of_bucket(flush->address) && !keyspace_in_section())
        err = stripe_await_room_to_delete(s, &flush->waiting_since_ms);
    if (flush->address == 0) {
        flush->cells_end = s->cells.used;
        flush->runs_end = stripe_runs_used(s);
    }
    for (uint32_t next; err == ERR_OK && cells_max > 0 && (next = flush_next_address(s, flush)) > 0; cells_max--) {
        flush->address = next;
        flush->uncommitted++;
        err = flush_counter(k, s, flush);
    }
    if (err != ERR_OK || flush_next_address(s, flush) > 0) return err;
    flush->stripe++;
    flush->address = 0;
    return ERR_OK;
}

void keyspace_flush_end(struct keyspace *k, struct flush *flush)
{
    if (flush->is_under_way) keyspace_end_work(k);
    flush->is_under_way = false;
}

static enum err flush_begin(struct keyspace *k, struct flush *flush)
{
    keyspace_begin_work(k);
    flush->is_under_way = true;
    const enum err err = keyspace_may_write(k);
    if (flush->takes_reserved) flush->spared_dbs |= 1u << UNFLUSHED_DB;
    return err != ERR_OK || flush->takes_reserved ? err : intents_note_flushed(k, flush->spared_dbs, &flush->commit);
}

static enum err flush_continue(struct keyspace *k, struct flush *flush, uint32_t cells_max)
{
    while (cells_max > 0 && flush->stripe < k->count) {
        struct stripe *s = &k->stripes[flush->stripe];
        const uint32_t slice = cells_max < SLICE_ITEMS ? cells_max : SLICE_ITEMS;
        spinlock_take(&s->lock);
        enum err err = stripe_flush(k, s, flush, slice);
        spinlock_give(&s->lock);
        if (err != ERR_OK) return err == ERR_PARTIAL ? ERR_OK : err;
        cells_max -= slice; /* also for a smaller stripe: many may be empty, and a call must stay short */
    }
    flush->has_ended = flush->stripe == k->count;
    return ERR_OK;
}

bool keyspace_flush_is_ahead_of_disk(const struct keyspace *k, struct flush *flush)
{
    if (flush->stripe < k->count && stripe_changes_are_taken(k, &k->stripes[flush->stripe], flush->commit))
        flush->uncommitted = 0;
    return flush->uncommitted >= FLUSH_UNCOMMITTED_MAX && keyspace_bytes_limit(k) > 0 && !keyspace_in_section();
}

enum err keyspace_flush(struct keyspace *k, struct flush *flush, uint32_t cells_max)
{
    enum err err = flush->is_under_way ? ERR_OK : flush_begin(k, flush);
    if (err == ERR_OK && !keyspace_flush_is_ahead_of_disk(k, flush)) err = flush_continue(k, flush, cells_max);
    if (err != ERR_OK || flush->has_ended) keyspace_flush_end(k, flush);
    return err;
}

/* MSET, MSETNX */

/* One of several counters that are set together, while their stripes are locked. */
struct setting {
    const struct named_amount *item;
    struct stripe *stripe;
    uint64_t hash;
    struct open_key key;
    size_t text_before;    /* the length of the text that it replaces */
    struct key_job *job;   /* for a large collection of that name */
    struct own_change own; /* the open change of the own entry */
    struct entry entry;    /* the new version, which replaces it once nothing can fail */
};

/* By stripe, which is the lock order; then by name, so that duplicates are adjacent. */
static int setting_compare(const void *a, const void *b)
{
    const struct setting *x = a, *y = b;
    const struct bytes p = x->item->name, q = y->item->name;
    if (x->stripe != y->stripe) return x->stripe > y->stripe ? 1 : -1;
    if (p.len != q.len) return p.len > q.len ? 1 : -1;
    const int order = memcmp(p.ptr, q.ptr, p.len);
    return order != 0 ? order : (x->item > y->item) - (x->item < y->item);
}

/* Keeps the last value for each name. Returns the new count. */
static uint32_t settings_sort(struct setting *settings, uint32_t count)
{
    uint32_t kept = 0;
    qsort(settings, count, sizeof *settings, setting_compare);
    for (uint32_t i = 0; i < count; i++) {
        const bool is_same = kept > 0 && bytes_equal(settings[kept - 1].item->name, settings[i].item->name);
        settings[is_same ? kept - 1 : kept++] = settings[i];
    }
    return kept;
}

/* Raises *commit to cover the read. */
static bool setting_exists(struct keyspace *k, struct setting *one, struct reader_view by, uint64_t *commit)
{
    struct read_result reading;
    const struct key_ref key = key_of_counter(one->hash, one->item->name);
    one->key = key_open(k, &key, by);
    key_read(&one->key, &reading);
    if (reading.commit > *commit) *commit = reading.commit;
    if (reading.form == VALUE_TEXT) one->text_before = key_value(&one->key, &reading).text.len;
    return reading.exists;
}

/* Does everything that can fail. */
static enum err setting_begin(struct keyspace *k, struct setting *one, enum assign_kind kind)
{
    enum err err = key_reserve_counter(&one->key);
    if (err == ERR_OK) err = stripe_begin_own(k, one->stripe, one->key.counter, one->key.by, &one->own);
    if (err != ERR_OK) return err;
    one->entry = *one->own.entry;
    one->entry.extras = NULL;
    err = extras_copy(one->own.entry->extras, &one->entry.extras);
    const struct named_amount *item = one->item;
    const struct value value =
        item->form == VALUE_INTEGER ? value_of_integer(item->amount) : value_of_bytes(item->text);
    const struct assign_request request = { .kind = kind, .value = value };
    return err == ERR_OK ? own_assign(one->stripe, one->key.counter, &one->own, &one->entry, &request) : err;
}

static void setting_end(struct keyspace *k, struct setting *one, bool is_set)
{
    if (one->own.entry && is_set) {
        struct entry *own = one->own.entry;
        const struct entry before = *own;
        *own = one->entry;
        one->entry = before;
        one->own.has_changed = true;
    }
    extras_free(one->entry.extras);
    if (one->own.entry) stripe_end_own(k, one->stripe, one->key.counter, &one->own);
    if (one->item->form == VALUE_TEXT) memory_usage_update(k, one->stripe);
}

/* A lower bound for the memory of new counters and longer text. It is checked first, because failing halfway would use
 * up the memory without setting anything. */
static uint64_t settings_bytes(const struct setting *settings, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct named_amount *item = settings[i].item;
        if (settings[i].key.counter == 0) bytes += assigned_counter_bytes(item->name.len);
        if (item->form == VALUE_TEXT && item->text.len > settings[i].text_before)
            bytes += item->text.len - settings[i].text_before;
    }
    return bytes;
}

static uint64_t settings_working_bytes(const struct setting *settings, uint32_t count)
{
    uint64_t bytes = 0;
    for (const struct setting *one = settings; one < settings + count; one++)
        bytes += one->item->name.len + one->item->text.len + one->text_before;
    return cost_of_members(count, 0, bytes).working;
}

static enum err set_all(struct keyspace *k, struct setting *settings, uint32_t count, bool if_absent, bool *ret_done,
                        uint64_t *ret_commit)
{
    const struct reader_view by = keyspace_view(k, count > 0 ? settings[0].stripe : k->stripes);
    uint32_t existing = 0;
    for (uint32_t i = 0; i < count; i++) {
        existing += setting_exists(k, &settings[i], by, ret_commit);
        if (existing > 0 && if_absent) return ERR_OK;
    }
    enum err err = keyspace_may_write(k);
    const uint64_t growth = settings_bytes(settings, count);
    if (err == ERR_OK && (existing < count || growth > 0) && !memory_usage_has_room(k, growth)) err = ERR_NOMEM;
    if (err == ERR_OK && !keyspace_in_section() && !keyspace_reserve(k, settings_working_bytes(settings, count)))
        err = ERR_NOMEM;
    const enum assign_kind kind = if_absent ? ASSIGN_IF_ABSENT : ASSIGN_SET;
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) err = setting_begin(k, &settings[i], kind);
    struct key_slice slice = { 0 };
    for (uint32_t i = 0; i < count && err == ERR_OK && !if_absent; i++)
        err = key_delete_members(&settings[i].key, &slice, &settings[i].job);
    *ret_done = err == ERR_OK;
    for (uint32_t i = 0; i < count; i++) {
        setting_end(k, &settings[i], *ret_done);
        if (*ret_done && settings[i].stripe->number > *ret_commit) *ret_commit = settings[i].stripe->number;
    }
    return err;
}

enum err keyspace_set_all(struct keyspace *k, const struct named_amount *items, uint32_t count, bool if_absent,
                          bool *ret_done, uint64_t *ret_commit, struct key_job **ret_jobs)
{
    if (ret_jobs) *ret_jobs = NULL;
    struct setting *settings = mem_alloc_zero(count, sizeof *settings);
    if (!settings) return ERR_NOMEM;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t hash = keyspace_hash(k, items[i].name);
        settings[i] = (struct setting){ .item = &items[i], .stripe = keyspace_stripe(k, hash), .hash = hash };
        if (name_is_of_key(items[i].name) && items[i].text.len <= TEXT_BYTES_MAX) continue;
        mem_free(settings);
        return name_is_of_key(items[i].name) ? ERR_VALUE_TOO_LONG : ERR_INVALID;
    }
    count = settings_sort(settings, count);
    uint64_t commit = 0;
    bool done = false;
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || settings[i].stripe != settings[i - 1].stripe) spinlock_take(&settings[i].stripe->lock);
    }
    enum err err = set_all(k, settings, count, if_absent, &done, &commit);
    for (uint32_t i = 0; i < count; i++) {
        if (i + 1 == count || settings[i].stripe != settings[i + 1].stripe) spinlock_give(&settings[i].stripe->lock);
    }
    struct key_job *jobs = NULL;
    for (uint32_t i = 0; i < count; i++) key_job_push(ret_jobs ? ret_jobs : &jobs, settings[i].job);
    for (uint32_t i = 0; i < count && done && !if_absent && err == ERR_OK; i++) {
        if (settings[i].key.collection > 0) err = intents_note_replaced(k, &settings[i].key.key, &commit);
    }
    mem_free(settings);
    *ret_done = done;
    *ret_commit = commit;
    const enum err finished = key_job_finish(jobs, ret_commit);
    return err != ERR_OK ? err : finished;
}
