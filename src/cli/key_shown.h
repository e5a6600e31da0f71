/* SPDX-License-Identifier: Apache-2.0 */
/* key_shown: a key, member, counter or hash as the HTTP API describes it, for printing. */
#ifndef QUIPU_CLI_KEY_SHOWN_H
#define QUIPU_CLI_KEY_SHOWN_H

#include "cli/ask.h"
#include "command/data_type.h"

/* Its views point into the JSON object or its own buffers. Zero-initialize it, and release it even after a failure. */
struct key_shown {
    struct bytes name;
    struct bytes value; /* or a placeholder such as "(3 members)"; empty for a member of a set */
    const char *type;   /* NULL for a member, and for a deleted key */
    uint8_t name_room[NAME_BYTES_MAX];
    struct buffer value_room;
};

/* False if the object is neither a key nor a member, or without memory. */
MUST_USE bool key_shown_read(const json_t *object, struct key_shown *key);
/* For the routes without types: the value is this integer member, such as the "length" of a hash. */
MUST_USE bool key_shown_read_integer(const json_t *object, const char *member, struct key_shown *key);
void key_shown_release(struct key_shown *key);
/* Adds the cells for the first columns of NAME, VALUE and TYPE. */
void key_shown_add(const struct key_shown *key, struct sheet *sheet);

#endif
