/* SPDX-License-Identifier: Apache-2.0 */
/* client_history: the oracle for one key that clients use concurrently, with one TTL length. It checks each read
 * against earlier requests and replies alone. Each write has its own digit of the value, so a read shows exactly which
 * writes count.
 *
 * A request's reply is a *promise*: certain writes last until a certain time. A node must honour a promise once it has
 * synced the request (client_has_synced), even while members are excused.
 *
 *  (1) A write is promised until the expiry that its reply reported.
 *  (2) An EXPIRE promises the writes that its node shows and has synced. If they include the key's first write, it
 *      promises all earlier writes, even those that have not arrived.
 *  (3) A promised SET NX value may be replaced only by an earlier one. At most one assigned value counts.
 *  (4) Writes that a DEL or SET showed never return.
 *  (5) Once every node has synced every TTL and these have passed, all earlier writes are gone permanently.
 *  (6) An increment with an id counts at most once for each node that accepted it, and in the end once.
 *
 * The promises for a write end permanently if:
 *  (a) no EXPIRE was acknowledged before they ran out, allowing for clock skew;
 *  (b) they rest on an EXPIRE that did not show the write, and a member is excused, so GC may remove either;
 *  (c) a DEL may have cleared it because it seemed expired, or a SET with another TTL has replaced the key;
 *  (d) it is such a SET, and nodes that missed it have started two windows. */
#ifndef QUIPU_SIM_APPLICATION_CLIENT_HISTORY_H
#define QUIPU_SIM_APPLICATION_CLIENT_HISTORY_H

#include "sim/application/client.h"

#define CLIENT_HISTORY_WRITES_MAX 60u
#define CLIENT_HISTORY_SCORE_WRITES_MAX 50u /* so that a double holds the sum exactly */
#define CLIENT_HISTORY_OPERATIONS_MAX 120u
#define ID_COPIES_MAX 3u

/* One bit for each write. */
typedef uint64_t write_set;

enum operation_kind {
    OPERATION_REFRESH, /* EXPIRE alone */
    OPERATION_ADD,     /* also the only HSET of a field */
    OPERATION_CREATE,  /* a SET NX that succeeded */
    OPERATION_REPLACE, /* SET */
    OPERATION_DELETE,
};

/* What a client did in one transaction, and what it read before and after. */
struct operation_report {
    struct request request;
    enum operation_kind kind;
    uint32_t write;    /* from client_history_new_write; of ADD, CREATE and REPLACE */
    uint32_t ttl_ms;   /* that it set; 0: none */
    bool spares_ended; /* the DELETE is a GETDEL, to which exception (c) does not apply */
    struct key_view before, after;
};

struct client_history_operation {
    struct request request;
    enum operation_kind kind;
    uint32_t ttl_ms;
    bool is_first_ttl;
    write_set wrote, cleared;
    write_set shown, unseen; /* promised */
    uint64_t until_ms;
};

struct client_history_write {
    uint32_t field, copies;
    uint64_t sent_ms;
    uint64_t promised_ms, shown_promised_ms; /* by any acknowledged request; by one that showed it */
};

struct client_history {
    struct client *client;
    struct client_key key;
    uint32_t ttl_ms; /* 0: the key has none */
    bool is_hash, has_ids;
    uint32_t lowest_write; /* which has the lowest digit; earlier writes have the highest ones */

    struct client_history_write writes[CLIENT_HISTORY_WRITES_MAX];
    struct client_history_operation operations[CLIENT_HISTORY_OPERATIONS_MAX];
    uint32_t writes_count, operations_count, first_pending;
    write_set negative, created, replacing, duplicated;
    write_set promised;      /* none of (a) to (d) has happened */
    write_set expired;       /* by (5) */
    uint64_t first_write_ms; /* of those that are not in `expired`; 0: there is none */
    uint64_t last_expiry_ms;
    bool may_lack_ttl; /* a crash may have separated a write from its EXPIRE */
};

/* Whether two more writes and operations fit. */
bool client_history_has_room(const struct client_history *h);
/* Numbers a write that is about to be sent. It has no effect unless it is reported. */
uint32_t client_history_new_write(struct client_history *h, uint32_t field, bool is_negative);
int64_t client_history_amount(const struct client_history *h, uint32_t write);

/* These end the run if a reply is wrong. */
void client_history_report(struct client_history *h, const struct operation_report *report);
void client_history_check(struct client_history *h, uint32_t node, const struct key_view *view);
/* The same once the node has synced everything and duplicates have been corrected. */
void client_history_check_final(struct client_history *h, uint32_t node, const struct key_view *view);
/* The same once every TTL of the key has passed. */
void client_history_check_expired(const struct client_history *h, uint32_t node, const struct key_view *view);

/* Call after each client_poll. */
void client_history_advance(struct client_history *h);

#endif
