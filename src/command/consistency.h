/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: blocking clients on the read barrier (node/barrier_rounds.h).
 *
 *  (1) A barrier covers all input that had arrived when it was requested, so a pipeline waits once.
 *  (2) An atomic section never waits; its dispatcher takes the barrier before it begins.
 *  (3) No wakeup is lost: after storing `awaited`, a worker either rechecks the round or has the node stepped, and
 *      every step is followed by barrier_queue_claim_wakeup. */
#ifndef QUIPU_COMMAND_CONSISTENCY_H
#define QUIPU_COMMAND_CONSISTENCY_H

#include "base/bytes.h"
#include "node/barrier_rounds.h"

#include <sys/queue.h>

struct command_context;

/* One per client. */
struct barrier_wait {
    TAILQ_ENTRY(barrier_wait) entry;
    struct command_context *context;
    uint64_t round;     /* 0: the client is not waiting */
    size_t input_bytes; /* received and not yet consumed */
    bool covers_input;  /* rule (1) */
    bool fell_back;     /* the latest barrier was incomplete */
};

/* One per worker: its waiting clients, in order of round. */
struct barrier_queue {
    struct barrier_rounds *rounds;
    TAILQ_HEAD(, barrier_wait) waits;
    atomic_uint_fast64_t awaited; /* the round whose end wakes the worker; 0: none */
    uint64_t requested;           /* the latest round that a client has asked for */
    bool needs_step;              /* the worker has to step the node before it sleeps */
};

void barrier_queue_init(struct barrier_queue *q, struct barrier_rounds *rounds);
/* Resumes the clients whose round has ended. */
void barrier_queue_resume(struct barrier_queue *q);

/* Any thread. True: the caller has to wake the worker. */
static inline bool barrier_queue_claim_wakeup(struct barrier_queue *q)
{
    const uint64_t round = atomic_load(&q->awaited);
    return round > 0 && barrier_has_ended(q->rounds, round) && atomic_exchange(&q->awaited, 0) > 0;
}

/* A session reports its input before and after each feed, for rule (1). */
static inline void barrier_note_input(struct barrier_wait *w, size_t bytes)
{
    w->covers_input &= bytes <= w->input_bytes;
    w->input_bytes = bytes;
}

/* False if a barrier would add nothing, or is not possible here. */
bool command_needs_barrier(const struct command_context *c);
/* True: the client is blocked; dispatch the request again when it wakes. False: run the request now. */
bool command_await_barrier(struct command_context *c);

/* Reads "fresh" or "local", in any case. False: it is neither. */
bool consistency_parse(struct bytes text, bool *ret_is_fresh);

static inline const char *consistency_name(bool is_fresh)
{
    return is_fresh ? "fresh" : "local";
}

#endif
