/* SPDX-License-Identifier: Apache-2.0 */
/* The Lua state, which changes threads with its worker, and the conversion of replies to Lua values. */
#include "test/unit/testing.h"

#include "resp/script/convert.h"
#include "resp/script/vm.h"

#include <pthread.h>

static enum vm_outcome outcome;

static void nothing(lua_State *lua, void *context)
{
    (void)lua, (void)context;
}

static void spin(lua_State *lua, void *context)
{
    (void)context;
    REQUIRE(luaL_loadstring(lua, "while true do end") == 0);
    lua_call(lua, 0, 0);
}

static void *run_endless_script(void *vm)
{
    outcome = vm_run(vm, 20, spin);
    return NULL;
}

static void test_the_time_limit_follows_the_thread(void **state)
{
    (void)state;
    pthread_t thread;
    struct vm *vm = vm_new(nothing, NULL);
    assert_non_null(vm);
    assert_int_equal(pthread_create(&thread, NULL, run_endless_script, vm), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(outcome, VM_TIMED_OUT);
    assert_int_equal(vm_run(vm, 20, spin), VM_TIMED_OUT);
    vm_free(vm);
}

/* Arrays grow through every small size. The first half are garbage by the time that the others reuse their memory. */
static void fill_arrays(lua_State *lua, void *context)
{
    static const char script[] = "local all, sum = {}, 0\n"
                                 "for i = 1, 20000 do\n"
                                 "  all[i % 10000] = {}\n"
                                 "  for j = 1, i % 10 do all[i % 10000][j] = i end\n"
                                 "end\n"
                                 "for i = 10001, 20000 do\n"
                                 "  for j = 1, i % 10 do sum = sum + (all[i % 10000][j] == i and 1 or 0) end\n"
                                 "end\n"
                                 "return sum";
    REQUIRE(luaL_loadstring(lua, script) == 0);
    lua_call(lua, 0, 1);
    *(lua_Integer *)context = lua_tointeger(lua, -1);
    lua_settop(lua, 0);
    lua_gc(lua, LUA_GCCOLLECT, 0);
}

static void test_freed_blocks_are_reused_up_to_a_limit(void **state)
{
    (void)state;
    lua_Integer intact;
    struct vm *vm = vm_new(nothing, &intact);
    assert_non_null(vm);
    for (int run = 0; run < 3; run++) {
        intact = 0;
        assert_int_equal(vm_run(vm, 60000, fill_arrays), VM_OK);
        assert_int_equal(intact, 45000);
        assert_in_range(vm_bytes(vm), 0, 512u << 10);
        if (run == 1) assert_int_equal(vm_run(vm, 20, spin), VM_TIMED_OUT); /* frees the spare blocks too */
    }
    vm_free(vm);
}

static void test_every_resp3_type_has_a_lua_value(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        { ",1.5\r\n", "return v.double == 1.5" },
        { ",-inf\r\n", "return v.double == -1/0" },
        { "*2\r\n#t\r\n#f\r\n", "return v[1] == true and v[2] == false" },
        { "(12345678901234567890\r\n", "return v.big_number == '12345678901234567890'" },
        { "%1\r\n+a\r\n_\r\n", "return v.map ~= nil" },
        { "~1\r\n$1\r\na\r\n", "return v.set.a" },
        { "=5\r\ntxt:a\r\n", "return v.verbatim_string.string == 'a'" },
    };
    lua_State *lua = luaL_newstate();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const size_t len = strlen(cases[i][0]);
        for (size_t cut = 0; cut < len; cut++) assert_false(convert_to_lua(lua, bytes_of(cases[i][0], cut)));
        assert_true(convert_to_lua(lua, bytes_of(cases[i][0], len)));
        lua_setglobal(lua, "v");
        assert_int_equal(luaL_dostring(lua, cases[i][1]), 0);
        assert_true(lua_toboolean(lua, -1));
        lua_pop(lua, 1);
    }
    lua_close(lua);
}

static void test_other_replies_are_refused(void **state)
{
    (void)state;
    static const char *const replies[] = { ">1\r\n:1\r\n", ":1\r\n:2\r\n", ":x\r\n",         ",x\r\n",
                                           "=1\r\na\r\n",  "~1\r\n_\r\n",  "*4294967297\r\n" };
    lua_State *lua = luaL_newstate();
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++)
        assert_false(convert_to_lua(lua, bytes_of_text(replies[i])));
    assert_int_equal(lua_gettop(lua), 0);
    lua_close(lua);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_time_limit_follows_the_thread),
        cmocka_unit_test(test_freed_blocks_are_reused_up_to_a_limit),
        cmocka_unit_test(test_every_resp3_type_has_a_lua_value),
        cmocka_unit_test(test_other_replies_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
