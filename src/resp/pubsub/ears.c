/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/pubsub/ears.h"

#include "base/alloc.h"
#include "command/glob.h"
#include "command/herald.h"
#include "resp/pubsub/notify.h"
#include "resp/shared.h"
#include "resp/transaction.h"

#include <stdio.h>

#define CHANNEL_BYTES_MAX 4096u        /* no counter's is longer */
#define HELD_BYTES_MAX (8u << 20)      /* until a transaction has ended */
#define PATTERNS_BYTES_MAX (16u << 10) /* of a connection: with the worst ones a change costs some 20 ms */
#define CHANNELS_BYTES_MAX (32u << 20) /* of a connection, with what each takes besides its name */
#define KEYSPACE "__keyspace@"
#define KEYEVENT "__keyevent@"
#define PREFIX_BYTES_MAX (sizeof KEYSPACE "15__:")

/* One that the session listens to. */
struct ear {
    struct ear *next;
    struct interest interest; /* of a __keyspace@0__ channel: in that counter */
    uint64_t hash;
    bool hears_all;
    size_t len;
    uint8_t name[];
};

/* By name. */
struct ear_set {
    struct ear **homes; /* a power of two */
    uint32_t count, cap;
};

struct ears {
    struct listener listener;
    struct failover_watch *failover; /* may be NULL */
    struct ear_set sets[2];          /* enum audience_kind */
    uint32_t all_count;              /* that hear all */
    size_t patterns_bytes, channels_bytes;
    struct buffer out; /* not taken yet */
    bool has_missed;
};

uint32_t ears_channels(const struct resp_session *s)
{
    return s->ears ? s->ears->sets[AUDIENCE_CHANNEL].count : 0;
}

uint32_t ears_patterns(const struct resp_session *s)
{
    return s->ears ? s->ears->sets[AUDIENCE_PATTERN].count : 0;
}

size_t ears_bytes(const struct ears *ears)
{
    return ears->channels_bytes + ears->patterns_bytes + ears->out.cap;
}

static struct bytes ear_name(const struct ear *e)
{
    return bytes_of(e->name, e->len);
}

/* Where the link to it is, or to be. The set has homes. */
static struct ear **ear_find(const struct ear_set *set, uint64_t hash, struct bytes name)
{
    struct ear **at = &set->homes[hash & (set->cap - 1)];
    while (*at && !((*at)->hash == hash && bytes_equal(ear_name(*at), name))) at = &(*at)->next;
    return at;
}

static enum err set_grow(struct ear_set *set)
{
    const uint32_t cap = set->cap > 0 ? 2 * set->cap : 4;
    struct ear **homes = mem_alloc_zero(cap, sizeof(struct ear *));
    if (!homes) return ERR_NOMEM;
    for (uint32_t i = 0; i < set->cap; i++) {
        while (set->homes[i]) {
            struct ear *one = set->homes[i];
            set->homes[i] = one->next;
            one->next = homes[one->hash & (cap - 1)];
            homes[one->hash & (cap - 1)] = one;
        }
    }
    mem_free(set->homes);
    set->homes = homes;
    set->cap = cap;
    return ERR_OK;
}

/* What is heard */

static void put_message(struct resp_session *s, const struct ear *pattern, struct bytes channel, struct bytes text)
{
    struct reply r = { .out = &s->ears->out, .version = s->reply.version };
    reply_push(&r, pattern ? 4 : 3);
    reply_bulk_text(&r, pattern ? "pmessage" : "message");
    if (pattern) reply_bulk(&r, ear_name(pattern));
    reply_bulk(&r, channel);
    reply_bulk(&r, text);
}

/* kind is KEYSPACE or KEYEVENT. Returns the length. */
static size_t prefix_write(const char *kind, uint32_t db, uint8_t ret_prefix[PREFIX_BYTES_MAX])
{
    size_t len = sizeof KEYSPACE - 1;
    memcpy(ret_prefix, kind, len);
    if (db >= 10) ret_prefix[len++] = '1';
    ret_prefix[len++] = (uint8_t)('0' + db % 10);
    memcpy(ret_prefix + len, "__:", sizeof "__:");
    return len + strlen("__:");
}

static void deliver(struct resp_session *s, struct bytes whole, struct bytes text)
{
    const struct ear_set *channels = &s->ears->sets[AUDIENCE_CHANNEL], *patterns = &s->ears->sets[AUDIENCE_PATTERN];
    if (channels->count > 0 && *ear_find(channels, command_hash(&s->context, whole), whole))
        put_message(s, NULL, whole, text);
    for (uint32_t i = 0; patterns->count > 0 && i < patterns->cap; i++) {
        for (const struct ear *one = patterns->homes[i]; one; one = one->next) {
            if (glob_match_exactly(ear_name(one), whole)) put_message(s, one, whole, text);
        }
    }
}

static void hear(struct resp_session *s, const char *kind, uint32_t db, struct bytes name, struct bytes text)
{
    uint8_t channel[PREFIX_BYTES_MAX + NAME_BYTES_MAX];
    const size_t prefix_len = prefix_write(kind, db, channel);
    memcpy(channel + prefix_len, name.ptr, name.len);
    deliver(s, bytes_of(channel, prefix_len + name.len), text);
}

static void on_told(void *context, const struct told *told)
{
    struct resp_session *s = context;
    const char *events[NOTIFY_EVENTS_MAX];
    const bool is_too_much = transaction_is_running(s) && s->ears->out.len > HELD_BYTES_MAX;
    if (told->kind == TELLING_LOST || is_too_much) s->ears->has_missed = true;
    if (told->kind != TELLING_CHANGE || is_too_much) return;
    const struct listed *counter = told->counter;
    const struct bytes name = bytes_of(counter->name, counter->name_len);
    if (!command_authorize_key(&s->context, name)) return;
    const uint32_t classes = atomic_load_explicit(status_notify_classes(s->service), memory_order_relaxed);
    const uint32_t count = notify_events(classes, told->events, counter->seen.exists, events);
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes event = bytes_of_text(events[i]);
        if (notify_is_told(classes, NOTIFY_KEYSPACE)) hear(s, KEYSPACE, counter->db, name, event);
        if (notify_is_told(classes, NOTIFY_KEYEVENT)) hear(s, KEYEVENT, counter->db, event, name);
    }
}

static void on_wake(void *context)
{
    struct resp_session *s = context;
    const struct ears *ears = s->ears;
    if (ears->out.len > 0 || ears->out.failed || ears->has_missed) blocked_wake(&s->context.blocked);
}

static void on_failover(void *context, const struct buffer *down, const struct buffer *message)
{
    struct resp_session *s = context;
    if (down->failed || message->failed) {
        s->ears->has_missed = true;
    } else {
        if (down->len > 0) deliver(s, bytes_of_text(FAILOVER_DOWN_CHANNEL), buffer_view(down));
        deliver(s, bytes_of_text(FAILOVER_CHANNEL), buffer_view(message));
    }
    on_wake(s);
}

void ears_take(struct resp_session *s)
{
    struct ears *ears = s->ears;
    if (transaction_is_running(s)) return; /* its reply is one array, with nothing of this in the middle */
    if (ears->out.failed) s->reply.out->failed = true;
    if (ears->out.len > 0) buffer_bytes(s->reply.out, buffer_view(&ears->out));
    buffer_release(&ears->out);
    if (ears->has_missed) s->close = true; /* as Redis does to who is too slow: a gap would not be seen */
}

/* Listening */

static enum err ears_open(struct resp_session *s)
{
    if (!s->ears) s->ears = mem_alloc_zero(1, sizeof *s->ears);
    if (!s->ears) return ERR_NOMEM;
    struct listener *l = &s->ears->listener;
    if (listener_is_on(l)) return ERR_OK;
    l->tell = on_told;
    l->wake = on_wake;
    l->context = s;
    return herald_listen(s->service->events, l, status_last_change(s->service));
}

/* Without --sentinel, a subscriber to "*" expects only keyspace notifications. */
static enum err watch_failover(struct resp_session *s, struct bytes name)
{
    const bool is_wanted = s->service->resp->failover.name || bytes_equal(name, bytes_of_text(FAILOVER_CHANNEL)) ||
                           bytes_equal(name, bytes_of_text(FAILOVER_DOWN_CHANNEL)) ||
                           bytes_equal(name, bytes_of_text("[-+]odown"));
    if (!is_wanted || s->ears->failover) return ERR_OK;
    return failover_watch_new(s->service, on_failover, s, &s->ears->failover);
}

/* Whether the channel is of this kind. If so, sets the database and the name that follows it. */
static bool channel_parse(struct bytes channel, const char *kind, struct interest *ret_interest)
{
    for (uint32_t db = 0; db < DATABASES; db++) {
        uint8_t prefix[PREFIX_BYTES_MAX];
        const size_t len = prefix_write(kind, db, prefix);
        if (channel.len <= len || memcmp(channel.ptr, prefix, len) != 0) continue;
        *ret_interest = (struct interest){ .name = bytes_of(channel.ptr + len, channel.len - len), .db = db };
        return true;
    }
    return false;
}

/* One more, or one less. */
static void ears_count(struct ears *ears, enum audience_kind kind, const struct ear *one, bool is_more)
{
    size_t *sum = kind == AUDIENCE_PATTERN ? &ears->patterns_bytes : &ears->channels_bytes;
    const size_t bytes = kind == AUDIENCE_PATTERN ? one->len : sizeof *one + one->len;
    ears->all_count += is_more ? one->hears_all : 0u - one->hears_all;
    *sum += is_more ? bytes : 0 - bytes;
    ears->listener.hears_all = ears->all_count > 0;
    ears->listener.weight = (uint32_t)(ears->patterns_bytes / 16); /* few are of the worst kind */
}

static void ear_free(struct resp_session *s, enum audience_kind kind, struct ear *one)
{
    if (one->interest.listener) herald_remove(s->service->events, &one->interest);
    audience_leave(s->service->resp->audience, kind, one->hash, ear_name(one));
    s->ears->sets[kind].count--;
    ears_count(s->ears, kind, one, false);
    mem_free(one);
}

static enum err ear_add(struct resp_session *s, enum audience_kind kind, struct bytes name)
{
    struct ear_set *set = &s->ears->sets[kind];
    const uint64_t hash = command_hash(&s->context, name);
    if (set->count == set->cap && set_grow(set) != ERR_OK) return ERR_NOMEM;
    if (*ear_find(set, hash, name)) return ERR_OK;
    const size_t size = sizeof(struct ear) + name.len;
    const bool is_too_much = kind == AUDIENCE_PATTERN ? s->ears->patterns_bytes + name.len > PATTERNS_BYTES_MAX
                                                      : s->ears->channels_bytes + size > CHANNELS_BYTES_MAX;
    if (is_too_much) return ERR_TOO_LONG;
    struct ear *one = mem_alloc(size);
    if (!one) return ERR_NOMEM;
    *one = (struct ear){ .hash = hash, .len = name.len };
    if (name.len > 0) memcpy(one->name, name.ptr, name.len);
    enum err err = audience_join(s->service->resp->audience, kind, hash, name);
    if (err != ERR_OK) {
        mem_free(one);
        return err;
    }
    one->hears_all = kind == AUDIENCE_PATTERN || channel_parse(name, KEYEVENT, &(struct interest){ 0 });
    set->count++;
    ears_count(s->ears, kind, one, true);
    if (kind == AUDIENCE_CHANNEL && channel_parse(ear_name(one), KEYSPACE, &one->interest)) {
        err = herald_add(s->service->events, &one->interest);
        if (err == ERR_OK) one->interest.listener = &s->ears->listener;
    }
    if (err != ERR_OK) {
        ear_free(s, kind, one);
        return err;
    }
    struct ear **home = &set->homes[hash & (set->cap - 1)];
    one->next = *home;
    *home = one;
    return ERR_OK;
}

/* As Redis does it, one for each channel. */
static void put_count(struct resp_session *s, const char *what, const struct bytes *name)
{
    reply_push(&s->reply, 3);
    reply_bulk_text(&s->reply, what);
    if (name)
        reply_bulk(&s->reply, *name);
    else
        reply_null(&s->reply);
    reply_integer(&s->reply, ears_channels(s) + ears_patterns(s));
}

static void listen(struct resp_session *s, const struct request *q, enum audience_kind kind, const char *what)
{
    for (uint32_t i = 1; i < q->argc; i++) {
        if (request_arg(q, i).len <= CHANNEL_BYTES_MAX) continue;
        reply_errorf(&s->reply, "ERR channel name is longer than %u bytes", CHANNEL_BYTES_MAX);
        return;
    }
    enum err err = ears_open(s);
    for (uint32_t i = 1; i < q->argc && err == ERR_OK; i++) {
        const struct bytes name = request_arg(q, i);
        err = watch_failover(s, name);
        if (err == ERR_OK) err = ear_add(s, kind, name);
        if (err == ERR_OK) put_count(s, what, &name);
    }
    if (err == ERR_TOO_LONG && kind == AUDIENCE_PATTERN)
        reply_errorf(&s->reply, "ERR subscribed patterns exceed the limit of %u bytes per connection",
                     PATTERNS_BYTES_MAX);
    else if (err == ERR_TOO_LONG)
        reply_errorf(&s->reply, "ERR subscribed channels exceed the limit of %u MiB per connection",
                     CHANNELS_BYTES_MAX >> 20);
    else if (err != ERR_OK)
        reply_errorf(&s->reply, "ERR %s", err_text(err));
}

static void ear_remove(struct resp_session *s, enum audience_kind kind, struct ear **at)
{
    struct ear *one = *at;
    *at = one->next;
    ear_free(s, kind, one);
}

static void unlisten_all(struct resp_session *s, enum audience_kind kind, const char *what)
{
    struct ear_set *set = &s->ears->sets[kind];
    for (uint32_t i = 0; i < set->cap; i++) {
        while (set->homes[i]) {
            uint8_t copy[CHANNEL_BYTES_MAX];
            const struct bytes name = bytes_of(copy, set->homes[i]->len);
            memcpy(copy, set->homes[i]->name, name.len);
            ear_remove(s, kind, &set->homes[i]);
            if (what) put_count(s, what, &name);
        }
    }
}

static void unlisten(struct resp_session *s, const struct request *q, enum audience_kind kind, const char *what)
{
    const uint32_t count = kind == AUDIENCE_CHANNEL ? ears_channels(s) : ears_patterns(s);
    if (q->argc == 1 && count == 0) put_count(s, what, NULL);
    if (q->argc == 1 && count > 0) unlisten_all(s, kind, what);
    for (uint32_t i = 1; i < q->argc; i++) {
        const struct bytes name = request_arg(q, i);
        struct ear **at = NULL;
        if (s->ears && s->ears->sets[kind].cap > 0)
            at = ear_find(&s->ears->sets[kind], command_hash(&s->context, name), name);
        if (at && *at) ear_remove(s, kind, at);
        put_count(s, what, &name);
    }
    if (s->ears && !ears_are_open(s)) herald_leave(s->service->events, &s->ears->listener);
}

void ears_close(struct resp_session *s)
{
    if (!s->ears) return;
    unlisten_all(s, AUDIENCE_CHANNEL, NULL);
    unlisten_all(s, AUDIENCE_PATTERN, NULL);
    herald_leave(s->service->events, &s->ears->listener);
}

void ears_release(struct resp_session *s)
{
    if (!s->ears) return;
    ears_close(s);
    failover_watch_free(s->ears->failover);
    mem_free(s->ears->sets[AUDIENCE_CHANNEL].homes);
    mem_free(s->ears->sets[AUDIENCE_PATTERN].homes);
    buffer_release(&s->ears->out);
    mem_free(s->ears);
    s->ears = NULL;
}

/* Commands */

void listen_subscribe(struct resp_session *s, const struct request *q)
{
    listen(s, q, AUDIENCE_CHANNEL, "subscribe");
}

void listen_psubscribe(struct resp_session *s, const struct request *q)
{
    listen(s, q, AUDIENCE_PATTERN, "psubscribe");
}

void listen_unsubscribe(struct resp_session *s, const struct request *q)
{
    unlisten(s, q, AUDIENCE_CHANNEL, "unsubscribe");
}

void listen_punsubscribe(struct resp_session *s, const struct request *q)
{
    unlisten(s, q, AUDIENCE_PATTERN, "punsubscribe");
}

void listen_publish(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_error(&s->reply, "ERR PUBLISH is not supported: channels carry only keyspace notifications");
}

static void put_channel(void *context, struct bytes channel)
{
    sieve_put(context, channel);
}

static bool channels_slice(struct resp_session *s)
{
    struct chore *c = &s->chore;
    bool goes_on = true;
    c->sieve.steps = 0;
    while (goes_on && !sieve_is_tired(&c->sieve)) {
        goes_on = audience_visit(s->service->resp->audience, &c->home, put_channel, &c->sieve);
        sieve_shake(&c->sieve);
    }
    if (goes_on && !sieve_has_failed(&c->sieve)) return false;
    sieve_reply(&c->sieve, s);
    return true;
}

static void reply_bad_child(struct resp_session *s, const struct request *q)
{
    const struct bytes child = request_arg(q, 1);
    reply_errorf(&s->reply, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
                 reply_shown(child, 128), (const char *)child.ptr);
}

void pubsub_channels(struct resp_session *s, const struct request *q)
{
    if (q->argc > 3) {
        reply_bad_child(s, q);
        return;
    }
    if (chore_look_for(s, q->argc == 3 ? request_arg(q, 2) : bytes_of_text("*"))) chore_begin(s, channels_slice);
}

void pubsub_numsub(struct resp_session *s, const struct request *q)
{
    reply_array(&s->reply, 2 * ((uint64_t)q->argc - 2));
    for (uint32_t i = 2; i < q->argc; i++) {
        const struct bytes name = request_arg(q, i);
        const uint64_t hash = command_hash(&s->context, name);
        reply_bulk(&s->reply, name);
        reply_integer(&s->reply, (int64_t)audience_of(s->service->resp->audience, AUDIENCE_CHANNEL, hash, name));
    }
}

void pubsub_numpat(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_integer(&s->reply, (int64_t)audience_size(s->service->resp->audience, AUDIENCE_PATTERN));
}
