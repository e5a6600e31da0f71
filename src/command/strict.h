/* SPDX-License-Identifier: Apache-2.0 */
/* strict: a worker's clients of the level `strict` (node/strict_gate.h). A client waits twice: for a turn, through
 * consistency.h, and then for the outcome, while its session holds the replies. The second wait does not use
 * `blocked`, so a later command of the pipeline may be blocked meanwhile. */
#ifndef QUIPU_COMMAND_STRICT_H
#define QUIPU_COMMAND_STRICT_H

#include "node/strict_gate.h"

#include <sys/queue.h>

#define UNCONFIRMED_TEXT                                                                                               \
    "UNCONFIRMED the command ran, but no majority of the region confirmed it; it may count later, so retry only with " \
    "an id"

struct command_context;

struct strict_wait {
    TAILQ_ENTRY(strict_wait) entry;
    struct command_context *context;
    uint64_t turn; /* 0: the client is not waiting */
};

/* One per client. */
struct strict_client {
    struct strict_wait for_turn, for_outcome;
    uint64_t first_turn, last_turn; /* in which the commands ran whose replies are held; 0: there are none */
    enum strict_refusal refusal;    /* of the request that is being dispatched */
    bool is_holder;                 /* barrier_wait.hold refers to a strict turn */
    bool ran_unadmitted;            /* a command that had begun was completed in a refused turn */
};

/* One per worker. */
struct strict_queue {
    struct strict_gate *gate;                                    /* NULL: there is no node */
    TAILQ_HEAD(strict_waits, strict_wait) for_turn, for_outcome; /* in order of turn */
    atomic_uint_fast64_t awaited_begin, awaited_end;             /* the turns that wake the worker; 0: none */
    uint64_t turn;                                               /* requested and still unused; 0: none */
    bool has_turn;                                               /* the worker is resuming the clients of a turn */
};

/* These four are called by their namesakes in consistency.h. */
void strict_queue_init(struct strict_queue *q, struct strict_gate *gate);
void strict_queue_close(struct strict_queue *q);
bool strict_queue_resume(struct strict_queue *q); /* true: the worker must step the node */
bool strict_queue_claim_ended(struct strict_queue *q);

/* For a client without a hold. True: it is blocked. Otherwise it has become a holder, or `refusal` is set. */
bool strict_await_turn(struct command_context *c);
/* A holder runs a command. */
void strict_note_command(struct command_context *c);
void strict_leave_turn(struct command_context *c);

static inline bool strict_holds_replies(const struct strict_client *s)
{
    return s->first_turn > 0;
}

enum strict_outcome { STRICT_PENDING, STRICT_CONFIRMED, STRICT_UNCONFIRMED };
/* For the held replies, which any result but the first releases. After STRICT_PENDING the session is woken. */
enum strict_outcome strict_take_outcome(struct command_context *c);
/* The held replies are not needed. */
void strict_drop_outcome(struct command_context *c);

/* Starts with NOREPLICAS. */
const char *strict_refusal_text(enum strict_refusal refusal);

#endif
