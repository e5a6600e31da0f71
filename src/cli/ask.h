/* SPDX-License-Identifier: Apache-2.0 */
/* ask: a request whose answer must be JSON, for the verbs; whatever goes wrong is said on standard error. */
#ifndef QUIPU_CLI_ASK_H
#define QUIPU_CLI_ASK_H

#include "cli/client.h"
#include "cli/output.h"
#include "node/counters.h"

#define TYPES_HINT "for other types than integers, pass --types all"

struct question {
    const struct endpoint *node;
    const struct caller *caller;
    const char *method, *path; /* body is JSON; without it: NULL */
    const json_t *body;
    uint32_t db;             /* added to the query, unless it is 0 */
    uint32_t timeout_ms;     /* 0: CLIENT_TIMEOUT_MS */
    const char *unsure_text; /* for a request that may have been carried out although no answer came; NULL: none */
    const char *type_hint;   /* added to the message if the key has another type; or NULL */
    bool may_be_missing;     /* 404 is not worth a message */
    bool *refused;           /* if not NULL, ask sets it on a 400 or 409 instead of printing a message */
    bool *not_integer;       /* if not NULL, set instead of a message if the value is a decimal or a string */
    client_waiting *waiting; /* as in struct call */
    void *context;
    client_part *part; /* as in struct call */
    uint64_t *part_bytes;
    const char *event_id;
};

/* Whether the answer was 204, which has no body; false after a message, or with *ret_missing after a 404 that may be.
 */
MUST_USE bool ask_done(const struct output *out, const struct question *question, bool *ret_missing);

/* The answer's body if the status was 200; NULL after a message, or with *ret_missing after a 404 that may be. */
MUST_USE json_t *ask(const struct output *out, const struct question *question, bool *ret_missing);

/* Whether the body of a 200 was handed to question->part, until that or the node ended it; false after a message. */
MUST_USE bool ask_parts(const struct output *out, const struct question *question);

/* A GET whose failure is not worth a message: the body of a 200, or NULL. */
MUST_USE json_t *ask_quietly(const struct endpoint *node, const struct caller *caller, const char *path,
                             uint32_t timeout_ms);

/* Strict looks into an answer: NULL, or false, for a member that is not there or of another kind. */
const char *ask_text(const json_t *object, const char *member);
bool ask_text_is(const json_t *object, const char *member, const char *text);
bool ask_integer(const json_t *object, const char *member, int64_t *ret_value);

/* A counter as it stands in lists and events; the name may lie in the object. False: it is none. */
struct counter_shown {
    struct bytes name;
    int64_t value;
    uint8_t decoded[NAME_BYTES_MAX];
};
bool hash_read(const json_t *hash, struct counter_shown *ret_hash); /* its length as the value */
bool counter_read(const json_t *counter, struct counter_shown *ret_counter);

/* Says that node's answer is not what was asked for. Always 1, the exit status. */
int ask_misfit(const struct output *out, const struct endpoint *node);

#endif
