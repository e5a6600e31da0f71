/* SPDX-License-Identifier: Apache-2.0 */
#include "command/dispatcher.h"

#include "base/alloc.h"

#define READ_RECORDS 256u /* read from the feed at a time */
#define PROBES_PER_US 16u /* lookups of a prefix, and comparisons with an interest */

LIST_HEAD(interest_list, interest);

/* A change in the current round. */
struct pending_change {
    struct feed_record record;
    uint64_t number;
};

struct dispatcher {
    struct dispatcher_options options;
    struct feed *feed;
    LIST_HEAD(, listener) listeners, notified; /* notified: yet to be woken */
    struct interest_list *interests;           /* hash table; the capacity is a power of two */
    uint32_t interests_count, interests_cap;
    uint32_t prefixes_count, prefixes_by_len[NAME_BYTES_MAX + 1];
    bool has_prefixes;     /* as of the start of the round, which otherwise reads only the changes of named keys */
    uint64_t position;     /* the last change that a round has read */
    uint64_t round_ms;     /* when the last round ended */
    uint64_t keepalive_ms; /* when the next keepalive is due; 0: not scheduled yet */
    bool has_new;          /* some listener waits for its first round */
    uint32_t slice_cost;   /* cost of the current slice so far */
    struct pending_change *changes;
    uint32_t at, count, cap; /* the changes before `at` have been delivered */
    uint32_t *slots;         /* hash table for coalescing: an index into `changes`, plus one */
    uint32_t slots_cap;
    struct listed counter;
};

enum err dispatcher_new(const struct dispatcher_options *options, struct dispatcher **ret_dispatcher)
{
    struct dispatcher *d = mem_alloc_zero(1, sizeof *d);
    if (!d) return ERR_NOMEM;
    d->options = *options;
    d->feed = keyspace_feed(options->keyspace);
    *ret_dispatcher = d;
    return ERR_OK;
}

void dispatcher_free(struct dispatcher *d)
{
    if (!d) return;
    REQUIRE(LIST_EMPTY(&d->listeners) && d->interests_count == 0);
    mem_free(d->interests);
    mem_free(d->changes);
    mem_free(d->slots);
    mem_free(d);
}

/* Listeners */

enum err dispatcher_listen(struct dispatcher *d, struct listener *l, uint64_t after)
{
    REQUIRE(!l->is_listening);
    enum err err = feed_start(d->feed);
    if (err != ERR_OK) return err;
    if (LIST_EMPTY(&d->listeners)) { /* skip the changes made while there was no listener */
        d->at = d->count = 0;
        d->position = feed_last(d->feed);
    }
    l->from = after;
    l->is_listening = l->is_new = true;
    l->is_notified = false;
    LIST_INSERT_HEAD(&d->listeners, l, entry);
    d->has_new = true;
    return ERR_OK;
}

void dispatcher_unlisten(struct listener *l)
{
    if (!l->is_listening) return;
    if (l->is_notified) LIST_REMOVE(l, notified_entry);
    LIST_REMOVE(l, entry);
    l->is_listening = l->is_notified = false;
}

static struct interest_list *interest_bucket(const struct dispatcher *d, uint32_t hash)
{
    return &d->interests[hash & (d->interests_cap - 1)];
}

static struct interest *interest_first(const struct dispatcher *d, uint32_t hash)
{
    return d->interests_cap > 0 ? LIST_FIRST(interest_bucket(d, hash)) : NULL;
}

static uint32_t prefix_hash(const struct dispatcher *d, struct bytes prefix)
{
    return ~(uint32_t)keyspace_hash_key(d->options.keyspace, prefix); /* unlike that of the same name */
}

static enum err interests_grow(struct dispatcher *d)
{
    const uint32_t cap_before = d->interests_cap, cap = cap_before > 0 ? 2 * cap_before : 16;
    struct interest_list *before = d->interests, *grown = mem_alloc_zero(cap, sizeof *grown);
    if (!grown) return ERR_NOMEM;
    d->interests = grown;
    d->interests_cap = cap;
    for (uint32_t i = 0; i < cap_before; i++) {
        for (struct interest *one = LIST_FIRST(&before[i]), *next; one; one = next) {
            struct interest_list *bucket = interest_bucket(d, one->hash);
            next = LIST_NEXT(one, entry);
            LIST_INSERT_HEAD(bucket, one, entry);
        }
    }
    mem_free(before);
    return ERR_OK;
}

static void count_interest(struct dispatcher *d, const struct interest *i, int change)
{
    d->interests_count += (uint32_t)change;
    if (!i->is_prefix) return;
    d->prefixes_count += (uint32_t)change;
    d->prefixes_by_len[i->name.len] += (uint32_t)change;
    i->listener->prefixes_count += (uint32_t)change;
}

enum err dispatcher_add_interest(struct dispatcher *d, struct interest *i)
{
    REQUIRE(!i->is_prefix || i->name.len <= NAME_BYTES_MAX);
    enum err err = d->interests_count < d->interests_cap ? ERR_OK : interests_grow(d);
    if (err != ERR_OK) return err;
    i->hash = i->is_prefix ? prefix_hash(d, i->name)
                           : (uint32_t)key_hash_in_db(keyspace_hash_key(d->options.keyspace, i->name), i->db);
    struct interest_list *bucket = interest_bucket(d, i->hash);
    LIST_INSERT_HEAD(bucket, i, entry);
    count_interest(d, i, 1);
    return ERR_OK;
}

void dispatcher_remove_interest(struct dispatcher *d, struct interest *i)
{
    LIST_REMOVE(i, entry);
    count_interest(d, i, -1);
}

/* Delivery */

static void notify(struct dispatcher *d, struct listener *l, const struct notification *notification)
{
    l->notify(l->context, notification);
    d->slice_cost += 1 + l->cost_us;
    if (l->is_notified) return;
    l->is_notified = true;
    LIST_INSERT_HEAD(&d->notified, l, notified_entry);
}

void dispatcher_wake(struct dispatcher *d)
{
    while (!LIST_EMPTY(&d->notified)) {
        struct listener *l = LIST_FIRST(&d->notified);
        LIST_REMOVE(l, notified_entry);
        l->is_notified = false;
        l->wake(l->context);
    }
}

static bool wants(const struct listener *l, const struct pending_change *change)
{
    return !l->is_new && l->from < change->number;
}

/* A garbage-collected key has no name in the keyspace any more, but the interest still has it. */
static void read_by_name(struct dispatcher *d, const struct interest *i)
{
    struct keyspace *k = d->options.keyspace;
    d->counter.name_len = i->name.len <= sizeof d->counter.name ? i->name.len : 0; /* no key name is longer */
    memcpy(d->counter.name, i->name.ptr, d->counter.name_len);
    if (d->counter.name_len == 0) return;
    struct name_buffer room;
    const struct key_ref key = key_in_db(i->name, keyspace_hash_key(k, i->name), i->db);
    keyspace_get(k, key.hash, key_stored_name(&key, &room), &d->counter.reading);
    d->counter.db = i->db;
    d->counter.type = d->counter.reading.type;
}

/* Rule (5): afterwards the listener no longer wants this change. */
static void notify_change(struct dispatcher *d, struct listener *l, const struct pending_change *change)
{
    l->from = change->number;
    notify(d, l, &(struct notification){ NOTIFICATION_CHANGE, change->number, change->record.events, &d->counter });
}

static void deliver_to_prefixes(struct dispatcher *d, const struct pending_change *change)
{
    uint32_t probes = 0;
    for (size_t len = 0; len <= d->counter.name_len; len++) {
        if (d->prefixes_by_len[len] == 0) continue;
        const struct bytes prefix = bytes_of(d->counter.name, len);
        const uint32_t hash = prefix_hash(d, prefix);
        for (struct interest *i = interest_first(d, hash); i; i = LIST_NEXT(i, entry), probes++) {
            if (i->hash == hash && i->is_prefix && wants(i->listener, change) && bytes_equal(i->name, prefix))
                notify_change(d, i->listener, change);
        }
        probes++;
    }
    d->slice_cost += probes / PROBES_PER_US;
}

/* Any prefix may select a key whose name is gone. One LOST suffices: the resync covers the rest of the round. */
static void report_nameless_change(struct dispatcher *d, const struct pending_change *change)
{
    for (struct listener *l = LIST_FIRST(&d->listeners); l; l = LIST_NEXT(l, entry)) {
        if (l->prefixes_count == 0 || !wants(l, change)) continue;
        l->from = d->position;
        notify(d, l, &(struct notification){ .kind = NOTIFICATION_LOST, .number = d->position });
    }
}

static void deliver_change(struct dispatcher *d, const struct pending_change *change)
{
    struct interest *i = interest_first(d, change->record.hash);
    while (i && i->hash != change->record.hash) i = LIST_NEXT(i, entry);
    if (!i && !d->has_prefixes) return;
    const bool is_available = keyspace_read_feed_key(d->options.keyspace, &change->record, &d->counter);
    if (d->has_prefixes) (is_available ? deliver_to_prefixes : report_nameless_change)(d, change);
    for (; i; i = LIST_NEXT(i, entry)) {
        if (i->hash != change->record.hash || i->is_prefix || !wants(i->listener, change)) continue;
        if (!is_available) read_by_name(d, i);
        if (bytes_equal(i->name, bytes_of(d->counter.name, d->counter.name_len))) notify_change(d, i->listener, change);
    }
}

/* Rounds */

static enum err changes_reserve(struct dispatcher *d, uint32_t more)
{
    return mem_reserve(&d->changes, &d->cap, d->count + more, sizeof *d->changes);
}

/* Reads all records after `after` that some listener may want. */
static enum err changes_read(struct dispatcher *d, uint64_t after)
{
    struct feed_record records[READ_RECORDS];
    uint32_t count;
    do {
        enum err err = changes_reserve(d, READ_RECORDS);
        if (err == ERR_OK) err = feed_read(d->feed, after, READ_RECORDS, records, &count);
        if (err != ERR_OK) return err;
        for (uint32_t i = 0; i < count; i++) {
            after++;
            if (d->has_prefixes || interest_first(d, records[i].hash))
                d->changes[d->count++] = (struct pending_change){ records[i], after };
        }
    } while (count == READ_RECORDS);
    d->position = after;
    return ERR_OK;
}

static bool is_same_counter(const struct feed_record *a, const struct feed_record *b)
{
    return a->cell == b->cell && a->hash == b->hash;
}

/* Keeps only the last change of each key. */
static enum err changes_coalesce(struct dispatcher *d)
{
    uint32_t cap = 64, kept = 0;
    while (cap < 2 * d->count) cap *= 2;
    if (mem_reserve(&d->slots, &d->slots_cap, cap, sizeof *d->slots) != ERR_OK) return ERR_NOMEM;
    uint32_t *slots = memset(d->slots, 0, cap * sizeof *slots);
    for (uint32_t i = d->count; i > 0; i--) { /* newest first */
        const struct pending_change *one = &d->changes[i - 1];
        uint32_t at = one->record.hash & (cap - 1);
        while (slots[at] > 0 && !is_same_counter(&d->changes[slots[at] - 1].record, &one->record))
            at = (at + 1) & (cap - 1);
        if (slots[at] > 0) continue;
        const uint32_t index = d->count - ++kept;
        d->changes[index] = *one;
        slots[at] = index + 1;
    }
    d->at = d->count - kept;
    return ERR_OK;
}

/* The round starts where the previous one ended, or earlier if a listener is resuming. */
static uint64_t round_from(struct dispatcher *d)
{
    const uint64_t last = feed_last(d->feed), position = d->position;
    uint64_t from = position;
    for (struct listener *l = LIST_FIRST(&d->listeners); l; l = LIST_NEXT(l, entry)) {
        if (!l->is_new) l->from = position;
        /* Leave a margin, because the feed advances while it is read. */
        const bool is_available = l->from <= last && last - l->from <= FEED_RECORDS / 4 * 3;
        if (l->is_new && is_available && l->from < from) from = l->from;
    }
    return from;
}

/* Sends BEGIN to listeners that start from now, and LOST to those that have missed changes. */
static void round_open(struct dispatcher *d, uint64_t from)
{
    for (struct listener *l = LIST_FIRST(&d->listeners); l; l = LIST_NEXT(l, entry)) {
        const bool begins = l->is_new && l->from == LISTEN_FROM_NOW;
        const bool is_lost = !begins && (l->from < from || l->from > d->position);
        l->is_new = false;
        if (!begins && !is_lost) continue;
        const struct notification notification = { .kind = begins ? NOTIFICATION_BEGIN : NOTIFICATION_LOST,
                                                   .number = d->position };
        l->from = d->position;
        notify(d, l, &notification);
    }
    d->has_new = false;
}

static void round_begin(struct dispatcher *d)
{
    uint64_t from = d->has_new ? round_from(d) : d->position;
    d->has_prefixes = d->prefixes_count > 0;
    d->at = d->count = 0;
    enum err err = changes_read(d, from);
    if (err == ERR_OK && d->options.is_latest) err = changes_coalesce(d);
    if (err != ERR_OK) { /* overtaken by the feed, or out of memory: all listeners skip to its end */
        d->at = d->count = 0;
        from = d->position = feed_last(d->feed);
    }
    if (d->has_new || err != ERR_OK) round_open(d, from);
}

static bool has_changes(const struct dispatcher *d)
{
    return d->has_new || feed_last(d->feed) > d->position;
}

uint64_t dispatcher_due_ms(const struct dispatcher *d)
{
    if (LIST_EMPTY(&d->listeners)) return DISPATCHER_NEVER;
    if (d->at < d->count) return 0;
    const uint64_t due_ms = has_changes(d) ? d->round_ms + d->options.period_ms : DISPATCHER_NEVER;
    return d->options.keepalive_ms > 0 && d->keepalive_ms < due_ms ? d->keepalive_ms : due_ms;
}

bool dispatcher_is_idle(const struct dispatcher *d)
{
    return !LIST_EMPTY(&d->listeners) && d->at == d->count && !has_changes(d);
}

static void send_keepalives(struct dispatcher *d, uint64_t now_ms)
{
    static const struct notification notification = { .kind = NOTIFICATION_KEEPALIVE };
    const bool is_due = d->keepalive_ms > 0 && now_ms >= d->keepalive_ms;
    for (struct listener *l = is_due ? LIST_FIRST(&d->listeners) : NULL; l; l = LIST_NEXT(l, entry))
        notify(d, l, &notification);
    if (is_due || d->keepalive_ms == 0) d->keepalive_ms = now_ms + d->options.keepalive_ms;
}

void dispatcher_deliver(struct dispatcher *d, uint64_t now_ms)
{
    if (LIST_EMPTY(&d->listeners)) return;
    d->slice_cost = 0;
    const bool begins = d->at == d->count && has_changes(d) && now_ms >= d->round_ms + d->options.period_ms;
    const bool is_round = begins || d->at < d->count;
    if (begins) round_begin(d);
    for (uint32_t i = 0; i < DISPATCHER_SLICE && d->at < d->count && d->slice_cost < DISPATCHER_SLICE; i++)
        deliver_change(d, &d->changes[d->at++]);
    if (is_round && d->at == d->count) d->round_ms = now_ms;
    if (d->options.keepalive_ms > 0) send_keepalives(d, now_ms);
}
