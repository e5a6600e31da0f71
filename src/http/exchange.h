/* SPDX-License-Identifier: Apache-2.0 */
/* exchange: one request with its response, and the helpers that route handlers share. */
#ifndef QUIPU_HTTP_EXCHANGE_H
#define QUIPU_HTTP_EXCHANGE_H

#include "command/admission.h"
#include "command/listing.h"
#include "command/shard_table.h"
#include "http/answer.h"
#include "http/json.h"
#include "http/query.h"
#include "http/redis_call.h"
#include "http/request.h"
#include "http/site.h"

#include <stdbool.h>

struct exchange;
typedef void handler(struct exchange *x);

/* A write's ?ack= and ?timeout_ms= parameters. */
struct ack_option {
    bool is_given;
    struct ack_wanted wanted;
};

/* The state of a handler that runs in several slices. The session releases it with the response or the connection. */
struct task {
    void *state; /* NULL: there is none */
    void (*release)(void *state);
    bool admits_slices; /* the handler calls command_admit_slice itself */
    bool must_finish;   /* even if the client disconnects */
};

static inline void task_end(struct task *task)
{
    if (task->state) task->release(task->state);
    *task = (struct task){ 0 };
}

struct exchange {
    struct command_context *context;
    const struct service *service; /* short for context->service */
    const struct request *request;
    const struct caller *caller;
    bool is_unchecked;            /* there is no user because the password could not be verified in time */
    bool is_admin;                /* set by router_find: the route needs RIGHT_ADMIN */
    bool is_observer;             /* set by the router: its keys do not count as requests in the sample */
    bool is_counted, was_counted; /* its keys are in the sample: from this attempt, or from one that was deferred */
    struct key_route keys;        /* of the keys that were authorized; only with a shard table */
    struct buffer *names;         /* of those keys, as strings; the session's */
    const char *login_error;      /* as in struct credentials */
    struct bytes segment;         /* the {name} in the path, still encoded */
    struct bytes field_segment;   /* the {field}, likewise */
    struct bytes path_key, path_member; /* those two, decoded and authorized; not for a finish handler */
    struct answer *answer;
    struct ack_option *ack;
    struct listing *listing; /* the session's, for a response that takes several slices */
    struct task *task;       /* the session's */
    struct redis_call *call; /* the session's */
    handler *finish;         /* set by exchange_block and exchange_call: the answer comes later */
    bool calls;              /* set by exchange_call */
    bool preconditions_met;  /* a batch has tested them for all its counters, in its atomic section */
    bool names_key;          /* set by the router: `segment` is a key */
    bool derives_keys;       /* set by the router: the handler derives its keys from `segment` */
    enum data_use use;       /* set by the router */
    bool parses_first;       /* set by the router: the handler calls exchange_admit */
    bool is_node_local;      /* set by the router: a node that is not ready does not redirect it */
    bool writes;             /* set by the router */
    bool is_followed;        /* by a pipelined request */
    bool may_forward;        /* as in struct request_profile */
    bool may_be_replay;      /* likewise */
    bool reads_undecided;    /* likewise, for keys that are not in `names` */
    bool is_admitted;
    const struct budget_call *budget_read; /* during admission, if the request reads one budget's balance */
    enum consistency level;                /* set by the router */
    bool is_deferred;                      /* the client is blocked, and the handler runs again later */
    bool streams;                          /* set by a finish handler whose body is streamed by backup_take */
    struct watch *watch;                   /* set by the handler of an event stream */
};

handler basic_ping, basic_peers, basic_join, basic_increment, basic_count;
handler route_get, route_set, route_delete, route_drain, route_increment, route_increments;
handler route_hash_get, route_hash_delete, route_field_get, route_field_set, route_field_delete, route_field_increment;
handler route_list, route_list_hashes, route_explain, route_top;
handler route_list_keys, route_key_get, route_key_set, route_key_delete, route_key_increment;
handler route_members_add, route_member_get, route_member_set, route_member_delete, route_member_increment;
handler route_redis, route_redis_pipeline, route_redis_transaction;
handler route_budget, route_limit, route_limits;
handler ledger_get, ledger_put, ledger_delete, ledger_post_ack, ledger_get_due;
handler watch_get;
handler cluster_get, cluster_forget, cluster_leave, cluster_accept_usage, verify_get, live_get, ready_get, synced_get,
    strict_get, primary_get, metrics_get;
handler shards_get, openapi_get, dashboard_get, backup_get;

/* Whether strict_get would answer 200. */
bool cluster_is_ready_for_strict(const struct service *service, const struct view *view);

/* Parses a write's ?ack= and ?timeout_ms=. False: the exchange was answered. */
bool ack_read(struct exchange *x);
/* Call after a write's handler. With ?ack=, it delays the response until the peers acknowledge. */
void ack_begin(struct exchange *x);

/* `started` is the result of a blocking call (command/blocked.h). Answers with its error, or has the session call
 * finish once the result is ready. That may block again. */
void exchange_block(struct exchange *x, enum err started, handler *finish);
/* Lets other clients run before `next`, which is NULL if the response is already complete. */
void exchange_yield(struct exchange *x, handler *next);
/* Has the session run the commands in x->call, and then `finish`, for which the request no longer has its body. */
static inline void exchange_call(struct exchange *x, handler *finish)
{
    x->calls = true;
    x->finish = finish;
}
/* Asks command_admit, unless the request is admitted already. Call it after authorizing the keys, and before using any.
 * uses_values: the body has a condition. False: the exchange was answered or deferred. */
bool exchange_admit(struct exchange *x, bool uses_values);
/* For a request that continues in slices. */
void exchange_hold_keys(struct exchange *x);
/* Call before an increment that may have an id. False: the header is invalid, and the exchange was answered. */
bool exchange_check_key(struct exchange *x);
struct increment_id exchange_header_id(const struct exchange *x);
/* Call before a write that a retry would repeat, which `what` names. False: it has an Idempotency-Key, and the exchange
 * was answered. */
bool exchange_forbid_key(struct exchange *x, const char *what);
/* As answer_fail. Returns false. */
static inline bool exchange_fail(struct exchange *x, enum fault fault, const char *detail)
{
    answer_fail(x->answer, fault, detail);
    return false;
}
/* The same for FAULT_INVALID, with a formatted detail. */
bool exchange_refuse(struct exchange *x, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Answers with the error, if there is one. */
bool exchange_succeeded(struct exchange *x, enum err err);

/* A counter's or a member's name as bytes. */
struct name {
    uint8_t ptr[NAME_BYTES_MAX];
    size_t len;
};

static inline struct bytes name_view(const struct name *name)
{
    return bytes_of(name->ptr, name->len);
}

/* ERR_TOO_LONG. */
MUST_USE enum err name_set(struct name *name, struct bytes bytes);
/* Percent-decodes a part of the request target. False: the exchange was answered. */
bool exchange_decode(struct exchange *x, struct bytes encoded, bool plus_is_space, struct name *ret_name);
struct query_value exchange_parameter(const struct exchange *x, const char *name);
/* Decodes a query parameter into *room, and points *value at it, unless it is absent or empty. False: as above. */
bool exchange_decode_parameter(struct exchange *x, const char *name, struct name *room, struct bytes *value);
/* Authorizes a name that is already decoded, and checks that it is this shard's. False: the exchange was answered. */
bool exchange_permits(struct exchange *x, struct bytes name);
/* The two halves of that, for a request with several keys: call the first for each key, and then the second. */
bool exchange_permits_item(struct exchange *x, struct bytes name);
bool exchange_owns_keys(struct exchange *x);
/* Parses the body as an object. False: the exchange was answered. *ret_root is NULL, or the tree that the object's
 * views point into, for json_decref. */
bool exchange_read_object(struct exchange *x, struct json_object *ret_object, json_t **ret_root);
/* For json_decref. quotes_reals keeps each number with a point or an exponent as it is written, in a string. Otherwise
 * 800.0 and 8e2 become integers, as they do in exchange_read_object. NULL: the exchange was answered. */
json_t *exchange_read_tree(struct exchange *x, struct bytes body, bool quotes_reals);
/* These write JSON members, without the braces. */
void expiry_write(struct buffer *out, const struct read_result *reading);                  /* nothing without a TTL */
void hash_write(struct buffer *out, struct bytes name, const struct read_result *reading); /* without its fields */
void counter_write(struct buffer *out, struct bytes name, const struct read_result *reading);
/* Adds the member "shard" to a response that covers only this node's shard. Nothing without shards. */
void exchange_write_shard(struct exchange *x);

/* A random nonzero number, fixed for the process, that identifies its own cursors and event IDs. */
uint32_t process_tag(const struct service *service);

#endif
