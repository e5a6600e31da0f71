/* SPDX-License-Identifier: Apache-2.0 */
/* TTLs in a cluster where one node's clock is hours off. */
#include "node/peers/timekeeper.h"
#include "test/unit/node/sim_fixture.h"

#define AN_HOUR_MS 3600000

static enum err expire(struct sim *s, uint32_t node, const char *counter, uint64_t ms)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct bytes name = bytes_of_text(counter);
    const struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ms };
    struct changed changed;
    return keyspace_change(k, keyspace_hash(k, name), name, &change, &changed);
}

static bool is_skewed(struct sim *s, uint32_t node)
{
    return timekeeper_status(sim_node(s, node)).is_off;
}

static bool has_time_of(struct sim *s, uint32_t node, uint32_t right_node)
{
    return llabs((int64_t)(sim_expiry_clock_ms(s, node) - sim_wall_ms(s, right_node))) < 100;
}

/* Node 1 adds 200 to `quota` and node 0 adds 1. Node 0 then sets the TTL, unless it is 0. */
static struct sim *with_quota(uint64_t ttl_ms)
{
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "quota", 200));
    sim_run_ms(s, 2000);
    assert_ok(sim_add(s, 0, "quota", 1));
    if (ttl_ms > 0)
        change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms });
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    return s;
}

/* Node 0's increment has expired, and node 1 has added 5 since. */
static struct sim *after_an_expiry(uint32_t nodes)
{
    struct sim *s = cluster(nodes);
    assert_ok(sim_add(s, 0, "quota", 3));
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 5000 });
    sim_run_ms(s, 5100);
    assert_ok(sim_add(s, 1, "quota", 5));
    sim_run_ms(s, 300);
    assert_int_equal(sim_value(s, 0, "quota"), 5);
    return s;
}

/* Freezes the machine and all its clocks. */
static void hypervisor_stops(struct sim *s, uint32_t node)
{
    sim_pause(s, node);
    sim_clock_rate(s, node, 1);
}

static void hypervisor_resumes(struct sim *s, uint32_t node, int64_t behind_ms)
{
    sim_clock_rate(s, node, 1000);
    sim_wall_offset(s, node, -behind_ms);
    sim_resume(s, node);
}

static void test_increment_with_a_fast_clock_expires_nothing(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 202);
    sim_free(s);
}

static void test_increment_during_a_clock_jump_expires_nothing(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    for (int i = 0; i < 2; i++) {
        sim_wall_offset(s, 0, i == 0 ? 2 * AN_HOUR_MS : 0);
        assert_ok(sim_add(s, 0, "quota", 1));
        sim_run_ms(s, 10000);
    }
    assert_int_equal(sim_value(s, 1, "quota"), 203);
    sim_free(s);
}

/* The increment joins a window that another node opened, and must expire with it. */
static void test_increment_with_a_fast_clock_expires_with_its_key(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "quota", 200));
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 300000 });
    sim_run_ms(s, 2000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 0, 0); /* NTP corrects it, four minutes before expiry */
    sim_run_ms(s, 400000);
    assert_false(is_skewed(s, 0));
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

static void test_absolute_expiry_with_a_fast_clock_deletes_nothing(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    struct changed changed;
    sim_wall_offset(s, 0, AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    struct keyspace *k = node_keyspace(sim_node(s, 0));
    const struct bytes name = bytes_of_text("quota");
    const struct change in_a_minute = { .kind = CHANGE_TTL,
                                        .ttl = TTL_CHANGE_AT,
                                        .at_ms = keyspace_clock_ms(node_keyspace(sim_node(s, 1))) + 60000 };
    const enum err err = keyspace_change(k, keyspace_hash(k, name), name, &in_a_minute, &changed);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_ok(err);
    sim_free(s);
}

static void test_skewed_node_stays_skewed_when_isolated(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    sim_wall_offset(s, 0, -240 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    isolate(s, 0);
    sim_run_ms(s, 10000);
    const enum err err = expire(s, 0, "quota", 24 * AN_HOUR_MS);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_ok(err);
    sim_free(s);
}

static void test_clock_corrected_in_isolation_clears_the_skew(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    isolate(s, 0);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    assert_int_equal(sim_value(s, 0, "quota"), 201);
    sim_wall_offset(s, 0, 0);
    sim_run_ms(s, 10000);
    assert_false(is_skewed(s, 0));
    assert_ok(expire(s, 0, "quota", 24 * AN_HOUR_MS));
    assert_int_equal(sim_value(s, 0, "quota"), 201);
    sim_free(s);
}

/* A node whose clock was hours behind (a resumed VM, say) has adopted its peers' time. NTP then corrects the clock, and
 * a client increments before the next heartbeat. */
static void test_slow_clock_is_not_corrected_twice(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, -2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    sim_wall_offset(s, 0, 0);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    assert_false(is_skewed(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 202);
    sim_free(s);
}

/* The same for a fast clock: an increment made after the expiry must survive. */
static void test_fast_clock_is_not_corrected_twice(void **state)
{
    (void)state;
    struct sim *s = with_quota(60000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 70000);
    assert_true(is_skewed(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 0);
    sim_wall_offset(s, 0, 0);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    sim_free(s);
}

/* A laptop sleeps for five minutes and wakes without a network. Its monotonic clock stopped, and its wall clock is
 * right. */
static void test_node_uses_the_wall_clock_after_a_suspend(void **state)
{
    (void)state;
    struct sim *s = with_quota(120000);
    isolate(s, 0);
    hypervisor_stops(s, 0);
    sim_run_ms(s, 300000);
    hypervisor_resumes(s, 0, 0);
    sim_run_ms(s, CLOCK_JUMP_HOLD_MS + 1000);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_ok(sim_add(s, 0, "another", 1));
    const enum err err = expire(s, 0, "another", 24 * AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    assert_ok(err);
    sim_free(s);
}

/* Node 0, on its peers' time, persists a counter just before it expires, and its disk is slow to sync that. */
static void persist_before_expiry(int64_t offset_ms)
{
    struct sim *s = with_quota(0);
    assert_ok(sim_add(s, 2, "another", 1));
    sim_wall_offset(s, 0, offset_ms);
    sim_run_ms(s, 10000);
    assert_int_equal(is_skewed(s, 0), offset_ms != 0);
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 20000 });
    sim_run_ms(s, 19500);
    sim_hold_disk(s, 0, true);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST });
    sim_run_ms(s, 5000);
    sim_hold_disk(s, 0, false);
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(sim_value(s, i, "quota"), 201);
    sim_free(s);
}

static void test_persist_before_the_expiry_holds(void **state)
{
    (void)state;
    persist_before_expiry(0);
}

static void test_persist_before_the_expiry_holds_on_a_skewed_node(void **state)
{
    (void)state;
    persist_before_expiry(2 * AN_HOUR_MS);
}

static void count_cell(void *context, const struct visit *visit)
{
    *(uint32_t *)context += !key_is_reserved(name_decode(visit->name).key); /* a node that leaves writes one */
}

/* An expired counter must be collected, even if one node has never written. */
static void expect_expired_collected(uint32_t writers)
{
    struct sim *s = cluster(3);
    for (uint32_t i = 0; i < writers; i++) assert_ok(sim_add(s, i, "another", 1));
    sim_run_ms(s, 10000);
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_AFTER, .at_ms = 20000 });
    sim_run_ms(s, 300000);
    for (uint32_t i = 0; i < 3; i++) {
        struct walk walk = { 0 };
        uint32_t cells = 0;
        while (keyspace_walk(node_keyspace(sim_node(s, i)), &walk, 4096, count_cell, &cells)) {
        }
        assert_int_equal(cells, 1);
    }
    sim_free(s);
}

static void test_expired_counter_is_collected(void **state)
{
    (void)state;
    expect_expired_collected(3);
}

static void test_expired_counter_is_collected_if_a_member_never_wrote(void **state)
{
    (void)state;
    expect_expired_collected(2);
}

/* A board without a clock battery restarts after a power cut, an hour behind. Its increments from after an expiry must
 * not fall into the expired window. */
static void set_clock_back(uint32_t nodes, bool restarts)
{
    struct sim *s = after_an_expiry(nodes);
    if (restarts) sim_kill(s, 1);
    sim_wall_offset(s, 1, restarts ? -AN_HOUR_MS : -2000);
    if (restarts) sim_run_ms(s, 1000);
    if (restarts) sim_start(s, 1);
    if (!restarts) assert_ok(sim_add(s, 1, "quota", 5));
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < nodes; i++) assert_int_equal(sim_value(s, i, "quota"), restarts ? 5 : 10);
    sim_free(s);
}

static void test_restart_with_a_slow_clock_keeps_increments(void **state)
{
    (void)state;
    set_clock_back(3, true);
}

static void test_restart_with_a_slow_clock_keeps_increments_with_one_peer(void **state)
{
    (void)state;
    set_clock_back(2, true);
}

static void test_small_backward_clock_step_keeps_increments(void **state)
{
    (void)state;
    set_clock_back(3, false);
}

/* The clocks agreed a moment ago, so the one that jumped is wrong. */
static void test_of_two_nodes_the_one_whose_clock_jumps_is_skewed(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 1, "quota", 200));
    sim_run_ms(s, 2000);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = AN_HOUR_MS });
    sim_run_ms(s, 2000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    sim_free(s);
}

/* The process freezes just before the network fails, so stale heartbeats wait in its sockets when it wakes five minutes
 * later. All wall clocks are right. */
static void test_stale_heartbeats_are_ignored_after_a_suspend(void **state)
{
    (void)state;
    struct sim *s = with_quota(120000);
    sim_pause(s, 0);
    sim_run_ms(s, 600);
    for (uint32_t i = 0; i < 3; i++) sim_wall_offset(s, i, 300000);
    sim_resume(s, 0);
    sim_run_ms(s, 1);
    isolate(s, 0);
    sim_run_ms(s, CLOCK_JUMP_HOLD_MS + 1000);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_ok(sim_add(s, 0, "another", 1));
    const enum err err = expire(s, 0, "another", 24 * AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    assert_ok(err);
    sim_free(s);
}

/* A process is paused for three minutes (docker pause), and serves a client before the node loop wakes. */
static void test_increment_right_after_a_pause_uses_the_current_time(void **state)
{
    (void)state;
    struct sim *s = with_quota(60000);
    sim_pause(s, 0);
    sim_run_ms(s, 180000);
    sim_resume(s, 0);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    sim_free(s);
}

/* A node has had a slow clock since it started, and its only peer restarts. */
static void test_slow_clock_stays_skewed_when_the_peer_restarts(void **state)
{
    (void)state;
    struct sim *s = after_an_expiry(2);
    sim_kill(s, 1);
    sim_wall_offset(s, 1, -AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_start(s, 1);
    sim_run_ms(s, 20000);
    sim_kill(s, 0);
    sim_run_ms(s, 1000);
    sim_start(s, 0);
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 5);
    sim_free(s);
}

/* A node without peers has no clock to disagree with. */
static void test_skewed_node_accepts_ttls_once_its_peers_have_left(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    sim_wall_offset(s, 0, 90000);
    sim_run_ms(s, 10000);
    assert_true(is_skewed(s, 0));
    for (uint32_t i = 1; i < 3; i++) {
        sim_leave(s, i);
        sim_run_ms(s, 15000);
        assert_false(sim_is_up(s, i));
    }
    sim_run_ms(s, 600000);
    const enum err err = expire(s, 0, "quota", 24 * AN_HOUR_MS);
    assert_ok(err);
    sim_free(s);
}

/* Node 0 restarts, and together_ms later its only peer leaves. */
static void expect_gc_after_peer_leaves(uint64_t together_ms)
{
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "another", 1));
    assert_ok(sim_add(s, 1, "another", 1));
    sim_run_ms(s, 10000);
    sim_kill(s, 0);
    sim_run_ms(s, 1000);
    sim_start(s, 0);
    sim_run_ms(s, together_ms);
    sim_leave(s, 1);
    sim_run_ms(s, 15000);
    assert_false(sim_is_up(s, 1));
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_AFTER, .at_ms = 20000 });
    sim_run_ms(s, 600000);
    struct walk walk = { 0 };
    uint32_t cells = 0;
    while (keyspace_walk(node_keyspace(sim_node(s, 0)), &walk, 4096, count_cell, &cells)) {
    }
    assert_int_equal(cells, 1);
    sim_free(s);
}

static void test_last_node_collects_expired_counters(void **state)
{
    (void)state;
    expect_gc_after_peer_leaves(120000);
}

static void test_last_node_collects_if_its_peer_left_soon_after_a_restart(void **state)
{
    (void)state;
    expect_gc_after_peer_leaves(5000);
}

/* All clocks are right. Node 1 sets a TTL. Node 0 restarts and takes an increment just before the expiry, before it has
 * heard from a peer. */
static void increment_after_restart(uint64_t left_ms, bool has_peer)
{
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 1, "quota", 57));
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 10000 });
    sim_run_ms(s, 2000);
    if (!has_peer) isolate(s, 0);
    sim_kill(s, 0);
    sim_run_ms(s, 8000 - left_ms);
    sim_start(s, 0);
    sim_run_ms(s, 10);
    assert_int_equal(sim_value(s, 0, "quota"), 57);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_int_equal(sim_value(s, 0, "quota"), 58);
    sim_run_ms(s, 30000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

static void test_increment_after_a_restart_expires_with_its_key_when_isolated(void **state)
{
    (void)state;
    increment_after_restart(1000, false);
}

static void test_increment_after_a_restart_expires_with_its_key_when_connected(void **state)
{
    (void)state;
    increment_after_restart(12, true);
}

/* After a power cut, the node with the slow clock starts three seconds before its peer. */
static void test_node_that_starts_first_with_a_slow_clock_keeps_increments(void **state)
{
    (void)state;
    struct sim *s = after_an_expiry(2);
    sim_kill(s, 0);
    sim_kill(s, 1);
    sim_wall_offset(s, 1, -AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_start(s, 1);
    sim_run_ms(s, 3000);
    sim_start(s, 0);
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 5);
    sim_free(s);
}

/* Node 1 is connected briefly, then partitioned and removed. A key deleted meanwhile must not return with it. */
static void test_briefly_connected_member_revives_no_deleted_key(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "another", 1));
    assert_ok(sim_add(s, 1, "another", 1));
    sim_run_ms(s, 10000);
    sim_kill(s, 0);
    sim_run_ms(s, 1000);
    sim_start(s, 0);
    sim_run_ms(s, 3000);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_SET, .amount = 5 });
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 5);
    isolate(s, 0);
    sim_run_ms(s, 15000);
    sim_forget(s, 0, "n1:1");
    sim_run_ms(s, 5000);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_DELETE });
    sim_run_ms(s, 60000);
    struct walk walk = { 0 };
    uint32_t cells = 0;
    while (keyspace_walk(node_keyspace(sim_node(s, 0)), &walk, 4096, count_cell, &cells)) {
    }
    assert_int_equal(cells, 1); /* only `another`: the tombstone is collected */
    sim_heal_all(s);
    sim_run_ms(s, 120000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

/* A machine is stopped for five minutes while its clocks keep running, so the heartbeats in its sockets are stale. */
static void test_stale_heartbeats_are_ignored_after_a_pause(void **state)
{
    (void)state;
    struct sim *s = with_quota(120000);
    sim_pause(s, 0);
    sim_run_ms(s, 600);
    for (uint32_t i = 0; i < 3; i++) {
        sim_wall_offset(s, i, 300000);
        sim_clock_jump(s, i, 300000);
    }
    sim_resume(s, 0);
    sim_run_ms(s, 1);
    isolate(s, 0);
    sim_run_ms(s, 60000);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    sim_free(s);
}

/* Node 0 has just started, and its peer hangs with the connection open. The usual INCR and EXPIRE must not leave a
 * counter without a TTL. */
static void test_hanging_peer_does_not_block_ttls(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 1000);
    sim_kill(s, 0);
    sim_pause(s, 1);
    sim_run_ms(s, 1000);
    sim_start(s, 0);
    sim_run_ms(s, 1500);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_ok(expire(s, 0, "quota", 60000));
    sim_free(s);
}

/* Node 1 is down, and is redialled repeatedly. */
static void test_a_peer_that_is_down_is_waited_for_once(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 1000);
    sim_kill(s, 1);
    for (uint32_t round = 0; round < 50; round++) {
        sim_kill(s, 0);
        sim_start(s, 0);
        assert_ok(sim_add(s, 0, "quota", 1));
        for (uint32_t ms = 0; expire(s, 0, "quota", 60000) != ERR_OK; ms++) {
            assert_true(ms < 500);
            sim_run_ms(s, 1);
        }
        for (uint32_t ms = 0; ms < 1000; ms++) {
            assert_ok(expire(s, 0, "quota", 60000));
            sim_run_ms(s, 1);
        }
    }
    sim_free(s);
}

/* A hypervisor freezes one of two machines and its clocks for five minutes, and they are never corrected. The other
 * node must be unaffected. */
static void test_of_two_nodes_the_frozen_one_takes_the_time_of_the_other(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "quota", 1));
    hypervisor_stops(s, 1);
    sim_run_ms(s, 300000);
    hypervisor_resumes(s, 1, 300000);
    sim_run_ms(s, 60000);
    for (uint32_t i = 2; i-- > 0;) {
        assert_int_equal(is_skewed(s, i), i == 1);
        assert_true(has_time_of(s, i, 0));
        assert_ok(expire(s, i, "quota", 60000));
    }
    sim_free(s);
}

/* The clock is set back an hour during a partition. The peer then reconnects and reports a different time. */
static void test_clock_jump_during_a_partition_is_detected(void **state)
{
    (void)state;
    struct sim *s = after_an_expiry(2);
    isolate(s, 1);
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 1, -AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 20000);
    assert_ok(sim_add(s, 1, "quota", 1));
    sim_run_ms(s, 1000);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 6);
    sim_free(s);
}

/* Node 0 starts with a slow clock and adopts its peers' time. Its increment must expire with a TTL that another node
 * sets concurrently. */
static void test_node_on_its_peers_time_follows_their_ttls(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    sim_kill(s, 0);
    sim_wall_offset(s, 0, -AN_HOUR_MS);
    sim_run_ms(s, 1000);
    sim_start(s, 0);
    sim_run_ms(s, 10000);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_ok(sim_add(s, 1, "quota", 1));
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 60000 });
    sim_run_ms(s, 120000);
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

/* A hypervisor stops one machine for five minutes, its clocks with it. Meanwhile the key gets a TTL and expires. The
 * resumed node increments the old value, and that increment expires with it. The next one starts a new key. */
static void stopped_by_hypervisor(uint32_t nodes)
{
    struct sim *s = cluster(nodes);
    assert_ok(sim_add(s, 0, "quota", 1));
    assert_ok(sim_add(s, 1, "quota", 1));
    sim_run_ms(s, 10000);
    hypervisor_stops(s, 1);
    sim_run_ms(s, 20000);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 60000 });
    sim_run_ms(s, 280000);
    hypervisor_resumes(s, 1, 300000);
    assert_ok(sim_add(s, 1, "quota", 5));
    assert_int_equal(sim_value(s, 1, "quota"), 7);
    sim_run_ms(s, 59000);
    assert_int_equal(sim_value(s, 0, "quota"), 0);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < nodes; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    assert_ok(sim_add(s, 1, "quota", 3));
    sim_run_ms(s, 120000);
    for (uint32_t i = 0; i < nodes; i++) assert_int_equal(sim_value(s, i, "quota"), 3);
    sim_free(s);
}

static void test_a_paused_node_does_not_revive_an_expired_key(void **state)
{
    (void)state;
    stopped_by_hypervisor(3);
    stopped_by_hypervisor(2);
}

static void test_single_node_follows_a_clock_change_that_lasts(void **state)
{
    (void)state;
    struct sim *s = cluster(1);
    sim_run_ms(s, CLOCK_STARTUP_MS);
    assert_ok(sim_add(s, 0, "quota", 3));
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = AN_HOUR_MS });
    sim_run_ms(s, 2010);
    sim_wall_offset(s, 0, AN_HOUR_MS);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, CLOCK_JUMP_HOLD_MS - 1000);
    assert_int_equal(sim_value(s, 0, "quota"), 3);
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 0, "quota"), 0);
    sim_free(s);
}

static void test_of_two_nodes_the_one_that_starts_with_a_fast_clock_is_corrected(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    sim_kill(s, 1);
    sim_wall_offset(s, 1, 2 * AN_HOUR_MS);
    sim_start(s, 1);
    sim_run_ms(s, 10000);
    assert_true(has_time_of(s, 1, 0));
    assert_ok(expire(s, 1, "quota", 60000));
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_single_node_follows_a_clock_change_that_lasts),
        cmocka_unit_test(test_of_two_nodes_the_one_that_starts_with_a_fast_clock_is_corrected),
        cmocka_unit_test(test_a_paused_node_does_not_revive_an_expired_key),
        cmocka_unit_test(test_node_on_its_peers_time_follows_their_ttls),
        cmocka_unit_test(test_clock_jump_during_a_partition_is_detected),
        cmocka_unit_test(test_hanging_peer_does_not_block_ttls),
        cmocka_unit_test(test_a_peer_that_is_down_is_waited_for_once),
        cmocka_unit_test(test_of_two_nodes_the_frozen_one_takes_the_time_of_the_other),
        cmocka_unit_test(test_stale_heartbeats_are_ignored_after_a_pause),
        cmocka_unit_test(test_briefly_connected_member_revives_no_deleted_key),
        cmocka_unit_test(test_node_that_starts_first_with_a_slow_clock_keeps_increments),
        cmocka_unit_test(test_increment_after_a_restart_expires_with_its_key_when_isolated),
        cmocka_unit_test(test_increment_after_a_restart_expires_with_its_key_when_connected),
        cmocka_unit_test(test_last_node_collects_expired_counters),
        cmocka_unit_test(test_last_node_collects_if_its_peer_left_soon_after_a_restart),
        cmocka_unit_test(test_stale_heartbeats_are_ignored_after_a_suspend),
        cmocka_unit_test(test_increment_right_after_a_pause_uses_the_current_time),
        cmocka_unit_test(test_slow_clock_stays_skewed_when_the_peer_restarts),
        cmocka_unit_test(test_skewed_node_accepts_ttls_once_its_peers_have_left),
        cmocka_unit_test(test_increment_with_a_fast_clock_expires_nothing),
        cmocka_unit_test(test_increment_during_a_clock_jump_expires_nothing),
        cmocka_unit_test(test_increment_with_a_fast_clock_expires_with_its_key),
        cmocka_unit_test(test_absolute_expiry_with_a_fast_clock_deletes_nothing),
        cmocka_unit_test(test_skewed_node_stays_skewed_when_isolated),
        cmocka_unit_test(test_clock_corrected_in_isolation_clears_the_skew),
        cmocka_unit_test(test_slow_clock_is_not_corrected_twice),
        cmocka_unit_test(test_fast_clock_is_not_corrected_twice),
        cmocka_unit_test(test_node_uses_the_wall_clock_after_a_suspend),
        cmocka_unit_test(test_persist_before_the_expiry_holds),
        cmocka_unit_test(test_persist_before_the_expiry_holds_on_a_skewed_node),
        cmocka_unit_test(test_expired_counter_is_collected),
        cmocka_unit_test(test_expired_counter_is_collected_if_a_member_never_wrote),
        cmocka_unit_test(test_restart_with_a_slow_clock_keeps_increments),
        cmocka_unit_test(test_restart_with_a_slow_clock_keeps_increments_with_one_peer),
        cmocka_unit_test(test_small_backward_clock_step_keeps_increments),
        cmocka_unit_test(test_of_two_nodes_the_one_whose_clock_jumps_is_skewed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
