/* SPDX-License-Identifier: Apache-2.0 */
/* ask: JSON requests to a node, for the subcommands. Failures are reported on standard error. */
#ifndef QUIPU_CLI_ASK_H
#define QUIPU_CLI_ASK_H

#include "cli/client.h"
#include "cli/output.h"
#include "node/counters.h"

#define TYPES_HINT "for other types than integers, pass --types all"

struct question {
    const struct endpoint *node;
    const struct caller *caller;
    const char *method, *path; /* the body below is JSON, or NULL */
    const json_t *body;
    uint32_t db;             /* added to the query, unless it is 0 */
    uint32_t timeout_ms;     /* 0: CLIENT_TIMEOUT_MS */
    const char *unsure_text; /* added to the message if the request may have been applied; or NULL */
    const char *type_hint;   /* added to the message if the key has another type; or NULL */
    bool may_be_missing;     /* a 404 is not reported */
    bool *refused;           /* if not NULL, ask sets it on a 400 or 409 instead of printing a message */
    bool *not_integer;       /* if not NULL, set instead of a message if the value is a decimal or a string */
    client_waiting *waiting; /* as in struct call */
    void *context;
    client_part *part; /* as in struct call */
    uint64_t *part_bytes;
    const char *event_id;
};

/* Whether the status was 204. False after a message, or with *ret_missing set after a tolerated 404. */
MUST_USE bool ask_done(const struct output *out, const struct question *question, bool *ret_missing);

/* The body of a 200 response. NULL after a message, or with *ret_missing set after a tolerated 404. */
MUST_USE json_t *ask(const struct output *out, const struct question *question, bool *ret_missing);

/* Streams the body of a 200 to question->part until the callback or the node ends it. False after a message. */
MUST_USE bool ask_streamed(const struct output *out, const struct question *question);

/* A GET that reports no failure. Returns the body of a 200, or NULL. */
MUST_USE json_t *ask_quietly(const struct endpoint *node, const struct caller *caller, const char *path,
                             uint32_t timeout_ms);

/* Strict accessors: NULL or false if the member is missing or has another type. */
const char *ask_text(const json_t *object, const char *member);
bool ask_text_is(const json_t *object, const char *member, const char *text);
bool ask_integer(const json_t *object, const char *member, int64_t *ret_value);

/* A counter from a list or an event; the name may point into the JSON object. The readers reject other objects. */
struct counter_shown {
    struct bytes name;
    int64_t value;
    uint8_t decoded[NAME_BYTES_MAX];
};
bool hash_read(const json_t *hash, struct counter_shown *ret_hash); /* its length as the value */
bool counter_read(const json_t *counter, struct counter_shown *ret_counter);

/* Reports an unexpected response from the node. Returns 1, the exit status. */
int ask_report_unexpected(const struct output *out, const struct endpoint *node);

#endif
