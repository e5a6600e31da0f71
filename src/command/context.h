/* SPDX-License-Identifier: Apache-2.0 */
/* context: the caller of a command, without its protocol or connection state. RESP and HTTP parse a request, call the
 * functions of src/command with a context, and format the result. Those functions guarantee:
 *
 *  (1) A key is validated, and checked against the user's role and prefixes, before it is read or written.
 *      Only budget calls write the keys of a budget.
 *  (2) wait_commit covers every value that they returned, and every absence. The session passes it to the connection in
 *      session_result, and the connection holds the reply until that commit is durable. A client can waive
 *      this for a rate limit (command_skip_sync).
 *  (3) Reads and increments are counted in the worker's statistics. */
#ifndef QUIPU_COMMAND_CONTEXT_H
#define QUIPU_COMMAND_CONTEXT_H

#include "access/access.h"
#include "access/rules.h"
#include "command/blocked.h"
#include "command/budget_guard.h"
#include "command/key_claims.h"
#include "command/sample.h"
#include "command/service.h"
#include "command/waits.h"

/* Private to write_group.c. */
struct write_group {
    uint32_t depth, ticket;
    bool is_inside; /* the commit gate */
};

struct client_forward {
    enum forward_state state;
    struct forwarded_step *step; /* NULL until it is submitted. Its followers are those of the next requests */
    struct forwarded_step *last; /* of those, or `step` */
    uint32_t count;              /* from `step` to `last` */
};

struct command_context {
    const struct service *service;
    const struct peer_info *peer;
    const struct user *user;        /* NULL: not authenticated. Set with command_set_user */
    const struct user *claimed;     /* the user named by the last login attempt; NULL: an unknown name */
    bool is_unrestricted;           /* the user may read and write every key */
    bool is_spending;               /* a spending step or a limit is writing, for which RIGHT_SPEND is enough */
    bool is_atomic;                 /* inside an atomic section (atomic.h) that is not suspended */
    bool has_atomic_writes;         /* an atomic section with writes has begun and must run to its end */
    bool has_replay;                /* an increment of this connection was a replay */
    bool has_peer_writes;           /* a peer may have run one of its steps (forward.h) */
    bool has_replaced_meter;        /* the replies have yet to wait for the peers (admission.h) */
    bool has_chosen_level;          /* the client has replaced the node's default consistency level */
    bool writes_budget_keys;        /* a budget call is running, so they are not refused (budget_guard.h) */
    uint32_t db;                    /* the selected database */
    uint32_t tickets[SAMPLE_KINDS]; /* the latest ticket of each kind (sample.h) */
    uint32_t merge_ticket;          /* of the atomic section (keyspace/gate.h) */
    lock_set section;               /* the keys of the atomic section */
    uint64_t wait_commit;           /* 0: the reply need not wait. The session resets it */
    uint64_t wait_round;            /* for which the replies wait too (meter/peer_ack.h); it never falls */
    uint64_t skipped_commit;        /* the latest that command_skip_sync has taken out of wait_commit */
    struct key_job *jobs;           /* unfinished work of the last write (jobs.h); usually NULL */
    uint64_t confirmed_ms;          /* the time in the latest ADMIN_CONFIRM */
    enum admin_result confirmation; /* the result of that request */
    struct buffer pages;            /* that other nodes have sent for this request (cursor.h) */
    struct write_group group;
    struct blocked blocked;
    struct client_waits waits;
    struct key_claim claim;
    struct client_forward forward; /* of the current request (forward.h) */
};

void command_set_user(struct command_context *c, const struct user *user);
/* Blocks until the password is verified, audits a failure, and sets blocked.result.login. It leaves the context's user
 * as it is, because a login lasts for a connection in RESP and for a request in HTTP. ERR_NOMEM. */
MUST_USE enum err command_log_in(struct command_context *c, const struct access *access, struct bytes name,
                                 struct bytes password);

static inline bool key_name_is_valid(struct bytes name)
{
    return name.len > 0 && name.len <= NAME_BYTES_MAX;
}

/* Dispatchers call these two first, so that a request is refused whole, before any part of it is queued or applied. */
bool command_authorize(const struct command_context *c, enum right right);
bool command_authorize_key(const struct command_context *c, struct bytes name);

/* The part of rule (1) that reads no data. ERR_DENIED, or ERR_INVALID for a name that is empty or too long. */
MUST_USE static inline enum err command_check_name(const struct command_context *c, enum right right, struct bytes name)
{
    if (!c->is_unrestricted && !(command_authorize(c, right) && command_authorize_key(c, name))) return ERR_DENIED;
    return !key_name_is_valid(name) ? ERR_INVALID : key_is_reserved(name) ? ERR_DENIED : ERR_OK;
}

/* Rule (1). Fails like command_check_name, or for a write with ERR_BUDGET_KEY. */
MUST_USE static inline enum err command_check_key(const struct command_context *c, enum right right, struct bytes name)
{
    const enum err err = command_check_name(c, right, name);
    if (err != ERR_OK || right == RIGHT_READ || c->writes_budget_keys) return err;
    return budget_guard_key(c->service, c->db, name);
}

/* Gives a new connection tickets that are unrelated to those of the others. */
void command_seed_tickets(struct command_context *c);
static inline uint32_t command_draw_ticket(struct command_context *c, enum sample_kind kind)
{
    return c->tickets[kind] += SAMPLE_TICKET_STEP;
}
/* Offers a key to the sample under the ticket that was drawn last. */
void command_sample_key(const struct command_context *c, enum sample_kind kind, struct bytes name);
/* The dispatchers call this for each key of a permitted request. */
static inline void command_record_request(struct command_context *c, struct bytes name)
{
    if (command_draw_ticket(c, SAMPLE_REQUESTS) <= sample_limit(c->service->sample, SAMPLE_REQUESTS))
        command_sample_key(c, SAMPLE_REQUESTS, name);
}
/* A bound has rejected an increment. */
void command_record_rejection(struct command_context *c, struct bytes name);

/* Rule (2). Call it after each read, also if the commit is 0. */
static inline void command_depend_on(struct command_context *c, uint64_t commit)
{
    const uint64_t unsynced = keyspace_unsynced_commit(c->service->keyspace);
    if (unsynced > commit) commit = unsynced;
    if (commit > c->wait_commit) c->wait_commit = commit;
}

/* The same after a read of only the key with this hash. It does not wait for the unsynced entries of other keys. */
static inline void command_depend_on_key(struct command_context *c, uint64_t hash, uint64_t commit)
{
    const uint64_t unsynced = keyspace_unsynced_commit_of(c->service->keyspace, hash);
    if (unsynced > commit) commit = unsynced;
    if (commit > c->wait_commit) c->wait_commit = commit;
}

/* Blocks until wanted.commit and wait_commit are on the disks asked for, or until the timeout, and sets
 * blocked.result.acked. Inside an atomic section it reports the current state, as Redis does. ERR_NOMEM. */
MUST_USE enum err command_await_replicas(struct command_context *c, struct ack_wanted wanted);

#endif
