/* SPDX-License-Identifier: Apache-2.0 */
#include "command/herald.h"

#include "base/alloc.h"

#define READ_RECORDS 256u /* taken out of the feed at a time */

/* A change of the round under way. */
struct news {
    struct feed_record record;
    uint64_t number;
};

struct herald {
    struct herald_options options;
    struct feed *feed;
    struct listener *listeners, *told; /* told: to be woken */
    uint32_t all_count;                /* listeners that hear all, in the round under way */
    struct interest **interests;       /* by hash, a power of two */
    uint32_t interests_count, interests_cap;
    uint64_t heard;    /* the last change that a round has taken */
    uint64_t round_ms; /* when the last round was over */
    uint64_t alive_ms; /* when the next ALIVE is due; 0: not known so far */
    bool has_new;      /* some listener waits for its first round */
    uint32_t tellings; /* of the slice under way */
    struct news *news;
    uint32_t at, count, cap; /* of the round: those before `at` are told */
    uint32_t *places;        /* by cell: where in news it is, plus one */
    uint32_t places_cap;
    struct listed counter;
};

enum err herald_new(const struct herald_options *options, struct herald **ret_herald)
{
    struct herald *h = mem_alloc_zero(1, sizeof *h);
    if (!h) return ERR_NOMEM;
    h->options = *options;
    h->feed = keyspace_feed(options->keyspace);
    *ret_herald = h;
    return ERR_OK;
}

void herald_free(struct herald *h)
{
    if (!h) return;
    REQUIRE(!h->listeners && h->interests_count == 0);
    mem_free(h->interests);
    mem_free(h->news);
    mem_free(h->places);
    mem_free(h);
}

/* Who listens */

enum err herald_listen(struct herald *h, struct listener *l, uint64_t after)
{
    REQUIRE(!l->is_listening);
    enum err err = feed_start(h->feed);
    if (err != ERR_OK) return err;
    if (!h->listeners) { /* nobody has heard anything for a while */
        h->at = h->count = 0;
        h->heard = feed_last(h->feed);
    }
    l->from = after;
    l->is_listening = l->is_new = true;
    l->is_told = false;
    l->next = h->listeners;
    l->prev = &h->listeners;
    if (l->next) l->next->prev = &l->next;
    h->listeners = l;
    h->has_new = true;
    return ERR_OK;
}

static void told_remove(struct herald *h, struct listener *l)
{
    struct listener **at = &h->told;
    while (*at != l) at = &(*at)->next_told;
    *at = l->next_told;
    l->is_told = false;
}

void herald_leave(struct herald *h, struct listener *l)
{
    if (!l->is_listening) return;
    if (l->is_told) told_remove(h, l);
    if (l->next) l->next->prev = l->prev;
    *l->prev = l->next;
    l->is_listening = false;
}

static struct interest **interest_home(const struct herald *h, uint32_t hash)
{
    return &h->interests[hash & (h->interests_cap - 1)];
}

static enum err interests_grow(struct herald *h)
{
    const uint32_t cap_before = h->interests_cap, cap = cap_before > 0 ? 2 * cap_before : 16;
    struct interest **before = h->interests, **grown = mem_alloc_zero(cap, sizeof(struct interest *));
    if (!grown) return ERR_NOMEM;
    h->interests = grown;
    h->interests_cap = cap;
    for (uint32_t i = 0; i < cap_before; i++) {
        while (before[i]) {
            struct interest *one = before[i], **home = interest_home(h, one->hash);
            before[i] = one->next;
            one->next = *home;
            *home = one;
        }
    }
    mem_free(before);
    return ERR_OK;
}

enum err herald_add(struct herald *h, struct interest *i)
{
    enum err err = h->interests_count < h->interests_cap ? ERR_OK : interests_grow(h);
    if (err != ERR_OK) return err;
    i->hash = (uint32_t)key_hash_in_db(keyspace_hash_key(h->options.keyspace, i->name), i->db);
    struct interest **home = interest_home(h, i->hash);
    i->next = *home;
    *home = i;
    h->interests_count++;
    return ERR_OK;
}

void herald_remove(struct herald *h, struct interest *i)
{
    struct interest **at = interest_home(h, i->hash);
    while (*at != i) at = &(*at)->next;
    *at = i->next;
    h->interests_count--;
}

/* Telling */

static void tell(struct herald *h, struct listener *l, const struct told *told)
{
    l->tell(l->context, told);
    h->tellings += 1 + l->weight;
    if (l->is_told) return;
    l->is_told = true;
    l->next_told = h->told;
    h->told = l;
}

void herald_wake(struct herald *h)
{
    while (h->told) {
        struct listener *l = h->told;
        told_remove(h, l);
        l->wake(l->context);
    }
}

static bool wants(const struct listener *l, const struct news *news)
{
    return !l->is_new && l->from < news->number;
}

/* A counter that was dropped since has no name here any more, but who asked for it by name knows that. */
static void look_by_name(struct herald *h, const struct interest *i)
{
    struct keyspace *k = h->options.keyspace;
    h->counter.name_len = i->name.len <= sizeof h->counter.name ? i->name.len : 0; /* no counter's name is longer */
    memcpy(h->counter.name, i->name.ptr, h->counter.name_len);
    if (h->counter.name_len == 0) return;
    struct name_buffer room;
    const struct key_ref key = key_in_db(i->name, keyspace_hash_key(k, i->name), i->db);
    keyspace_get(k, key.hash, key_stored_name(&key, &room), &h->counter.seen);
    h->counter.db = i->db;
    h->counter.type = h->counter.seen.type;
}

static void tell_change(struct herald *h, const struct news *news)
{
    struct told told = { TELLING_CHANGE, news->number, news->record.events, &h->counter };
    struct interest *i = h->interests_cap > 0 ? *interest_home(h, news->record.hash) : NULL;
    while (i && i->hash != news->record.hash) i = i->next;
    if (!i && h->all_count == 0) return;
    const bool is_there = keyspace_look(h->options.keyspace, &news->record, &h->counter);
    for (; i; i = i->next) {
        struct listener *l = i->listener;
        const bool is_told_below = l->hears_all && h->all_count > 0; /* it may do so only since the round began */
        if (i->hash != news->record.hash || is_told_below || !wants(l, news)) continue;
        if (!is_there) look_by_name(h, i);
        if (bytes_equal(i->name, bytes_of(h->counter.name, h->counter.name_len))) tell(h, l, &told);
    }
    if (!is_there) told = (struct told){ .kind = TELLING_LOST, .number = h->heard };
    for (struct listener *l = h->all_count > 0 ? h->listeners : NULL; l; l = l->next) {
        if (!l->hears_all || !wants(l, news)) continue;
        if (!is_there) l->from = h->heard; /* told once: who looks everything up now sees the rest of the round, too */
        tell(h, l, &told);
    }
}

/* A round */

static enum err news_reserve(struct herald *h, uint32_t more)
{
    if (h->cap - h->count >= more) return ERR_OK;
    const uint32_t cap = h->cap > 0 ? 2 * h->cap : 2 * more;
    struct news *news = mem_resize(h->news, cap * sizeof *news);
    if (!news) return ERR_NOMEM;
    h->news = news;
    h->cap = cap;
    return ERR_OK;
}

/* Takes all that the feed has behind `after` and somebody may want. */
static enum err news_read(struct herald *h, uint64_t after)
{
    struct feed_record records[READ_RECORDS];
    uint32_t count;
    do {
        enum err err = news_reserve(h, READ_RECORDS);
        if (err == ERR_OK) err = feed_read(h->feed, after, READ_RECORDS, records, &count);
        if (err != ERR_OK) return err;
        for (uint32_t i = 0; i < count; i++) {
            after++;
            const bool is_wanted =
                h->all_count > 0 || (h->interests_cap > 0 && *interest_home(h, records[i].hash) != NULL);
            if (is_wanted) h->news[h->count++] = (struct news){ records[i], after };
        }
    } while (count == READ_RECORDS);
    h->heard = after;
    return ERR_OK;
}

static bool is_same_counter(const struct feed_record *a, const struct feed_record *b)
{
    return a->cell == b->cell && a->hash == b->hash;
}

/* Leaves only the last change of each counter, which stands for the others. */
static enum err news_thin_out(struct herald *h)
{
    uint32_t cap = 64, kept = 0;
    while (cap < 2 * h->count) cap *= 2;
    uint32_t *places = cap > h->places_cap ? mem_resize(h->places, cap * sizeof *places) : h->places;
    if (!places) return ERR_NOMEM;
    h->places = places;
    if (cap > h->places_cap) h->places_cap = cap;
    memset(places, 0, cap * sizeof *places);
    for (uint32_t i = h->count; i > 0; i--) { /* from the last on */
        const struct news *one = &h->news[i - 1];
        uint32_t at = one->record.hash & (cap - 1);
        while (places[at] > 0 && !is_same_counter(&h->news[places[at] - 1].record, &one->record))
            at = (at + 1) & (cap - 1);
        if (places[at] > 0) continue;
        const uint32_t place = h->count - ++kept;
        h->news[place] = *one;
        places[at] = place + 1;
    }
    h->at = h->count - kept;
    return ERR_OK;
}

/* Where the round begins: what everybody else has heard, or earlier for those who come back. */
static uint64_t round_from(struct herald *h)
{
    const uint64_t last = feed_last(h->feed), heard = h->heard;
    uint64_t from = heard;
    h->all_count = 0;
    for (struct listener *l = h->listeners; l; l = l->next) {
        h->all_count += l->hears_all;
        if (!l->is_new) l->from = heard;
        /* With some room, as the feed goes on while it is read. */
        const bool is_there = l->from <= last && last - l->from <= FEED_RECORDS / 4 * 3;
        if (l->is_new && is_there && l->from < from) from = l->from;
    }
    return from;
}

/* Tells new listeners where they are, and all that missed something that they did. */
static void round_open(struct herald *h, uint64_t from)
{
    for (struct listener *l = h->listeners; l; l = l->next) {
        const bool begins = l->is_new && l->from == LISTEN_FROM_NOW;
        const bool is_lost = !begins && (l->from < from || l->from > h->heard);
        l->is_new = false;
        if (!begins && !is_lost) continue;
        const struct told told = { .kind = begins ? TELLING_BEGIN : TELLING_LOST, .number = h->heard };
        l->from = h->heard;
        tell(h, l, &told);
    }
    h->has_new = false;
}

static void round_begin(struct herald *h)
{
    uint64_t from = round_from(h);
    h->at = h->count = 0;
    enum err err = news_read(h, from);
    if (err == ERR_OK && h->options.is_latest) err = news_thin_out(h);
    if (err != ERR_OK) { /* too slow, or no memory: all go on from here */
        h->at = h->count = 0;
        from = h->heard = feed_last(h->feed);
    }
    round_open(h, from);
}

static bool has_changes(const struct herald *h)
{
    return h->has_new || feed_last(h->feed) > h->heard;
}

uint64_t herald_due_ms(const struct herald *h)
{
    if (!h->listeners) return HERALD_NEVER;
    if (h->at < h->count) return 0;
    const uint64_t due_ms = has_changes(h) ? h->round_ms + h->options.period_ms : HERALD_NEVER;
    return h->options.alive_ms > 0 && h->alive_ms < due_ms ? h->alive_ms : due_ms;
}

bool herald_waits(const struct herald *h)
{
    return h->listeners && h->at == h->count && !has_changes(h);
}

static void tell_alive(struct herald *h, uint64_t now_ms)
{
    static const struct told told = { .kind = TELLING_ALIVE };
    const bool is_due = h->alive_ms > 0 && now_ms >= h->alive_ms;
    for (struct listener *l = is_due ? h->listeners : NULL; l; l = l->next) tell(h, l, &told);
    if (is_due || h->alive_ms == 0) h->alive_ms = now_ms + h->options.alive_ms;
}

void herald_tell(struct herald *h, uint64_t now_ms)
{
    if (!h->listeners) return;
    h->tellings = 0;
    const bool begins = h->at == h->count && has_changes(h) && now_ms >= h->round_ms + h->options.period_ms;
    const bool is_round = begins || h->at < h->count;
    if (begins) round_begin(h);
    for (uint32_t i = 0; i < HERALD_SLICE && h->at < h->count && h->tellings < HERALD_SLICE; i++)
        tell_change(h, &h->news[h->at++]);
    if (is_round && h->at == h->count) h->round_ms = now_ms;
    if (h->options.alive_ms > 0) tell_alive(h, now_ms);
}

void herald_speak(struct herald *h, uint64_t now_ms)
{
    herald_tell(h, now_ms);
    herald_wake(h);
}
