/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: blocking clients until the node admits their commands (node/admission.h).
 *
 *  (1) A read barrier covers all input that had arrived when it was requested, so a pipeline waits once.
 *  (2) An atomic section never waits; its dispatcher does that before it begins.
 *  (3) No wakeup is lost: after storing `awaited`, a worker either rechecks the round or has the node stepped, and
 *      every step is followed by barrier_queue_claim_wakeup.
 *  (4) A client holds the region lock only while its worker runs its commands, never while the worker waits for it. */
#ifndef QUIPU_COMMAND_CONSISTENCY_H
#define QUIPU_COMMAND_CONSISTENCY_H

#include "base/consistency.h"
#include "command/strict.h"
#include "node/admission.h"

#include <sys/queue.h>

#define DISCARDED_TEXT "request discarded: the connection was closed while this node was stalled"

struct command_context;

enum wait_kind { WAIT_BARRIER, WAIT_CATCH_UP, WAIT_LOCK, WAIT_KINDS };

enum lock_hold {
    HOLD_NONE,
    HOLD_FEED,  /* for the rest of the input that the session is being fed */
    HOLD_SLICES /* until a transaction, or a command that holds its keys (key_claims.h), has run its last slice */
};

/* One per client. */
struct barrier_wait {
    TAILQ_ENTRY(barrier_wait) entry;
    struct command_context *context;
    enum wait_kind kind;
    enum lock_hold hold;
    uint64_t round;         /* 0: the client is not waiting */
    uint64_t fence_wait_ms; /* before this, a fenced write is refused, since a wait has just timed out */
    size_t input_bytes;     /* received and not yet consumed */
    bool covers_input;      /* rule (1) */
    bool confirms_input;    /* likewise for the latest ADMIN_CONFIRM (meters.h) */
    bool fell_back;         /* the latest barrier or lock was incomplete */
};

/* A worker's clients with one kind of wait, in order of round. */
struct wait_list {
    TAILQ_HEAD(, barrier_wait) waits;
    atomic_uint_fast64_t awaited; /* the round whose end wakes the worker; 0: none */
    uint64_t requested;           /* the latest round that a client has asked for */
};

struct barrier_queue_options {
    struct admission admission;
    uint64_t (*now_ms)(void);            /* the node's monotonic clock */
    bool (*is_closed)(void *connection); /* closed by the client? Called with blocked.wake_context */
    struct strict_gate *strict_gate;
};

/* One per worker. */
struct barrier_queue {
    struct barrier_queue_options options;
    struct wait_list lists[WAIT_KINDS];
    struct strict_queue strict;
    uint64_t turn;   /* the worker's requested and still unused turn at the lock; 0: none */
    bool has_turn;   /* the worker is resuming the clients of a turn */
    bool needs_step; /* the worker must step the node before it sleeps */
};

void barrier_queue_init(struct barrier_queue *q, const struct barrier_queue_options *options);
/* Gives up the worker's turn. Call when it has no clients left and stops. */
void barrier_queue_close(struct barrier_queue *q);
/* Resumes the clients whose wait has ended. */
void barrier_queue_resume(struct barrier_queue *q);
bool barrier_queue_claim_ended(struct barrier_queue *q);

/* Any thread. True: the caller has to wake the worker. */
static inline bool barrier_queue_claim_wakeup(struct barrier_queue *q)
{
    const uint64_t rounds = atomic_load(&q->lists[WAIT_BARRIER].awaited) | atomic_load(&q->lists[WAIT_LOCK].awaited) |
                            atomic_load(&q->lists[WAIT_CATCH_UP].awaited) | atomic_load(&q->strict.awaited_begin) |
                            atomic_load(&q->strict.awaited_end);
    return rounds > 0 && barrier_queue_claim_ended(q);
}

/* A session reports its input before and after each feed, for rule (1). */
static inline void barrier_note_input(struct barrier_wait *w, size_t bytes)
{
    w->covers_input &= bytes <= w->input_bytes;
    w->confirms_input &= bytes <= w->input_bytes;
    w->input_bytes = bytes;
}

/* False if a barrier would add nothing, or is not possible here. */
bool command_needs_barrier(const struct command_context *c);

/* If these five return true, the client is blocked: dispatch the request again when it wakes. */
bool command_await_barrier(struct command_context *c);
/* Before a request that uses data. After false, call command_end_feed at the end of the feed. Under strict, the
 * request must then be refused if strict.refusal is set. */
bool command_await_level(struct command_context *c, enum consistency level);
/* Before each further slice of such a request. Under exact and strict, other nodes take their turns between the
 * slices, unless the client has kept the lock. */
bool command_await_slice(struct command_context *c, enum consistency level);
/* Before a request that depends on existing values. Needed only while service.may_be_behind is set. */
bool command_await_catch_up(struct command_context *c);
/* After ERR_FENCED, for a request that has changed nothing. False: report the error. */
bool command_await_unfenced(struct command_context *c);

/* Rule (4). Needed only if barrier.hold is set. */
void command_end_feed(struct command_context *c, bool has_slices_left);
/* Whether the client has closed its end of the connection. It costs a system call. */
bool command_client_has_closed(const struct command_context *c);

#endif
