/* SPDX-License-Identifier: Apache-2.0 */
/* The key layer: collections, their groups and totals, the change feed, and jobs. */
#include "test/unit/keyspace/keyspace_fixture.h"
#include "test/unit/keyspace/keyspace_script.h"

#include "base/random.h"
#include "keyspace/feed.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/ops/list.h"

#include <pthread.h>
#include <stdio.h>

#define NUMBERS 3000u
#define LARGE (KEY_ATOMIC_MEMBERS_MAX + 1000)
#define START_MS UINT64_C(1800000000000)

static struct key_ref key_of(const struct fixture *f, const char *name)
{
    return key_in_db(bytes_of_text(name), keyspace_hash_key(f->keyspace, bytes_of_text(name)), 0);
}

static void set_time(struct fixture *f, uint64_t ms)
{
    keyspace_set_clock(f->keyspace, (START_MS + ms) * 1000);
}

static struct read_result hincrby(struct fixture *f, const char *name, uint32_t field, int64_t delta)
{
    const struct key_ref key = key_of(f, name);
    struct read_result reading;
    assert_ok(keyspace_field_add(f->keyspace, &key, bytes_of(&field, sizeof field), delta, &reading));
    return reading;
}

static int64_t hget(struct fixture *f, const char *name, uint32_t field)
{
    const struct key_ref key = key_of(f, name);
    struct member_value member = { .name = bytes_of(&field, sizeof field) };
    struct read_result reading;
    assert_ok(keyspace_members_read(f->keyspace, &key, KEY_HASH, &member, 1, NULL, &reading));
    return member.value;
}

static enum err write_field(struct fixture *f, const char *name, uint32_t field, struct member_write write)
{
    const struct key_ref key = key_of(f, name);
    struct member_value member = { bytes_of(&field, sizeof field), .value = 1 };
    struct read_result reading;
    return keyspace_members_write(f->keyspace, &key, KEY_HASH, &write, &member, 1, &reading);
}

static enum err try_change(struct fixture *f, const char *name, struct change what, struct changed *ret_changed)
{
    const struct key_ref key = key_of(f, name);
    what.any_type = true;
    return keyspace_change(f->keyspace, key.hash, key.name, &what, ret_changed);
}

static struct changed change(struct fixture *f, const char *name, struct change what)
{
    struct changed changed;
    assert_ok(try_change(f, name, what, &changed));
    return changed;
}

/* 0 is PERSIST. */
static struct change expiry(uint64_t ttl_ms)
{
    return (struct change){ .kind = CHANGE_TTL,
                            .ttl = ttl_ms > 0 ? TTL_CHANGE_AFTER : TTL_CHANGE_PERSIST,
                            .at_ms = ttl_ms };
}

/* Returns the number of entries. */
static uint64_t commit_entries(struct fixture *f)
{
    const uint64_t before = f->seq;
    commit_all(f);
    return f->seq - before;
}

/* Every field is 1. */
static void fill(struct fixture *f, const char *name, uint32_t fields, uint64_t ttl_ms)
{
    for (uint32_t i = 0; i < fields; i++) (void)hincrby(f, name, i, 1);
    (void)change(f, name, expiry(ttl_ms));
    assert_int_equal(commit_entries(f), fields + (ttl_ms > 0));
}

static struct fixture with_hash(const char *name, uint32_t fields, uint64_t ttl_ms)
{
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    set_time(&f, 0);
    fill(&f, name, fields, ttl_ms);
    return f;
}

static void check_and_release(struct fixture *f)
{
    const char *violation = keyspace_check(f->keyspace);
    if (violation) fail_msg("%s", violation);
    fixture_release(f);
}

static void assert_copies_are_the_visible_numbers(const struct cell_set *set, uint32_t count_max)
{
    uint32_t copies[64], last = 0;
    for (uint32_t count; (count = cell_set_copy_visible(set, last, count_max, copies)) > 0;) {
        assert_true(count <= count_max);
        for (uint32_t i = 0; i < count; i++) assert_int_equal(copies[i], last = cell_set_next_visible(set, last));
    }
    assert_int_equal(cell_set_next_visible(set, last), 0);
    assert_int_equal(cell_set_copy_visible(set, UINT32_MAX, count_max, copies), 0);
}

static void test_a_cell_set_matches_a_bitmap(void **state)
{
    (void)state;
    static bool has[NUMBERS + 1], is_hidden[NUMBERS + 1];
    struct cell_set set = { 0 };
    struct random random;
    random_init(&random, 1);
    for (uint32_t step = 0; step < 150000; step++) {
        const uint32_t number = 1 + (uint32_t)random_below(&random, NUMBERS);
        const bool adds = step / 30000 % 2 == 0;
        if (adds && !has[number]) assert_ok(cell_set_add(&set, number));
        if (!adds && has[number]) cell_set_remove(&set, number);
        has[number] = adds;
        const bool hides = adds && !is_hidden[number] && step % 2 == 0 && cell_set_count(&set) > 1;
        assert_ok((hides ? cell_set_hide : cell_set_show)(&set, number));
        is_hidden[number] = hides;
        if (cell_set_count(&set) == 1) is_hidden[cell_set_at(&set, 0)] = false;
        if (step % 100 != 0) continue;
        uint32_t at = 0, visible = 0, count = 0;
        for (uint32_t i = 1; i <= NUMBERS; i++) {
            if (has[i]) assert_int_equal(at = cell_set_next(&set, at), i);
            if (has[i] && !is_hidden[i]) assert_int_equal(visible = cell_set_next_visible(&set, visible), i);
            count += has[i];
        }
        assert_int_equal(cell_set_next_visible(&set, visible), 0);
        assert_copies_are_the_visible_numbers(&set, 1 + step / 100 % 64);
        assert_int_equal(cell_set_next(&set, CELL_SET_HIDDEN), 0);
        if (count > 0) assert_true(has[cell_set_at(&set, count - 1)]);
        assert_int_equal(cell_set_count(&set), count);
        assert_int_equal(cell_set_next(&set, at), 0);
    }
    assert_int_equal(cell_set_next(&set, UINT32_MAX), 0);
    cell_set_release(&set);
}

static void test_a_cell_set_of_one_number_allocates_nothing(void **state)
{
    (void)state;
    struct cell_set set = { 0 };
    mem_fail_at(1);
    assert_ok(cell_set_add(&set, 1));
    assert_int_equal(cell_set_add(&set, 2), ERR_NOMEM);
    assert_int_equal(cell_set_at(&set, 0), 1);
    for (uint32_t number = 2; number <= NUMBERS; number++) assert_ok(cell_set_add(&set, number));
    for (uint32_t number = 1; number < NUMBERS; number++) cell_set_remove(&set, number);
    assert_int_equal(cell_set_runs(&set), 0);
    assert_int_equal(cell_set_next(&set, 0), NUMBERS);
    assert_int_equal(cell_set_next(&set, NUMBERS), 0);
    cell_set_remove(&set, NUMBERS);
    assert_int_equal(cell_set_next(&set, 0), 0);
}

/* Returns how many stored fields a scan of the whole hash visits. */
static uint64_t scan_work(struct fixture *f, uint32_t expected_fields)
{
    const struct key_ref key = key_of(f, "h");
    struct member_page page = { 0 };
    struct read_result reading;
    assert_ok(keyspace_scan_members(f->keyspace, &key, KEY_HASH, UINT32_MAX, &page, &reading));
    assert_int_equal(page.count, expected_fields);
    assert_true(reading.commit > f->commit); /* the caller's writes are not durable yet */
    buffer_release(&page.bytes);
    return page.work.members;
}

static void test_only_the_first_scan_visits_a_deleted_field(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", NUMBERS, 0);
    for (uint32_t i = 1; i < NUMBERS; i++)
        assert_ok(write_field(&f, "h", i, (struct member_write){ .kind = CHANGE_DELETE }));
    assert_int_equal(scan_work(&f, 1), NUMBERS);
    assert_int_equal(scan_work(&f, 1), 1);
    uint32_t fields = 1;
    for (uint32_t i = 1; i < NUMBERS; i++) { /* they return, even if that lacks memory */
        mem_fail_at(1 + i % 3);
        fields += write_field(&f, "h", i, (struct member_write){ .kind = CHANGE_ADD }) == ERR_OK;
        mem_fail_at(0);
        (void)scan_work(&f, fields);
    }
    assert_true(fields > 1);
    check_and_release(&f);
}

/* Groups */

static void test_length_and_database_size_follow_expiry_and_return(void **state)
{
    (void)state;
    script_check(KEY_HASH,
                 "a add 1 f; a add 2 g; a expire 9; sync; all len 2; wait 8; a expire 9; wait 2; c len -;"
                 "c add 4 h; c expire 9; c len 1; sync; all len 3; all get 2 g; wait 7; all len 1; all get - g");
}

static void test_fields_of_concurrent_generations_end_separately(void **state)
{
    (void)state;
    script_check(KEY_HASH, "a add 1 f; a add 1 g; a expire 9; wait 1; b add 2 g; b add 2 h; b expire 20; sync;"
                           "all len 3; all get 3 g; c add 4 f; sync; all get 5 f; wait 8; all len 3; all get 4 f;"
                           "all get 2 g; a hdel f; sync; all len 2; wait 12; all len -");
}

/* Only one of the windows of the field returns, and it is neither among the oldest nor among the youngest. */
static void test_any_of_many_generations_can_return(void **state)
{
    (void)state;
    script_check(KEY_HASH, "a add 1; a expire 1; wait 2; a add 2; a expire 1; wait 2; a add 4; a expire 1; wait 2;"
                           "a add 8; a expire 1; wait 2; a add 16; a expire 1; sync a c; c expire 90; wait 2;"
                           "a add 32; a expire 1; wait 2; b add 64; b expire 1; wait 2; b add 128; b expire 1; wait 2;"
                           "b add 256; b expire 1; wait 2; b add 512; b expire 1; wait 2; sync a b; a len -;"
                           "sync; all len 1; all get 16");
}

static void test_deleting_the_last_field_removes_the_ttl(void **state)
{
    (void)state;
    script_check(KEY_HASH,
                 "a add 1; a expire 9; sync; b hdel f; b len -; b add 2 g; sync; all ttl -; wait 10; all len 1");
}

static void test_a_counter_hides_a_concurrent_hash_while_it_lives(void **state)
{
    (void)state;
    script_check(KEY_HASH,
                 "a add 1 f; a add 1 g; b setex 7 9; sync; all len 7; all ttl 9; wait 9; all len 2; all ttl -");
}

/* Costs */

/* As during a rolling upgrade, when garbage collection pauses. */
static void test_uncollected_windows_take_one_group_each(void **state)
{
    (void)state;
    const uint32_t windows = 14;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    struct random random;
    random_init(&random, 1);
    for (uint32_t window = 0; window < windows; window++) {
        set_time(&f, window * UINT64_C(2000));
        uint32_t written = 0;
        for (uint32_t field = 0; field < NUMBERS; field++) {
            if (random_below(&random, 2) > 0) written += (uint32_t)hincrby(&f, "h", field, 1).value;
        }
        assert_int_equal(change(&f, "h", expiry(1000)).after.value, written);
        commit_all(&f);
    }
    const struct key_ref key = key_of(&f, "h");
    const struct open_key open = key_lock(f.keyspace, &key);
    uint32_t groups = 0;
    FOR_EACH_GROUP (&key_collection(&open)->groups, group) groups++;
    key_unlock(&open);
    assert_in_range(groups, 2, windows);
    check_and_release(&f);
}

static void test_expire_writes_one_entry_and_expiry_none(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 100);
    for (uint32_t ms = 1; ms <= 350; ms++) {
        set_time(&f, ms);
        assert_int_equal(hincrby(&f, "h", 0, 1).value, ms + 1);
        assert_int_equal(commit_entries(&f), 1);
        (void)change(&f, "h", expiry(100));
        assert_int_equal(commit_entries(&f), 1);
    }
    set_time(&f, 449);
    assert_int_equal(get(&f, "h").value, LARGE);
    set_time(&f, 450);
    assert_false(get(&f, "h").exists);
    while (keyspace_expire(f.keyspace, 100)) continue;
    assert_int_equal(commit_entries(&f), 0);
    check_and_release(&f);
}

/* Later keys expire first, so an earlier one becomes due during each sweep. Every member is visited once. */
static void test_interrupted_sweeps_do_not_start_again(void **state)
{
    (void)state;
    enum { HASHES = 20, FIELDS = 300, STEP = 50 };
    struct fixture f = with_hash("h", 1, 0);
    for (uint32_t i = 0; i < HASHES; i++) fill(&f, (char[]){ 'k', (char)('a' + i), 0 }, FIELDS, HASHES - i);
    uint32_t steps = 0;
    do set_time(&f, ++steps);
    while (keyspace_expire(f.keyspace, STEP));
    assert_in_range(steps, HASHES * FIELDS / STEP, HASHES * FIELDS / STEP * 11 / 10);
    check_and_release(&f);
}

static uint64_t bytes_per_field(const char *name)
{
    enum { FIELDS = 20000 };
    struct fixture f = with_hash(name, 1, 1000);
    const uint64_t before = keyspace_bytes(f.keyspace);
    for (uint32_t i = 1; i <= FIELDS; i++) {
        (void)hincrby(&f, name, i, 1);
        if (i % 250 == 0) commit_all(&f);
    }
    const uint64_t each = (keyspace_bytes(f.keyspace) - before) / FIELDS;
    check_and_release(&f);
    return each;
}

static void test_a_field_takes_at_most_70_bytes_whatever_its_key(void **state)
{
    (void)state;
    char name[NAME_BYTES_MAX + 1] = { 0 };
    assert_in_range(bytes_per_field("h"), sizeof(struct cell), 70);
    assert_in_range(bytes_per_field(memset(name, 'k', NAME_BYTES_MAX)), sizeof(struct cell), 70);
}

static void test_a_hash_of_one_field_takes_at_most_165_bytes(void **state)
{
    (void)state;
    enum { HASHES = 20000 };
    struct fixture f = with_hash("h", 1, 1000);
    const uint64_t before = keyspace_bytes(f.keyspace);
    for (uint32_t i = 1; i <= HASHES; i++) {
        char name[16];
        assert_int_equal(snprintf(name, sizeof name, "%012u", i), 12);
        (void)hincrby(&f, name, 1, 1);
        if (i % 250 == 0) commit_all(&f);
    }
    assert_in_range((keyspace_bytes(f.keyspace) - before) / HASHES, sizeof(struct collection), 165);
    check_and_release(&f);
}

static void test_prefetching_many_collections_leaves_them_intact(void **state)
{
    (void)state;
    enum { HASHES = 64 * PREFETCH_COUNT_MAX };
    struct fixture f = with_hash("h", 1, 1000);
    uint64_t hashes[PREFETCH_COUNT_MAX];
    for (uint32_t i = 0; i < 2 * HASHES; i++) { /* first each key is missing, then it exists */
        char name[16];
        assert_true(snprintf(name, sizeof name, "%u", i % HASHES) > 0);
        hashes[i % PREFETCH_COUNT_MAX] = key_of(&f, name).hash;
        keyspace_prefetch(f.keyspace, hashes, i % PREFETCH_COUNT_MAX + 1, NULL);
        assert_int_equal(hincrby(&f, name, 1, 1).value, i / HASHES + 1);
    }
    commit_all(&f);
    check_and_release(&f);
}

/* Names */

static void test_field_names_of_any_length_replicate(void **state)
{
    (void)state;
    static const size_t lengths[] = { 0, 1, MEMBER_INLINE_MAX, MEMBER_INLINE_MAX + 1, 15, 16, 17, 128, NAME_BYTES_MAX };
    static uint8_t text[NAME_BYTES_MAX];
    struct cluster c;
    struct member_page page = { 0 };
    struct read_result reading;
    uint32_t found = 0;
    cluster_start_all(&c, 2);
    const struct bytes name = bytes_of(memset(text, NAME_SUFFIX, sizeof text), sizeof text);
    const struct key_ref key = key_in_db(name, keyspace_hash_key(c.nodes[0].keyspace, name), DATABASES - 1);
    for (uint32_t i = 0; i < 2 * (sizeof lengths / sizeof *lengths); i++) {
        const size_t len = lengths[i / 2];
        assert_ok(keyspace_field_add(c.nodes[i % 2].keyspace, &key, bytes_of(text, len), (int64_t)len, &reading));
    }
    cluster_sync(&c);
    do {
        assert_ok(keyspace_scan_members(c.nodes[1].keyspace, &key, KEY_HASH, 2, &page, &reading));
        for (struct member_value field; member_page_next(&page, &field); found++)
            assert_true(bytes_equal(field.name, bytes_of(text, (size_t)field.value / 2)));
    } while (page.cursor > 0);
    assert_int_equal(found, sizeof lengths / sizeof *lengths);
    assert_true(cluster_flush_frees_everything(&c));
    buffer_release(&page.bytes);
    cluster_release(&c);
}

/* The change feed */

/* The events since *position, all of which concern this key. Each of FEED_NEW, FEED_DEL and FEED_EXPIRED comes once. */
static uint32_t events_of(struct keyspace *k, uint64_t *position, const char *name)
{
    struct feed_record records[16];
    uint32_t count, events = 0;
    assert_ok(feed_read(keyspace_feed(k), *position, 16, records, &count));
    for (uint32_t i = 0; i < count; i++) {
        struct listed key;
        assert_true(keyspace_read_feed_key(k, &records[i], &key));
        assert_true(bytes_equal(bytes_of(key.name, key.name_len), bytes_of_text(name)));
        assert_int_equal(events & records[i].events & (FEED_NEW | FEED_DEL | FEED_EXPIRED), 0);
        events |= records[i].events;
    }
    *position += count;
    return events;
}

struct listeners {
    struct cluster cluster;
    uint64_t positions[2];
};

static void expect_events(struct listeners *l, uint32_t events)
{
    cluster_sync(&l->cluster);
    for (uint32_t i = 0; i < 2; i++)
        assert_int_equal(events_of(l->cluster.nodes[i].keyspace, &l->positions[i], "h"), events);
}

static void test_the_writer_and_its_peer_report_events_of_the_key(void **state)
{
    (void)state;
    struct listeners l = { 0 };
    cluster_start_all(&l.cluster, 2);
    for (uint32_t i = 0; i < 2; i++) assert_ok(feed_start(keyspace_feed(l.cluster.nodes[i].keyspace)));
    struct fixture f = { .keyspace = l.cluster.nodes[0].keyspace };
    expect_events(&l, 0);
    for (uint32_t i = 0; i < 3; i++) (void)hincrby(&f, "h", i, 1);
    expect_events(&l, FEED_NEW | FEED_HINCRBY);
    assert_ok(write_field(&f, "h", 3, (struct member_write){ .kind = CHANGE_SET }));
    expect_events(&l, FEED_HSET);
    assert_ok(write_field(&f, "h", 0, (struct member_write){ .kind = CHANGE_DELETE }));
    expect_events(&l, FEED_HDEL);
    (void)change(&f, "h", expiry(1000));
    expect_events(&l, FEED_EXPIRE);
    (void)change(&f, "h", expiry(0));
    expect_events(&l, FEED_PERSIST);
    (void)change(&f, "h", expiry(1000));
    expect_events(&l, FEED_EXPIRE);
    l.cluster.now_us += 1000000;
    expect_events(&l, FEED_EXPIRED);
    (void)hincrby(&f, "h", 1, 1);
    expect_events(&l, FEED_NEW | FEED_HINCRBY);
    (void)change(&f, "h", (struct change){ .kind = CHANGE_DELETE });
    expect_events(&l, FEED_DEL);
    cluster_release(&l.cluster);
}

static void test_a_hash_that_returns_is_reported_as_new(void **state)
{
    (void)state;
    struct cluster c;
    uint64_t position = 0;
    cluster_start_all(&c, 2);
    struct fixture f = { .keyspace = c.nodes[0].keyspace };
    cluster_sync(&c);
    (void)hincrby(&f, "h", 0, 1);
    (void)change(&f, "h", expiry(1000));
    cluster_sync(&c);
    assert_ok(feed_start(keyspace_feed(c.nodes[1].keyspace)));
    (void)change(&f, "h", expiry(9000));
    c.now_us += 2000000;
    (void)cluster_advance_clock(&c, &c.nodes[1]);
    assert_int_equal(events_of(c.nodes[1].keyspace, &position, "h"), FEED_EXPIRED);
    cluster_sync(&c);
    assert_int_equal(events_of(c.nodes[1].keyspace, &position, "h"), FEED_NEW | FEED_EXPIRE);
    cluster_release(&c);
}

static void test_replies_wait_for_the_commit_of_the_data_they_return(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", 1, 1000);
    const struct key_ref key = key_of(&f, "h");
    struct member_page page = { 0 };
    struct read_result reading;
    assert_int_equal(hincrby(&f, "h", 0, 1).commit, f.commit + 1);
    assert_ok(keyspace_scan_members(f.keyspace, &key, KEY_HASH, 1, &page, &reading));
    assert_int_equal(reading.commit, f.commit + 1);
    commit_all(&f);
    assert_ok(
        keyspace_copy(f.keyspace, &(struct key_copy){ key, key_of(&f, "g"), .moves = true }, &reading.commit, NULL));
    assert_int_equal(reading.commit, f.commit + 1);
    assert_int_equal(get(&f, "h").commit, f.commit + 1);
    assert_int_equal(get(&f, "g").commit, f.commit + 1);
    buffer_release(&page.bytes);
    check_and_release(&f);
}

/* Jobs */

/* Commits only when the job asks for it. False once it is done, and then it is freed. */
static bool job_step(struct fixture *f, struct key_job *job)
{
    if (key_job_state(job) == JOB_AWAITS_COMMIT) commit_all(f);
    if (key_job_state(job) == JOB_IS_DONE) {
        key_job_pop(&job);
        assert_false(keyspace_has_work(f->keyspace));
        return false;
    }
    assert_int_equal(key_job_state(job), JOB_HAS_MORE);
    assert_true(keyspace_has_work(f->keyspace));
    assert_ok(key_job_step(job));
    return true;
}

static struct key_job *start_rename(struct fixture *f, const char *from, const char *to)
{
    struct key_job *job;
    uint64_t commit;
    assert_ok(keyspace_copy(f->keyspace, &(struct key_copy){ key_of(f, from), key_of(f, to), true, .moves = true },
                            &commit, &job));
    assert_non_null(job);
    return job;
}

static void test_a_job_waits_until_a_commit_has_reached_its_stripe(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 0);
    struct key_job *job = start_rename(&f, "h", "g");
    while (key_job_state(job) == JOB_HAS_MORE) assert_ok(key_job_step(job));
    atomic_fetch_add(&f.keyspace->next, 1); /* as when a commit begins */
    assert_int_equal(key_job_state(job), JOB_AWAITS_COMMIT);
    atomic_fetch_sub(&f.keyspace->next, 1);
    while (job_step(&f, job)) continue;
    check_and_release(&f);
}

static void test_a_large_hash_is_deleted_in_slices_with_bounded_memory(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", 4 * LARGE, 0);
    const uint64_t before = keyspace_bytes(f.keyspace);
    struct key_job *job = change(&f, "h", (struct change){ CHANGE_DELETE, .leaves_job = true }).job;
    uint32_t steps = 0;
    assert_non_null(job);
    while (job_step(&f, job)) {
        assert_int_equal(hincrby(&f, "h", 0, 1).value, ++steps); /* the first slice has deleted it */
        assert_in_range(keyspace_bytes(f.keyspace), 0, 2 * before + (2u << 20));
    }
    assert_true(steps > 4);
    assert_int_equal(get(&f, "h").value, 1);
    check_and_release(&f);
}

static void test_set_hides_a_large_hash_at_once(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 0);
    const struct change set = { CHANGE_SET, 7, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000, .leaves_job = true };
    struct key_job *job = change(&f, "h", set).job;
    do {
        assert_int_equal(get(&f, "h").value, 7);
        assert_err(write_field(&f, "h", 0, (struct member_write){ .kind = CHANGE_ADD }), ERR_WRONG_TYPE);
    } while (job_step(&f, job));
    set_time(&f, 1000);
    assert_false(get(&f, "h").exists);
    check_and_release(&f);
}

static void test_a_large_rename_loses_no_concurrent_increment(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 1000);
    struct key_job *job = start_rename(&f, "h", "g");
    int64_t sum = LARGE;
    for (uint32_t i = 0; job_step(&f, job); i++, sum += 2) (void)hincrby(&f, "h", i * 997 % LARGE, 2);
    for (uint32_t i = 0; i < LARGE; i++) sum -= hget(&f, "h", i) + hget(&f, "g", i);
    assert_int_equal(sum, 0);
    assert_int_equal(get(&f, "g").value, LARGE);
    assert_int_equal(get(&f, "g").expires_ms, START_MS + 1000);
    check_and_release(&f);
}

/* The write keeps the target's generation alive while the job clears the target. */
static void test_a_large_rename_inherits_no_ttl_from_a_target_that_is_written(void **state)
{
    (void)state;
    struct fixture f = with_hash("g", LARGE, 1000);
    fill(&f, "h", 10, 0);
    struct key_job *job = start_rename(&f, "h", "g");
    while (job_step(&f, job)) (void)hincrby(&f, "g", 20, 1);
    set_time(&f, 1000);
    assert_int_equal(get(&f, "g").value, 11);
    check_and_release(&f);
}

/* EXPIRE finds the rest of the source, and so takes effect after the rename. */
static void test_a_target_that_expires_during_a_rename_stays_expired(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 1000);
    struct key_job *job = start_rename(&f, "h", "g");
    assert_true(job_step(&f, job));
    (void)change(&f, "h", expiry(5000));
    set_time(&f, 1000);
    while (job_step(&f, job)) continue;
    assert_false(get(&f, "g").exists);
    check_and_release(&f);
}

static void test_a_set_during_a_rename_replaces_the_whole_target(void **state)
{
    (void)state;
    for (uint32_t steps = 0; steps < 2; steps++) {
        struct fixture f = with_hash("h", LARGE, 5000);
        struct key_job *job = start_rename(&f, "h", "g");
        if (steps > 0) assert_true(job_step(&f, job));
        (void)change(&f, "g", (struct change){ CHANGE_SET, 7, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 });
        while (job_step(&f, job)) continue;
        assert_int_equal(get(&f, "g").expires_ms, START_MS + 1000);
        set_time(&f, 1000);
        assert_false(get(&f, "g").exists || get(&f, "h").exists);
        check_and_release(&f);
    }
}

struct writer {
    struct fixture *f;
    atomic_bool is_done;
};

static void *add_to_every_field(void *context)
{
    struct writer *w = context;
    const struct key_ref key = key_of(w->f, "h");
    for (uint32_t i = 0; i < 4 * LARGE; i++) {
        const uint32_t field = i * 997 % LARGE;
        struct read_result reading;
        REQUIRE(keyspace_field_add(w->f->keyspace, &key, bytes_of(&field, sizeof field), 1, &reading) == ERR_OK);
        if (i % 5000 == 0) keyspace_fingerprint(w->f->keyspace, &key, &reading);
    }
    atomic_store(&w->is_done, true);
    return NULL;
}

static void test_a_large_rename_loses_no_increment_of_another_thread(void **state)
{
    (void)state;
    struct fixture f = with_hash("h", LARGE, 1000);
    struct writer writer = { &f, false };
    struct key_job *job = start_rename(&f, "h", "g");
    pthread_t thread;
    int64_t sum = 0;
    assert_int_equal(pthread_create(&thread, NULL, add_to_every_field, &writer), 0);
    while (job_step(&f, job)) continue;
    while (!atomic_load(&writer.is_done)) commit_all(&f);
    assert_int_equal(pthread_join(thread, NULL), 0);
    for (uint32_t i = 0; i < LARGE; i++) sum += hget(&f, "h", i) + hget(&f, "g", i);
    assert_int_equal(sum, 5 * LARGE);
    check_and_release(&f);
}

/* Failing allocations. Each scenario starts with five fields that expire at 1000 ms. */

static enum err scenario_rename(struct fixture *f)
{
    static const char *const to = "a name that does not fit in a cell";
    uint64_t commit;
    const enum err err =
        keyspace_copy(f->keyspace, &(struct key_copy){ key_of(f, "h"), key_of(f, to), .moves = true }, &commit, NULL);
    for (uint32_t i = 0; i < 5; i++) assert_true(hget(f, to, i) == 1 || (err != ERR_OK && hget(f, "h", i) == 1));
    if (err == ERR_OK) assert_int_equal(get(f, to).expires_ms, START_MS + 1000);
    return err;
}

static enum err scenario_set_with_ttl(struct fixture *f)
{
    const enum err err = write_field(f, "g", 0, (struct member_write){ .kind = CHANGE_SET, .ttl_ms = 500 });
    if (err == ERR_OK) assert_int_equal(get(f, "g").expires_ms, START_MS + 500);
    return err;
}

static enum err scenario_add_after_expiry(struct fixture *f)
{
    set_time(f, 1000);
    const enum err err = write_field(f, "h", 0, (struct member_write){ .kind = CHANGE_ADD, .ttl_ms = 500 });
    if (err != ERR_OK) return err;
    assert_int_equal(hget(f, "h", 0), 1);
    assert_int_equal(get(f, "h").value, 1);
    assert_int_equal(get(f, "h").expires_ms, START_MS + 1500);
    return ERR_OK;
}

static enum err scenario_expire(struct fixture *f)
{
    struct changed changed;
    const enum err err = try_change(f, "h", expiry(5000), &changed);
    assert_int_equal(get(f, "h").expires_ms, START_MS + (err == ERR_OK ? 5000 : 1000));
    return err;
}

static enum err scenario_delete(struct fixture *f)
{
    struct changed changed;
    const enum err err = try_change(f, "h", (struct change){ .kind = CHANGE_DELETE }, &changed);
    assert_int_equal(get(f, "h").exists, err != ERR_OK);
    return err;
}

static void test_every_allocation_may_fail(void **state)
{
    (void)state;
    static enum err (*const scenarios[])(struct fixture *) = { scenario_rename, scenario_set_with_ttl,
                                                               scenario_add_after_expiry, scenario_expire,
                                                               scenario_delete };
    for (size_t i = 0; i < sizeof scenarios / sizeof *scenarios; i++) {
        for (uint64_t nth = 1, requests = 1; requests >= nth - 1; nth++) {
            struct fixture f = with_hash("h", 5, 1000);
            mem_fail_at(nth);
            const enum err err = scenarios[i](&f);
            requests = mem_requests();
            mem_fail_at(0);
            assert_err(err, requests >= nth && !mem_failure_was_tolerated() ? ERR_NOMEM : ERR_OK);
            commit_all(&f);
            check_and_release(&f);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cell_set_matches_a_bitmap),
        cmocka_unit_test(test_interrupted_sweeps_do_not_start_again),
        cmocka_unit_test(test_a_cell_set_of_one_number_allocates_nothing),
        cmocka_unit_test(test_only_the_first_scan_visits_a_deleted_field),
        cmocka_unit_test(test_length_and_database_size_follow_expiry_and_return),
        cmocka_unit_test(test_fields_of_concurrent_generations_end_separately),
        cmocka_unit_test(test_any_of_many_generations_can_return),
        cmocka_unit_test(test_deleting_the_last_field_removes_the_ttl),
        cmocka_unit_test(test_a_counter_hides_a_concurrent_hash_while_it_lives),
        cmocka_unit_test(test_uncollected_windows_take_one_group_each),
        cmocka_unit_test(test_expire_writes_one_entry_and_expiry_none),
        cmocka_unit_test(test_a_field_takes_at_most_70_bytes_whatever_its_key),
        cmocka_unit_test(test_a_hash_of_one_field_takes_at_most_165_bytes),
        cmocka_unit_test(test_prefetching_many_collections_leaves_them_intact),
        cmocka_unit_test(test_field_names_of_any_length_replicate),
        cmocka_unit_test(test_the_writer_and_its_peer_report_events_of_the_key),
        cmocka_unit_test(test_a_hash_that_returns_is_reported_as_new),
        cmocka_unit_test(test_replies_wait_for_the_commit_of_the_data_they_return),
        cmocka_unit_test(test_a_job_waits_until_a_commit_has_reached_its_stripe),
        cmocka_unit_test(test_a_large_hash_is_deleted_in_slices_with_bounded_memory),
        cmocka_unit_test(test_set_hides_a_large_hash_at_once),
        cmocka_unit_test(test_a_large_rename_loses_no_concurrent_increment),
        cmocka_unit_test(test_a_large_rename_inherits_no_ttl_from_a_target_that_is_written),
        cmocka_unit_test(test_a_target_that_expires_during_a_rename_stays_expired),
        cmocka_unit_test(test_a_set_during_a_rename_replaces_the_whole_target),
        cmocka_unit_test(test_a_large_rename_loses_no_increment_of_another_thread),
        cmocka_unit_test(test_every_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
