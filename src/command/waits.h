/* SPDX-License-Identifier: Apache-2.0 */
/* waits: a worker's queue of the clients that wait for the node. admission.c decides which client waits for what.
 *
 * Each kind of wait ends when a counter of the node reaches a number: a round of a barrier, a turn or a step.
 *
 *  (1) No wakeup is lost: after storing `awaited`, a worker either rechecks the counter or has the node stepped, and
 *      every step is followed by wait_queue_claim_wakeup.
 *  (2) A worker requests one turn for all its clients, and leaves it when it has resumed them.
 *  (3) A client holds a turn only while its worker runs its commands, never while the worker waits for the client. */
#ifndef QUIPU_COMMAND_WAITS_H
#define QUIPU_COMMAND_WAITS_H

#include "command/wait_times.h"
#include "node/admission.h"
#include "node/strict_gate.h"

#include <stddef.h>
#include <sys/queue.h>

struct command_context;

/* In the order in which the worker resumes them. */
enum wait_kind {
    WAIT_LOCK,    /* for a turn at the region lock */
    WAIT_GATE,    /* for the other levels' turn, while a strict turn's writes are undecided */
    WAIT_READERS, /* for the readers' turn, while a strict turn's commands run */
    WAIT_OUTCOME, /* for the end of a strict turn, while the session holds the replies */
    WAIT_FORWARD, /* for the end of a forwarded step */
    WAIT_STRICT,  /* for a strict turn to begin */
    WAIT_BARRIER,
    WAIT_CATCH_UP,
    WAIT_BULK, /* for the peers to merge a bulk writer's entries */
    WAIT_KINDS
};

struct client_wait {
    TAILQ_ENTRY(client_wait) entry;
    struct command_context *context;
    enum wait_kind kind;
    uint64_t number; /* of the round or turn; 0: the client is not waiting */
};

enum turn_hold {
    HOLD_NONE,
    HOLD_FEED,  /* for the rest of the input that the session is being fed */
    HOLD_SLICES /* until a transaction, or a command that holds its keys (key_claims.h), has run its last slice */
};

/* One per client. */
struct client_waits {
    struct client_wait request; /* blocks the client */
    struct client_wait outcome; /* does not use `blocked`, so a later command may be blocked meanwhile */
    enum turn_hold hold;
    enum wait_kind held;            /* the kind of turn, unless `hold` is HOLD_NONE */
    enum strict_refusal refusal;    /* why the latest strict turn admitted no command */
    uint64_t first_turn, last_turn; /* the strict turns of the commands whose replies are held; 0: there are none */
    uint64_t fence_wait_ms;         /* before this, a fenced write is refused, since a wait has just timed out */
    uint64_t loading_timeout_ms;    /* when a wait for the initial sync last timed out */
    void *loading_wait;             /* the handle of that wait */
    size_t input_bytes;             /* received and not yet consumed */
    bool covers_input;              /* the latest read barrier was requested after all of that had arrived */
    bool confirms_input;            /* likewise for the latest ADMIN_CONFIRM (meters.h) */
    bool fell_back;                 /* the latest barrier or lock was incomplete */
    bool is_in_gate;                /* no strict turn begins before the end of this feed */
    bool is_in_readers_gate;        /* likewise, but the keys of the current turn are not to be read */
    bool has_paid;                  /* at the bulk gate, for this feed or the one that it waits for */
    bool was_stopped;               /* a strict command has ended early, because one of its turns has failed */
    bool awaits_peers;              /* the replies wait until the peers have a replaced meter */
};

/* A worker's clients with one kind of wait, in order of their numbers. */
struct wait_list {
    TAILQ_HEAD(client_wait_list, client_wait) waits;
    const atomic_uint_fast64_t *reached; /* the node's counter */
    atomic_uint_fast64_t awaited;        /* the number that wakes the worker; 0: none */
    uint64_t requested;                  /* the latest round, or the turn that is still unused; 0: none */
    bool has_turn;                       /* the worker is resuming the clients of a turn */
};

struct wait_queue_options {
    struct admission admission;
    struct strict_gate *strict;
    uint64_t (*now_ms)(void *server);    /* the node's monotonic clock */
    bool (*is_closed)(void *connection); /* closed by the client? Called with blocked.wake_context */
};

/* For command_skip_sync: the highest commits that replies have not waited for, by periods of time. */
struct skipped_syncs {
    uint64_t period;
    uint64_t latest, previous, overdue; /* up to this period, the one before it, and the one before that */
};

/* One per worker. */
struct wait_queue {
    struct wait_queue_options options;
    struct wait_list lists[WAIT_KINDS];
    struct wait_times times;
    struct skipped_syncs skipped;
    void (*deferred)(void *context); /* the worker's own work that waits at the strict gate; NULL: none */
    void *deferred_context;
    bool keeps_lock; /* it holds the region lock for clients that wait at that gate, or they would never have both */
    bool needs_step; /* the worker must step the node before it sleeps */
};

void wait_queue_init(struct wait_queue *q, const struct wait_queue_options *options);
/* Gives up the worker's turns. Call when it has no clients left and stops. */
void wait_queue_close(struct wait_queue *q);
/* Resumes the clients whose wait has ended. */
void wait_queue_resume(struct wait_queue *q);
/* Any thread. True: the caller has to wake the worker. */
bool wait_queue_claim_wakeup(struct wait_queue *q);
/* Calls `work`, which reads the keyspace without a client: at once, or when the strict gate opens. */
void wait_queue_run_in_gate(struct wait_queue *q, void (*work)(void *context), void *context);

/* The rest requires service.waits. */

uint64_t waits_now_ms(const struct command_context *c);
/* Blocks the client until the next round of this kind has ended. */
void waits_await_round(struct command_context *c, enum wait_kind kind);
/* Blocks the client until the forwarded step with this number has ended. */
void waits_await_forwarded(struct command_context *c, uint64_t number);
/* Requests a strict turn for the worker, without blocking the client. */
void waits_request_strict_turn(struct command_context *c);
/* For a client that holds no turn. True: it is blocked. Otherwise it holds the turn, or `refusal` says why not. */
bool waits_await_turn(struct command_context *c, enum wait_kind kind);
void waits_leave_turn(struct command_context *c);
/* Enters the strict gate, unless the client is in it. The first does not wait; after true, the second has blocked. */
bool waits_try_gate(struct command_context *c);
bool waits_await_gate(struct command_context *c);
void waits_leave_gate(struct command_context *c);
/* The same two for the readers' gate. */
bool waits_await_readers_gate(struct command_context *c);
void waits_leave_readers_gate(struct command_context *c);
/* True: the client's last strict turn has not ended, and its session is woken when it has. */
bool waits_await_outcome(struct command_context *c);
/* Forgets the strict turns of the held replies. */
void waits_drop_outcome(struct command_context *c);

#endif
