/* SPDX-License-Identifier: Apache-2.0 */
/* A worker and the standby thread take turns on one Lua state. */
#include "test/unit/testing.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_the_time_limit_follows_the_thread) };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
