/* SPDX-License-Identifier: Apache-2.0 */
/* ask: JSON requests to a node, for the subcommands. Failures are reported on standard error. */
#ifndef QUIPU_CLI_ASK_H
#define QUIPU_CLI_ASK_H

#include "cli/client.h"
#include "cli/options.h"
#include "cli/output.h"

#define TYPES_HINT "for other types than integers, pass --types all"

struct question {
    const struct endpoint *node; /* NULL: that of the options */
    const char *method;          /* NULL: GET */
    const char *path;            /* NULL is reported as a lack of memory; see ask_path */
    const char *parent, *infix; /* precede a member's name: its key, percent-encoded, and such as "/fields/"; or NULL */
    const char *name;           /* appended to the path, percent-encoded; or NULL */
    const char *suffix;         /* follows the name, and has any query; or NULL */
    const json_t *body;         /* or NULL */
    const char *key;            /* if it is in another shard, the request goes there; or NULL */
    uint32_t db;                /* added to the query, unless it is 0 */
    uint32_t timeout_ms;        /* 0: CLIENT_TIMEOUT_MS */
    const char *indeterminate_hint; /* added to the message if the request may have been applied; or NULL */
    const char *type_hint;          /* added to the message if the key has another type; or NULL */
    bool *missing;                  /* if not NULL, ask sets it on a 404 instead of printing a message */
    bool *refused;                  /* the same for a 400 or 409 */
    bool *unmet;                    /* the same for a 412 */
    bool *moved;                    /* the same for a redirect to another shard, if there is no `key` */
    bool *not_integer;              /* the same if the value is a decimal or a string */
    json_t **problem;               /* receives the body of any status but the wanted one, for json_decref; or NULL */
    unsigned *status;               /* receives the status of the node's response, if there is one; or NULL */
    client_waiting *waiting;        /* as in struct call */
    void *context;
    client_part *part; /* as in struct call */
    uint64_t *part_bytes;
    const char *if_match, *event_id;
    struct client_link *link;
    const char *rows_member; /* unless NULL, the items of this array go to *rows instead (json_rows.h) */
    struct buffer *rows;
};

/* Terminates the path that was built in the buffer, and returns it. NULL without memory. */
const char *ask_path(struct buffer *path);

/* Appends "&name=value" to a path, unless the value is NULL. */
void ask_parameter(struct buffer *path, const char *name, const char *value);

/* Whether the status was 204. False after a message, or after setting a flag of the question. */
MUST_USE bool ask_done(const struct options *o, const struct output *out, const struct question *question);

/* The body of a 200 response. NULL after a message, or after setting a flag of the question. */
MUST_USE json_t *ask(const struct options *o, const struct output *out, const struct question *question);

/* After `ask` has failed for a write with this id, tries the other addresses in --node. *node gets the last one. */
MUST_USE json_t *ask_other_nodes(const struct options *o, const struct output *out, struct question q, const char *id,
                                 struct endpoint *node);

/* Streams the body of a 200 to question->part until the callback or the node ends it. False after a message. */
MUST_USE bool ask_streamed(const struct options *o, const struct output *out, const struct question *question);

/* Fills o->shards, unless it is known. The timeout is as in a question. False after a message. */
MUST_USE bool ask_shards(const struct options *o, const struct output *out, uint32_t timeout_ms);
/* shard_select. False after a message. */
MUST_USE bool ask_select_shard(const struct options *o, const struct output *out, size_t index,
                               struct options *ret_options);

/* A GET that prints no message. Returns the body of a 200, or NULL. ret_failure may be NULL. */
MUST_USE json_t *ask_quietly(const struct endpoint *node, const struct caller *caller, const char *path,
                             uint32_t timeout_ms, struct failure *ret_failure);

/* Strict accessors: NULL or false if the member is missing or has another type. */
const char *ask_text(const json_t *object, const char *member);
bool ask_text_is(const json_t *object, const char *member, const char *text);
bool ask_integer(const json_t *object, const char *member, int64_t *ret_value);

/* A member that is a string, or else `member`_base64, which is decoded into `room`. */
bool ask_bytes(const json_t *object, const char *member, uint8_t room[NAME_BYTES_MAX], struct bytes *ret_bytes);

/* Whether a name from the command line has a valid length. False after a message. */
bool name_is_valid(const struct output *out, const char *name);

/* Reports an unexpected response from the node. Returns EXIT_FAILED. */
int ask_report_unexpected(const struct output *out, const struct endpoint *node);

#endif
