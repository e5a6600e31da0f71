/* SPDX-License-Identifier: Apache-2.0 */
/* exchange: a request on its way to its answer, and what each route does with it. */
#ifndef QUIPU_HTTP_EXCHANGE_H
#define QUIPU_HTTP_EXCHANGE_H

#include "command/service.h"
#include "http/answer.h"
#include "http/json.h"
#include "http/request.h"
#include "http/session.h"
#include "http/site.h"

#include <stdbool.h>

struct exchange;
typedef void handler(struct exchange *x);

/* Something elsewhere in the process that a session waits for. */
struct wait {
    void *handle; /* for cancel; NULL when it is over */
    void (*cancel)(void *handle);
    handler *finish; /* once it is ready: writes the answer that was left open */
    bool ready;
    struct verify_result verify;
    enum order_result order;
    bool wants_ack; /* the request is a write that says ?ack=n: */
    struct ack_wanted ack_wanted;
    struct acked acked;
    http_wake *wake; /* NULL while the session is being fed: it looks for itself afterwards */
    void *context;
};

struct exchange {
    const struct service *service;
    const struct request *request;
    const struct caller *caller;
    const struct user *user; /* NULL: nobody has logged in, ... */
    bool is_unchecked;       /* ... as his password could not be verified at this moment */
    struct bytes segment;    /* the {name} in the path, still encoded */
    struct answer *answer;
    struct wait *wait;
    bool waits;          /* set by a handler whose answer comes later */
    bool streams;        /* set by a finish whose answer has a body that comes in parts, by backup_take */
    struct watch *watch; /* set by the handler whose answer has no end */
};

handler original_ping, original_peers, original_join, original_increment, original_count;
handler route_get, route_set, route_delete, route_drain, route_increment, route_increments;
handler route_list, route_explain;
handler watch_get;
handler cluster_get, cluster_forget, cluster_leave, verify_get, live_get, ready_get, metrics_get;
handler openapi_get, dashboard_get, backup_get;

/* Reads what a write says of ?ack=. False: the exchange was answered. */
bool ack_read(struct exchange *x);
/* After the handler of a write: its answer may have to wait. */
void ack_begin(struct exchange *x);

/* For a handler: what was begun under this handle, NULL if there was no memory for it, is waited for. */
void exchange_wait(struct exchange *x, void *handle, void (*cancel)(void *handle), handler *finish);
/* For whoever has the result, after it was put into the wait. */
void wait_over(struct wait *wait);
/* The same of what has more to come: its handle stays. */
void wait_news(struct wait *wait);
void wait_cancel(struct wait *wait);

/* A counter's or a member's name as bytes. */
struct name {
    uint8_t ptr[NAME_BYTES_MAX];
    size_t len;
};
/* ERR_TOO_LONG. */
MUST_USE enum err name_set(struct name *name, struct bytes bytes);
/* Takes the percent escapes out of a part of the target. False: the exchange was answered. */
bool exchange_decode(struct exchange *x, struct bytes encoded, bool plus_is_space, struct name *ret_name);
/* A counter's name in the path or the query, that the user may work with. False: the exchange was answered. */
bool exchange_counter(struct exchange *x, struct bytes encoded, bool plus_is_space, struct name *ret_name);
/* One from elsewhere. False: as above. */
bool exchange_permits(struct exchange *x, struct bytes name);
/* The body as an object. False: the exchange was answered. *ret_root: NULL, or what the object's views lie in, for
 * json_decref. */
bool exchange_read_object(struct exchange *x, struct json_object *ret_object, json_t **ret_root);
/* keyspace_add, with the gate and the counts kept. A delta of 0 only reads. */
MUST_USE enum err exchange_add(struct exchange *x, struct bytes name, int64_t delta, struct seen *ret_seen);
void exchange_read(struct exchange *x, struct bytes name, struct seen *ret_seen);
/* keyspace_change, likewise. */
MUST_USE enum err exchange_change(struct exchange *x, struct bytes name, const struct change *change,
                                  struct changed *ret_changed);
/* A counter's members, as they stand between the braces. */
void exchange_write_counter(struct exchange *x, struct bytes name, const struct seen *seen);
void counter_write(struct buffer *out, struct bytes name, const struct seen *seen);

/* For what a client may bring back, and only this process can read: a number for all its life, never 0. */
uint32_t process_mark(const struct service *service);

#endif
