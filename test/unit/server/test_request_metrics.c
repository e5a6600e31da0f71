/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "http/response_counts.h"
#include "server/worker/request_timer.h"

#include <stdio.h>

static void assert_contains(struct buffer *out, const char *part)
{
    buffer_u8(out, 0);
    if (!strstr((const char *)out->ptr, part)) fail_msg("missing: %s", part);
}

static void test_buckets_are_cumulative_and_include_their_bound(void **state)
{
    (void)state;
    struct durations part = { 0 }, sum = { 0 };
    struct buffer out = { 0 };
    durations_add(&part, 25, 2);
    durations_add(&part, 26, 1);
    durations_add(&sum, 10000001, 1);
    durations_merge(&sum, &part);
    metric_durations(&out, "t", "", &sum);
    assert_contains(&out, "t_bucket{le=\"0.000025\"} 2\nt_bucket{le=\"0.00005\"} 3\n");
    assert_contains(&out, "t_bucket{le=\"10\"} 3\nt_bucket{le=\"+Inf\"} 4\nt_sum 10.000077\nt_count 4\n");
    buffer_release(&out);
}

/* Of every `cycle` requests, the one at `phase` is slow. */
static void check_sampling(uint32_t cycle, uint32_t phase)
{
    enum { REQUESTS = 20000, PERIODS = 20 };
    struct request_sampler sampler = { 0 };
    struct request_timer timer = { .sampler = &sampler };
    struct random random;
    random_init(&random, cycle * 100 + phase);
    for (uint32_t i = 0; i < REQUESTS * PERIODS; i++) {
        if (i % REQUESTS == 0) request_sampler_begin_period(&sampler);
        if (!request_timer_is_due(&timer)) continue;
        request_timer_start(&timer, 0, 0, &random);
        request_timer_stop(&timer, i % cycle == phase ? 50 : 1);
    }
    const uint64_t fast = sampler.durations.counts[0], slow = sampler.durations.counts[1];
    assert_in_range(sampler.samples, SAMPLER_EXACT, REQUESTS / 50);
    assert_in_range(fast + slow, REQUESTS * PERIODS * 98 / 100, REQUESTS * PERIODS);
    assert_in_range(slow * cycle * 100 / (fast + slow), 85, 115);
}

static void test_sampling_is_fair_to_periodic_workloads(void **state)
{
    (void)state;
    for (uint32_t cycle = 2; cycle <= 5; cycle++) {
        for (uint32_t phase = 0; phase < cycle; phase++) check_sampling(cycle, phase);
    }
}

static void test_a_sample_waits_for_its_own_commit_only(void **state)
{
    (void)state;
    struct request_timer timer = { .weight = 1 };
    struct outbox out = { 0 };
    for (uint64_t commit = 5; commit <= 6; commit++) {
        buffer_text(&out.bytes, ":1\r\n");
        outbox_close(&out, (struct reply_point){ commit, 1 }, (struct reply_point){ 4, 0 });
        assert_false(request_timer_is_released(&timer, &out, (struct reply_point){ 4, 1 }));
    }
    assert_false(request_timer_is_released(&timer, &out, (struct reply_point){ 5, 0 }));
    assert_true(request_timer_is_released(&timer, &out, (struct reply_point){ 5, 1 }));
    buffer_release(&out.bytes);
}

static void test_every_error_status_has_a_series(void **state)
{
    (void)state;
    static struct response_counts counts;
    for (enum fault fault = FAULT_NONE + 1; fault < FAULT_COUNT; fault++) {
        struct answer answer = { 0 };
        struct buffer out = { 0 };
        char labels[64];
        answer_fail(&answer, fault, NULL);
        response_counts_add(&counts, METHOD_UNKNOWN, &answer);
        response_counts_write(&counts, &out);
        snprintf(labels, sizeof labels, "{route=\"other\",method=\"other\",code=\"%u\"}", answer.status);
        assert_contains(&out, labels);
        buffer_release(&out);
        answer_release(&answer);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_buckets_are_cumulative_and_include_their_bound),
        cmocka_unit_test(test_sampling_is_fair_to_periodic_workloads),
        cmocka_unit_test(test_a_sample_waits_for_its_own_commit_only),
        cmocka_unit_test(test_every_error_status_has_a_series),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
