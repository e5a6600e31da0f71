/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/pubsub/subscriptions.h"

#include "base/alloc.h"
#include "command/dispatcher.h"
#include "command/glob.h"
#include "resp/pubsub/notify.h"
#include "resp/shared.h"
#include "resp/transaction.h"

#define CHANNEL_BYTES_MAX 4096u        /* enough for the channel of any key */
#define PENDING_BYTES_MAX (8u << 20)   /* messages buffered during a transaction */
#define PATTERNS_BYTES_MAX (16u << 10) /* per connection; worst-case patterns cost about 20 ms per change */
#define CHANNELS_BYTES_MAX (32u << 20) /* per connection, including per-channel overhead */
#define KEYSPACE "__keyspace@"
#define KEYEVENT "__keyevent@"
#define PREFIX_BYTES_MAX (sizeof KEYSPACE "15__:")

/* One channel or pattern. */
struct subscription {
    struct subscription *next;
    struct interest interest; /* the key of a __keyspace@0__ channel, or the prefix of such a pattern's keys */
    uint64_t hash;
    bool matches_all;
    size_t len;
    uint8_t name[];
};

/* A hash table by name. */
struct subscription_set {
    struct subscription **buckets; /* the capacity is a power of two */
    uint32_t count, cap;
};

struct subscriptions {
    struct listener listener;
    struct failover_watch *failover; /* may be NULL */
    struct subscription_set sets[2]; /* indexed by enum subscription_kind */
    uint32_t all_count;              /* subscriptions with matches_all */
    struct interest all;             /* the empty prefix, while there are any */
    size_t patterns_bytes, channels_bytes;
    struct buffer out; /* pending messages */
    bool has_missed;
};

uint32_t session_channel_count(const struct resp_session *s)
{
    return s->subscriptions ? s->subscriptions->sets[SUBSCRIPTION_CHANNEL].count : 0;
}

uint32_t session_pattern_count(const struct resp_session *s)
{
    return s->subscriptions ? s->subscriptions->sets[SUBSCRIPTION_PATTERN].count : 0;
}

size_t subscriptions_bytes(const struct subscriptions *subscriptions)
{
    return subscriptions->channels_bytes + subscriptions->patterns_bytes + subscriptions->out.cap;
}

static struct bytes subscription_name(const struct subscription *e)
{
    return bytes_of(e->name, e->len);
}

/* Returns the link to the subscription, or the NULL link at which to insert it. The set must have buckets. */
static struct subscription **subscription_find(const struct subscription_set *set, uint64_t hash, struct bytes name)
{
    struct subscription **at = &set->buckets[hash & (set->cap - 1)];
    while (*at && !((*at)->hash == hash && bytes_equal(subscription_name(*at), name))) at = &(*at)->next;
    return at;
}

static enum err set_grow(struct subscription_set *set)
{
    const uint32_t cap = set->cap > 0 ? 2 * set->cap : 4;
    struct subscription **buckets = mem_alloc_zero(cap, sizeof(struct subscription *));
    if (!buckets) return ERR_NOMEM;
    for (uint32_t i = 0; i < set->cap; i++) {
        while (set->buckets[i]) {
            struct subscription *one = set->buckets[i];
            set->buckets[i] = one->next;
            one->next = buckets[one->hash & (cap - 1)];
            buckets[one->hash & (cap - 1)] = one;
        }
    }
    mem_free(set->buckets);
    set->buckets = buckets;
    set->cap = cap;
    return ERR_OK;
}

/* Delivery */

static void put_message(struct resp_session *s, const struct subscription *pattern, struct bytes channel,
                        struct bytes text)
{
    struct reply r = { .out = &s->subscriptions->out, .version = s->reply.version };
    reply_push(&r, pattern ? 4 : 3);
    reply_bulk_text(&r, pattern ? "pmessage" : "message");
    if (pattern) reply_bulk(&r, subscription_name(pattern));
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

static void deliver(struct resp_session *s, struct bytes channel, struct bytes text)
{
    const struct subscription_set *channels = &s->subscriptions->sets[SUBSCRIPTION_CHANNEL],
                                  *patterns = &s->subscriptions->sets[SUBSCRIPTION_PATTERN];
    if (channels->count > 0 && *subscription_find(channels, command_hash(&s->context, channel), channel))
        put_message(s, NULL, channel, text);
    for (uint32_t i = 0; patterns->count > 0 && i < patterns->cap; i++) {
        for (const struct subscription *one = patterns->buckets[i]; one; one = one->next) {
            if (glob_match_exactly(subscription_name(one), channel)) put_message(s, one, channel, text);
        }
    }
}

static void deliver_event(struct resp_session *s, const char *kind, uint32_t db, struct bytes name, struct bytes text)
{
    uint8_t channel[PREFIX_BYTES_MAX + NAME_BYTES_MAX];
    const size_t prefix_len = prefix_write(kind, db, channel);
    memcpy(channel + prefix_len, name.ptr, name.len);
    deliver(s, bytes_of(channel, prefix_len + name.len), text);
}

static void on_notification(void *context, const struct notification *notification)
{
    struct resp_session *s = context;
    const char *events[NOTIFY_EVENTS_MAX];
    const bool is_over_limit = transaction_is_running(s) && s->subscriptions->out.len > PENDING_BYTES_MAX;
    if (notification->kind == NOTIFICATION_LOST || is_over_limit) s->subscriptions->has_missed = true;
    if (notification->kind != NOTIFICATION_CHANGE || is_over_limit) return;
    const struct listed *counter = notification->counter;
    const struct bytes name = bytes_of(counter->name, counter->name_len);
    if (!command_authorize_key(&s->context, name)) return;
    const uint32_t classes = atomic_load_explicit(&keyspace_feed(s->service->keyspace)->classes, memory_order_relaxed);
    const uint32_t count = notify_events(classes, notification->events, counter->reading.exists, events);
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes event = bytes_of_text(events[i]);
        if (notify_is_enabled(classes, NOTIFY_KEYSPACE)) deliver_event(s, KEYSPACE, counter->db, name, event);
        if (notify_is_enabled(classes, NOTIFY_KEYEVENT)) deliver_event(s, KEYEVENT, counter->db, event, name);
    }
}

static void on_wake(void *context)
{
    struct resp_session *s = context;
    const struct subscriptions *subs = s->subscriptions;
    if (subs->out.len > 0 || subs->out.failed || subs->has_missed) blocked_wake(&s->context.blocked);
}

static void on_failover(void *context, const struct buffer *down, const struct buffer *message)
{
    struct resp_session *s = context;
    if (down->failed || message->failed) {
        s->subscriptions->has_missed = true;
    } else {
        if (down->len > 0) deliver(s, bytes_of_text(FAILOVER_DOWN_CHANNEL), buffer_view(down));
        deliver(s, bytes_of_text(FAILOVER_CHANNEL), buffer_view(message));
    }
    on_wake(s);
}

void subscriptions_flush(struct resp_session *s)
{
    struct subscriptions *subs = s->subscriptions;
    if (transaction_is_running(s)) return; /* messages must not land inside EXEC's array */
    if (subs->out.failed) s->reply.out->failed = true;
    if (subs->out.len > 0) {
        command_depend_on(&s->context, 0); /* a notification may be about an unsynced entry */
        buffer_bytes(s->reply.out, buffer_view(&subs->out));
    }
    buffer_release(&subs->out);
    if (subs->has_missed) s->close = true; /* as Redis does to a slow subscriber, which could not detect a gap */
}

/* Subscribing */

static enum err subscriptions_open(struct resp_session *s)
{
    if (!s->subscriptions) s->subscriptions = mem_alloc_zero(1, sizeof *s->subscriptions);
    if (!s->subscriptions) return ERR_NOMEM;
    struct listener *l = &s->subscriptions->listener;
    if (l->is_listening) return ERR_OK;
    l->notify = on_notification;
    l->wake = on_wake;
    l->context = s;
    return dispatcher_listen(s->service->events, l, feed_last(keyspace_feed(s->service->keyspace)));
}

/* Without --sentinel, a subscriber to "*" expects only keyspace notifications. */
static enum err watch_failover(struct resp_session *s, struct bytes name)
{
    const bool is_wanted = s->service->resp->failover.name || bytes_equal(name, bytes_of_text(FAILOVER_CHANNEL)) ||
                           bytes_equal(name, bytes_of_text(FAILOVER_DOWN_CHANNEL)) ||
                           bytes_equal(name, bytes_of_text("[-+]odown"));
    if (!is_wanted || s->subscriptions->failover) return ERR_OK;
    return failover_watch_new(s->service, on_failover, s, &s->subscriptions->failover);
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

/* Updates the totals for an added or removed subscription. */
static void subscriptions_account(struct subscriptions *subs, enum subscription_kind kind,
                                  const struct subscription *one, bool is_added)
{
    size_t *sum = kind == SUBSCRIPTION_PATTERN ? &subs->patterns_bytes : &subs->channels_bytes;
    const size_t bytes = kind == SUBSCRIPTION_PATTERN ? one->len : sizeof *one + one->len;
    *sum += is_added ? bytes : 0 - bytes;
    subs->listener.cost_us = (uint32_t)(subs->patterns_bytes / 16); /* few patterns are worst-case */
}

/* Tells the dispatcher which keys can cause a message for this subscription. */
static enum err subscription_register(struct resp_session *s, enum subscription_kind kind, struct subscription *one)
{
    struct subscriptions *subs = s->subscriptions;
    const bool is_pattern = kind == SUBSCRIPTION_PATTERN;
    const struct bytes name = subscription_name(one);
    struct interest *interest = &one->interest;
    if (channel_parse(is_pattern ? glob_prefix(name) : name, KEYSPACE, interest)) {
        interest->is_prefix = is_pattern;
        if (is_pattern) interest->name.len = lesser(interest->name.len, NAME_BYTES_MAX);
        interest->listener = &subs->listener;
        const enum err err = dispatcher_add_interest(s->service->events, interest);
        if (err != ERR_OK) interest->listener = NULL;
        return err;
    }
    if (!is_pattern && !channel_parse(name, KEYEVENT, &(struct interest){ 0 })) return ERR_OK;
    if (subs->all_count == 0) {
        subs->all = (struct interest){ bytes_of_text(""), &subs->listener, .is_prefix = true };
        const enum err err = dispatcher_add_interest(s->service->events, &subs->all);
        if (err != ERR_OK) return err;
    }
    subs->all_count++;
    one->matches_all = true;
    return ERR_OK;
}

static void subscription_free(struct resp_session *s, enum subscription_kind kind, struct subscription *one)
{
    if (one->interest.listener) dispatcher_remove_interest(s->service->events, &one->interest);
    if (one->matches_all && --s->subscriptions->all_count == 0)
        dispatcher_remove_interest(s->service->events, &s->subscriptions->all);
    subscriber_counts_remove(s->service->resp->subscriber_counts, kind, one->hash, subscription_name(one));
    s->subscriptions->sets[kind].count--;
    subscriptions_account(s->subscriptions, kind, one, false);
    mem_free(one);
}

static enum err subscription_add(struct resp_session *s, enum subscription_kind kind, struct bytes name)
{
    struct subscription_set *set = &s->subscriptions->sets[kind];
    const uint64_t hash = command_hash(&s->context, name);
    if (set->count == set->cap && set_grow(set) != ERR_OK) return ERR_NOMEM;
    if (*subscription_find(set, hash, name)) return ERR_OK;
    const size_t size = sizeof(struct subscription) + name.len;
    const bool is_over_limit = kind == SUBSCRIPTION_PATTERN
                                   ? s->subscriptions->patterns_bytes + name.len > PATTERNS_BYTES_MAX
                                   : s->subscriptions->channels_bytes + size > CHANNELS_BYTES_MAX;
    if (is_over_limit) return ERR_TOO_LONG;
    struct subscription *one = mem_alloc(size);
    if (!one) return ERR_NOMEM;
    *one = (struct subscription){ .hash = hash, .len = name.len };
    if (name.len > 0) memcpy(one->name, name.ptr, name.len);
    enum err err = subscriber_counts_add(s->service->resp->subscriber_counts, kind, hash, name);
    if (err != ERR_OK) {
        mem_free(one);
        return err;
    }
    set->count++;
    subscriptions_account(s->subscriptions, kind, one, true);
    err = subscription_register(s, kind, one);
    if (err != ERR_OK) {
        subscription_free(s, kind, one);
        return err;
    }
    struct subscription **bucket = &set->buckets[hash & (set->cap - 1)];
    one->next = *bucket;
    *bucket = one;
    return ERR_OK;
}

/* One confirmation per channel, as in Redis. */
static void put_count(struct resp_session *s, const char *kind_name, const struct bytes *name)
{
    reply_push(&s->reply, 3);
    reply_bulk_text(&s->reply, kind_name);
    if (name)
        reply_bulk(&s->reply, *name);
    else
        reply_null(&s->reply);
    reply_integer(&s->reply, session_channel_count(s) + session_pattern_count(s));
}

static void subscribe(struct resp_session *s, const struct request *q, enum subscription_kind kind,
                      const char *kind_name)
{
    for (uint32_t i = 1; i < q->argc; i++) {
        if (request_arg(q, i).len <= CHANNEL_BYTES_MAX) continue;
        reply_errorf(&s->reply, "ERR channel name is longer than %u bytes", CHANNEL_BYTES_MAX);
        return;
    }
    enum err err = subscriptions_open(s);
    for (uint32_t i = 1; i < q->argc && err == ERR_OK; i++) {
        const struct bytes name = request_arg(q, i);
        err = watch_failover(s, name);
        if (err == ERR_OK) err = subscription_add(s, kind, name);
        if (err == ERR_OK) put_count(s, kind_name, &name);
    }
    if (err == ERR_TOO_LONG && kind == SUBSCRIPTION_PATTERN)
        reply_errorf(&s->reply, "ERR subscribed patterns exceed the limit of %u bytes per connection",
                     PATTERNS_BYTES_MAX);
    else if (err == ERR_TOO_LONG)
        reply_errorf(&s->reply, "ERR subscribed channels exceed the limit of %u MiB per connection",
                     CHANNELS_BYTES_MAX >> 20);
    else if (err != ERR_OK)
        reply_errorf(&s->reply, "ERR %s", err_text(err));
}

static void subscription_remove(struct resp_session *s, enum subscription_kind kind, struct subscription **at)
{
    struct subscription *one = *at;
    *at = one->next;
    subscription_free(s, kind, one);
}

static void unsubscribe_all(struct resp_session *s, enum subscription_kind kind, const char *kind_name)
{
    struct subscription_set *set = &s->subscriptions->sets[kind];
    for (uint32_t i = 0; i < set->cap; i++) {
        while (set->buckets[i]) {
            uint8_t copy[CHANNEL_BYTES_MAX];
            const struct bytes name = bytes_of(copy, set->buckets[i]->len);
            memcpy(copy, set->buckets[i]->name, name.len);
            subscription_remove(s, kind, &set->buckets[i]);
            if (kind_name) put_count(s, kind_name, &name);
        }
    }
}

static void unsubscribe(struct resp_session *s, const struct request *q, enum subscription_kind kind,
                        const char *kind_name)
{
    const uint32_t count = kind == SUBSCRIPTION_CHANNEL ? session_channel_count(s) : session_pattern_count(s);
    if (q->argc == 1 && count == 0) put_count(s, kind_name, NULL);
    if (q->argc == 1 && count > 0) unsubscribe_all(s, kind, kind_name);
    for (uint32_t i = 1; i < q->argc; i++) {
        const struct bytes name = request_arg(q, i);
        struct subscription **at = NULL;
        if (s->subscriptions && s->subscriptions->sets[kind].cap > 0)
            at = subscription_find(&s->subscriptions->sets[kind], command_hash(&s->context, name), name);
        if (at && *at) subscription_remove(s, kind, at);
        put_count(s, kind_name, &name);
    }
    if (s->subscriptions && !session_is_subscribed(s)) dispatcher_unlisten(&s->subscriptions->listener);
}

void subscriptions_clear(struct resp_session *s)
{
    if (!s->subscriptions) return;
    unsubscribe_all(s, SUBSCRIPTION_CHANNEL, NULL);
    unsubscribe_all(s, SUBSCRIPTION_PATTERN, NULL);
    dispatcher_unlisten(&s->subscriptions->listener);
}

void subscriptions_release(struct resp_session *s)
{
    if (!s->subscriptions) return;
    subscriptions_clear(s);
    failover_watch_free(s->subscriptions->failover);
    mem_free(s->subscriptions->sets[SUBSCRIPTION_CHANNEL].buckets);
    mem_free(s->subscriptions->sets[SUBSCRIPTION_PATTERN].buckets);
    buffer_release(&s->subscriptions->out);
    mem_free(s->subscriptions);
    s->subscriptions = NULL;
}

/* Commands */

void pubsub_subscribe(struct resp_session *s, const struct request *q)
{
    subscribe(s, q, SUBSCRIPTION_CHANNEL, "subscribe");
}

void pubsub_psubscribe(struct resp_session *s, const struct request *q)
{
    subscribe(s, q, SUBSCRIPTION_PATTERN, "psubscribe");
}

void pubsub_unsubscribe(struct resp_session *s, const struct request *q)
{
    unsubscribe(s, q, SUBSCRIPTION_CHANNEL, "unsubscribe");
}

void pubsub_punsubscribe(struct resp_session *s, const struct request *q)
{
    unsubscribe(s, q, SUBSCRIPTION_PATTERN, "punsubscribe");
}

void pubsub_publish(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_error(&s->reply, "ERR PUBLISH is not supported: channels carry only keyspace notifications");
}

static void put_channel(void *context, struct bytes channel)
{
    glob_filter_enqueue(context, channel);
}

static bool channels_slice(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    bool has_more = true;
    c->filter.steps = 0;
    while (has_more && !glob_filter_must_yield(&c->filter)) {
        has_more = subscriber_counts_visit(s->service->resp->subscriber_counts, &c->bucket, put_channel, &c->filter);
        glob_filter_match_queued(&c->filter);
    }
    if (has_more && !glob_filter_has_failed(&c->filter)) return false;
    glob_filter_reply(&c->filter, s);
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
    if (incremental_set_pattern(s, q->argc == 3 ? request_arg(q, 2) : bytes_of_text("*")))
        incremental_begin(s, channels_slice);
}

void pubsub_numsub(struct resp_session *s, const struct request *q)
{
    reply_array(&s->reply, 2 * ((uint64_t)q->argc - 2));
    for (uint32_t i = 2; i < q->argc; i++) {
        const struct bytes name = request_arg(q, i);
        const uint64_t hash = command_hash(&s->context, name);
        reply_bulk(&s->reply, name);
        reply_integer(&s->reply, (int64_t)subscriber_counts_get(s->service->resp->subscriber_counts,
                                                                SUBSCRIPTION_CHANNEL, hash, name));
    }
}

void pubsub_numpat(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_integer(&s->reply,
                  (int64_t)subscriber_counts_size(s->service->resp->subscriber_counts, SUBSCRIPTION_PATTERN));
}
