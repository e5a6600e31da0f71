/* SPDX-License-Identifier: Apache-2.0 */
#include "command/dispatcher.h"

#include "base/alloc.h"

#define READ_RECORDS 256u /* read from the feed at a time */

/* A change in the current round. */
struct pending_change {
    struct feed_record record;
    uint64_t number;
};

struct dispatcher {
    struct dispatcher_options options;
    struct feed *feed;
    LIST_HEAD(, listener) listeners, notified; /* notified: yet to be woken */
    uint32_t all_count;                        /* listeners with matches_all, as of the start of the round */
    struct interest **interests;               /* hash table; the capacity is a power of two */
    uint32_t interests_count, interests_cap;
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

static struct interest **interest_bucket(const struct dispatcher *d, uint32_t hash)
{
    return &d->interests[hash & (d->interests_cap - 1)];
}

static enum err interests_grow(struct dispatcher *d)
{
    const uint32_t cap_before = d->interests_cap, cap = cap_before > 0 ? 2 * cap_before : 16;
    struct interest **before = d->interests, **grown = mem_alloc_zero(cap, sizeof(struct interest *));
    if (!grown) return ERR_NOMEM;
    d->interests = grown;
    d->interests_cap = cap;
    for (uint32_t i = 0; i < cap_before; i++) {
        while (before[i]) {
            struct interest *one = before[i], **bucket = interest_bucket(d, one->hash);
            before[i] = one->next;
            one->next = *bucket;
            *bucket = one;
        }
    }
    mem_free(before);
    return ERR_OK;
}

enum err dispatcher_add_interest(struct dispatcher *d, struct interest *i)
{
    enum err err = d->interests_count < d->interests_cap ? ERR_OK : interests_grow(d);
    if (err != ERR_OK) return err;
    i->hash = (uint32_t)key_hash_in_db(keyspace_hash_key(d->options.keyspace, i->name), i->db);
    struct interest **bucket = interest_bucket(d, i->hash);
    i->next = *bucket;
    *bucket = i;
    d->interests_count++;
    return ERR_OK;
}

void dispatcher_remove_interest(struct dispatcher *d, struct interest *i)
{
    struct interest **at = interest_bucket(d, i->hash);
    while (*at != i) at = &(*at)->next;
    *at = i->next;
    d->interests_count--;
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

static void deliver_change(struct dispatcher *d, const struct pending_change *change)
{
    struct notification notification = { NOTIFICATION_CHANGE, change->number, change->record.events, &d->counter };
    struct interest *i = d->interests_cap > 0 ? *interest_bucket(d, change->record.hash) : NULL;
    while (i && i->hash != change->record.hash) i = i->next;
    if (!i && d->all_count == 0) return;
    const bool is_available = keyspace_read_feed_key(d->options.keyspace, &change->record, &d->counter);
    for (; i; i = i->next) {
        struct listener *l = i->listener;
        /* A listener may set matches_all in mid-round, and all_count does not reflect that yet. */
        const bool is_notified_below = l->matches_all && d->all_count > 0;
        if (i->hash != change->record.hash || is_notified_below || !wants(l, change)) continue;
        if (!is_available) read_by_name(d, i);
        if (bytes_equal(i->name, bytes_of(d->counter.name, d->counter.name_len))) notify(d, l, &notification);
    }
    if (!is_available) notification = (struct notification){ .kind = NOTIFICATION_LOST, .number = d->position };
    for (struct listener *l = d->all_count > 0 ? LIST_FIRST(&d->listeners) : NULL; l; l = LIST_NEXT(l, entry)) {
        if (!l->matches_all || !wants(l, change)) continue;
        /* one LOST suffices: the client's resync covers the rest of the round */
        if (!is_available) l->from = d->position;
        notify(d, l, &notification);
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
            const bool is_wanted =
                d->all_count > 0 || (d->interests_cap > 0 && *interest_bucket(d, records[i].hash) != NULL);
            if (is_wanted) d->changes[d->count++] = (struct pending_change){ records[i], after };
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
    d->all_count = 0;
    for (struct listener *l = LIST_FIRST(&d->listeners); l; l = LIST_NEXT(l, entry)) {
        d->all_count += l->matches_all;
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
    uint64_t from = round_from(d);
    d->at = d->count = 0;
    enum err err = changes_read(d, from);
    if (err == ERR_OK && d->options.is_latest) err = changes_coalesce(d);
    if (err != ERR_OK) { /* overtaken by the feed, or out of memory: all listeners skip to its end */
        d->at = d->count = 0;
        from = d->position = feed_last(d->feed);
    }
    round_open(d, from);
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
