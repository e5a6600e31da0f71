/* SPDX-License-Identifier: Apache-2.0 */
/* session: one connection to a simulated node, with a worker of its own. It gives src/command the service that the
 * server would, so simulated clients are admitted by the code that ships (command/admission.h).
 *
 * A client calls sim_session_send, and then sim_session_poll until the request is admitted or refused. It runs its
 * command at any later time, calls sim_session_end_feed, and polls sim_session_reply. Those three functions may step
 * the node, which may crash in that step, so check sim_session_is_open after them. A session must not move in memory.
 */
#ifndef QUIPU_SIM_WORLD_SESSION_H
#define QUIPU_SIM_WORLD_SESSION_H

#include "command/admission.h"
#include "command/atomic.h"
#include "sim/sim.h"

/* A callback that the worker's event loop owes the command layer. */
struct sim_callback {
    void (*call)(void *context);
    void *context;
    uint64_t due_ms; /* UINT64_MAX: not yet */
};

struct sim_session {
    struct sim *sim; /* NULL: it has never been opened */
    uint32_t node, incarnation;
    struct command_context context;
    struct service service; /* a client may set `claims` and `input` */
    struct wait_queue waits;
    struct request_profile request;
    bool is_slice;                /* of a request that has been admitted */
    enum request_verdict verdict; /* of that request */
    struct sim_callback waker, loading_wait;
    const atomic_bool *loading_flag; /* for which loading_wait waits */
    uint64_t section_clock;          /* the worker thread's own (keyspace/section.h) */
};

/* The node is up. The session is zeroed, closed, or from an earlier incarnation. */
void sim_session_open(struct sim_session *x, struct sim *s, uint32_t node);
/* False once the node's process has ended, or the session is closed. */
bool sim_session_is_open(const struct sim_session *x);
/* Ends its waits, its turn and its section, without stepping the node. After a crash it only frees memory. */
void sim_session_close(struct sim_session *x);

/* Dispatches a request, without stepping the node. */
enum request_verdict sim_session_send(struct sim_session *x, struct request_profile request);
/* The same for a `local` write: the next slice of a command, or a request of a long pipeline. */
void sim_session_send_bulk(struct sim_session *x, bool is_slice);
/* One iteration of the worker's event loop. Returns the request's verdict, or ADMIT_WAIT after a crash. */
enum request_verdict sim_session_poll(struct sim_session *x);
/* After a command or a refusal: leaves the turn, and commits the writes. */
void sim_session_end_feed(struct sim_session *x);
/* With REPLIES_LEAVE, the reply still waits for context.wait_commit. */
enum reply_verdict sim_session_reply(struct sim_session *x);

/* An atomic section (command/atomic.h) that may last over simulated time. False: the worker would block, because the
 * node is about to merge. The simulator has no key locks, so the caller keeps its other clients off these keys. */
bool sim_session_begin_section(struct sim_session *x, lock_set keys);
/* Call around the section's commands, with no step of a node in between: they switch to its thread and back. */
void sim_session_enter_section(struct sim_session *x);
void sim_session_leave_section(struct sim_session *x);
/* Without stepping the node; sim_session_end_feed does that. */
void sim_session_end_section(struct sim_session *x);

#endif
