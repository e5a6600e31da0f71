/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/struct_library.h"

#include "resp/script/sandbox.h"

#include <limits.h>

#define INTEGER_BYTES_MAX 32
#define NATIVE_ALIGNMENT 8

enum item_kind { ITEM_SIGNED, ITEM_UNSIGNED, ITEM_FLOAT, ITEM_DOUBLE, ITEM_CHARS, ITEM_TERMINATED, ITEM_PADDING };

struct item {
    enum item_kind kind;
    size_t size; /* 0 for a string whose length depends on the data */
};

struct format {
    lua_State *lua;
    const char *next;
    size_t alignment;
    bool is_big_endian;
};

/* Formats */

static struct format format_open(lua_State *lua)
{
    return (struct format){ .lua = lua, .next = luaL_checkstring(lua, 1), .alignment = 1 };
}

static int format_count(struct format *f, int fallback)
{
    const char *start = f->next;
    int64_t count = 0;
    for (; *f->next >= '0' && *f->next <= '9'; f->next++) {
        count = 10 * count + (*f->next - '0');
        if (count > INT_MAX) luaL_error(f->lua, "integral size overflow");
    }
    return f->next > start ? (int)count : fallback;
}

static void format_apply_flag(struct format *f, char option)
{
    if (option == '<' || option == '>') {
        f->is_big_endian = option == '>';
    } else if (option == '!') {
        const int alignment = format_count(f, NATIVE_ALIGNMENT);
        if (__builtin_popcount((unsigned)alignment) != 1)
            luaL_error(f->lua, "alignment %d is not a power of 2", alignment);
        f->alignment = (size_t)alignment;
    } else if (option != ' ') {
        luaL_argerror(f->lua, 1, lua_pushfstring(f->lua, "invalid format option '%c'", option));
    }
}

/* False at the end of the format. */
static bool format_next(struct format *f, struct item *ret_item)
{
    static const struct {
        char option;
        struct item item;
    } items[] = {
        { 'b', { ITEM_SIGNED, 1 } },     { 'B', { ITEM_UNSIGNED, 1 } }, { 'h', { ITEM_SIGNED, 2 } },
        { 'H', { ITEM_UNSIGNED, 2 } },   { 'i', { ITEM_SIGNED, 4 } },   { 'I', { ITEM_UNSIGNED, 4 } },
        { 'l', { ITEM_SIGNED, 8 } },     { 'L', { ITEM_UNSIGNED, 8 } }, { 'T', { ITEM_UNSIGNED, 8 } },
        { 'f', { ITEM_FLOAT, 4 } },      { 'd', { ITEM_DOUBLE, 8 } },   { 'c', { ITEM_CHARS, 1 } },
        { 's', { ITEM_TERMINATED, 0 } }, { 'x', { ITEM_PADDING, 1 } },
    };
    while (*f->next) {
        const char option = *f->next++;
        for (size_t i = 0; i < sizeof items / sizeof items[0]; i++) {
            if (items[i].option != option) continue;
            const int size = strchr("iIc", option) ? format_count(f, (int)items[i].item.size) : (int)items[i].item.size;
            if (option != 'c' && size > INTEGER_BYTES_MAX)
                luaL_error(f->lua, "integral size %d is larger than limit of %d", size, INTEGER_BYTES_MAX);
            *ret_item = (struct item){ items[i].item.kind, (size_t)size };
            return true;
        }
        format_apply_flag(f, option);
    }
    return false;
}

/* The padding in front of an item that would start at this offset. */
static size_t format_padding(const struct format *f, const struct item *item, size_t offset)
{
    if (item->size == 0 || item->kind == ITEM_CHARS) return 0;
    const size_t unit = item->size < f->alignment ? item->size : f->alignment;
    return (unit - (offset & (unit - 1))) & (unit - 1);
}

/* How significant the byte at this index of a number is; 0 is the least. */
static size_t byte_rank(const struct format *f, const struct item *item, size_t index)
{
    return f->is_big_endian ? item->size - 1 - index : index;
}

/* Packing */

/* C leaves the conversion of a number outside the range undefined. These are the results on x86-64. */
static uint64_t integer_bits(lua_Number number)
{
    if (number >= 0) return number < 0x1p64 ? (uint64_t)number : 0;
    return number >= -0x1p63 ? (uint64_t)(int64_t)number : UINT64_C(1) << 63;
}

static uint64_t number_bits(enum item_kind kind, lua_Number number)
{
    uint64_t wide;
    uint32_t narrow;
    if (kind == ITEM_DOUBLE) {
        memcpy(&wide, &number, sizeof wide);
        return wide;
    }
    if (kind != ITEM_FLOAT) return integer_bits(number);
    memcpy(&narrow, &(float){ (float)number }, sizeof narrow);
    return narrow;
}

static void pack_number(const struct format *f, const struct item *item, int argument, luaL_Buffer *out)
{
    const uint64_t bits = number_bits(item->kind, luaL_checknumber(f->lua, argument));
    for (size_t i = 0; i < item->size; i++) {
        const size_t rank = byte_rank(f, item, i);
        luaL_addchar(out, rank < sizeof bits ? (bits >> 8 * rank) & 0xff : 0);
    }
}

/* Returns the number of bytes. */
static size_t pack_string(lua_State *lua, const struct item *item, int argument, luaL_Buffer *out)
{
    size_t len;
    const char *text = luaL_checklstring(lua, argument, &len);
    luaL_argcheck(lua, len >= item->size, argument + 1, "string too short"); /* Redis names the next argument */
    if (item->size > 0) len = item->size;
    len += item->kind == ITEM_TERMINATED; /* Lua strings are NUL-terminated */
    luaL_addlstring(out, text, len);
    return len;
}

static int struct_pack(lua_State *lua)
{
    struct format f = format_open(lua);
    luaL_Buffer out;
    lua_pushnil(lua); /* a missing argument must not be taken from the pieces that the buffer pushes */
    luaL_buffinit(lua, &out);
    size_t len = 0;
    int argument = 2;
    for (struct item item; format_next(&f, &item);) {
        const size_t zeroes = item.kind == ITEM_PADDING ? 1 : format_padding(&f, &item, len);
        for (size_t i = 0; i < zeroes; i++) luaL_addchar(&out, 0);
        len += zeroes;
        if (item.kind == ITEM_CHARS || item.kind == ITEM_TERMINATED) {
            len += pack_string(lua, &item, argument++, &out);
        } else if (item.kind != ITEM_PADDING) {
            pack_number(&f, &item, argument++, &out);
            len += item.size;
        }
    }
    luaL_pushresult(&out);
    return 1;
}

/* Unpacking */

static lua_Number unpack_number(const struct format *f, const struct item *item, const char *data)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < item->size; i++) {
        const size_t rank = byte_rank(f, item, i);
        if (rank < sizeof bits) bits |= (uint64_t)(uint8_t)data[i] << 8 * rank;
    }
    double wide;
    float narrow;
    if (item->kind == ITEM_DOUBLE) {
        memcpy(&wide, &bits, sizeof wide);
        return wide;
    }
    if (item->kind == ITEM_FLOAT) {
        memcpy(&narrow, &(uint32_t){ (uint32_t)bits }, sizeof narrow);
        return narrow;
    }
    if (item->kind == ITEM_UNSIGNED) return (lua_Number)bits;
    const bool extends_sign = item->size > 0 && item->size < sizeof bits && bits >> (8 * item->size - 1);
    return (lua_Number)(int64_t)(extends_sign ? bits | UINT64_MAX << 8 * item->size : bits);
}

/* c0 takes the previous result as its length, and replaces it. */
static size_t pop_length(lua_State *lua, bool has_result, size_t left)
{
    if (!has_result || !lua_isnumber(lua, -1)) luaL_error(lua, "format 'c0' needs a previous size");
    const lua_Number len = lua_tonumber(lua, -1);
    luaL_argcheck(lua, len > -1 && len < (lua_Number)left + 1, 2, "data string too short");
    lua_pop(lua, 1);
    return (size_t)len;
}

static int struct_unpack(lua_State *lua)
{
    struct format f = format_open(lua);
    size_t len;
    const char *data = luaL_checklstring(lua, 2, &len);
    const lua_Integer start = luaL_optinteger(lua, 3, 1);
    luaL_argcheck(lua, start != 0, 3, "offset must be 1 or greater");
    const int arguments = lua_gettop(lua);
    size_t at = (size_t)start - 1;
    for (struct item item; format_next(&f, &item); at += item.size) {
        if (at <= len) at += format_padding(&f, &item, at);
        luaL_argcheck(lua, at <= len && item.size <= len - at, 2, "data string too short");
        luaL_checkstack(lua, 2, "too many results");
        if (item.kind == ITEM_CHARS) {
            if (item.size == 0) item.size = pop_length(lua, lua_gettop(lua) > arguments, len - at);
            lua_pushlstring(lua, data + at, item.size);
        } else if (item.kind == ITEM_TERMINATED) {
            item.size = strlen(data + at) + 1;
            if (item.size > len - at) return luaL_error(lua, "unfinished string in data");
            lua_pushstring(lua, data + at);
        } else if (item.kind != ITEM_PADDING) {
            lua_pushnumber(lua, unpack_number(&f, &item, data + at));
        }
    }
    lua_pushinteger(lua, (lua_Integer)(at + 1));
    return lua_gettop(lua) - arguments;
}

static int struct_size(lua_State *lua)
{
    struct format f = format_open(lua);
    size_t size = 0;
    for (struct item item; format_next(&f, &item); size += format_padding(&f, &item, size) + item.size) {
        luaL_argcheck(lua, item.kind != ITEM_TERMINATED, 1, "option 's' has no fixed size");
        luaL_argcheck(lua, item.kind != ITEM_CHARS || item.size > 0, 1, "option 'c0' has no fixed size");
    }
    lua_pushinteger(lua, (lua_Integer)size);
    return 1;
}

int struct_library_open(lua_State *lua)
{
    static const luaL_Reg functions[] = {
        { "pack", struct_pack }, { "unpack", struct_unpack }, { "size", struct_size }, { NULL, NULL }
    };
    luaL_register(lua, "struct", functions);
    return 1;
}
