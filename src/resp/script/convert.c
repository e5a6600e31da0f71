/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/convert.h"

#include "node/counters.h"
#include "resp/script/sandbox.h"

#include <limits.h>

#define SLOTS_PER_LEVEL 6 /* of the Lua stack */
#define SHORT_ARRAY_MAX 8
#define COUNTED_FIELD "ignore_error_stats_update" /* as in Redis */
#define FORMAT_BYTES 3u                           /* "txt", before the colon of a verbatim string */

/* --- RESP to Lua --- */

/* These return false if the reply has no Lua value, and may then leave anything on the stack. */
static bool push_reply(lua_State *lua, struct reader *r);

static bool push_aggregate(lua_State *lua, uint8_t type, int64_t count, struct reader *r)
{
    if ((uint64_t)count > reader_left(r) || count >= INT_MAX || !lua_checkstack(lua, SLOTS_PER_LEVEL)) return false;
    lua_createtable(lua, type == '*' ? (int)count : 0, 0);
    for (int i = 1; i <= count; i++) {
        if (type == '*')
            lua_pushinteger(lua, i);
        else if (!push_reply(lua, r) || lua_isnil(lua, -1))
            return false;
        if (type == '~')
            lua_pushboolean(lua, true);
        else if (!push_reply(lua, r))
            return false;
        lua_rawset(lua, -3);
    }
    if (type != '*') stack_box(lua, type == '%' ? "map" : "set");
    return true;
}

static bool push_string(lua_State *lua, uint8_t type, int64_t len, struct reader *r)
{
    const uint8_t *text = reader_take(r, (size_t)len);
    if (!text || !reader_take(r, 2)) return false;
    if (type == '$') {
        stack_push_bytes(lua, bytes_of(text, (size_t)len));
        return true;
    }
    if (len <= FORMAT_BYTES) return false;
    stack_push_bytes(lua, bytes_of(text, FORMAT_BYTES));
    stack_box(lua, "format");
    stack_push_bytes(lua, bytes_of(text + FORMAT_BYTES + 1, (size_t)len - FORMAT_BYTES - 1));
    lua_setfield(lua, -2, "string");
    stack_box(lua, "verbatim_string");
    return true;
}

/* The types whose first line is an integer. */
static bool push_counted(lua_State *lua, uint8_t type, struct bytes line, struct reader *r)
{
    int64_t number;
    if (bytes_to_int64(line, &number) != ERR_OK) return false;
    if (type == ':')
        lua_pushnumber(lua, (lua_Number)number);
    else if (number < 0)
        lua_pushboolean(lua, false);
    else
        return type == '$' || type == '=' ? push_string(lua, type, number, r) : push_aggregate(lua, type, number, r);
    return true;
}

static bool push_double(lua_State *lua, struct bytes line)
{
    stack_push_bytes(lua, line);
    if (!lua_isnumber(lua, -1)) return false;
    lua_pushnumber(lua, lua_tonumber(lua, -1));
    lua_remove(lua, -2);
    stack_box(lua, "double");
    return true;
}

static bool push_reply(lua_State *lua, struct reader *r)
{
    const uint8_t type = reader_u8(r);
    const size_t left = reader_left(r);
    struct bytes line = bytes_of(r->ptr, 0);
    while (line.len < left && line.ptr[line.len] != '\r') line.len++;
    if (!reader_take(r, line.len + 2)) return false;
    switch (type) {
    case '+':
    case '-':
    case '(':
        stack_push_bytes(lua, line);
        stack_box(lua, type == '+' ? "ok" : type == '-' ? "err" : "big_number");
        return true;
    case '_':
        lua_pushnil(lua);
        return true;
    case '#':
        lua_pushboolean(lua, bytes_equal(line, bytes_of_text("t")));
        return true;
    case ',':
        return push_double(lua, line);
    case ':':
    case '$':
    case '=':
    case '*':
    case '%':
    case '~':
        return push_counted(lua, type, line, r);
    default:
        return false;
    }
}

bool convert_to_lua(lua_State *lua, struct bytes reply)
{
    const int top = lua_gettop(lua);
    struct reader r = reader_of(reply);
    if (push_reply(lua, &r) && reader_end(&r) == ERR_OK) return true;
    lua_settop(lua, top);
    return false;
}

/* --- Errors --- */

void convert_mark_counted(lua_State *lua)
{
    lua_pushliteral(lua, COUNTED_FIELD);
    lua_pushboolean(lua, true);
    lua_rawset(lua, -3);
}

bool convert_is_counted(lua_State *lua)
{
    if (!stack_push_field(lua, COUNTED_FIELD, LUA_TBOOLEAN)) return false;
    const bool is_counted = lua_toboolean(lua, -1);
    lua_pop(lua, 1);
    return is_counted;
}

void convert_put_error(struct reply *reply, struct resp_stats *resp_stats, const char *text, bool is_counted)
{
    reply->errors_repeated += is_counted;
    if (is_counted || (reply_error_code(text) == REPLY_ERROR_COUNT && resp_stats_count_script_error(resp_stats, text)))
        reply_error_unlisted(reply, text);
    else
        reply_error(reply, text);
}

/* --- Lua to RESP. Each function writes the value on top of the stack; put_value cleans the stack up. --- */

struct output {
    struct reply *reply;
    struct resp_stats *resp_stats;
    size_t len_max;
    uint32_t depth;
    bool has_booleans;
};

static void put_value(lua_State *lua, struct output *o);

/* A one-line type. Line breaks become spaces, so that a script cannot forge a second reply. */
static void put_line(struct reply *r, uint8_t type, struct bytes text)
{
    if (type == '+' || r->version >= 3)
        buffer_u8(r->out, type);
    else
        buffer_printf(r->out, "$%zu\r\n", text.len);
    for (size_t i = 0; i < text.len; i++)
        buffer_u8(r->out, text.ptr[i] == '\r' || text.ptr[i] == '\n' ? ' ' : text.ptr[i]);
    reply_literal(r, "\r\n");
}

static bool put_verbatim(lua_State *lua, struct reply *r)
{
    const int top = lua_gettop(lua);
    const char *format = NULL;
    if (stack_push_field(lua, "verbatim_string", LUA_TTABLE) && stack_push_field(lua, "format", LUA_TSTRING)) {
        format = lua_tostring(lua, -1);
        lua_insert(lua, -2);
    }
    if (!format || !stack_push_field(lua, "string", LUA_TSTRING)) {
        lua_settop(lua, top);
        return false;
    }
    const struct bytes text = stack_bytes(lua, -1);
    if (r->version < 3) {
        reply_bulk(r, text);
        return true;
    }
    buffer_printf(r->out, "=%zu\r\n%-3.3s:", text.len + FORMAT_BYTES + 1, format);
    buffer_bytes(r->out, text);
    reply_literal(r, "\r\n");
    return true;
}

/* The collector may empty a weak table between the count and the elements; nulls then keep the reply well-formed. */
static void put_members(lua_State *lua, struct output *o, bool is_map)
{
    uint64_t count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) count++;
    (is_map ? reply_map : reply_set)(o->reply, count);
    for (lua_pushnil(lua); !vm_abort_is_pending() && lua_next(lua, -2); count--) {
        lua_pushvalue(lua, -2);
        put_value(lua, o);
        if (is_map)
            put_value(lua, o);
        else
            lua_pop(lua, 1);
    }
    for (count *= is_map ? 2 : 1; count > 0; count--) reply_null(o->reply);
}

static void put_array(lua_State *lua, struct output *o)
{
    int count = 0;
    for (;; count++) {
        lua_rawgeti(lua, -1, count + 1);
        const bool is_end = lua_isnil(lua, -1);
        lua_pop(lua, 1);
        if (is_end) break;
    }
    reply_array(o->reply, (uint64_t)count);
    for (int i = 1; i <= count && !vm_abort_is_pending(); i++) {
        lua_rawgeti(lua, -1, i);
        put_value(lua, o);
    }
}

/* Cheaper, for the usual short array, than looking up each field that selects a RESP type. */
static bool is_short_array(lua_State *lua)
{
    const int top = lua_gettop(lua);
    lua_pushnil(lua);
    for (int count = 0; lua_next(lua, top); count++) {
        lua_pop(lua, 1);
        if (count < SHORT_ARRAY_MAX && lua_type(lua, -1) == LUA_TNUMBER) continue;
        lua_settop(lua, top);
        return false;
    }
    return true;
}

/* False if the table has none of the fields that select a RESP type. */
static bool put_typed(lua_State *lua, struct output *o)
{
    if (stack_push_field(lua, "err", LUA_TSTRING)) {
        lua_pushvalue(lua, -2);
        convert_put_error(o->reply, o->resp_stats, lua_tostring(lua, -2), convert_is_counted(lua));
    } else if (stack_push_field(lua, "ok", LUA_TSTRING)) {
        put_line(o->reply, '+', bytes_of_text(lua_tostring(lua, -1)));
    } else if (stack_push_field(lua, "double", LUA_TNUMBER)) {
        struct score_text room;
        put_line(o->reply, ',', score_format(lua_tonumber(lua, -1), &room));
    } else if (stack_push_field(lua, "big_number", LUA_TSTRING)) {
        put_line(o->reply, '(', stack_bytes(lua, -1));
    } else if (stack_push_field(lua, "map", LUA_TTABLE)) {
        put_members(lua, o, true);
    } else if (stack_push_field(lua, "set", LUA_TTABLE)) {
        put_members(lua, o, false);
    } else {
        return put_verbatim(lua, o->reply);
    }
    return true;
}

static void put_boolean(struct output *o, bool value)
{
    if (o->has_booleans && o->reply->version >= 3)
        put_line(o->reply, '#', bytes_of_text(value ? "t" : "f"));
    else if (o->has_booleans || value)
        reply_integer(o->reply, value);
    else
        reply_null(o->reply);
}

static void put_value(lua_State *lua, struct output *o)
{
    const int top = lua_gettop(lua);
    switch (lua_type(lua, top)) {
    case LUA_TNUMBER: { /* out of range, Redis on x86 gives INT64_MIN */
        const lua_Number number = lua_tonumber(lua, top);
        reply_integer(o->reply, number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN);
        break;
    }
    case LUA_TSTRING:
        reply_bulk(o->reply, stack_bytes(lua, top));
        break;
    case LUA_TBOOLEAN:
        put_boolean(o, lua_toboolean(lua, top));
        break;
    case LUA_TTABLE:
        if (++o->depth > SCRIPT_REPLY_DEPTH_MAX || !lua_checkstack(lua, SLOTS_PER_LEVEL)) vm_abort(VM_REPLY_TOO_LARGE);
        if (is_short_array(lua) || !put_typed(lua, o)) put_array(lua, o);
        o->depth--;
        break;
    default:
        reply_null(o->reply);
    }
    if (o->reply->out->len > o->len_max || o->reply->out->failed) vm_abort(VM_REPLY_TOO_LARGE);
    lua_settop(lua, top - 1);
}

void convert_to_reply(lua_State *lua, struct reply *reply, struct resp_stats *resp_stats, uint8_t script_version)
{
    struct output o = { reply, resp_stats, reply->out->len + SCRIPT_REPLY_BYTES_MAX, 0, script_version >= 3 };
    vm_defer_aborts();
    put_value(lua, &o);
    vm_allow_aborts();
}
