/* SPDX-License-Identifier: Apache-2.0 */
/* op_log: the clients' writes and their outcomes, by the incarnation that wrote them. An incarnation id and a seq
 * identify an entry permanently, even if its disk is rolled back or cloned or its replica reassigned. So this oracle
 * stays valid after a divergence, unlike the registry, which knows one history per replica.
 *  (1) The net of a stored entry is the sum of the operations along the holder's incarnation history, and no
 *      incarnation counts twice in a counter.
 *  (2) For each disk, the log tracks which operations it certainly holds. At quiescence an acknowledged operation may
 *      be missing only if the last disk that held it is lost.
 *  (3) A reset observes a subset of these operations, whichever replicas they now belong to (op_log_reset.c). */
#ifndef QUIPU_SIM_ORACLE_OP_LOG_H
#define QUIPU_SIM_ORACLE_OP_LOG_H

#include "base/bytes.h"
#include "node/action.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct cleared;

struct logged_op {
    int128 total;  /* this incarnation's running sum for the counter */
    uint32_t adds; /* ... and its number of increments */
    uint32_t counter;
    uint32_t before;               /* index + 1 of the counter's previous operation; 0: none */
    bool is_lost;                  /* with the last disk that held it */
    bool is_tombstone;             /* its entry is a tombstone (crdt/gc/rules.h) */
    const struct cleared *cleared; /* by this incarnation's resets of the counter so far; NULL: nothing */
};

struct incarnation_ops {
    uint64_t incarnation_id, start;
    uint32_t machine;
    struct logged_op *ops; /* from seq start + 1 */
    uint32_t count, cap;
    uint32_t *last; /* by counter: index + 1 of its last operation */
    uint32_t last_cap;
    uint64_t published, acknowledged; /* seqs */
};

struct op_log {
    struct incarnation_ops *incarnations; /* indexed from 1 */
    uint32_t count, cap;
    struct cleared *cleared; /* all of them, linked by `next` */
};

/* For one incarnation and counter: the seq up to which a disk certainly holds it, and up to which it may. A newer
 * unsynced entry hides whether its predecessor was synced. */
struct held_seqs {
    uint64_t to, most;
};
struct held_ops {
    struct held_seqs **rows;
    uint32_t *caps;
    uint32_t count;
};

struct op_log_append {
    uint64_t number, to;
    uint32_t incarnation;
};

/* The changes to a counter since the last append. */
struct pending_op {
    int128 total;
    uint32_t adds;
    bool changed;
    bool written;            /* in the current append, which also holds rewrites by GC */
    struct cleared *cleared; /* NULL: it was not reset */
};

/* Per-machine state. */
struct op_log_machine {
    struct pending_op *pending; /* by counter */
    uint32_t pending_cap, changed_count;
    struct op_log_append *appends; /* not synced yet */
    uint32_t appends_count, appends_cap;
    struct held_ops disk, image;
};

void op_log_release(struct op_log *d);
uint64_t op_log_count(const struct op_log *d);
void op_log_machine_release(struct op_log_machine *p);

/* Records a change to the node's own entry. adds: it was an increment, possibly by 0. */
void op_log_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta);
/* Records a reset. Without `all` it is a drain, which clears only the node's own writes. */
void op_log_clear(struct sim *s, uint32_t node, uint32_t counter, bool all);
void op_log_append(struct sim *s, uint32_t node, const struct action *action);
/* The node has proposed these blocks (node/strict/writes.h). Any peer may send them, and none has to. */
void op_log_propose(struct sim *s, uint32_t node, struct bytes writes);
void op_log_publish(struct sim *s, uint32_t node, uint64_t append);
void op_log_acknowledge(struct sim *s, uint32_t node); /* records the writes whose replies are released */
/* Checks a block that the node is about to send. */
void op_log_check_block(struct sim *s, uint32_t node, struct bytes block);

void op_log_started(struct sim *s, uint32_t node); /* checks that recovery found all durable writes */
void op_log_end(struct sim *s, uint32_t node);     /* the process is about to exit */
/* The node's disk has lost data and now has only `holds`, or nothing if that is NULL. */
void op_log_lose_data(struct sim *s, uint32_t node, const struct held_ops *holds);
void op_log_left(struct sim *s, uint32_t node); /* its leave request has completed */
void op_log_image(struct sim *s, uint32_t node);
void op_log_copy(struct sim *s, uint32_t node, uint32_t of);

void op_log_audit(struct sim *s, uint32_t node);
void op_log_check_quiescent(struct sim *s, uint32_t node); /* all other nodes equal this one */

#endif
