/* SPDX-License-Identifier: Apache-2.0 */
/* sandbox: the globals that a script sees. All users of a worker share one Lua state, so a script must be unable to
 * change anything that outlives it. Stock Lua has no read-only tables: each shared table is hidden behind an empty
 * proxy, and the functions that bypass metatables are wrapped. */
#ifndef QUIPU_RESP_SCRIPT_SANDBOX_H
#define QUIPU_RESP_SCRIPT_SANDBOX_H

#include "base/bytes.h"
#include "resp/script/vm.h"

/* Opens the permitted libraries. */
void sandbox_open(lua_State *lua);
/* Makes the globals and their tables read-only, and pushes the writable table of globals. */
void sandbox_seal(lua_State *lua);
/* Pushes the compiled function, or else an error message and returns false. Refuses bytecode. */
bool sandbox_compile(lua_State *lua, struct bytes source, const char *name);

/* Replaces library.name by a wrapper whose first upvalue is the original. */
void sandbox_wrap(lua_State *lua, const char *library, const char *name, lua_CFunction wrapper);
/* Runs the original, which must have no upvalues, in the wrapper's frame. Its errors keep their name and position. */
static inline int sandbox_call_original(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* Empty unless the value is a string or a number. */
static inline struct bytes stack_bytes(lua_State *lua, int index)
{
    size_t len = 0;
    const char *text = lua_tolstring(lua, index, &len);
    return bytes_of(text ? text : "", len);
}

static inline void stack_push_bytes(lua_State *lua, struct bytes text)
{
    lua_pushlstring(lua, text.len > 0 ? (const char *)text.ptr : "", text.len);
}

/* Pushes a field of the table on top, ignoring metatables, if it has the given type. */
static inline bool stack_push_field(lua_State *lua, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type) return true;
    lua_pop(lua, 1);
    return false;
}

/* Replaces the value on top by the table {name = value}. */
static inline void stack_box(lua_State *lua, const char *name)
{
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
}

#endif
