/* SPDX-License-Identifier: Apache-2.0 */
/* The feed, what goes into it, and the heralds that read it out. Run it under ThreadSanitizer too. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "command/herald.h"
#include "keyspace/change.h"

#include <pthread.h>
#include <stdio.h>

#define T0 UINT64_C(1700000000000)

static struct fixture fixture_heard(void)
{
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    keyspace_set_clock(f.keyspace, T0 * 1000);
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    return f;
}

/* What was noted behind *after, as "name events" and blanks. */
static const char *noted(struct fixture *f, uint64_t *after)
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
        assert_true(keyspace_look(f->keyspace, &records[i], &one));
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%.*s", i > 0 ? " " : "", (int)one.name_len, one.name);
        for (uint32_t bit = 0; bit < 7; bit++) {
            if (records[i].events & 1u << bit)
                len += (size_t)snprintf(text + len, sizeof text - len, " %s", names[bit]);
        }
    }
    *after += count;
    return text;
}

static void change(struct fixture *f, const char *name, struct change what)
{
    const struct bytes bytes = bytes_of_text(name);
    struct changed changed;
    assert_ok(keyspace_change(f->keyspace, hash_of(f, bytes), bytes, &what, &changed));
    assert_true(changed.done);
}

/* --- What is noted --- */

static void test_records_are_read_in_order_until_the_ring_has_gone_over_them(void **state)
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
    assert_err(feed_read(&feed, 1, 4, got, &count), ERR_STALE); /* which does not exist yet */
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

static void test_nothing_is_noted_before_somebody_listens(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    add(&f, "a", 1);
    commit_all(&f);
    join(&f, 2, "a", 1, 5);
    assert_int_equal(feed_last(keyspace_feed(f.keyspace)), 0);
    fixture_release(&f);
}

static void test_own_changes_are_noted_once_a_commit_when_that_is_on_disk(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct commit c;
    uint64_t after = 0;
    for (int i = 0; i < 1000; i++) add(&f, "a", 1);
    assert_string_equal(noted(&f, &after), "");
    assert_ok(commit_take(&f, &c));
    add(&f, "a", 1);
    assert_string_equal(noted(&f, &after), "");
    commit_publish(&f, &c);
    assert_string_equal(noted(&f, &after), "a new incrby");
    add(&f, "a", 1);
    commit_all(&f);
    assert_string_equal(noted(&f, &after), "a incrby");
    fixture_release(&f);
}

static void test_each_command_has_its_event(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    uint64_t after = 0;
    const struct change set = { .kind = CHANGE_SET, .amount = 5, .life = LIFE_FOREVER },
                        del = { .kind = CHANGE_DELETE }, drain = { .kind = CHANGE_DRAIN },
                        persist = { .kind = CHANGE_LIFE, .life = LIFE_FOREVER },
                        expire = { .kind = CHANGE_LIFE, .life = LIFE_ENDS, .at_ms = T0 + 5000 },
                        late = { .kind = CHANGE_LIFE, .life = LIFE_ENDS, .at_ms = T0 - 1 },
                        set_for = { .kind = CHANGE_SET, .life = LIFE_ENDS, .at_ms = T0 + 5000 },
                        set_on = { .kind = CHANGE_SET, .amount = 7, .life = LIFE_KEEP },
                        add_for = { .kind = CHANGE_ADD,
                                    .amount = 1,
                                    .lower = 0,
                                    .upper = 9,
                                    .life = LIFE_ENDS,
                                    .at_ms = T0 + 9000 };
    const struct {
        const struct change *change;
        const char *events;
    } steps[] = {
        { &set, "a new set" },     { &expire, "a expire" },
        { &persist, "a persist" }, { &set_for, "a set expire" },
        { &set_on, "a set" },      { &add_for, "a incrby expire" },
        { &del, "a del" },         { &set, "a new set" },
        { &late, "a del" },        { &add_for, "a new incrby expire" },
        { &drain, "a incrby" },
    };
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        change(&f, "a", *steps[i].change);
        commit_all(&f);
        assert_string_equal(noted(&f, &after), steps[i].events);
    }
    fixture_release(&f);
}

static void test_what_peers_do_is_noted_if_it_makes_a_difference(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    uint64_t after = 0;
    join(&f, 2, "a", 5, 3);
    assert_string_equal(noted(&f, &after), "a new incrby");
    join(&f, 3, "a", 1, 4);
    assert_string_equal(noted(&f, &after), "a incrby");
    join(&f, 2, "a", 5, 3); /* once more */
    join(&f, 2, "a", 4, 2); /* an old one */
    join(&f, 3, "a", 2, 4); /* the same under a new seq */
    assert_string_equal(noted(&f, &after), "");
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    x->assigned = (struct assignment){ .stamp = { T0 * 1000, 2 } };
    x->bases.items = mem_alloc(sizeof *x->bases.items);
    assert_non_null(x->bases.items);
    x->bases.items[0] = (struct replica_base){ .replica = 3, .base = { 2, 4 } };
    x->bases.count = 1;
    x->self_base = (struct base){ 6, 3 };
    assert_ok(try_join(&f, 2, "a", 6, 3, x));
    assert_false(get(&f, "a").exists);
    assert_string_equal(noted(&f, &after), "a del");
    fixture_release(&f);
}

static void test_a_deadline_that_passes_is_noted_once_whoever_finds_it(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    uint64_t after = 0;
    change(&f, "read", (struct change){ .kind = CHANGE_SET, .life = LIFE_ENDS, .at_ms = T0 + 10 });
    change(&f, "left", (struct change){ .kind = CHANGE_SET, .life = LIFE_ENDS, .at_ms = T0 + 20 });
    commit_all(&f);
    (void)noted(&f, &after);
    keyspace_set_clock(f.keyspace, (T0 + 10) * 1000);
    assert_false(get(&f, "read").exists);
    assert_false(get(&f, "read").exists);
    assert_string_equal(noted(&f, &after), "read expired");
    keyspace_set_clock(f.keyspace, (T0 + 20) * 1000);
    assert_false(keyspace_end_due(f.keyspace, 10));
    assert_false(get(&f, "left").exists);
    assert_string_equal(noted(&f, &after), "left expired");
    add(&f, "left", 1); /* a new window */
    commit_all(&f);
    assert_string_equal(noted(&f, &after), "left new incrby");
    fixture_release(&f);
}

/* --- Heralds --- */

struct hearer {
    struct listener listener;
    struct interest interests[3];
    char heard[4096];
    size_t len;
    uint64_t number;
    uint32_t woken;
    struct herald *herald;
    struct hearer *ends; /* leaves when this one is woken */
};

static void hearer_told(void *context, const struct told *told)
{
    struct hearer *h = context;
    static const char *const kinds[] = { "begin", "lost", "", "alive" };
    char *at = h->heard + h->len;
    const size_t room = sizeof h->heard - h->len;
    const char *blank = h->len > 0 ? " " : "";
    int len;
    if (room < 64) return; /* nobody reads that much */
    if (told->kind == TELLING_CHANGE)
        len = snprintf(at, room, "%s%.*s=%d", blank, (int)told->counter->name_len, told->counter->name,
                       (int)told->counter->seen.value);
    else
        len = snprintf(at, room, "%s%s", blank, kinds[told->kind]);
    h->len += (size_t)len;
    if (told->kind != TELLING_ALIVE) h->number = told->number;
}

static void hearer_leave(struct hearer *h)
{
    for (size_t i = 0; i < 3; i++) {
        if (h->interests[i].listener) herald_remove(h->herald, &h->interests[i]);
        h->interests[i].listener = NULL;
    }
    herald_leave(h->herald, &h->listener);
}

static void hearer_woken(void *context)
{
    struct hearer *h = context;
    h->woken++;
    if (h->ends) hearer_leave(h->ends);
}

/* Listens to one counter, or to all when name is NULL. */
static void hearer_join(struct hearer *h, struct herald *herald, const char *name, uint64_t after)
{
    *h = (struct hearer){ .herald = herald };
    h->listener = (struct listener){ .tell = hearer_told, .wake = hearer_woken, .context = h, .hears_all = !name };
    assert_ok(herald_listen(herald, &h->listener, after));
    if (!name) return;
    h->interests[0] = (struct interest){ .name = bytes_of_text(name), .listener = &h->listener };
    assert_ok(herald_add(herald, &h->interests[0]));
}

static const char *heard(struct hearer *h)
{
    static char text[sizeof h->heard];
    memcpy(text, h->heard, h->len);
    text[h->len] = '\0';
    h->len = 0;
    return text;
}

static struct herald *herald_make(struct fixture *f, bool is_latest)
{
    const struct herald_options options = { .keyspace = f->keyspace,
                                            .period_ms = is_latest ? 50 : 0,
                                            .alive_ms = is_latest ? 15000 : 0,
                                            .is_latest = is_latest };
    struct herald *h = NULL;
    assert_ok(herald_new(&options, &h));
    return h;
}

static void count_to(struct fixture *f, const char *name, int times)
{
    for (int i = 0; i < times; i++) {
        add(f, name, 1);
        commit_all(f);
    }
}

static void test_the_latest_value_is_told_once_in_a_period(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    struct herald *h = herald_make(&f, true);
    struct hearer one, all;
    assert_int_equal(herald_due_ms(h), HERALD_NEVER);
    hearer_join(&one, h, "a", LISTEN_FROM_NOW);
    hearer_join(&all, h, NULL, LISTEN_FROM_NOW);
    herald_speak(h, 1000);
    assert_string_equal(heard(&one), "begin");
    assert_string_equal(heard(&all), "begin");
    assert_true(herald_waits(h));
    count_to(&f, "a", 3);
    count_to(&f, "b", 2);
    count_to(&f, "a", 1);
    assert_false(herald_waits(h));
    assert_int_equal(herald_due_ms(h), 1050);
    herald_speak(h, 1049);
    assert_string_equal(heard(&one), "");
    herald_speak(h, 1050);
    assert_string_equal(heard(&one), "a=4");
    assert_string_equal(heard(&all), "b=2 a=4");
    assert_int_equal(all.woken, 2);
    assert_true(herald_waits(h));
    assert_int_equal(herald_due_ms(h), 16000);
    herald_speak(h, 16000);
    assert_string_equal(heard(&one), "alive");
    hearer_leave(&one);
    hearer_leave(&all);
    hearer_leave(&all);
    assert_int_equal(herald_due_ms(h), HERALD_NEVER);
    herald_free(h);
    fixture_release(&f);
}

static void test_each_change_is_told_in_order_where_that_is_wanted(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, false);
    struct hearer all;
    count_to(&f, "before", 1);
    hearer_join(&all, h, NULL, feed_last(keyspace_feed(f.keyspace)));
    count_to(&f, "a", 2);
    count_to(&f, "b", 1);
    count_to(&f, "a", 1);
    herald_speak(h, 0);
    assert_string_equal(heard(&all), "a=3 a=3 b=1 a=3"); /* a value is always the present one */
    hearer_leave(&all);
    herald_free(h);
    fixture_release(&f);
}

static void test_who_comes_back_hears_what_has_changed_since(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, true);
    struct hearer stays, back;
    hearer_join(&stays, h, NULL, LISTEN_FROM_NOW);
    hearer_join(&back, h, NULL, LISTEN_FROM_NOW);
    count_to(&f, "a", 1);
    count_to(&f, "b", 1);
    herald_speak(h, 100);
    assert_string_equal(heard(&back), "begin"); /* which stands for all up to there */
    hearer_leave(&back);
    const uint64_t number = back.number;
    count_to(&f, "a", 1);
    herald_speak(h, 200);
    count_to(&f, "c", 1);
    herald_speak(h, 300);
    (void)heard(&stays);
    hearer_join(&back, h, NULL, number);
    herald_speak(h, 400);
    assert_string_equal(heard(&back), "a=2 c=1");
    assert_string_equal(heard(&stays), ""); /* it knows all that */
    hearer_leave(&back);
    hearer_join(&back, h, NULL, back.number);
    herald_speak(h, 500);
    assert_string_equal(heard(&back), "");
    hearer_leave(&back);
    hearer_join(&back, h, NULL, back.number + 100); /* a number that nobody gave */
    herald_speak(h, 600);
    assert_string_equal(heard(&back), "lost");
    hearer_leave(&back);
    hearer_leave(&stays);
    herald_free(h);
    fixture_release(&f);
}

/* Somebody who listens to one counter asks for a pattern as well, while a long round is under way. */
static void test_who_hears_all_from_the_middle_of_a_round_misses_nothing(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, false);
    struct hearer one;
    hearer_join(&one, h, "a", feed_last(keyspace_feed(f.keyspace)));
    const uint32_t hash = (uint32_t)keyspace_hash(f.keyspace, bytes_of_text("a"));
    for (uint32_t i = 0; i < 2 * HERALD_SLICE; i++) /* others that lie beside it in the herald's table */
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1, .hash = hash ^ 1u << 31 });
    count_to(&f, "a", 1);
    herald_speak(h, 0);
    one.listener.hears_all = true;
    for (int i = 0; i < 3; i++) herald_speak(h, 0);
    assert_string_equal(heard(&one), "a=1");
    hearer_leave(&one);
    herald_free(h);
    fixture_release(&f);
}

/* Counters that were deleted and dropped meanwhile have no names any more. */
static void test_who_comes_back_after_many_were_dropped_is_told_so_once(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, true);
    struct hearer all;
    for (uint32_t i = 0; i < 1000; i++)
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1, .hash = i });
    count_to(&f, "a", 1);
    hearer_join(&all, h, NULL, 0);
    herald_speak(h, 100);
    assert_string_equal(heard(&all), "lost");
    assert_int_equal(all.number, feed_last(keyspace_feed(f.keyspace)));
    count_to(&f, "a", 1);
    herald_speak(h, 200);
    assert_string_equal(heard(&all), "a=2");
    hearer_leave(&all);
    herald_free(h);
    fixture_release(&f);
}

static void test_who_is_too_slow_is_told_so_and_goes_on(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, true);
    struct hearer slow, fresh, back;
    hearer_join(&slow, h, "a", LISTEN_FROM_NOW);
    herald_speak(h, 100);
    (void)heard(&slow);
    count_to(&f, "a", 1);
    for (uint32_t i = 0; i <= FEED_RECORDS; i++)
        feed_note(keyspace_feed(f.keyspace), &(struct feed_record){ .cell = 1 });
    hearer_join(&fresh, h, "a", LISTEN_FROM_NOW);
    hearer_join(&back, h, "a", 0);
    herald_speak(h, 200);
    assert_string_equal(heard(&slow), "lost");
    assert_string_equal(heard(&fresh), "begin");
    assert_string_equal(heard(&back), "lost");
    count_to(&f, "a", 1);
    herald_speak(h, 300);
    assert_string_equal(heard(&slow), "a=2");
    assert_string_equal(heard(&fresh), "a=2");
    hearer_leave(&slow);
    hearer_leave(&fresh);
    hearer_leave(&back);
    herald_free(h);
    fixture_release(&f);
}

static void test_many_changes_are_told_in_slices(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, true);
    static struct hearer all;
    char name[16];
    hearer_join(&all, h, NULL, LISTEN_FROM_NOW);
    herald_speak(h, 100);
    for (int i = 0; i < 2500; i++) {
        snprintf(name, sizeof name, "%d", i);
        add(&f, name, 1);
    }
    commit_all(&f);
    uint32_t slices = 0;
    for (uint64_t now_ms = 200; herald_due_ms(h) <= now_ms; slices++) herald_speak(h, now_ms);
    assert_int_equal(slices, 3);
    assert_int_equal(all.woken, 1 + slices);
    hearer_leave(&all);
    herald_free(h);
    fixture_release(&f);
}

static void test_a_listener_may_end_another_that_is_to_be_woken(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    struct herald *h = herald_make(&f, true);
    struct hearer hearers[3];
    for (size_t i = 0; i < 3; i++) hearer_join(&hearers[i], h, "a", LISTEN_FROM_NOW);
    for (size_t i = 0; i < 3; i++) hearers[i].ends = &hearers[(i + 1) % 3];
    herald_speak(h, 100);
    uint32_t woken = 0;
    for (size_t i = 0; i < 3; i++) woken += hearers[i].woken;
    assert_int_equal(woken, 2);
    for (size_t i = 0; i < 3; i++) hearer_leave(&hearers[i]);
    herald_free(h);
    fixture_release(&f);
}

static enum err listen_story(void *context)
{
    struct fixture *f = context;
    const struct herald_options options = { .keyspace = f->keyspace, .is_latest = true };
    struct herald *h = NULL;
    enum err err = herald_new(&options, &h);
    if (err != ERR_OK) return err;
    struct listener l = { .tell = hearer_told, .wake = hearer_woken };
    struct interest i = { .name = bytes_of_text("a"), .listener = &l };
    err = herald_listen(h, &l, LISTEN_FROM_NOW);
    if (err == ERR_OK) err = herald_add(h, &i);
    if (err == ERR_OK) herald_remove(h, &i);
    herald_leave(h, &l);
    herald_free(h);
    return err;
}

static void test_without_memory_nobody_listens(void **state)
{
    (void)state;
    struct fixture f = fixture_heard();
    each_allocation_fails(listen_story, &f);
    fixture_release(&f);
}

/* --- Threads: workers count while one thread commits, and others listen. Who has heard all knows the values. --- */

#define THREADS 3
#define NAMES 50
#define ADDS 20000

struct stage {
    struct fixture f;
    atomic_uint adding, committing;
};

struct ear {
    struct stage *stage;
    struct listener listener;
    int64_t values[NAMES];
    uint32_t lost, told;
};

static void *run_adds(void *context)
{
    struct stage *stage = context;
    for (uint32_t i = 0; i < ADDS; i++) {
        const uint8_t name = (uint8_t)(i % NAMES);
        struct seen seen;
        const struct bytes bytes = bytes_of(&name, 1);
        REQUIRE(keyspace_add(stage->f.keyspace, hash_of(&stage->f, bytes), bytes, 1, &seen) == ERR_OK);
    }
    atomic_fetch_sub(&stage->adding, 1);
    return NULL;
}

static void *run_commits(void *context)
{
    struct stage *stage = context;
    bool is_last = false;
    while (!is_last) {
        is_last = atomic_load(&stage->adding) == 0;
        commit_all(&stage->f);
    }
    atomic_store(&stage->committing, 0);
    return NULL;
}

static void ear_told(void *context, const struct told *told)
{
    struct ear *e = context;
    e->lost += told->kind == TELLING_LOST;
    if (told->kind != TELLING_CHANGE) return;
    e->told++;
    e->values[told->counter->name[0]] = told->counter->seen.value;
}

static void ear_woken(void *context)
{
    (void)context;
}

static void *run_ear(void *context)
{
    struct ear *e = context;
    const struct herald_options options = { .keyspace = e->stage->f.keyspace, .is_latest = true };
    struct herald *h;
    REQUIRE(herald_new(&options, &h) == ERR_OK);
    e->listener = (struct listener){ .tell = ear_told, .wake = ear_woken, .context = e, .hears_all = true };
    REQUIRE(herald_listen(h, &e->listener, 0) == ERR_OK);
    bool is_last = false;
    while (!is_last) {
        is_last = atomic_load(&e->stage->committing) == 0;
        do {
            herald_speak(h, 1);
        } while (herald_due_ms(h) == 0 && !herald_waits(h));
    }
    herald_leave(h, &e->listener);
    herald_free(h);
    return NULL;
}

static void test_listeners_on_other_threads_end_up_with_the_right_values(void **state)
{
    (void)state;
    static struct stage stage;
    static struct ear ears[2];
    pthread_t threads[THREADS + 3];
    stage.f = fixture_heard();
    atomic_store(&stage.adding, THREADS);
    atomic_store(&stage.committing, 1);
    for (size_t i = 0; i < 2; i++) {
        ears[i].stage = &stage;
        assert_int_equal(pthread_create(&threads[i], NULL, run_ear, &ears[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++) assert_int_equal(pthread_create(&threads[2 + i], NULL, run_adds, &stage), 0);
    assert_int_equal(pthread_create(&threads[2 + THREADS], NULL, run_commits, &stage), 0);
    for (size_t i = 0; i < THREADS + 3; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
    for (size_t i = 0; i < 2; i++) {
        if (ears[i].lost > 0) continue; /* slower than a million changes a second */
        for (size_t name = 0; name < NAMES; name++) assert_int_equal(ears[i].values[name], THREADS * ADDS / NAMES);
    }
    fixture_release(&stage.f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_records_are_read_in_order_until_the_ring_has_gone_over_them),
        cmocka_unit_test(test_nothing_is_noted_before_somebody_listens),
        cmocka_unit_test(test_own_changes_are_noted_once_a_commit_when_that_is_on_disk),
        cmocka_unit_test(test_each_command_has_its_event),
        cmocka_unit_test(test_what_peers_do_is_noted_if_it_makes_a_difference),
        cmocka_unit_test(test_a_deadline_that_passes_is_noted_once_whoever_finds_it),
        cmocka_unit_test(test_the_latest_value_is_told_once_in_a_period),
        cmocka_unit_test(test_each_change_is_told_in_order_where_that_is_wanted),
        cmocka_unit_test(test_who_comes_back_hears_what_has_changed_since),
        cmocka_unit_test(test_who_hears_all_from_the_middle_of_a_round_misses_nothing),
        cmocka_unit_test(test_who_comes_back_after_many_were_dropped_is_told_so_once),
        cmocka_unit_test(test_who_is_too_slow_is_told_so_and_goes_on),
        cmocka_unit_test(test_many_changes_are_told_in_slices),
        cmocka_unit_test(test_a_listener_may_end_another_that_is_to_be_woken),
        cmocka_unit_test(test_without_memory_nobody_listens),
        cmocka_unit_test(test_listeners_on_other_threads_end_up_with_the_right_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
