/* SPDX-License-Identifier: Apache-2.0 */
/* config_file: the syntax of the file that --config names. A line is "name value", "name = value" or "name: value",
 * so the style of redis.conf and of an environment file both work. A value may be quoted. A # begins a comment at the
 * start of a line or after a blank. Comments in other styles are refused, since they would become part of a value. */
#ifndef QUIPU_CONFIG_CONFIG_FILE_H
#define QUIPU_CONFIG_CONFIG_FILE_H

#include "base/bytes.h"
#include "base/err.h"

#define CONFIG_FILE_BYTES_MAX (1u << 20)

/* Initialize `rest` with the file's text and the other fields with zero. */
struct config_reader {
    struct bytes rest;
    uint32_t line;            /* of the current setting or error, from 1 */
    struct bytes name, value; /* point into the text */
    bool is_name_only;        /* the line holds only a name */
    const char *error;
};

/* Advances to the next setting. ERR_STALE at the end of the file; ERR_INVALID with `error` set. */
MUST_USE enum err config_next(struct config_reader *r);
/* Whether the name is this flag or variable, ignoring case, dashes and underscores. */
bool config_name_is(struct bytes name, const char *setting);

#endif
