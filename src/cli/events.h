/* SPDX-License-Identifier: Apache-2.0 */
/* events: parses the server-sent events of `GET /v1/watch` into counters. */
#ifndef QUIPU_CLI_EVENTS_H
#define QUIPU_CLI_EVENTS_H

#include "cli/ask.h"
#include "cli/options.h"

#include <stdbool.h>

#define EVENT_ID_BYTES_MAX 64u
#define SKIPPED_HASH_TEXT "hashes are not shown; read one with quipu list --hash NAME"
#define SKIPPED_TYPES_TEXT "values that are not integers are not shown; pass --types all"

struct events {
    void (*value)(void *context, const json_t *counter); /* counter is NULL if the data was not JSON */
    void (*resync)(void *context);                       /* some changes were missed; or NULL */
    void *context;
    const struct options *selection; /* events about other names are dropped (selection.h); NULL: none are */
    char id[EVENT_ID_BYTES_MAX];     /* of the last event, for Last-Event-ID; empty if there was none */
    bool skipped_hash;               /* an event was about a hash, and so had no value */
    bool skipped_other;              /* the same for any other type */
    char event[16];
    struct buffer line; /* the incomplete line; the caller releases it */
};

/* False if a line is too long for a node's event, or memory runs out. */
MUST_USE bool events_take(struct events *e, struct bytes part);

/* Whether a selected name (selection.h) can be in o->shard. */
bool events_concern_shard(const struct options *o);
/* The path that asks for those names. As ask_path. */
const char *events_path(const struct options *o, struct buffer *ret_path);

#endif
