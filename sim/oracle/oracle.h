/* SPDX-License-Identifier: Apache-2.0 */
/* oracle: computes what each node must store and return, from its clients' commands, its journal appends and the
 * owners' writes. It observes the core only from outside: actions, frames, keyspace walks and the version vector. A
 * ledger holds the expected state of one node.
 *
 * Each step is checked for what it changed, an audit checks a whole node, and at quiescence all nodes are compared. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_H
#define QUIPU_SIM_ORACLE_ORACLE_H

#include "base/bytes.h"
#include "cluster/link.h"
#include "keyspace/keyspace.h"
#include "node/action.h"
#include "node/event.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct assignment;

/* An increment or a read whose reply waits for its commit. */
struct operation {
    uint64_t id;
    uint32_t counter;
    bool writes;
    int64_t delta;
    int64_t value, lower_bound; /* the reply's value; the least that earlier replies allow */
    uint64_t watermark;
};

/* An entry in an append. */
struct fact {
    uint32_t origin, counter;
    uint64_t seq, collected; /* as in held_version */
};
/* A peer's block in an append. */
struct span {
    uint32_t origin;
    bool is_delta; /* only then does it cover the interval */
    uint64_t from, to;
    uint64_t bytes;
    uint32_t facts_end; /* the index after its last fact */
};
/* The facts are in journal order: own entries, the entries of each peer block, then discards. */
struct append_facts {
    uint64_t number, own_to;
    uint64_t discards_bytes; /* 0 once they are merged */
    bool published, synced;
    uint32_t own_count; /* of the facts */
    struct fact *facts;
    struct span *spans;
    uint32_t facts_count, facts_cap, spans_count, spans_cap;
    uint32_t facts_merged, spans_merged; /* how many are visible on the node, apart from unpublished own facts */
};

enum end { END_NONE, END_KILL, END_POWER, END_LOST, END_OLD, END_COPIED };

/* A node's version of one replica's entry for one counter. */
struct held_version {
    uint64_t seq;       /* the newest entry written to its journal, even if collected since */
    uint64_t collected; /* a tombstone that peers collected before it arrived here */
    uint64_t missed;    /* the same, but the node may still hold the replaced entry */
};

/* The expected state of one node. */
struct ledger {
    uint32_t own; /* its origin; 0 before the first start */
    enum end ended;
    uint64_t *own_to; /* by append of this incarnation: the last own seq so far */
    uint32_t own_to_cap;
    uint64_t append_last;
    uint64_t incarnation_append;  /* the append with this incarnation's record */
    struct append_facts *appends; /* not yet both synced and merged, oldest first */
    uint32_t appends_count, appends_cap;
    struct held_version *held; /* by counter, then by origin, for cache locality */
    uint32_t held_cap;         /* counters */
    /* By origin. */
    uint64_t *versions, *durable;
    uint32_t origins_cap;
    /* By counter. */
    int128 *total;               /* the own net, including pending writes */
    struct assignment *assigned; /* the latest known assignment, even if collected since */
    int64_t *shown;              /* the largest reply since the node last lost data, */
    int64_t *shown_before;       /* and before that */
    uint8_t *changed;            /* since the last append */
    uint64_t *taken_by;          /* the last append that included it */
    uint32_t counters_cap, changed_count;
    uint32_t *origin_of; /* by the node's own replica index */
    uint32_t origin_of_cap;
    struct past_version *past_versions; /* oracle_lower_bound.c: its versions at the last exit, */
    uint32_t past_versions_count, past_versions_cap;
    bool is_behind;           /* and whether it has yet to regain them */
    uint64_t proposal_append; /* that holds the latest strict turn as its own; UINT64_MAX: none does yet */
    struct id128 proposed_id; /* the replica of the latest proposal that this process has journaled, */
    uint64_t proposed_from;   /* ... and its first seq */
    bool has_proposed;        /* its next own blocks are those of a strict turn */
    bool is_corrupted;        /* its disk: the next start may lack acknowledged writes */
    /* oracle_divergence.c: its own replica, and its durable seq after the last sync and the one before. */
    struct id128 kept_id;
    uint64_t kept, kept_before;
    bool is_flipped; /* the only corruption is one bit on its disk */
};

/* Ends the run with the failed check, the node and a message. */
_Noreturn void oracle_fail(struct sim *s, uint32_t node, const char *check, const char *format, ...)
    __attribute__((cold, format(printf, 4, 5)));

void ledger_release(struct ledger *l);

/* clients.c: client commands and replies */
MUST_USE enum err oracle_add(struct sim *s, uint32_t node, struct bytes name, int64_t delta);
uint64_t oracle_read(struct sim *s, uint32_t node, struct bytes name); /* returns the commit that the reply waits for */
struct change;
MUST_USE enum err oracle_change(struct sim *s, uint32_t node, struct bytes name, const struct change *change);
MUST_USE enum err oracle_flush(struct sim *s, uint32_t node, uint32_t cells_max);
void oracle_release_replies(struct sim *s, uint32_t node);             /* those whose commit is done */
void oracle_outcome_unknown(struct sim *s, const struct operation *o); /* it may or may not count */

/* oracle_acks.c: some clients wait for replication */
void oracle_wait(struct sim *s, uint32_t node, uint64_t commit);
void oracle_acked(struct sim *s, uint32_t node, uint64_t commit, const struct acked *acked);
void oracle_peer_wait_stepped(struct sim *s, uint32_t node);

/* oracle.c: journal appends */
void oracle_started(struct sim *s, uint32_t node); /* after recovery, before its first actions */
void oracle_ended(struct sim *s, uint32_t node, enum end how);
void oracle_append(struct sim *s, uint32_t node, const struct action *action);
void oracle_note_marker(struct sim *s, uint32_t node, const struct action *action); /* of an append or a snapshot */
void oracle_in_file(struct sim *s, uint32_t node, uint64_t append);
void oracle_on_disk(struct sim *s, uint32_t node, uint64_t append);
void oracle_stepped(struct sim *s, uint32_t node, const struct event *event);

/* its version of the origin must be covered by entries */
void oracle_check_version(struct sim *s, uint32_t node, uint32_t origin);

/* Parse a block that a core wrote. An invalid block ends the run. */
struct block_reader;
struct origin_entry;
bool oracle_block_begin(struct sim *s, uint32_t node, struct block_reader *reader, struct bytes block,
                        uint32_t *ret_origin); /* returns whether it is a delta */
bool oracle_block_next(struct sim *s, uint32_t node, struct block_reader *reader, uint64_t *ret_seq,
                       struct origin_entry *ret_entry);
void oracle_check_entry(struct sim *s, uint32_t node, uint32_t origin, uint64_t seq, const struct origin_entry *entry);
void oracle_check_incarnation_id(struct sim *s, uint32_t node, uint32_t origin, uint64_t incarnation_id, uint64_t seq);

/* oracle_frames.c: outgoing frames */
struct frame;
struct frame oracle_frame_expanded(struct sim *s, struct frame frame); /* valid until the next call */
void oracle_frame(struct sim *s, uint32_t node, struct bytes frame);

/* oracle_audit.c: stored entries and values */
void oracle_check_counter(struct sim *s, uint32_t node, uint32_t counter); /* one counter against the ledger */
void oracle_audit(struct sim *s, uint32_t node);                           /* all counters and the version vector */
int64_t oracle_value(struct sim *s, uint32_t node, uint32_t counter);      /* the value that a read must return */
uint32_t oracle_origin_of(struct sim *s, uint32_t node, uint32_t replica);
void oracle_take_recovered(struct sim *s, uint32_t node); /* resets the ledger to the recovered state */
void ledger_fit_counter(struct ledger *l, uint32_t counter);
void ledger_fit_origin(struct ledger *l, uint32_t origin);
struct held_version *ledger_held(struct ledger *l, uint32_t origin, uint32_t counter);
struct held_version ledger_version(const struct ledger *l, uint32_t origin, uint32_t counter);

#endif
