/* SPDX-License-Identifier: Apache-2.0 */
/* The stored counters of fuzz_operations.c, by number: plain counters, then the fields and the head of one hash. */
#ifndef QUIPU_FUZZ_OPERATIONS_NAMES_H
#define QUIPU_FUZZ_OPERATIONS_NAMES_H

#include "crdt/name.h"
#include "fuzz/harness.h"

#define NAMES 12u
#define FIELD_FIRST 9u
#define HEAD 11u
#define HASH_KEY "h"

static inline bool is_field(uint32_t which)
{
    return which >= FIELD_FIRST && which < HEAD;
}

/* Some names fit into a cell, and some do not. */
static inline struct bytes own_name_of(uint32_t which)
{
    static char names[NAMES][64];
    size_t len = 1 + (is_field(which) ? (which - FIELD_FIRST) * 20 : which * 5);
    memset(names[which], 'n', len);
    names[which][len - 1] = (char)('a' + which);
    return bytes_of(names[which], len);
}

static inline struct bytes stored_name_of(uint32_t which, struct name_buffer *room)
{
    struct name_parts parts = { .kind = which == HEAD ? NAME_HEAD : NAME_FIELD, .key = bytes_of_text(HASH_KEY) };
    if (is_field(which)) parts.field = own_name_of(which);
    return which < FIELD_FIRST ? own_name_of(which) : name_encode(&parts, room->bytes);
}

static inline struct bytes name_of(uint32_t which)
{
    struct name_buffer room;
    return fence_copy(0, stored_name_of(which, &room));
}

static inline uint32_t which_of(struct bytes name)
{
    struct name_buffer room;
    uint32_t which = 0;
    while (!bytes_equal(name, stored_name_of(which, &room))) REQUIRE(++which < NAMES);
    return which;
}

#endif
