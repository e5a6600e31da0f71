/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/guards.h"

#include "node/scripts/cache.h"
#include "resp/script/sandbox.h"

#define PATTERN_OPERATORS_MAX 1000
#define JSON_DECODE_BYTES_MAX (1 << 20)
#define JSON_ENCODE_BYTES_MAX (8 << 20)
#define JSON_VALUE_BYTES 8  /* charged for each key and value, besides its text */
#define JSON_DEPTH_MAX 1000 /* as in cjson */

/* The matcher recurses on the C stack once per quantifier or capture, without a limit. */
static int guard_pattern(lua_State *lua)
{
    const struct bytes pattern = stack_bytes(lua, 2);
    size_t operators = 0;
    for (size_t i = 0; i < pattern.len; i++) operators += strchr("?*+-()", pattern.ptr[i]) != NULL;
    if (operators > PATTERN_OPERATORS_MAX)
        return luaL_error(lua, "pattern has more than %d quantifiers and parentheses", PATTERN_OPERATORS_MAX);
    return sandbox_call_original(lua);
}

static int guard_find(lua_State *lua)
{
    const bool is_plain = lua_toboolean(lua, 4);
    return is_plain ? sandbox_call_original(lua) : guard_pattern(lua);
}

/* CVE-2025-46817: the original computes the number of results in an int. */
static int guard_unpack(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    const int64_t first = luaL_optint(lua, 2, 1), last = luaL_optint(lua, 3, (int)lua_objlen(lua, 1));
    if (last - first >= LUAI_MAXCSTACK) return luaL_error(lua, "too many results to unpack");
    return sandbox_call_original(lua);
}

/* CVE-2024-31449: the original negates the width, which overflows for every number that wraps to INT32_MIN. */
static int guard_tohex(lua_State *lua)
{
    const lua_Number width = luaL_optnumber(lua, 2, 8);
    if (!(width >= -8 && width <= 8)) {
        lua_pushinteger(lua, width < 0 ? -8 : 8);
        lua_replace(lua, 2);
    }
    return sandbox_call_original(lua);
}

static int guard_loadstring(lua_State *lua)
{
    const char *name = luaL_optstring(lua, 2, luaL_checkstring(lua, 1));
    luaL_argcheck(lua, lua_objlen(lua, 1) <= SCRIPT_BYTES_MAX, 1, "longer than the script size limit");
    if (sandbox_compile(lua, stack_bytes(lua, 1), name)) return 1;
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

/* Tuning the collector would affect later scripts, so those options do nothing. */
static int guard_collectgarbage(lua_State *lua)
{
    const char *option = luaL_optstring(lua, 1, "collect");
    if (strcmp(option, "stop") != 0 && strncmp(option, "set", 3) != 0) return sandbox_call_original(lua);
    lua_pushinteger(lua, 0);
    return 1;
}

/* cjson calls malloc, so it must not be interrupted and the memory limit does not see its buffers. Its input is
 * bounded instead, which also keeps its int lengths from overflowing (CVE-2022-24834). */
static int call_cjson(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    vm_defer_aborts();
    const int status = lua_pcall(lua, 1, 1, 0);
    vm_allow_aborts();
    return status == 0 ? 1 : luaL_error(lua, "%s", lua_tostring(lua, -1));
}

static int guard_decode(lua_State *lua)
{
    size_t len;
    luaL_checklstring(lua, 1, &len);
    if (len > JSON_DECODE_BYTES_MAX) return luaL_error(lua, "JSON text exceeds %d MiB", JSON_DECODE_BYTES_MAX >> 20);
    return call_cjson(lua);
}

static void measure_json(lua_State *lua, int index, int depth, size_t *bytes)
{
    *bytes += JSON_VALUE_BYTES + (lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0);
    if (*bytes > JSON_ENCODE_BYTES_MAX)
        luaL_error(lua, "Cannot serialise, value exceeds %d MiB", JSON_ENCODE_BYTES_MAX >> 20);
    if (!lua_istable(lua, index)) return;
    if (depth > JSON_DEPTH_MAX) luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    luaL_checkstack(lua, LUA_MINSTACK, "JSON nesting");
    for (lua_pushnil(lua); lua_next(lua, index); lua_pop(lua, 1)) {
        measure_json(lua, lua_gettop(lua) - 1, depth + 1, bytes);
        measure_json(lua, lua_gettop(lua), depth + 1, bytes);
    }
}

static int guard_encode(lua_State *lua)
{
    size_t bytes = 0;
    measure_json(lua, 1, 1, &bytes);
    return call_cjson(lua);
}

/* The originals use libc's generator, which has a lock and one seed for the process. */
static int math_random(lua_State *lua)
{
    const uint64_t bits = random_u64(lua_touserdata(lua, lua_upvalueindex(1)));
    const int argc = lua_gettop(lua);
    if (argc > 2) return luaL_error(lua, "wrong number of arguments");
    if (argc == 0) {
        lua_pushnumber(lua, (double)(bits >> 11) * 0x1p-53);
        return 1;
    }
    const int64_t low = argc == 2 ? luaL_checkint(lua, 1) : 1, high = luaL_checkint(lua, argc);
    luaL_argcheck(lua, low <= high, argc, "interval is empty");
    lua_pushinteger(lua, low + (int64_t)(bits % (uint64_t)(high - low + 1)));
    return 1;
}

static int math_randomseed(lua_State *lua)
{
    random_init(lua_touserdata(lua, lua_upvalueindex(1)), (uint64_t)luaL_checkinteger(lua, 1));
    return 0;
}

void guards_install(lua_State *lua, struct random *generator)
{
    static const luaL_Reg math[] = { { "random", math_random }, { "randomseed", math_randomseed }, { NULL, NULL } };
    sandbox_wrap(lua, "_G", "collectgarbage", guard_collectgarbage);
    sandbox_wrap(lua, "_G", "loadstring", guard_loadstring);
    sandbox_wrap(lua, "_G", "unpack", guard_unpack);
    sandbox_wrap(lua, "bit", "tohex", guard_tohex);
    sandbox_wrap(lua, "cjson", "decode", guard_decode);
    sandbox_wrap(lua, "cjson", "encode", guard_encode);
    sandbox_wrap(lua, "string", "find", guard_find);
    sandbox_wrap(lua, "string", "gfind", guard_pattern);
    sandbox_wrap(lua, "string", "gmatch", guard_pattern);
    sandbox_wrap(lua, "string", "gsub", guard_pattern);
    sandbox_wrap(lua, "string", "match", guard_pattern);
    lua_pushlightuserdata(lua, generator);
    luaL_openlib(lua, "math", math, 1);
    lua_pop(lua, 1);
}
