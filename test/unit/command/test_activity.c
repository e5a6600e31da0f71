/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "base/random.h"
#include "command/activity.h"

#include <stdio.h>

static struct sample sample;
static struct peer_info peer = { .id = 1 };
static struct stats stats;
static struct service service = { .sample = &sample, .stats = &stats };
static struct command_context context;
static struct ranking ranking;

static int set_up(void **state)
{
    (void)state;
    context = (struct command_context){ .service = &service, .peer = &peer, .user = &user_default };
    command_seed_tickets(&context);
    return sample_init(&sample) != ERR_OK;
}

static int tear_down(void **state)
{
    (void)state;
    ranking_release(&ranking);
    sample_release(&sample);
    return 0;
}

static void request(const char *key, uint32_t count)
{
    while (count-- > 0) command_record_request(&context, bytes_of_text(key));
}

static void request_numbered(uint64_t number)
{
    char key[32];
    snprintf(key, sizeof key, "user:%u", (unsigned)number);
    request(key, 1);
}

/* As if `nodes` nodes had this sample. */
static enum err try_rank(const struct activity_filter *filter, uint32_t nodes)
{
    struct buffer question = { 0 }, answer = { 0 }, answers = { 0 };
    ranking_release(&ranking);
    ranking.limit = filter->rows;
    activity_write_question(&context, filter, &question);
    enum err err = buffer_end(&question);
    if (err == ERR_OK) err = activity_answer(&sample, buffer_view(&question), &answer);
    assert_true(answer.len <= QUERY_BYTES_MAX);
    while (err == ERR_OK && nodes-- > 0) {
        buffer_string(&answers, bytes_of_text("node:1"));
        buffer_string(&answers, buffer_view(&answer));
        err = buffer_end(&answers);
    }
    if (err == ERR_OK) err = activity_merge(context.user, filter->order, buffer_view(&answers), &ranking);
    buffer_release(&question);
    buffer_release(&answer);
    buffer_release(&answers);
    return err == ERR_OK ? ranking_sort(&ranking) : err;
}

static void rank(enum sample_kind order, uint32_t rows)
{
    assert_ok(try_rank(&(struct activity_filter){ .order = order, .rows = rows }, 1));
}

static uint64_t count_at(uint32_t place, const char *key, enum sample_kind kind)
{
    assert_true(place < ranking.count && bytes_equal(ranking.rows[place]->name, bytes_of_text(key)));
    return ranking.rows[place]->counts[kind];
}

static void test_light_traffic_is_counted_exactly_for_a_minute(void **state)
{
    (void)state;
    request("a", 300);
    sample_set_time(&sample, ACTIVITY_WINDOW_MS - 1);
    request("b", 301);
    context.db = 1;
    request("a", 5);
    context.db = 0;
    assert_ok(try_rank(&(struct activity_filter){ .rows = 10 }, 3));
    assert_int_equal(count_at(0, "b", SAMPLE_REQUESTS), 903);
    assert_int_equal(count_at(1, "a", SAMPLE_REQUESTS), 900);
    sample_set_time(&sample, ACTIVITY_WINDOW_MS);
    rank(SAMPLE_REQUESTS, 10);
    assert_int_equal(ranking.count, 1);
    sample_set_time(&sample, 1000 * (uint64_t)ACTIVITY_WINDOW_MS);
    rank(SAMPLE_REQUESTS, 10);
    assert_int_equal(ranking.count, 0);
}

static void test_heavy_traffic_shows_its_hot_keys_and_a_rare_rejection(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    for (uint32_t i = 0; i < 600000; i++) {
        const uint64_t draw = random_below(&random, 100);
        sample_set_time(&sample, i / 10);
        if (i == 1234) command_record_rejection(&context, bytes_of_text("limited"));
        if (draw < 12)
            request(draw < 10 ? "hot" : "warm", 1);
        else
            request_numbered(random_below(&random, 1000000));
    }
    assert_true(sample_limit(&sample, SAMPLE_REQUESTS) < UINT32_MAX / 16);
    rank(SAMPLE_REQUESTS, 2);
    assert_in_range(count_at(0, "hot", SAMPLE_REQUESTS), 54000, 66000);
    assert_in_range(count_at(1, "warm", SAMPLE_REQUESTS), 9600, 14400);
    rank(SAMPLE_REJECTIONS, 10);
    assert_int_equal(ranking.count, 1);
    assert_int_equal(count_at(0, "limited", SAMPLE_REJECTIONS), 1);
    assert_int_equal(count_at(0, "limited", SAMPLE_REQUESTS), 1);
}

/* A stride would see only one key of a cycle, or only the first request of each connection. */
static void test_periodic_traffic_and_short_connections_are_sampled_evenly(void **state)
{
    (void)state;
    for (uint32_t per_connection = 4; per_connection <= 1 << 18; per_connection <<= 8) {
        sample_set_time(&sample, (uint64_t)per_connection * ACTIVITY_WINDOW_MS);
        for (uint32_t i = 0; i < 1 << 18; i++) {
            if (i % per_connection == 0) {
                peer.id++;
                command_seed_tickets(&context);
            }
            request_numbered(i % 4);
        }
        rank(SAMPLE_REQUESTS, 10);
        assert_int_equal(ranking.count, 4);
        for (uint32_t i = 0; i < 4; i++) assert_in_range(ranking.rows[i]->counts[SAMPLE_REQUESTS], 59000, 72000);
    }
}

static void test_nodes_filter_before_they_rank(void **state)
{
    (void)state;
    const struct bytes prefix = bytes_of_text("ann:");
    const struct user ann = { .prefixes = &prefix, .prefixes_count = 1 };
    request("bob:x", 9);
    request("ann:y", 5);
    request("ann:x", 2);
    context.user = &ann;
    rank(SAMPLE_REQUESTS, 1);
    assert_int_equal(count_at(0, "ann:y", SAMPLE_REQUESTS), 5);
    assert_ok(try_rank(&(struct activity_filter){ .match = { { bytes_of_text("*:x") }, 1 }, .rows = 1 }, 1));
    assert_int_equal(count_at(0, "ann:x", SAMPLE_REQUESTS), 2);
    ranking_release(&ranking);
    assert_ok(activity_merge(&ann, SAMPLE_REQUESTS, bytes_of("\1n\10\5bob:x\11\0", 11), &ranking));
    assert_int_equal(ranking.count, 0);
}

static void test_long_names_fit_the_sample_and_the_answer(void **state)
{
    (void)state;
    char key[NAME_BYTES_MAX + 1];
    for (uint32_t i = 0; i < 6000; i++) {
        snprintf(key, sizeof key, "%0*u", NAME_BYTES_MAX, i);
        sample_set_time(&sample, (uint64_t)i * 10);
        request(key, 1);
    }
    rank(SAMPLE_REQUESTS, RANKING_ROWS_MAX);
    assert_in_range(ranking.count, 60, 64);
}

static void test_every_failed_allocation_is_reported(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 300; i++) request_numbered(i);
    enum err err = ERR_NOMEM;
    for (uint64_t nth = 1; err == ERR_NOMEM; nth++) {
        mem_fail_at(nth);
        err = try_rank(&(struct activity_filter){ .rows = 3 }, 2);
        assert_err(err, mem_requests() >= nth ? ERR_NOMEM : ERR_OK);
    }
    mem_fail_at(0);
    assert_int_equal(count_at(2, "user:10", SAMPLE_REQUESTS), 2);
}

static void test_ranking_keeps_the_best_in_order(void **state)
{
    (void)state;
    for (uint32_t limit = 1; limit <= 130; limit += 3) {
        ranking_release(&ranking);
        ranking.limit = limit;
        for (uint32_t i = 0; i < 101; i++) {
            const uint8_t place = (uint8_t)(i * 37 % 101);
            ranking_offer(&ranking, &(struct ranked){ .score = -(place / 4), .name = bytes_of(&place, 1) });
        }
        assert_ok(ranking_sort(&ranking));
        assert_int_equal(ranking.count, limit < 101 ? limit : 101);
        for (uint32_t i = 0; i < ranking.count; i++) assert_int_equal(ranking.rows[i]->name.ptr[0], i);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_light_traffic_is_counted_exactly_for_a_minute),
        TEST(test_heavy_traffic_shows_its_hot_keys_and_a_rare_rejection),
        TEST(test_periodic_traffic_and_short_connections_are_sampled_evenly),
        TEST(test_nodes_filter_before_they_rank),
        TEST(test_long_names_fit_the_sample_and_the_answer),
        TEST(test_every_failed_allocation_is_reported),
        TEST(test_ranking_keeps_the_best_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
