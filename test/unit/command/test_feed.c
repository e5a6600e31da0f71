/* SPDX-License-Identifier: Apache-2.0 */
/* The change feed, and the dispatchers that read it. Also run this under ThreadSanitizer. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "command/dispatcher.h"
#include "keyspace/change.h"

#include <pthread.h>
#include <stdio.h>

#define T0 UINT64_C(1700000000000)

static struct fixture fixture_with_feed(void)
{
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    keyspace_set_clock(f.keyspace, T0 * 1000);
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    return f;
}

/* The records after *after, as "name events", separated by spaces. */
static const char *recorded(struct fixture *f, uint64_t *after)
{
    static char text[4096];
    static const char *const names[] = { "new", "set", "incrby", "expire", "persist", "del", "expired" };
    struct feed_record records[16];
    uint32_t count;
    size_t len = 0;
    text[0] = '\0';
    assert_ok(feed_read(keyspace_feed(f->keyspace), *after, 16, records, &count));
    for (uint32_t i = 0; i < count; i++) {
        struct listed one;
        assert_true(keyspace_read_feed_key(f->keyspace, &records[i], &one));
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%.*s", i > 0 ? " " : "", (int)one.name_len, one.name);
        for (uint32_t bit = 0; bit < 7; bit++) {
            if (records[i].events & 1u << bit)
                len += (size_t)snprintf(text + len, sizeof text - len, " %s", names[bit]);
        }
    }
    *after += count;
    return text;
}

static void change(struct fixture *f, const char *name, struct change request)
{
    const struct bytes bytes = bytes_of_text(name);
    struct changed changed;
    assert_ok(keyspace_change(f->keyspace, hash_of(f, bytes), bytes, &request, &changed));
    assert_true(changed.done);
}

/* --- Recording --- */

static void test_records_are_read_in_order_until_overwritten(void **state)
{
    (void)state;
    struct feed feed = { 0 };
    struct feed_record got[4];
    uint32_t count;
    assert_false(feed_is_on(&feed));
    assert_ok(feed_start(&feed));
    assert_ok(feed_start(&feed));
    assert_ok(feed_read(&feed, 0, 4, got, &count));
    assert_int_equal(count, 0);
    assert_err(feed_read(&feed, 1, 4, got, &count), ERR_STALE); /* a position in the future */
    for (uint32_t i = 1; i <= 5; i++) feed_note(&feed, &(struct feed_record){ .cell = i });
    assert_ok(feed_read(&feed, 0, 4, got, &count));
    assert_int_equal(count, 4);
    assert_int_equal(got[3].cell, 4);
    assert_ok(feed_read(&feed, 4, 4, got, &count));
    assert_int_equal(count, 1);
    assert_int_equal(got[0].cell, 5);
    for (uint32_t i = 6; i <= FEED_RECORDS + 2; i++) feed_note(&feed, &(struct feed_record){ .cell = i });
    assert_err(feed_read(&feed, 1, 4, got, &count), ERR_STALE);
    assert_ok(feed_read(&feed, 2, 4, got, &count));
    assert_int_equal(got[0].cell, 3);
    feed_release(&feed);
}

static void test_nothing_is_recorded_before_the_first_listener(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    add(&f, "a", 1);
    commit_all(&f);
    merge(&f, 2, "a", 1, 5);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), 0);
    fixture_release(&f);
}

static void test_local_changes_are_recorded_once_per_durable_commit(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct commit c;
    uint64_t after = 0;
    for (int i = 0; i < 1000; i++) add(&f, "a", 1);
    assert_string_equal(recorded(&f, &after), "");
    assert_ok(commit_take(&f, &c));
    add(&f, "a", 1);
    assert_string_equal(recorded(&f, &after), "");
    commit_publish(&f, &c);
    assert_string_equal(recorded(&f, &after), "a new incrby");
    add(&f, "a", 1);
    commit_all(&f);
    assert_string_equal(recorded(&f, &after), "a incrby");
    fixture_release(&f);
}

static void test_each_command_has_its_event(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    uint64_t after = 0;
    const struct change set = { .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_PERSIST },
                        del = { .kind = CHANGE_DELETE }, drain = { .kind = CHANGE_DRAIN },
                        persist = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST },
                        expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = T0 + 5000 },
                        late = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = T0 - 1 },
                        set_with_ttl = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = T0 + 5000 },
                        set_keep_ttl = { .kind = CHANGE_SET, .amount = 7, .ttl = TTL_CHANGE_KEEP },
                        add_with_ttl = { .kind = CHANGE_ADD,
                                         .amount = 1,
                                         .lower = 0,
                                         .upper = 9,
                                         .ttl = TTL_CHANGE_AT,
                                         .at_ms = T0 + 9000 };
    const struct {
        const struct change *change;
        const char *events;
    } steps[] = {
        { &set, "a new set" },      { &expire, "a expire" },
        { &persist, "a persist" },  { &set_with_ttl, "a set expire" },
        { &set_keep_ttl, "a set" }, { &add_with_ttl, "a incrby expire" },
        { &del, "a del" },          { &set, "a new set" },
        { &late, "a del" },         { &add_with_ttl, "a new incrby expire" },
        { &drain, "a incrby" },
    };
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        change(&f, "a", *steps[i].change);
        commit_all(&f);
        assert_string_equal(recorded(&f, &after), steps[i].events);
    }
    fixture_release(&f);
}

static void test_merges_are_recorded_only_if_they_change_the_key(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    uint64_t after = 0;
    merge(&f, 2, "a", 5, 3);
    assert_string_equal(recorded(&f, &after), "a new incrby");
    merge(&f, 3, "a", 1, 4);
    assert_string_equal(recorded(&f, &after), "a incrby");
    merge(&f, 2, "a", 5, 3); /* a duplicate */
    merge(&f, 2, "a", 4, 2); /* a stale entry */
    merge(&f, 3, "a", 2, 4); /* the same value with a new seq */
    assert_string_equal(recorded(&f, &after), "");
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    x->assigned = (struct assignment){ .timestamp = { T0 * 1000, 2 } };
    x->baselines.items = mem_alloc(sizeof *x->baselines.items);
    assert_non_null(x->baselines.items);
    x->baselines.items[0] = (struct replica_baseline){ .replica = 3, .baseline = { 2, 4 } };
    x->baselines.count = 1;
    x->self_baseline = (struct baseline){ 6, 3 };
    assert_ok(try_merge(&f, 2, "a", 6, 3, x));
    assert_false(get(&f, "a").exists);
    assert_string_equal(recorded(&f, &after), "a del");
    fixture_release(&f);
}

static void test_lazy_and_active_expiry_are_recorded_once(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    uint64_t after = 0;
    change(&f, "read", (struct change){ .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = T0 + 10 });
    change(&f, "left", (struct change){ .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = T0 + 20 });
    commit_all(&f);
    (void)recorded(&f, &after);
    keyspace_set_clock(f.keyspace, (T0 + 10) * 1000);
    assert_false(get(&f, "read").exists);
    assert_false(get(&f, "read").exists);
    assert_string_equal(recorded(&f, &after), "read expired");
    keyspace_set_clock(f.keyspace, (T0 + 20) * 1000);
    assert_false(keyspace_expire(f.keyspace, 10));
    assert_false(get(&f, "left").exists);
    assert_string_equal(recorded(&f, &after), "left expired");
    add(&f, "left", 1); /* starts a new TTL period */
    commit_all(&f);
    assert_string_equal(recorded(&f, &after), "left new incrby");
    fixture_release(&f);
}

/* --- Dispatchers --- */

struct subscriber {
    struct listener listener;
    struct interest interests[3];
    char received[4096];
    size_t len;
    uint64_t number;
    uint32_t woken;
    struct dispatcher *dispatcher;
    struct subscriber *stops; /* removed when this one is woken */
};

static void subscriber_notify(void *context, const struct notification *notification)
{
    struct subscriber *h = context;
    static const char *const kinds[] = { "begin", "lost", "", "alive" };
    char *at = h->received + h->len;
    const size_t room = sizeof h->received - h->len;
    const char *blank = h->len > 0 ? " " : "";
    int len;
    if (room < 64) return; /* no test checks that much */
    if (notification->kind == NOTIFICATION_CHANGE)
        len = snprintf(at, room, "%s%.*s=%d", blank, (int)notification->counter->name_len, notification->counter->name,
                       (int)notification->counter->reading.value);
    else
        len = snprintf(at, room, "%s%s", blank, kinds[notification->kind]);
    h->len += (size_t)len;
    if (notification->kind != NOTIFICATION_KEEPALIVE) h->number = notification->number;
}

static void subscriber_stop(struct subscriber *h)
{
    for (size_t i = 0; i < 3; i++) {
        if (h->interests[i].listener) dispatcher_remove_interest(h->dispatcher, &h->interests[i]);
        h->interests[i].listener = NULL;
    }
    dispatcher_unlisten(&h->listener);
}

static void subscriber_wake(void *context)
{
    struct subscriber *h = context;
    h->woken++;
    if (h->stops) subscriber_stop(h->stops);
}

static void subscriber_add(struct subscriber *h, const char *name, bool is_prefix)
{
    struct interest *i = h->interests;
    while (i->listener) i++;
    *i = (struct interest){ .name = bytes_of_text(name), .listener = &h->listener, .is_prefix = is_prefix };
    assert_ok(dispatcher_add_interest(h->dispatcher, i));
}

static void subscriber_listen(struct subscriber *h, struct dispatcher *dispatcher, uint64_t after)
{
    *h = (struct subscriber){ .dispatcher = dispatcher };
    h->listener = (struct listener){ .notify = subscriber_notify, .wake = subscriber_wake, .context = h };
    assert_ok(dispatcher_listen(dispatcher, &h->listener, after));
}

/* Subscribes to one key, or to all if name is NULL. */
static void subscriber_start(struct subscriber *h, struct dispatcher *dispatcher, const char *name, uint64_t after)
{
    subscriber_listen(h, dispatcher, after);
    subscriber_add(h, name ? name : "", !name);
}

static const char *received(struct subscriber *h)
{
    static char text[sizeof h->received];
    memcpy(text, h->received, h->len);
    text[h->len] = '\0';
    h->len = 0;
    return text;
}

static struct dispatcher *dispatcher_make(struct fixture *f, bool is_latest)
{
    const struct dispatcher_options options = { .keyspace = f->keyspace,
                                                .period_ms = is_latest ? 50 : 0,
                                                .keepalive_ms = is_latest ? 15000 : 0,
                                                .is_latest = is_latest };
    struct dispatcher *h = NULL;
    assert_ok(dispatcher_new(&options, &h));
    return h;
}

static void count_to(struct fixture *f, const char *name, int times)
{
    for (int i = 0; i < times; i++) {
        add(f, name, 1);
        commit_all(f);
    }
}

static void test_latest_value_is_delivered_once_per_period(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    struct dispatcher *h = dispatcher_make(&f, true);
    struct subscriber one, all;
    assert_int_equal(dispatcher_due_ms(h), DISPATCHER_NEVER);
    subscriber_start(&one, h, "a", LISTEN_FROM_NOW);
    subscriber_start(&all, h, NULL, LISTEN_FROM_NOW);
    dispatcher_deliver(h, 1000);
    dispatcher_wake(h);
    assert_string_equal(received(&one), "begin");
    assert_string_equal(received(&all), "begin");
    assert_true(dispatcher_is_idle(h));
    count_to(&f, "a", 3);
    count_to(&f, "b", 2);
    count_to(&f, "a", 1);
    assert_false(dispatcher_is_idle(h));
    assert_int_equal(dispatcher_due_ms(h), 1050);
    dispatcher_deliver(h, 1049);
    dispatcher_wake(h);
    assert_string_equal(received(&one), "");
    dispatcher_deliver(h, 1050);
    dispatcher_wake(h);
    assert_string_equal(received(&one), "a=4");
    assert_string_equal(received(&all), "b=2 a=4");
    assert_int_equal(all.woken, 2);
    assert_true(dispatcher_is_idle(h));
    assert_int_equal(dispatcher_due_ms(h), 16000);
    dispatcher_deliver(h, 16000);
    dispatcher_wake(h);
    assert_string_equal(received(&one), "alive");
    subscriber_stop(&one);
    subscriber_stop(&all);
    subscriber_stop(&all);
    assert_int_equal(dispatcher_due_ms(h), DISPATCHER_NEVER);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_every_change_is_delivered_in_order_without_coalescing(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, false);
    struct subscriber all;
    count_to(&f, "before", 1);
    subscriber_start(&all, h, NULL, feed_last(keyspace_feed(f.keyspace)));
    count_to(&f, "a", 2);
    count_to(&f, "b", 1);
    count_to(&f, "a", 1);
    dispatcher_deliver(h, 0);
    dispatcher_wake(h);
    assert_string_equal(received(&all), "a=3 a=3 b=1 a=3"); /* the value is read at delivery */
    subscriber_stop(&all);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_resumed_listener_gets_the_changes_since_its_position(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, true);
    struct subscriber steady, resumed;
    subscriber_start(&steady, h, NULL, LISTEN_FROM_NOW);
    subscriber_start(&resumed, h, NULL, LISTEN_FROM_NOW);
    count_to(&f, "a", 1);
    count_to(&f, "b", 1);
    dispatcher_deliver(h, 100);
    dispatcher_wake(h);
    assert_string_equal(received(&resumed), "begin"); /* covers all changes so far */
    subscriber_stop(&resumed);
    const uint64_t number = resumed.number;
    count_to(&f, "a", 1);
    dispatcher_deliver(h, 200);
    dispatcher_wake(h);
    count_to(&f, "c", 1);
    dispatcher_deliver(h, 300);
    dispatcher_wake(h);
    (void)received(&steady);
    subscriber_start(&resumed, h, NULL, number);
    dispatcher_deliver(h, 400);
    dispatcher_wake(h);
    assert_string_equal(received(&resumed), "a=2 c=1");
    assert_string_equal(received(&steady), ""); /* it has received those already */
    subscriber_stop(&resumed);
    subscriber_start(&resumed, h, NULL, resumed.number);
    dispatcher_deliver(h, 500);
    dispatcher_wake(h);
    assert_string_equal(received(&resumed), "");
    subscriber_stop(&resumed);
    subscriber_start(&resumed, h, NULL, resumed.number + 100); /* an unknown position */
    dispatcher_deliver(h, 600);
    dispatcher_wake(h);
    assert_string_equal(received(&resumed), "lost");
    subscriber_stop(&resumed);
    subscriber_stop(&steady);
    dispatcher_free(h);
    fixture_release(&f);
}

static void deliver(struct dispatcher *h)
{
    dispatcher_deliver(h, 0);
    dispatcher_wake(h);
}

static void test_overlapping_prefixes_and_names_notify_once(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, false);
    struct subscriber wide, narrow, named;
    subscriber_start(&wide, h, "a:1", 0);
    subscriber_add(&wide, "a:", true);
    subscriber_add(&wide, "a:1", true);
    subscriber_listen(&narrow, h, 0);
    subscriber_add(&narrow, "a:1", true);
    subscriber_start(&named, h, "a:", 0);
    const char *const names[] = { "a", "a:", "a:1", "a:12", "a:2", "ba:1" };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) count_to(&f, names[i], 1);
    deliver(h);
    assert_string_equal(received(&wide), "a:=1 a:1=1 a:12=1 a:2=1");
    assert_string_equal(received(&narrow), "a:1=1 a:12=1");
    assert_string_equal(received(&named), "a:=1");
    subscriber_stop(&wide); /* it shares a prefix with `narrow` */
    count_to(&f, "a:12", 2);
    count_to(&f, "a:2", 1);
    deliver(h);
    assert_string_equal(received(&wide), "");
    assert_string_equal(received(&narrow), "a:12=3 a:12=3");
    assert_string_equal(received(&named), "");
    subscriber_stop(&narrow);
    subscriber_stop(&named);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_a_change_reaches_only_the_listener_with_its_prefix(void **state)
{
    (void)state;
    enum { COUNT = 200 };
    static struct subscriber subscribers[COUNT];
    static char prefixes[COUNT][16];
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, false);
    char text[32];
    for (int i = 0; i < COUNT; i++) {
        snprintf(prefixes[i], sizeof prefixes[i], "c:%d:", i);
        subscriber_listen(&subscribers[i], h, 0);
        subscriber_add(&subscribers[i], prefixes[i], true);
        snprintf(text, sizeof text, "c:%d:calls", i);
        count_to(&f, text, 1);
    }
    deliver(h);
    for (int i = 0; i < COUNT; i++) {
        snprintf(text, sizeof text, "c:%d:calls=1", i);
        assert_string_equal(received(&subscribers[i]), text);
        subscriber_stop(&subscribers[i]);
    }
    dispatcher_free(h);
    fixture_release(&f);
}

/* A listener to one key adds a pattern during a long round. */
static void test_adding_a_pattern_mid_round_misses_nothing(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, false);
    struct subscriber one;
    subscriber_start(&one, h, "a", feed_last(keyspace_feed(f.keyspace)));
    const uint32_t hash = (uint32_t)keyspace_hash(f.keyspace, bytes_of_text("a"));
    for (uint32_t i = 0; i < 2 * DISPATCHER_SLICE; i++) /* other keys in the same bucket of the dispatcher's table */
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1, .hash = hash ^ 1u << 31 });
    count_to(&f, "a", 1);
    dispatcher_deliver(h, 0);
    dispatcher_wake(h);
    subscriber_add(&one, "", true);
    for (int i = 0; i < 3; i++) {
        dispatcher_deliver(h, 0);
        dispatcher_wake(h);
    }
    assert_string_equal(received(&one), "a=1");
    subscriber_stop(&one);
    dispatcher_free(h);
    fixture_release(&f);
}

/* Keys that were deleted and garbage-collected meanwhile no longer have names. */
static void test_resuming_past_collected_keys_reports_one_loss(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, true);
    struct subscriber all;
    for (uint32_t i = 0; i < 1000; i++)
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1, .hash = i });
    count_to(&f, "a", 1);
    subscriber_start(&all, h, NULL, 0);
    dispatcher_deliver(h, 100);
    dispatcher_wake(h);
    assert_string_equal(received(&all), "lost");
    assert_int_equal(all.number, feed_last(keyspace_feed(f.keyspace)));
    count_to(&f, "a", 1);
    dispatcher_deliver(h, 200);
    dispatcher_wake(h);
    assert_string_equal(received(&all), "a=2");
    subscriber_stop(&all);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_slow_listener_gets_lost_and_continues(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, true);
    struct subscriber slow, late_joiner, resumed;
    subscriber_start(&slow, h, "a", LISTEN_FROM_NOW);
    dispatcher_deliver(h, 100);
    dispatcher_wake(h);
    (void)received(&slow);
    count_to(&f, "a", 1);
    for (uint32_t i = 0; i <= FEED_RECORDS; i++)
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1 });
    subscriber_start(&late_joiner, h, "a", LISTEN_FROM_NOW);
    subscriber_start(&resumed, h, "a", 0);
    dispatcher_deliver(h, 200);
    dispatcher_wake(h);
    assert_string_equal(received(&slow), "lost");
    assert_string_equal(received(&late_joiner), "begin");
    assert_string_equal(received(&resumed), "lost");
    count_to(&f, "a", 1);
    dispatcher_deliver(h, 300);
    dispatcher_wake(h);
    assert_string_equal(received(&slow), "a=2");
    assert_string_equal(received(&late_joiner), "a=2");
    subscriber_stop(&slow);
    subscriber_stop(&late_joiner);
    subscriber_stop(&resumed);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_many_changes_are_delivered_in_slices(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, true);
    static struct subscriber all;
    char name[16];
    subscriber_start(&all, h, NULL, LISTEN_FROM_NOW);
    dispatcher_deliver(h, 100);
    dispatcher_wake(h);
    for (int i = 0; i < 2500; i++) {
        snprintf(name, sizeof name, "%d", i);
        add(&f, name, 1);
    }
    commit_all(&f);
    uint32_t slices = 0;
    for (uint64_t now_ms = 200; dispatcher_due_ms(h) <= now_ms; slices++) {
        dispatcher_deliver(h, now_ms);
        dispatcher_wake(h);
    }
    assert_int_equal(slices, 3);
    assert_int_equal(all.woken, 1 + slices);
    subscriber_stop(&all);
    dispatcher_free(h);
    fixture_release(&f);
}

static void test_listener_may_remove_another_that_awaits_its_wakeup(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    struct dispatcher *h = dispatcher_make(&f, true);
    struct subscriber subscribers[3];
    for (size_t i = 0; i < 3; i++) subscriber_start(&subscribers[i], h, "a", LISTEN_FROM_NOW);
    for (size_t i = 0; i < 3; i++) subscribers[i].stops = &subscribers[(i + 1) % 3];
    dispatcher_deliver(h, 100);
    dispatcher_wake(h);
    uint32_t woken = 0;
    for (size_t i = 0; i < 3; i++) woken += subscribers[i].woken;
    assert_int_equal(woken, 2);
    for (size_t i = 0; i < 3; i++) subscriber_stop(&subscribers[i]);
    dispatcher_free(h);
    fixture_release(&f);
}

static enum err listen_scenario(void *context)
{
    struct fixture *f = context;
    const struct dispatcher_options options = { .keyspace = f->keyspace, .is_latest = true };
    struct dispatcher *h = NULL;
    enum err err = dispatcher_new(&options, &h);
    if (err != ERR_OK) return err;
    struct listener l = { .notify = subscriber_notify, .wake = subscriber_wake };
    struct interest i = { .name = bytes_of_text("a"), .listener = &l };
    err = dispatcher_listen(h, &l, LISTEN_FROM_NOW);
    if (err == ERR_OK) err = dispatcher_add_interest(h, &i);
    if (err == ERR_OK) dispatcher_remove_interest(h, &i);
    dispatcher_unlisten(&l);
    dispatcher_free(h);
    return err;
}

static void test_listening_handles_every_failed_allocation(void **state)
{
    (void)state;
    struct fixture f = fixture_with_feed();
    each_allocation_fails(listen_scenario, &f);
    fixture_release(&f);
}

/* --- Threads: workers increment, one thread commits, others listen. A listener that lost nothing has the values.
 * --- */

#define THREADS 3
#define NAMES 50
#define ADDS 20000

struct workload {
    struct fixture f;
    atomic_uint adding, committing;
};

struct observer {
    struct workload *workload;
    struct listener listener;
    int64_t values[NAMES];
    uint32_t lost, changes;
};

static void *run_adds(void *context)
{
    struct workload *workload = context;
    for (uint32_t i = 0; i < ADDS; i++) {
        const uint8_t name = (uint8_t)(i % NAMES);
        struct read_result reading;
        const struct bytes bytes = bytes_of(&name, 1);
        REQUIRE(keyspace_add(workload->f.keyspace, hash_of(&workload->f, bytes), bytes, 1, &reading) == ERR_OK);
    }
    atomic_fetch_sub(&workload->adding, 1);
    return NULL;
}

static void *run_commits(void *context)
{
    struct workload *workload = context;
    bool is_last = false;
    while (!is_last) {
        is_last = atomic_load(&workload->adding) == 0;
        commit_all(&workload->f);
    }
    atomic_store(&workload->committing, 0);
    return NULL;
}

static void observer_notify(void *context, const struct notification *notification)
{
    struct observer *e = context;
    e->lost += notification->kind == NOTIFICATION_LOST;
    if (notification->kind != NOTIFICATION_CHANGE) return;
    e->changes++;
    e->values[notification->counter->name[0]] = notification->counter->reading.value;
}

static void observer_wake(void *context)
{
    (void)context;
}

static void *run_observer(void *context)
{
    struct observer *e = context;
    const struct dispatcher_options options = { .keyspace = e->workload->f.keyspace, .is_latest = true };
    struct dispatcher *h;
    REQUIRE(dispatcher_new(&options, &h) == ERR_OK);
    e->listener = (struct listener){ .notify = observer_notify, .wake = observer_wake, .context = e };
    struct interest all = { bytes_of_text(""), &e->listener, .is_prefix = true };
    REQUIRE(dispatcher_listen(h, &e->listener, 0) == ERR_OK && dispatcher_add_interest(h, &all) == ERR_OK);
    bool is_last = false;
    while (!is_last) {
        is_last = atomic_load(&e->workload->committing) == 0;
        do {
            dispatcher_deliver(h, 1);
            dispatcher_wake(h);
        } while (dispatcher_due_ms(h) == 0 && !dispatcher_is_idle(h));
    }
    dispatcher_remove_interest(h, &all);
    dispatcher_unlisten(&e->listener);
    dispatcher_free(h);
    return NULL;
}

static void test_listeners_on_other_threads_end_up_with_the_right_values(void **state)
{
    (void)state;
    static struct workload workload;
    static struct observer observers[2];
    pthread_t threads[THREADS + 3];
    workload.f = fixture_with_feed();
    atomic_store(&workload.adding, THREADS);
    atomic_store(&workload.committing, 1);
    for (size_t i = 0; i < 2; i++) {
        observers[i].workload = &workload;
        assert_int_equal(pthread_create(&threads[i], NULL, run_observer, &observers[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[2 + i], NULL, run_adds, &workload), 0);
    assert_int_equal(pthread_create(&threads[2 + THREADS], NULL, run_commits, &workload), 0);
    for (size_t i = 0; i < THREADS + 3; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
    for (size_t i = 0; i < 2; i++) {
        if (observers[i].lost > 0) continue; /* the feed overtook it */
        for (size_t name = 0; name < NAMES; name++) assert_int_equal(observers[i].values[name], THREADS * ADDS / NAMES);
    }
    fixture_release(&workload.f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_records_are_read_in_order_until_overwritten),
        cmocka_unit_test(test_nothing_is_recorded_before_the_first_listener),
        cmocka_unit_test(test_local_changes_are_recorded_once_per_durable_commit),
        cmocka_unit_test(test_each_command_has_its_event),
        cmocka_unit_test(test_merges_are_recorded_only_if_they_change_the_key),
        cmocka_unit_test(test_lazy_and_active_expiry_are_recorded_once),
        cmocka_unit_test(test_latest_value_is_delivered_once_per_period),
        cmocka_unit_test(test_every_change_is_delivered_in_order_without_coalescing),
        cmocka_unit_test(test_resumed_listener_gets_the_changes_since_its_position),
        cmocka_unit_test(test_overlapping_prefixes_and_names_notify_once),
        cmocka_unit_test(test_a_change_reaches_only_the_listener_with_its_prefix),
        cmocka_unit_test(test_adding_a_pattern_mid_round_misses_nothing),
        cmocka_unit_test(test_resuming_past_collected_keys_reports_one_loss),
        cmocka_unit_test(test_slow_listener_gets_lost_and_continues),
        cmocka_unit_test(test_many_changes_are_delivered_in_slices),
        cmocka_unit_test(test_listener_may_remove_another_that_awaits_its_wakeup),
        cmocka_unit_test(test_listening_handles_every_failed_allocation),
        cmocka_unit_test(test_listeners_on_other_threads_end_up_with_the_right_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
