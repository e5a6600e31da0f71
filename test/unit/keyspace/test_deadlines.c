/* SPDX-License-Identifier: Apache-2.0 */
/* What users saw who changed one counter on several nodes at once, when a deadline was among it. Each of these
 * histories has once lost or locked something; test/model/expiry.py draws more of them. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/store/keyspace_shard.h"

#define ADD(n) ((struct change){ .kind = CHANGE_ADD, .amount = (n), .lower = INT64_MIN, .upper = INT64_MAX })
#define EXPIRE(ms) ((struct change){ .kind = CHANGE_LIFE, .life = LIFE_LASTS, .at_ms = (ms) })
#define PERSIST ((struct change){ .kind = CHANGE_LIFE, .life = LIFE_FOREVER })
#define DELETE ((struct change){ .kind = CHANGE_DELETE })
#define DRAIN ((struct change){ .kind = CHANGE_DRAIN })
#define SET(n) ((struct change){ .kind = CHANGE_SET, .amount = (n), .life = LIFE_FOREVER })

enum { A, B, C, ALL };

static const struct bytes name = { (const uint8_t *)"a", 1 };

struct scene {
    struct cluster cluster;
    uint32_t step;
};

static int scene_open(void **state)
{
    struct scene *s = calloc(1, sizeof *s);
    assert_non_null(s);
    s->cluster.count = ALL;
    s->cluster.now_us = 1000000;
    for (uint32_t i = 0; i < ALL; i++) cluster_start(&s->cluster.nodes[i], i, 0);
    *state = s;
    return 0;
}

static int scene_close(void **state)
{
    struct scene *s = *state;
    cluster_release(&s->cluster);
    free(s);
    return 0;
}

/* A millisecond after whatever was before. */
static struct changed does(struct scene *s, uint32_t node, struct change change)
{
    const struct node *n = &s->cluster.nodes[node];
    struct changed changed;
    s->cluster.now_us += 1000;
    cluster_wake(&s->cluster, n);
    assert_ok(keyspace_change(n->keyspace, keyspace_hash(n->keyspace, name), name, &change, &changed));
    assert_true(changed.done);
    return changed;
}

/* All nodes up to this one hear all of each other. */
static void hear(struct scene *s, uint32_t last)
{
    struct node *nodes = s->cluster.nodes;
    for (uint32_t round = 0; round < 3; round++) { /* what was heard may have to be followed */
        s->step++;
        for (uint32_t i = 0; i <= last; i++) cluster_take(&s->cluster, &nodes[i], s->step);
        for (uint32_t i = 0; i <= last; i++) cluster_publish_all(&nodes[i]);
        for (uint32_t i = 0; i <= last; i++) {
            for (uint32_t from = 0; from <= last; from++)
                if (i != from) cluster_hear(&nodes[i], &nodes[from], s->step);
        }
    }
}

static void tell(struct scene *s, uint32_t from, uint32_t to)
{
    struct node *nodes = s->cluster.nodes;
    s->step++;
    cluster_take(&s->cluster, &nodes[from], s->step);
    cluster_publish_all(&nodes[from]);
    cluster_hear(&nodes[to], &nodes[from], s->step);
}

/* One node tidies up, by what it knows of the others. */
static void tidy(struct scene *s, uint32_t node)
{
    struct node *nodes = s->cluster.nodes;
    for (uint32_t i = 0; i < ALL * ALL; i++) {
        if (i % ALL != i / ALL) cluster_ask(&s->cluster, &nodes[i % ALL], &nodes[i / ALL]);
    }
    cluster_tidy(&s->cluster, &nodes[node]);
}

/* On each node, so many ms from now; life_ms 0: without an end. */
static void assert_shown(struct scene *s, uint64_t after_ms, int64_t value, uint64_t life_ms)
{
    s->cluster.now_us += after_ms * 1000;
    for (uint32_t i = 0; i < ALL; i++) {
        const struct node *n = &s->cluster.nodes[i];
        const uint64_t now_ms = cluster_wake(&s->cluster, n);
        struct seen seen;
        keyspace_get(n->keyspace, keyspace_hash(n->keyspace, name), name, &seen);
        assert_int_equal(seen.value, value);
        if (life_ms == 0)
            assert_int_equal(seen.expires_ms, 0);
        else
            assert_in_range(seen.expires_ms, now_ms + life_ms - 100, now_ms + life_ms);
    }
}

/* B counted while A drained and began anew: the counter has no time to live. What B adds then, it adds to a share that
 * was under one. */
static void test_what_is_counted_without_a_deadline_stays(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(9000));
    hear(s, C);
    does(s, B, ADD(1));
    does(s, A, DRAIN);
    does(s, A, ADD(1));
    hear(s, C);
    assert_shown(s, 0, 2, 0);
    does(s, B, ADD(100));
    hear(s, C);
    assert_shown(s, 10000, 102, 0);
}

/* C, which has heard neither, deletes what there was before. */
static void delete_unheard(struct scene *s, struct change later)
{
    does(s, A, ADD(1));
    hear(s, C);
    does(s, A, ADD(10));
    does(s, A, EXPIRE(10000));
    hear(s, B);
    does(s, B, later);
    hear(s, B);
    does(s, C, DELETE);
    hear(s, C);
}

static void test_a_delete_does_not_undo_a_persist_that_it_had_not_seen(void **state)
{
    struct scene *s = *state;
    delete_unheard(s, PERSIST);
    assert_shown(s, 0, 10, 0);
    assert_shown(s, 20000, 10, 0);
}

static void test_a_delete_does_not_undo_an_expire_that_it_had_not_seen(void **state)
{
    struct scene *s = *state;
    delete_unheard(s, EXPIRE(60000));
    assert_shown(s, 20000, 10, 40000);
}

static void test_the_time_to_live_that_is_shown_is_the_one_that_holds(void **state)
{
    struct scene *s = *state;
    delete_unheard(s, EXPIRE(5000));
    assert_shown(s, 0, 10, 5000);
    assert_shown(s, 5000, 0, 0);
}

/* Who counts against a limit must not be locked out by somebody's SET and DEL. */
static void test_a_set_takes_no_deadline_from_what_it_had_not_seen(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(7));
    does(s, A, EXPIRE(5000));
    does(s, B, SET(0));
    tell(s, B, A);
    does(s, B, DELETE);
    hear(s, C);
    assert_shown(s, 0, 7, 5000);
    assert_shown(s, 5000, 0, 0);
}

/* B had not heard of the deadline when it set the later value. */
static void test_a_deadline_holds_for_no_later_value(void **state)
{
    struct scene *s = *state;
    does(s, A, (struct change){ .kind = CHANGE_SET, .life = LIFE_LASTS, .at_ms = 60000 });
    does(s, B, SET(0));
    does(s, B, ADD(5));
    hear(s, C);
    assert_shown(s, 0, 5, 0);
    assert_shown(s, 60000, 5, 0);
}

/* The shorter deadline replaced the longer one, and was deleted. */
static void test_a_deadline_that_was_replaced_does_not_come_back(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(60000));
    hear(s, C);
    does(s, B, EXPIRE(10000));
    does(s, B, DELETE);
    does(s, B, ADD(5));
    hear(s, C);
    assert_shown(s, 10000, 5, 0);
    does(s, B, ADD(5));
    hear(s, C);
    assert_shown(s, 60000, 10, 0);
}

/* What B began and deleted hid what A had set. */
static void test_a_deadline_shows_beside_a_later_one_that_was_deleted(void **state)
{
    struct scene *s = *state;
    does(s, C, ADD(1));
    tell(s, C, A);
    does(s, A, EXPIRE(30000));
    does(s, B, ADD(10));
    does(s, B, EXPIRE(60000));
    does(s, B, DELETE);
    hear(s, C);
    assert_shown(s, 0, 1, 30000);
    assert_shown(s, 30000, 0, 0);
}

/* The nodes tidy up what the drain has left, and forget the deadline one after the other. */
static void test_after_a_drain_no_deadline_comes_back(void **state)
{
    for (uint32_t history = 0; history < 27; history++) {
        struct scene *s = *state;
        const uint32_t first = history % ALL, second = history / 3 % ALL, who = history / 9;
        does(s, A, ADD(1));
        hear(s, C);
        does(s, B, EXPIRE(60000));
        hear(s, C);
        does(s, A, DRAIN);
        hear(s, C);
        tidy(s, first);
        hear(s, C);
        tidy(s, second);
        hear(s, C);
        assert_int_equal(does(s, who, ADD(5)).after.expires_ms, 0);
        hear(s, C);
        assert_shown(s, 0, 5, 0);
        scene_close(state);
        scene_open(state);
    }
}

/* C is cut off under A's deadline. A follows B's PERSIST, so that its entry looks as before its EXPIRE, and B's next
 * deadline takes the place of that "never". */
static void persist_unheard(struct scene *s, uint64_t next_life_ms)
{
    does(s, A, ADD(1));
    does(s, A, EXPIRE(60000));
    hear(s, C);
    does(s, C, ADD(10));
    hear(s, C);
    does(s, B, PERSIST);
    hear(s, B);
    does(s, B, EXPIRE(next_life_ms));
}

static void test_after_a_delete_no_deadline_comes_back_that_a_persist_took_away(void **state)
{
    struct scene *s = *state;
    persist_unheard(s, 90000);
    does(s, B, DELETE);
    assert_int_equal(does(s, B, ADD(5)).after.expires_ms, 0);
    hear(s, C);
    assert_shown(s, 0, 5, 0);
    assert_shown(s, 100000, 5, 0);
}

/* Only the stamp of the DEL is left of all that came after A's deadline. */
static void test_after_a_window_and_a_delete_no_earlier_deadline_comes_back(void **state)
{
    struct scene *s = *state;
    persist_unheard(s, 1000);
    s->cluster.now_us += 2000000;
    does(s, B, ADD(100));
    does(s, B, DELETE);
    assert_int_equal(does(s, B, ADD(5)).after.expires_ms, 0);
    hear(s, C);
    assert_shown(s, 0, 5, 0);
    assert_shown(s, 100000, 5, 0);
}

/* A's deadline was the last one, and has ended. What A counts next goes by C's, and B's 10, which had ended as well,
 * does not. */
static void test_what_has_ended_does_not_come_back_with_a_longer_window(void **state)
{
    struct scene *s = *state;
    does(s, B, ADD(10));
    does(s, B, EXPIRE(5000));
    does(s, C, ADD(1));
    does(s, C, EXPIRE(60000));
    does(s, A, ADD(100));
    does(s, A, EXPIRE(3000));
    s->cluster.now_us += 6000000;
    hear(s, C);
    assert_shown(s, 0, 1, 54000);
    does(s, A, ADD(1000));
    hear(s, C);
    assert_shown(s, 0, 1001, 54000);
    for (uint32_t i = 0; i < ALL; i++) {
        tidy(s, i);
        hear(s, C);
        assert_shown(s, 0, 1001, 54000);
    }
    assert_shown(s, 54000, 0, 0);
}

/* C makes the counter last, which B's DEL had not seen. A's share, of which nothing is left, is still under the minute.
 */
static void test_a_persist_is_not_forgotten_after_a_delete(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(60000));
    hear(s, C);
    does(s, C, PERSIST);
    does(s, B, DELETE);
    does(s, C, ADD(10));
    hear(s, C);
    assert_shown(s, 0, 10, 0);
    tidy(s, C);
    hear(s, C);
    assert_shown(s, 0, 10, 0);
    does(s, C, ADD(100));
    hear(s, C);
    assert_shown(s, 60000, 110, 0);
}

/* C's minute holds for A's second increment, which B's SET had not seen, though of C's own share nothing is left. */
static void test_tidying_does_not_end_a_window_sooner(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(3000));
    hear(s, C);
    does(s, C, EXPIRE(60000));
    does(s, A, ADD(10));
    does(s, B, SET(0));
    hear(s, C);
    assert_shown(s, 0, 10, 0);
    tidy(s, C);
    hear(s, C);
    assert_shown(s, 10000, 10, 0);
    assert_shown(s, 50000, 0, 0);
}

/* B gives A's increment more time, and A knows. C had a window of three seconds of its own, and heard of nothing. */
static void extend_beside(struct scene *s, struct change later)
{
    does(s, A, ADD(1));
    does(s, A, EXPIRE(10000));
    hear(s, B);
    does(s, B, later);
    hear(s, B);
    does(s, C, ADD(10));
    does(s, C, EXPIRE(3000));
    s->cluster.now_us += 5000000;
}

static void test_an_extension_is_not_lost_by_a_window_that_had_not_heard_of_it(void **state)
{
    struct scene *s = *state;
    extend_beside(s, EXPIRE(60000));
    hear(s, C);
    assert_shown(s, 0, 1, 55000);
    assert_shown(s, 10000, 1, 45000);
}

static void test_a_persist_is_not_lost_by_a_window_that_had_not_heard_of_it(void **state)
{
    struct scene *s = *state;
    extend_beside(s, PERSIST);
    does(s, C, ADD(100));
    hear(s, C);
    assert_shown(s, 0, 101, 0);
    assert_shown(s, 10000, 101, 0);
}

/* Known, and in docs/LIMITATIONS.md: B, whose entry says a minute, hears of C's five seconds after A's three,
 * which were set later. The counter ends in time, and shows otherwise. */
static void test_the_longer_of_two_times_to_live_may_be_shown_after_a_cut(void **state)
{
    struct scene *s = *state;
    does(s, C, ADD(1));
    does(s, C, EXPIRE(60000));
    tell(s, C, B);
    does(s, B, ADD(10));
    tell(s, B, C);
    does(s, C, EXPIRE(5000));
    does(s, A, ADD(100));
    does(s, A, EXPIRE(3000));
    s->cluster.now_us += 4000000;
    hear(s, C);
    assert_shown(s, 0, 11, 56000);
    assert_shown(s, 1000, 0, 0);
}

/* What B's three seconds had ended of A's does not come back with A's next EXPIRE. */
static void test_what_has_ended_does_not_come_back_with_the_next_deadline(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(60000));
    tell(s, A, B);
    does(s, B, ADD(10));
    does(s, B, EXPIRE(3000));
    does(s, C, SET(0));
    hear(s, C);
    does(s, B, ADD(100));
    hear(s, C);
    s->cluster.now_us += 5000000;
    hear(s, C);
    assert_shown(s, 0, 110, 0);
    does(s, A, EXPIRE(3000));
    hear(s, C);
    assert_shown(s, 0, 110, 3000);
}

static void test_tidying_takes_no_increment_away(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    does(s, A, EXPIRE(10000));
    does(s, C, (struct change){ .kind = CHANGE_SET, .life = LIFE_LASTS, .at_ms = 30000 });
    does(s, B, ADD(1));
    does(s, B, EXPIRE(10000));
    does(s, B, DELETE);
    does(s, B, ADD(100));
    s->cluster.now_us += 15000000;
    hear(s, C);
    assert_shown(s, 0, 101, 0);
    tidy(s, C);
    hear(s, C);
    assert_shown(s, 0, 101, 0);
}

/* ... for the thirty days of a deadline that a PERSIST had ended. */
static void test_a_deleted_counter_takes_no_memory(void **state)
{
    struct scene *s = *state;
    const uint64_t month_ms = UINT64_C(30) * 86400000;
    does(s, A, ADD(1));
    hear(s, C);
    does(s, B, EXPIRE(month_ms));
    does(s, C, ADD(1));
    hear(s, C);
    does(s, A, PERSIST);
    hear(s, C);
    tidy(s, B);
    does(s, A, EXPIRE(month_ms));
    does(s, A, DELETE);
    for (uint32_t round = 0; round < 40; round++) {
        s->cluster.now_us += 60000000;
        hear(s, C);
        tidy(s, round % ALL);
    }
    for (uint32_t i = 0; i < ALL; i++) assert_int_equal(s->cluster.nodes[i].keyspace->shards[0].cells.used, 0);
}

/* The counter as Redis would have it, and whose increments are in it: a drain takes those of one node. */
struct redis {
    int64_t parts[ALL], value;
    bool counts[ALL], has_value;
    uint64_t ends_ms; /* 0: never */
};

static bool redis_exists(const struct redis *r)
{
    return r->has_value || r->counts[A] || r->counts[B] || r->counts[C];
}

static void redis_change(struct redis *r, uint32_t node, const struct change *change, uint64_t now_ms)
{
    const uint64_t ends_ms = change->life == LIFE_LASTS ? now_ms + change->at_ms : 0;
    if (change->kind == CHANGE_ADD) {
        r->parts[node] += change->amount;
        r->counts[node] = true;
    } else if (change->kind == CHANGE_DRAIN) {
        r->parts[node] = 0;
        r->counts[node] = false;
    } else if (change->kind == CHANGE_LIFE) {
        r->ends_ms = redis_exists(r) ? ends_ms : 0;
    } else {
        const uint64_t kept_ms = change->life == LIFE_KEEP ? r->ends_ms : ends_ms;
        *r = (struct redis){ 0 };
        if (change->kind == CHANGE_DELETE) return;
        r->has_value = true;
        r->value = change->amount;
        r->ends_ms = kept_ms;
    }
    if (!redis_exists(r)) r->ends_ms = 0;
}

static void live(struct scene *s, struct random *random)
{
    static const struct change changes[] = {
        ADD(0),
        ADD(0),
        EXPIRE(0),
        EXPIRE(0),
        PERSIST,
        DELETE,
        DRAIN,
        SET(0),
        { .kind = CHANGE_SET, .life = LIFE_LASTS },
        { .kind = CHANGE_SET, .life = LIFE_KEEP },
    };
    struct redis redis = { 0 };
    for (uint32_t step = 0; step < 12; step++) {
        const uint32_t who = (uint32_t)random_below(random, ALL);
        const struct node *n = &s->cluster.nodes[who];
        struct change change = changes[random_below(random, sizeof changes / sizeof *changes)];
        struct changed changed;
        change.amount = 1 + (int64_t)random_below(random, 9);
        change.at_ms = 1000 * (1 + random_below(random, 40));
        s->cluster.now_us += 1000000 * random_below(random, random_below(random, 2) ? 20 : 2);
        const uint64_t now_ms = cluster_wake(&s->cluster, n);
        if (redis.ends_ms > 0 && redis.ends_ms <= now_ms) redis = (struct redis){ 0 };
        assert_ok(keyspace_change(n->keyspace, keyspace_hash(n->keyspace, name), name, &change, &changed));
        redis_change(&redis, who, &change, now_ms);
        hear(s, C);
        tidy(s, (uint32_t)random_below(random, ALL));
        hear(s, C);
        assert_shown(s, 0, redis.parts[A] + redis.parts[B] + redis.parts[C] + redis.value,
                     redis.ends_ms > 0 ? redis.ends_ms - now_ms : 0);
    }
}

/* Everyone hears of each command before the next, and some tidy up. Nobody may notice that there is more than one. */
static void test_one_after_the_other_is_as_in_redis(void **state)
{
    struct random random;
    random_init(&random, 1);
    for (uint32_t history = 0; history < 3000; history++) {
        live(*state, &random);
        scene_close(state);
        scene_open(state);
    }
}

/* B adds 10 to A's 1, and learns nothing of A's TTL of 2 s until it has run out. */
static void miss_expiry(struct scene *s)
{
    does(s, A, ADD(1));
    hear(s, C);
    does(s, B, ADD(10));
    does(s, A, EXPIRE(2000));
    tell(s, A, C);
    s->cluster.now_us += 2500000;
}

static void test_a_late_expiry_ends_increments_one_ttl_later(void **state)
{
    struct scene *s = *state;
    miss_expiry(s);
    s->cluster.nodes[B].fails = 1;
    hear(s, C);
    assert_shown(s, 0, 10, 2000);
    assert_shown(s, 2000, 0, 0);
}

static void test_a_fallback_spares_a_counter_started_after_the_expiry(void **state)
{
    struct scene *s = *state;
    miss_expiry(s);
    does(s, C, ADD(100));
    tell(s, C, A);
    does(s, A, ADD(1000));
    hear(s, C);
    assert_shown(s, 2000, 1100, 0);
}

static void test_a_fallback_ends_what_others_added_on_top(void **state)
{
    struct scene *s = *state;
    miss_expiry(s);
    tell(s, B, C);
    assert_int_equal(does(s, C, ADD(100)).after.value, 110);
    hear(s, C);
    assert_shown(s, 0, 110, 2000);
    assert_shown(s, 2000, 0, 0);
}

static void test_a_restarted_counter_outlives_a_concurrent_window(void **state)
{
    struct scene *s = *state;
    does(s, B, ADD(1));
    does(s, B, EXPIRE(1000));
    s->cluster.now_us += 2000000;
    assert_int_equal(does(s, B, ADD(10)).after.value, 10);
    tell(s, B, A);
    does(s, A, ADD(100));
    does(s, C, ADD(1000));
    tell(s, C, A);
    tell(s, C, B);
    does(s, C, EXPIRE(1000));
    s->cluster.now_us += 2000000;
    hear(s, C);
    assert_shown(s, 5000, 110, 0);
}

static void test_a_late_expiry_ends_the_second_window_too(void **state)
{
    struct scene *s = *state;
    for (uint32_t window = 0; window < 2; window++) {
        does(s, A, ADD(1));
        hear(s, C);
        does(s, B, EXPIRE(2000));
        does(s, A, ADD(10));
        s->cluster.now_us += 2500000;
        hear(s, C);
        assert_shown(s, 0, 10, 2000);
        assert_shown(s, 2000, 0, 0);
    }
}

static void test_a_late_expiry_may_arrive_from_a_follower_first(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    hear(s, C);
    does(s, B, EXPIRE(2000));
    tell(s, B, C);
    does(s, C, ADD(100));
    does(s, A, ADD(10));
    s->cluster.now_us += 2500000;
    tell(s, C, A);
    hear(s, C);
    assert_shown(s, 2000, 0, 0);
}

static void test_a_later_set_cancels_a_fallback(void **state)
{
    struct scene *s = *state;
    miss_expiry(s);
    does(s, C, SET(100));
    hear(s, C);
    assert_shown(s, 5000, 110, 0);
}

static void test_a_persist_that_arrives_after_its_expiry_loses_nothing(void **state)
{
    struct scene *s = *state;
    does(s, A, ADD(1));
    hear(s, C);
    does(s, A, EXPIRE(2000));
    tell(s, A, C);
    does(s, C, PERSIST);
    s->cluster.now_us += 2500000;
    does(s, B, ADD(10));
    tell(s, A, B);
    does(s, B, ADD(100));
    hear(s, C);
    assert_shown(s, 5000, 111, 0);
}

static uint64_t entries_written(const struct scene *s)
{
    return s->cluster.nodes[A].seq + s->cluster.nodes[B].seq + s->cluster.nodes[C].seq;
}

static void test_an_extension_rewrites_only_the_entry_of_its_node(void **state)
{
    struct scene *s = *state;
    for (uint32_t hit = 0; hit < 30; hit++) {
        s->cluster.now_us += 1000000;
        does(s, hit % ALL, ADD(1));
        does(s, hit % ALL, EXPIRE(60000));
        hear(s, C);
    }
    assert_int_equal(entries_written(s), 30);
    assert_shown(s, 59500, 30, 500);
    assert_shown(s, 500, 0, 0);
}

/* C's TTL is set after B's own has passed, and has not seen B's entry. */
static void test_a_deferred_extension_is_adopted_before_it_is_replaced(void **state)
{
    struct scene *s = *state;
    does(s, B, ADD(1));
    does(s, B, EXPIRE(6000));
    hear(s, B);
    does(s, A, EXPIRE(9000));
    hear(s, B);
    assert_int_equal(entries_written(s), 2);
    s->cluster.now_us += 7000000;
    does(s, C, ADD(10));
    does(s, C, EXPIRE(9000));
    hear(s, C);
    assert_shown(s, 0, 11, 9000);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, scene_open, scene_close)
    const struct CMUnitTest tests[] = {
        TEST(test_what_is_counted_without_a_deadline_stays),
        TEST(test_a_delete_does_not_undo_a_persist_that_it_had_not_seen),
        TEST(test_a_delete_does_not_undo_an_expire_that_it_had_not_seen),
        TEST(test_the_time_to_live_that_is_shown_is_the_one_that_holds),
        TEST(test_a_set_takes_no_deadline_from_what_it_had_not_seen),
        TEST(test_a_deadline_holds_for_no_later_value),
        TEST(test_a_deadline_that_was_replaced_does_not_come_back),
        TEST(test_a_deadline_shows_beside_a_later_one_that_was_deleted),
        TEST(test_after_a_drain_no_deadline_comes_back),
        TEST(test_after_a_delete_no_deadline_comes_back_that_a_persist_took_away),
        TEST(test_after_a_window_and_a_delete_no_earlier_deadline_comes_back),
        TEST(test_what_has_ended_does_not_come_back_with_a_longer_window),
        TEST(test_a_persist_is_not_forgotten_after_a_delete),
        TEST(test_tidying_does_not_end_a_window_sooner),
        TEST(test_an_extension_is_not_lost_by_a_window_that_had_not_heard_of_it),
        TEST(test_a_persist_is_not_lost_by_a_window_that_had_not_heard_of_it),
        TEST(test_the_longer_of_two_times_to_live_may_be_shown_after_a_cut),
        TEST(test_what_has_ended_does_not_come_back_with_the_next_deadline),
        TEST(test_tidying_takes_no_increment_away),
        TEST(test_a_deleted_counter_takes_no_memory),
        TEST(test_one_after_the_other_is_as_in_redis),
        TEST(test_a_late_expiry_ends_increments_one_ttl_later),
        TEST(test_a_fallback_spares_a_counter_started_after_the_expiry),
        TEST(test_a_fallback_ends_what_others_added_on_top),
        TEST(test_a_restarted_counter_outlives_a_concurrent_window),
        TEST(test_a_late_expiry_ends_the_second_window_too),
        TEST(test_a_late_expiry_may_arrive_from_a_follower_first),
        TEST(test_a_later_set_cancels_a_fallback),
        TEST(test_a_persist_that_arrives_after_its_expiry_loses_nothing),
        TEST(test_an_extension_rewrites_only_the_entry_of_its_node),
        TEST(test_a_deferred_extension_is_adopted_before_it_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
