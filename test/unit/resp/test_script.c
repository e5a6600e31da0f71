/* SPDX-License-Identifier: Apache-2.0 */
/* Lua scripts: refused writes, key analysis, locks and the cache. */
#include "test/unit/resp/resp_client.h"

#include "base/alloc.h"
#include "command/key_locks.h"
#include "resp/script/analysis.h"
#include "resp/script/source.h"
#include "test/unit/access/access_fixture.h"

#define LIMITER "EVAL \"local n = redis.call('incr', KEYS[1]) redis.call('expire', KEYS[1], 9) return n\" 1 "
#define READER "EVAL \"return redis.call('exists', ARGV[1])\" 0 "

static void assert_reply_contains(struct test_client *t, const char *input, const char *part)
{
    ask(t, bytes_of_text(input));
    buffer_u8(&t->o.out, 0);
    if (!strstr((const char *)t->o.out.ptr, part)) fail_msg("%s: %s", input, (const char *)t->o.out.ptr);
}

static void test_analysis_confines_only_provably_safe_scripts(void **state)
{
    (void)state;
    static const char *const confined[] = {
        "return redis.pcall(\"INCRBY\", KEYS[1], ARGV[1]), redis.call('time'), redis.error_reply('KEYS')",
        "local key = KEYS[1] -- the key\nlocal b = KEYS[2]; redis.call('del', key, b)",
        "for i = 1, #KEYS do redis.call('get', KEYS[i]) end --[=[ ]] _G ]=]",
    };
    static const char *const unconfined[] = {
        "redis.call('get', 'a')",
        "redis.call('get', KEYS[1] .. 'x')",
        "redis.call('del', KEYS[1], ARGV[1])",
        "redis.call('get' .. 'del', KEYS[1])",
        "redis.call('dbsize')",
        "redis.call('object', 'encoding', 'a')",
        "redis.call('set', KEYS[1], redis.call('get', 'a'))",
        "redis['call']('get', 'a')",
        "local f = redis.call",
        "KEYS[1] = 'a'",
        "table.insert(KEYS, 'a')",
        "local KEYS = ARGV",
        "local r = _G['re' .. 'dis']",
        "local k = KEYS[1] k = 'a'",
        "local k = KEYS[1]\n.. 'a'",
        "local k = KEYS[1] and 'a'",
        "local function f(k) redis.call('get', k) end local k = KEYS[1]",
        "loadstring(ARGV[1])()",
        "--\rredis.call('get', 'a')",
        "local s = '\\\\' redis.call('get', 'a')",
        "--[[]]redis.call('get', 'a')",
    };
    for (size_t i = 0; i < sizeof confined / sizeof confined[0]; i++) {
        if (!script_analyze(bytes_of_text(confined[i])).is_confined) fail_msg("%s", confined[i]);
    }
    for (size_t i = 0; i < sizeof unconfined / sizeof unconfined[0]; i++) {
        if (script_analyze(bytes_of_text(unconfined[i])).is_confined) fail_msg("%s", unconfined[i]);
    }
}

static void test_analysis_tells_how_much_a_script_can_add(void **state)
{
    (void)state;
    static const struct {
        const char *source;
        enum script_growth growth;
    } cases[] = {
        { "redis.call('del', unpack(KEYS)) redis.call('expire', ARGV[1], 1)", GROWTH_NONE },
        { "if redis.call('type', KEYS[1]).ok == 'set' then redis.call('spop', KEYS[1]) end", GROWTH_NONE },
        { "local call = redis.call call('DEL', KEYS[1])", GROWTH_NONE },
        { "redis.call('del', KEYS[1]) redis.call('incr', KEYS[2])", GROWTH_BOUNDED },
        { "redis.call('hset', KEYS[1], 'tokens', 1)", GROWTH_BOUNDED },
        { "redis.call('hset', KEYS[1], 'at' .. ARGV[1], 1)", GROWTH_UNBOUNDED },
        { "redis.call('zadd', KEYS[1], 1, ARGV[1]) redis.call('incr', KEYS[2])", GROWTH_UNBOUNDED },
        { "redis.call('append', KEYS[1], 'a')", GROWTH_UNBOUNDED },
        { "redis.call('incr', ARGV[1])", GROWTH_UNBOUNDED },
        { "redis.call(ARGV[1], KEYS[1])", GROWTH_UNBOUNDED },
        { "local call = redis.call call('INCR', KEYS[1])", GROWTH_UNBOUNDED },
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (script_analyze(bytes_of_text(cases[i].source)).growth != cases[i].growth) fail_msg("%s", cases[i].source);
    }
}

static void test_script_is_refused_before_its_first_write(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct keyspace *k = t->f.service.keyspace;
    keyspace_refuse_ttls(k, true);
    assert_reply_contains(t, LIMITER "a\r\n", "clock");
    assert_reply_contains(t, "MULTI\r\nINCR a\r\n" LIMITER "a\r\nEXEC\r\n", "-EXECABORT");
    assert_answer(t, READER "a\r\nEVAL \"return redis.call('incr', 'old')\" 0\r\n", ":0\r\n:1\r\n");
    assert_true(t->o.wait_commit > 0);
    keyspace_refuse_ttls(k, false);
    keyspace_refuse_writes(k, ERR_FULL);
    assert_reply_contains(t, LIMITER "a\r\n", "-MISCONF");
    assert_answer(t, READER "a\r\n", ":0\r\n");
    keyspace_refuse_writes(k, ERR_OK);
    assert_answer(t, "CONFIG SET maxmemory 1\r\n", "+OK\r\n");
    assert_reply_contains(t, LIMITER "a\r\n", "-OOM");
    assert_reply_contains(t, "MULTI\r\n" LIMITER "a\r\nEXEC\r\n", "OOM");
    assert_reply_contains(t, "EVAL \"redis.call('incr', KEYS[1]) redis.call('incr', KEYS[2])\" 2 old a\r\n", "-OOM");
    assert_answer(t, LIMITER "old\r\n", ":2\r\n");
    assert_answer(t, "EVAL \"#!lua flags=allow-oom\\nreturn redis.call('incr', 'a')\" 0\r\n", ":1\r\n");
    assert_false(keyspace_has_work(k));
    test_client_free(t);
}

static void test_prefixes_and_roles_apply_to_each_call(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    t->f.service.resp->access = access_stub_new();
    assert_answer(t, "AUTH ann \"ann's\"\r\n" LIMITER "user:1\r\n", "+OK\r\n:1\r\n");
    assert_reply_contains(t, LIMITER "other\r\n", "-NOPERM");
    assert_reply_contains(t, READER "other\r\n", "can't access");
    assert_reply_contains(t, "EVAL \"redis.call('flushall')\" 0\r\n", "can't run");
    assert_reply_contains(t, "SCRIPT FLUSH\r\n", "-NOPERM");
    assert_answer(t, "EVAL \"return redis.acl_check_cmd('get', 'other')\" 0\r\n", "$-1\r\n");
    test_client_free(t);
    access_end();
}

static void test_locking_is_on_only_while_sections_run(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    atomic_uint users = 0;
    struct key_locks locks = { .users = &users };
    t->f.service.locks = &locks;
    assert_answer(t, LIMITER "a\r\n" READER "a\r\nINCR a\r\n", ":1\r\n:1\r\n:2\r\n");
    assert_true(t->f.stubs.exclusive == 2 && locks.held == 0);
    key_locks_expire(&locks);
    assert_true(key_locks_are_on(&t->f.service));
    key_locks_expire(&locks);
    assert_false(key_locks_are_on(&t->f.service));
    test_client_free(t);
}

static void test_frozen_clock_holds_back_garbage_collection(void **state)
{
    (void)state;
    struct test_client *t = test_client_new();
    struct keyspace *k = t->f.service.keyspace;
    const uint64_t start_ms = keyspace_clock_ms(k), later_ms = start_ms + 500;
    keyspace_begin_section(k, keyspace_lock_of(k, UINT64_MAX));
    keyspace_set_clock(k, later_ms * 1000);
    assert_int_equal(keyspace_oldest_clock_ms(k, later_ms), start_ms);
    keyspace_end_section(k, keyspace_lock_of(k, UINT64_MAX));
    assert_int_equal(keyspace_oldest_clock_ms(k, later_ms), later_ms);
    test_client_free(t);
}

static void test_eval_does_not_evict_loaded_scripts(void **state)
{
    (void)state;
    static const uint8_t large[SCRIPT_BYTES_MAX];
    struct script_cache cache = { 0 };
    const struct script_id kept = script_id_of(bytes_of_text("kept"));
    assert_ok(script_cache_put(&cache, &kept, bytes_of_text("kept"), false));
    assert_ok(script_cache_put(&cache, &kept, bytes_of_text("kept"), true));
    for (uint32_t i = 0; i < SCRIPT_CACHE_COUNT_MAX + 50; i++) {
        const struct script_id id = script_id_of(bytes_of(&i, sizeof i));
        assert_ok(script_cache_put(&cache, &id, bytes_of(large, i < 40 ? sizeof large : 1), false));
        assert_true(cache.count <= SCRIPT_CACHE_COUNT_MAX && cache.bytes <= SCRIPT_CACHE_BYTES_MAX);
        assert_true(script_cache_get(&cache, &id, NULL) && script_cache_get(&cache, &kept, NULL));
    }
    script_cache_flush(&cache);
}

static void test_engine_recovers_from_any_failed_allocation(void **state)
{
    (void)state;
    bool has_failed = true;
    for (uint64_t nth = 1; has_failed; nth++) {
        struct test_client *t = test_client_new();
        assert_answer(t, "EXISTS a b c d\r\n", ":0\r\n");
        t->o.consumed = 0;
        mem_fail_at(nth);
        resp_feed_all(t->s, bytes_of_text(LIMITER "a\r\n"), &t->o);
        has_failed = mem_requests() >= nth;
        mem_fail_at(0);
        if (!t->o.close) assert_answer(t, LIMITER "b\r\n", ":1\r\n");
        test_client_free(t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_analysis_confines_only_provably_safe_scripts),
        cmocka_unit_test(test_analysis_tells_how_much_a_script_can_add),
        cmocka_unit_test(test_script_is_refused_before_its_first_write),
        cmocka_unit_test(test_prefixes_and_roles_apply_to_each_call),
        cmocka_unit_test(test_locking_is_on_only_while_sections_run),
        cmocka_unit_test(test_frozen_clock_holds_back_garbage_collection),
        cmocka_unit_test(test_eval_does_not_evict_loaded_scripts),
        cmocka_unit_test(test_engine_recovers_from_any_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
