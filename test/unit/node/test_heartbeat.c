/* SPDX-License-Identifier: Apache-2.0 */
/* Clock skew detection from heartbeats, and the behaviour of a node whose own clock is wrong. */
#include "node/peers/region.h"
#include "node/peers/timekeeper.h"
#include "test/unit/node/protocol_fixture.h"

#define WALL_S 1700000000u /* the node's wall clock at monotonic time 0 */

#define ROUNDING_MS 2

/* How far the node's time is ahead of its wall clock. */
static int64_t correction_ms(const struct peer_fixture *s)
{
    const uint64_t wall_ms = WALL_S * UINT64_C(1000) + s->w.now_ms;
    return (int64_t)(keyspace_time_us(node_keyspace(s->w.node), wall_ms * 1000, s->w.now_ms * 1000) / 1000 - wall_ms);
}

/* The reply to a heartbeat that the node sent age_ms ago. */
static void reply(struct peer_fixture *s, const struct mock_link *l, uint64_t age_ms, const struct clock_report *report)
{
    struct buffer body = { 0 };
    beat_write(&body, &(struct beat){ (s->w.now_ms - age_ms) * 1000, WALL_S });
    clock_report_write(&body, report);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_PONG, &body));
}

/* The peer's clock is ahead_s ahead of the node's, and was read age_ms ago. No majority has confirmed it. */
static void beat(struct peer_fixture *s, const struct mock_link *l, int64_t ahead_s, uint64_t age_ms)
{
    const uint64_t time_ms = WALL_S * UINT64_C(1000) + s->w.now_ms - age_ms + (uint64_t)(ahead_s * 1000);
    reply(s, l, age_ms, &(struct clock_report){ time_ms, time_ms, .is_confirmed = false });
}

struct clocks {
    struct mock_link *links[4];
    int64_t ahead_s[4];
    uint32_t count;
};

static void beat_for_ms(struct peer_fixture *s, const struct clocks *c, uint64_t ms)
{
    for (uint64_t end = s->w.now_ms + ms; s->w.now_ms < end;) {
        for (uint32_t i = 0; i < c->count; i++) beat(s, c->links[i], c->ahead_s[i], 0);
        assert_ok(mock_run_ms(&s->w, 500));
    }
}

static enum err set_with_ttl(struct peer_fixture *s)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text("mortal");
    struct change change = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AT, .at_ms = keyspace_clock_ms(k) + 60000 };
    struct changed changed;
    return keyspace_change(k, keyspace_hash(k, name), name, &change, &changed);
}

static void connect_three_peers(struct peer_fixture *s, struct clocks *c)
{
    static const char *const names[] = { "x:1", "y:1" };
    *c = (struct clocks){ .links = { s->good }, .count = 3 };
    for (uint8_t i = 0; i < 2; i++) assert_ok(mock_connect_peer(&s->w, names[i], (uint8_t)(4 + i), &c->links[1 + i]));
}

static void test_node_outvoted_on_the_time_uses_that_of_its_peers(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct clocks c;
    connect_three_peers(s, &c);
    beat_for_ms(s, &c, 1000);
    c.ahead_s[0] = c.ahead_s[1] = 62;
    beat_for_ms(s, &c, 3000);
    assert_int_equal(correction_ms(s), 0); /* two of four are no majority */
    c.ahead_s[2] = 62;
    beat_for_ms(s, &c, 3000);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_OFF], 1);
    assert_string_equal(s->w.last[NOTICE_CLOCK_OFF].detail, "behind its peers, so the node uses their time");
    assert_in_range(s->w.last[NOTICE_CLOCK_OFF].number, 61, 62);
    assert_in_range(correction_ms(s), 61000, 62000);
    assert_ok(set_with_ttl(s));
    c.ahead_s[1] = c.ahead_s[2] = 0;
    beat_for_ms(s, &c, 1500);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_RIGHT] + s->w.notices[NOTICE_CLOCK_ALIGNED], 1);
    assert_int_equal(correction_ms(s), 0);
    peer_fixture_free(s);
}

static void test_peers_that_disagree_prove_nothing(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct clocks c;
    connect_three_peers(s, &c);
    beat_for_ms(s, &c, 1000);
    c.ahead_s[0] = -400000000;
    c.ahead_s[1] = 400000000;
    beat_for_ms(s, &c, 5000);
    c.count = 2; /* the third peer goes silent but still counts */
    beat_for_ms(s, &c, 5000);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_OFF], 0);
    assert_int_equal(correction_ms(s), 0);
    peer_fixture_free(s);
}

/* The heartbeats waited in the socket while the process was paused. */
static void test_delayed_heartbeats_do_not_indicate_skew(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct clocks c = { .links = { s->good }, .count = 1 };
    beat_for_ms(s, &c, 1000);
    s->w.now_ms += 120000;
    for (uint64_t i = 0; i < 5; i++) beat(s, s->good, 0, 120000 - i * 1000);
    assert_ok(mock_run_ms(&s->w, 100));
    beat_for_ms(s, &c, 3000);
    assert_int_equal(s->w.notices[NOTICE_PAUSED], 1);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_OFF], 0);
    peer_fixture_free(s);
}

static void test_an_echoed_token_gives_the_round_trip_time(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct frame frame;
    while (mock_receive(s->good, FRAME_PING, &frame)) continue;
    while (!mock_receive(s->good, FRAME_PING, &frame)) assert_ok(mock_run_ms(&s->w, 1));
    s->w.now_ms += 3;
    assert_ok(mock_send(&s->w, s->good, FRAME_PONG, frame.body));
    assert_int_equal(s->w.node->links[0]->rtt_us, 3000);
    peer_fixture_free(s);
}

/* A peer whose replies arrive delay_ms late. */
struct remote {
    int64_t ahead_ms;
    uint64_t delay_ms;
};

static void exchange_for_ms(struct peer_fixture *s, struct remote peer, uint64_t ms)
{
    for (uint64_t end = s->w.now_ms + ms; s->w.now_ms < end;) {
        const uint64_t time_ms = WALL_S * UINT64_C(1000) + s->w.now_ms - peer.delay_ms + (uint64_t)peer.ahead_ms;
        reply(s, s->good, peer.delay_ms, &(struct clock_report){ time_ms, time_ms, .is_confirmed = true });
        assert_ok(mock_run_ms(&s->w, 500));
    }
}

/* Two peers report the same clock. */
static void report_for_ms(struct peer_fixture *s, const struct mock_link *other, int64_t ahead_ms, uint64_t ms)
{
    for (uint64_t end = s->w.now_ms + ms; s->w.now_ms < end;) {
        const uint64_t time_ms = WALL_S * UINT64_C(1000) + s->w.now_ms + (uint64_t)ahead_ms;
        reply(s, other, 0, &(struct clock_report){ time_ms, time_ms, .is_confirmed = true });
        exchange_for_ms(s, (struct remote){ .ahead_ms = ahead_ms }, 500);
    }
}

static void test_small_skews_are_corrected_and_two_seconds_cause_a_warning(void **state)
{
    (void)state;
    static const int64_t offsets_ms[] = { 0, 20, -20, 1000, -1000, 2000, -2000, 30000, -30000 };
    for (size_t i = 0; i < sizeof offsets_ms / sizeof *offsets_ms; i++) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *other;
        const bool is_skewed = llabs(offsets_ms[i]) >= 2000;
        assert_ok(mock_connect_peer(&s->w, "x:1", 4, &other));
        report_for_ms(s, other, offsets_ms[i], 5000);
        assert_int_equal(s->w.notices[NOTICE_CLOCK_SKEWED], is_skewed);
        assert_true(llabs(correction_ms(s) - offsets_ms[i]) <= ROUNDING_MS);
        assert_ok(set_with_ttl(s));
        report_for_ms(s, other, 0, 5000);
        assert_int_equal(s->w.notices[NOTICE_CLOCK_ALIGNED], is_skewed);
        assert_int_equal(correction_ms(s), 0);
        peer_fixture_free(s);
    }
}

/* The only peer has this node's time and a clock that is an hour ahead. That is corrected while a PING is delayed. */
static void test_a_late_heartbeat_to_a_corrected_peer_moves_no_time(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    exchange_for_ms(s, (struct remote){ 0 }, 5000);
    const uint64_t time_ms = WALL_S * UINT64_C(1000) + s->w.now_ms;
    reply(s, s->good, 0, &(struct clock_report){ time_ms + 3600000, time_ms, .is_confirmed = true });
    reply(s, s->good, 2600, &(struct clock_report){ time_ms, time_ms, .is_confirmed = true });
    assert_int_equal(correction_ms(s), 0);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_SKEWED], 0);
    peer_fixture_free(s);
}

static void test_a_slow_link_is_not_taken_for_skew(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    exchange_for_ms(s, (struct remote){ 0 }, 10000);
    exchange_for_ms(s, (struct remote){ .delay_ms = 8000 }, 20000);
    exchange_for_ms(s, (struct remote){ 0 }, 3000);
    s->w.now_ms += 5000; /* a stall, after which the old heartbeats arrive together */
    for (uint64_t i = 0; i < 10; i++) beat(s, s->good, 0, 5000 - i * 500);
    assert_ok(mock_run_ms(&s->w, 100));
    exchange_for_ms(s, (struct remote){ 0 }, 5000);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_SKEWED], 0);
    exchange_for_ms(s, (struct remote){ .ahead_ms = 30000, .delay_ms = 8000 }, 5000);
    assert_int_equal(s->w.notices[NOTICE_CLOCK_SKEWED], 1);
    peer_fixture_free(s);
}

/* Entries queue ahead of the heartbeats, as they do in front of a slow disk. */
static void test_round_trips_under_load_do_not_make_a_peer_distant(void **state)
{
    (void)state;
    for (int is_loaded = 0; is_loaded < 2; is_loaded++) {
        struct peer_fixture *s = peer_fixture_new();
        struct node *n = s->w.node;
        n->members.members[n->links[0]->member].status.rank = 1;
        n->links[0]->distance = (struct region_distance){ 0 }; /* the fixture's first reply takes no time */
        assert_ok(mock_run_ms(&s->w, 100));
        for (int i = 0; i < 20; i++) {
            stats_add(n->stats, STAT_peer_bytes_in, is_loaded ? 1u << 20 : 100);
            exchange_for_ms(s, (struct remote){ .delay_ms = 26 }, 500);
        }
        struct actions actions = { 0 };
        n->actions = &actions;
        region_check_distance(n, n->links[0]);
        n->actions = NULL;
        assert_int_equal(actions.count, !is_loaded);
        actions_release(&actions);
        peer_fixture_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_node_outvoted_on_the_time_uses_that_of_its_peers),
        cmocka_unit_test(test_peers_that_disagree_prove_nothing),
        cmocka_unit_test(test_delayed_heartbeats_do_not_indicate_skew),
        cmocka_unit_test(test_small_skews_are_corrected_and_two_seconds_cause_a_warning),
        cmocka_unit_test(test_a_late_heartbeat_to_a_corrected_peer_moves_no_time),
        cmocka_unit_test(test_a_slow_link_is_not_taken_for_skew),
        cmocka_unit_test(test_round_trips_under_load_do_not_make_a_peer_distant),
        cmocka_unit_test(test_an_echoed_token_gives_the_round_trip_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
