/* SPDX-License-Identifier: Apache-2.0 */
/* A node whose clock is hours off, in a cluster whose counters have a time to live. */
#include "node/peers/skew.h"
#include "test/unit/node/sim_stage.h"

#define AN_HOUR_MS 3600000

static enum err expire(struct sim *s, uint32_t node, const char *counter, uint64_t ms)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct bytes name = bytes_of_text(counter);
    const struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ms };
    struct changed changed;
    return keyspace_change(k, keyspace_hash(k, name), name, &change, &changed);
}

static bool is_off(struct sim *s, uint32_t node)
{
    return skew_status(sim_node(s, node)).is_off;
}

/* 200 that node 1 has counted and 1 of node 0, which gives them an hour to live. */
static struct sim *with_quota(uint64_t lives_ms)
{
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "quota", 200));
    sim_run_ms(s, 2000);
    assert_ok(sim_add(s, 0, "quota", 1));
    if (lives_ms > 0)
        change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = lives_ms });
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    return s;
}

/* A window has ended in which node 0 had counted, and node 1 has counted 5 since. */
static struct sim *after_a_window(uint32_t nodes)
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

/* All clocks of the machine stand still. */
static void hypervisor_stops(struct sim *s, uint32_t node)
{
    sim_pause(s, node);
    sim_clock_rate(s, node, 1);
}

static void hypervisor_goes_on(struct sim *s, uint32_t node, int64_t behind_ms)
{
    sim_clock_rate(s, node, 1000);
    sim_wall_offset(s, node, -behind_ms);
    sim_resume(s, node);
}

static void test_an_increment_by_a_clock_that_is_ahead_ends_no_window(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 202);
    sim_free(s);
}

static void test_an_increment_in_the_moment_of_the_jump_ends_no_window(void **state)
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

/* The same beside a window that another node has opened: what is counted in it ends with it. */
static void test_what_is_counted_by_a_clock_that_is_ahead_ends_as_well(void **state)
{
    (void)state;
    struct sim *s = cluster(3);
    assert_ok(sim_add(s, 1, "quota", 200));
    change(s, 1, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 300000 });
    sim_run_ms(s, 2000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 0, 0); /* NTP has set it right, four minutes before the end */
    sim_run_ms(s, 400000);
    assert_false(is_off(s, 0));
    for (uint32_t i = 0; i < 3; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

static void test_a_time_of_day_deletes_nothing_by_a_clock_that_is_ahead(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    struct changed changed;
    sim_wall_offset(s, 0, AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    struct keyspace *k = node_keyspace(sim_node(s, 0));
    const struct bytes name = bytes_of_text("quota");
    const struct change in_a_minute = { .kind = CHANGE_TTL,
                                        .ttl = TTL_CHANGE_AT,
                                        .at_ms = keyspace_clock_ms(node_keyspace(sim_node(s, 1))) + 60000 };
    const enum err err = keyspace_change(k, keyspace_hash(k, name), name, &in_a_minute, &changed);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_err(err, ERR_SKEWED);
    sim_free(s);
}

static void test_a_clock_is_not_right_because_nobody_is_heard(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    sim_wall_offset(s, 0, -240 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    isolate(s, 0);
    sim_run_ms(s, 10000);
    const enum err err = expire(s, 0, "quota", 24 * AN_HOUR_MS);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    assert_err(err, ERR_SKEWED);
    sim_free(s);
}

static void test_a_clock_that_is_set_right_while_nobody_is_heard_is_right(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    isolate(s, 0);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    assert_int_equal(sim_value(s, 0, "quota"), 201);
    sim_wall_offset(s, 0, 0);
    sim_run_ms(s, 10000);
    assert_false(is_off(s, 0));
    assert_ok(expire(s, 0, "quota", 24 * AN_HOUR_MS));
    assert_int_equal(sim_value(s, 0, "quota"), 201);
    sim_free(s);
}

/* A machine whose clock was hours behind (a VM that was resumed, say) has been corrected by its peers' time; now NTP
 * sets it right, and a client counts before the next heartbeat. */
static void test_a_clock_that_is_set_right_is_not_corrected_twice(void **state)
{
    (void)state;
    struct sim *s = with_quota(AN_HOUR_MS);
    sim_wall_offset(s, 0, -2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    sim_wall_offset(s, 0, 0);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    assert_false(is_off(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 202);
    sim_free(s);
}

/* The same from the other side: what is counted after a window has ended does not end with it. */
static void test_nor_is_one_that_was_ahead(void **state)
{
    (void)state;
    struct sim *s = with_quota(60000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 70000);
    assert_true(is_off(s, 0));
    assert_int_equal(sim_value(s, 1, "quota"), 0);
    sim_wall_offset(s, 0, 0);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 10000);
    assert_int_equal(sim_value(s, 1, "quota"), 1);
    sim_free(s);
}

/* A laptop sleeps for five minutes and wakes up without its network. Its monotonic clock stood still, its wall clock is
 * right. */
static void test_who_has_slept_goes_by_the_time_of_day(void **state)
{
    (void)state;
    struct sim *s = with_quota(120000);
    isolate(s, 0);
    hypervisor_stops(s, 0);
    sim_run_ms(s, 300000);
    hypervisor_goes_on(s, 0, 0);
    sim_run_ms(s, 60000);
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

/* Node 0 takes its peers' time, and makes a counter last a moment before its end; its disk is slow to write that. */
static void made_to_last(int64_t offset_ms)
{
    struct sim *s = with_quota(0);
    assert_ok(sim_add(s, 2, "another", 1));
    sim_wall_offset(s, 0, offset_ms);
    sim_run_ms(s, 10000);
    assert_int_equal(is_off(s, 0), offset_ms != 0);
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

static void test_what_was_made_to_last_in_time_lasts(void **state)
{
    (void)state;
    made_to_last(0);
}

static void test_what_was_made_to_last_by_others_time_lasts(void **state)
{
    (void)state;
    made_to_last(2 * AN_HOUR_MS);
}

static void count_cell(void *context, const struct visit *visit)
{
    (void)visit;
    ++*(uint32_t *)context;
}

/* Whether the last counter that ended is given back, where one of the nodes has never counted. */
static void ended_goes(uint32_t who_count)
{
    struct sim *s = cluster(3);
    for (uint32_t i = 0; i < who_count; i++) assert_ok(sim_add(s, i, "another", 1));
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

static void test_what_has_ended_goes(void **state)
{
    (void)state;
    ended_goes(3);
}

static void test_what_has_ended_goes_where_a_member_never_counted(void **state)
{
    (void)state;
    ended_goes(2);
}

/* A board without a battery comes back from a power cut with a clock that is an hour behind. What it had counted after
 * a window ended is not in that window. */
static void behind_again(uint32_t nodes, bool starts)
{
    struct sim *s = after_a_window(nodes);
    if (starts) sim_kill(s, 1);
    sim_wall_offset(s, 1, starts ? -AN_HOUR_MS : -2000);
    if (starts) sim_run_ms(s, 1000);
    if (starts) sim_start(s, 1);
    if (!starts) assert_ok(sim_add(s, 1, "quota", 5));
    sim_run_ms(s, 10000);
    sim_wall_offset(s, 1, 0);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < nodes; i++) assert_int_equal(sim_value(s, i, "quota"), starts ? 5 : 10);
    sim_free(s);
}

static void test_who_starts_with_a_clock_that_is_behind_keeps_what_it_counted(void **state)
{
    (void)state;
    behind_again(3, true);
}

static void test_who_starts_with_a_clock_that_is_behind_keeps_what_it_counted_of_two(void **state)
{
    (void)state;
    behind_again(2, true);
}

static void test_a_clock_that_is_set_back_by_two_seconds(void **state)
{
    (void)state;
    behind_again(3, false);
}

/* They agreed a moment ago, so it is the one that jumped. */
static void test_of_two_nodes_the_one_whose_clock_jumps_is_wrong(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 1, "quota", 200));
    sim_run_ms(s, 2000);
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = AN_HOUR_MS });
    sim_run_ms(s, 2000);
    sim_wall_offset(s, 0, 2 * AN_HOUR_MS);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    assert_int_equal(sim_value(s, 1, "quota"), 201);
    sim_free(s);
}

/* As above, but the process is frozen a moment before the network is: heartbeats lie in its sockets when it wakes. All
 * clocks are right: five minutes pass in which nothing happens. */
static void test_who_has_slept_believes_no_heartbeat_of_before(void **state)
{
    (void)state;
    struct sim *s = with_quota(120000);
    sim_pause(s, 0);
    sim_run_ms(s, 600);
    for (uint32_t i = 0; i < 3; i++) sim_wall_offset(s, i, 300000);
    sim_resume(s, 0);
    sim_run_ms(s, 1);
    isolate(s, 0);
    sim_run_ms(s, 60000);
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

/* A process stands still for three minutes (docker pause), and a client is served before the replica thread has woken.
 */
static void test_who_stood_still_counts_at_once(void **state)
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

/* The peer of a node whose clock is behind since its start ends for a moment. */
static void test_a_clock_that_is_behind_is_not_right_because_the_other_restarts(void **state)
{
    (void)state;
    struct sim *s = after_a_window(2);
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

/* Who is left alone has nobody to disagree with. */
static void test_who_is_left_alone_takes_deadlines_again(void **state)
{
    (void)state;
    struct sim *s = with_quota(0);
    sim_wall_offset(s, 0, 90000);
    sim_run_ms(s, 10000);
    assert_true(is_off(s, 0));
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

/* Node 0 has started again; a moment later the other one leaves for good. */
static void left_alone(uint64_t together_ms)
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

static void test_who_is_left_alone_gives_memory_back(void **state)
{
    (void)state;
    left_alone(120000);
}

static void test_who_is_left_alone_soon_gives_memory_back(void **state)
{
    (void)state;
    left_alone(5000);
}

/* Clocks are right. Node 1 opened a window of which node 0, which has just started, hears nobody for a while; a client
 * counts there in the last seconds of the window. */
static void counted_at_start(uint64_t left_ms, bool has_peer)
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

static void test_what_is_counted_in_a_window_after_a_start_ends_with_it(void **state)
{
    (void)state;
    counted_at_start(1000, false);
}

static void test_what_is_counted_in_a_window_after_a_start_ends_with_it_beside_a_peer(void **state)
{
    (void)state;
    counted_at_start(12, true);
}

/* After a power cut the board is there first; its peer, whose clock is right, takes three seconds longer. */
static void test_who_is_up_first_with_a_clock_that_is_behind_keeps_what_it_counted(void **state)
{
    (void)state;
    struct sim *s = after_a_window(2);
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

/* Node 1 was met for a moment, is cut off and struck off; what is deleted meanwhile does not return with it. */
static void test_who_was_met_for_a_moment_brings_nothing_back(void **state)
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
    sim_heal_all(s);
    sim_run_ms(s, 120000);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(sim_value(s, i, "quota"), 0);
    sim_free(s);
}

/* A machine that was stopped for five minutes and whose clocks all went on; what lies in its sockets is old. */
static void test_who_stood_still_believes_no_heartbeat_of_before(void **state)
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

/* Node 1 has just started, and its peer hangs: the connection stands, and nothing comes on it. INCR and EXPIRE, as
 * everybody does it, must not leave a counter that never ends. */
static void test_a_peer_that_hangs_keeps_nobody_from_setting_deadlines(void **state)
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

/* Node 1 is down, and tried again and again. */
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

/* A hypervisor stops one of two machines for five minutes, its clocks with it, and nobody sets them. The other one goes
 * on as before. */
static void test_of_two_nodes_the_one_that_did_not_stand_still_sets_deadlines(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "quota", 1));
    hypervisor_stops(s, 1);
    sim_run_ms(s, 300000);
    hypervisor_goes_on(s, 1, 300000);
    sim_run_ms(s, 60000);
    for (uint32_t i = 2; i-- > 0;) {
        const enum err err = expire(s, i, "quota", 60000);
        assert_err(err, i == 0 ? ERR_OK : ERR_SKEWED);
    }
    sim_free(s);
}

/* The clock is set back by an hour while nobody is heard. Then the peer is there again, and tells another time. */
static void test_a_clock_that_jumped_while_nobody_was_heard_has_not_agreed(void **state)
{
    (void)state;
    struct sim *s = after_a_window(2);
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

/* Node 0 has started with a clock that is behind, and goes by its peers' time. What it counts while another one gives
 * the counter a time to live ends with it. */
static void test_who_goes_by_others_time_follows_their_deadlines(void **state)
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
    hypervisor_goes_on(s, 1, 300000);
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
    stopped_by_hypervisor(2); /* one peer cannot correct the clock */
}

/* Nobody is there to say otherwise, so it is done at once, not at the next heartbeat. */
static void test_a_node_alone_goes_by_its_clock_when_that_is_set(void **state)
{
    (void)state;
    struct sim *s = cluster(1);
    assert_ok(sim_add(s, 0, "quota", 3));
    change(s, 0, "quota", &(struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 60000 });
    sim_run_ms(s, 2010);
    sim_wall_offset(s, 0, AN_HOUR_MS);
    assert_ok(sim_add(s, 0, "another", 1));
    sim_run_ms(s, 20);
    assert_int_equal(sim_value(s, 0, "quota"), 0);
    sim_free(s);
}

/* Only who has agreed before can be sure that the other one is wrong. */
static void test_of_two_nodes_the_one_that_starts_with_a_clock_ahead_sets_no_deadlines(void **state)
{
    (void)state;
    struct sim *s = cluster(2);
    assert_ok(sim_add(s, 0, "quota", 1));
    sim_run_ms(s, 2000);
    sim_kill(s, 1);
    sim_wall_offset(s, 1, 2 * AN_HOUR_MS);
    sim_start(s, 1);
    sim_run_ms(s, 10000);
    assert_err(expire(s, 1, "quota", 60000), ERR_SKEWED);
    sim_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_node_alone_goes_by_its_clock_when_that_is_set),
        cmocka_unit_test(test_of_two_nodes_the_one_that_starts_with_a_clock_ahead_sets_no_deadlines),
        cmocka_unit_test(test_a_paused_node_does_not_revive_an_expired_key),
        cmocka_unit_test(test_who_goes_by_others_time_follows_their_deadlines),
        cmocka_unit_test(test_a_clock_that_jumped_while_nobody_was_heard_has_not_agreed),
        cmocka_unit_test(test_a_peer_that_hangs_keeps_nobody_from_setting_deadlines),
        cmocka_unit_test(test_a_peer_that_is_down_is_waited_for_once),
        cmocka_unit_test(test_of_two_nodes_the_one_that_did_not_stand_still_sets_deadlines),
        cmocka_unit_test(test_who_stood_still_believes_no_heartbeat_of_before),
        cmocka_unit_test(test_who_was_met_for_a_moment_brings_nothing_back),
        cmocka_unit_test(test_who_is_up_first_with_a_clock_that_is_behind_keeps_what_it_counted),
        cmocka_unit_test(test_what_is_counted_in_a_window_after_a_start_ends_with_it),
        cmocka_unit_test(test_what_is_counted_in_a_window_after_a_start_ends_with_it_beside_a_peer),
        cmocka_unit_test(test_who_is_left_alone_gives_memory_back),
        cmocka_unit_test(test_who_is_left_alone_soon_gives_memory_back),
        cmocka_unit_test(test_who_has_slept_believes_no_heartbeat_of_before),
        cmocka_unit_test(test_who_stood_still_counts_at_once),
        cmocka_unit_test(test_a_clock_that_is_behind_is_not_right_because_the_other_restarts),
        cmocka_unit_test(test_who_is_left_alone_takes_deadlines_again),
        cmocka_unit_test(test_an_increment_by_a_clock_that_is_ahead_ends_no_window),
        cmocka_unit_test(test_an_increment_in_the_moment_of_the_jump_ends_no_window),
        cmocka_unit_test(test_what_is_counted_by_a_clock_that_is_ahead_ends_as_well),
        cmocka_unit_test(test_a_time_of_day_deletes_nothing_by_a_clock_that_is_ahead),
        cmocka_unit_test(test_a_clock_is_not_right_because_nobody_is_heard),
        cmocka_unit_test(test_a_clock_that_is_set_right_while_nobody_is_heard_is_right),
        cmocka_unit_test(test_a_clock_that_is_set_right_is_not_corrected_twice),
        cmocka_unit_test(test_nor_is_one_that_was_ahead),
        cmocka_unit_test(test_who_has_slept_goes_by_the_time_of_day),
        cmocka_unit_test(test_what_was_made_to_last_in_time_lasts),
        cmocka_unit_test(test_what_was_made_to_last_by_others_time_lasts),
        cmocka_unit_test(test_what_has_ended_goes),
        cmocka_unit_test(test_what_has_ended_goes_where_a_member_never_counted),
        cmocka_unit_test(test_who_starts_with_a_clock_that_is_behind_keeps_what_it_counted),
        cmocka_unit_test(test_who_starts_with_a_clock_that_is_behind_keeps_what_it_counted_of_two),
        cmocka_unit_test(test_a_clock_that_is_set_back_by_two_seconds),
        cmocka_unit_test(test_of_two_nodes_the_one_whose_clock_jumps_is_wrong),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
