/* SPDX-License-Identifier: Apache-2.0 */
/* oracle: what each node must hold and show, from what it was told, what it handed to its journal and what the owners
 * of the entries did. It looks at the core from outside only: actions, frames, the walk over the keyspace, the version
 * vector. A ledger is one node's page.
 *
 * The checks of a step look at what the step changed, an audit at a whole node; at rest everything is compared.
 */
#ifndef QUIPU_SIM_ORACLE_H
#define QUIPU_SIM_ORACLE_H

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
    int64_t value, floor; /* what its reply shows, and what had been shown before it was made */
    uint64_t gate;
};

/* An entry in an append, and the interval that a block in it claims. */
struct fact {
    uint32_t line, counter;
    uint64_t seq, gone; /* as in `version` */
};
struct span {
    uint32_t line;
    uint64_t from, to;
};
struct append_facts {
    uint64_t number, own_to;
    bool written;
    struct fact *facts;
    struct span *spans;
    uint32_t facts_count, facts_cap, spans_count, spans_cap;
};

enum end { END_NONE, END_KILL, END_POWER, END_LOST, END_OLD, END_COPIED };

/* What a node knows of one replica's share of a counter. */
struct version {
    uint64_t seq;    /* the newest entry that was in its journal's file, also if it was dropped since */
    uint64_t gone;   /* seq of a bare one that it never got, since others had dropped it */
    uint64_t missed; /* the same, but it may still hold the entry that this one replaced */
};

struct ledger {
    uint32_t own; /* line; 0 before the first start */
    enum end ended;
    uint64_t *own_to; /* by append of this life: own entries up to this seq are in it or before */
    uint32_t own_to_cap;
    uint64_t append_last;
    uint64_t boot_append;         /* the append that holds this boot's record */
    struct append_facts *appends; /* not synced yet, oldest first */
    uint32_t appends_count, appends_cap;
    struct version *held; /* by counter, then by line: what is looked at together lies together */
    uint32_t held_cap;    /* counters */
    /* By line. */
    uint64_t *claimed, *durable;
    uint32_t lines_cap;
    /* By counter. */
    int128 *total;               /* the own net with what is pending */
    struct assignment *assigned; /* the last that it knew of, also if it was dropped since */
    int64_t *shown;              /* the most that an answered read showed since the node lost something, */
    int64_t *shown_before;       /* and before that */
    uint8_t *changed;            /* since the last append */
    uint64_t *taken_by;          /* the last append that holds it */
    uint32_t counters_cap, changed_count;
    uint32_t *line_of; /* by the core's own index of a replica */
    uint32_t line_of_cap;
    struct had *had; /* oracle_floor.c: what was known at the last end, */
    uint32_t had_count, had_cap;
    bool is_behind;  /* and whether less was since the start */
    bool is_damaged; /* its disk was: the next start may find less than is answered until then */
    /* oracle_fork.c: its own replica, and up to where that was on disk after the last sync and the one before. */
    struct id128 kept_id;
    uint64_t kept, kept_before;
    bool is_flipped; /* a bit on its disk, and nothing else */
};

/* Ends the run: says what was found, where, and the last moments. */
_Noreturn void oracle_fail(struct sim *s, uint32_t node, const char *check, const char *format, ...)
    __attribute__((cold, format(printf, 4, 5)));

void ledger_release(struct ledger *l);

/* clients.c: what clients do and are told */
MUST_USE enum err oracle_add(struct sim *s, uint32_t node, struct bytes name, int64_t delta);
uint64_t oracle_read(struct sim *s, uint32_t node, struct bytes name); /* the commit that its reply waits for */
struct change;
MUST_USE enum err oracle_change(struct sim *s, uint32_t node, struct bytes name, const struct change *change);
MUST_USE enum err oracle_flush(struct sim *s, uint32_t node, uint32_t cells_max);
void oracle_answer(struct sim *s, uint32_t node);            /* replies whose commit is done leave */
void oracle_maybe(struct sim *s, const struct operation *o); /* it may count or not */

/* oracle_acks.c: now and then a client waits until others have its increment */
void oracle_wait(struct sim *s, uint32_t node, uint64_t commit);
void oracle_acked(struct sim *s, uint32_t node, uint64_t commit, const struct acked *acked);

/* oracle.c: what a node does with its journal */
void oracle_started(struct sim *s, uint32_t node); /* recovered, before its first actions */
void oracle_ended(struct sim *s, uint32_t node, enum end how);
void oracle_append(struct sim *s, uint32_t node, const struct action *action);
void oracle_in_file(struct sim *s, uint32_t node, uint64_t append);
void oracle_on_disk(struct sim *s, uint32_t node, uint64_t append);
void oracle_stepped(struct sim *s, uint32_t node, const struct event *event);

void oracle_claim(struct sim *s, uint32_t node, uint32_t line); /* what the node claims of it by now is true */

/* Reading what a core wrote; damage ends the run. */
struct block_reader;
struct line_entry;
bool oracle_block_begin(struct sim *s, uint32_t node, struct block_reader *reader, struct bytes block,
                        uint32_t *ret_line); /* whether it makes a claim */
bool oracle_block_next(struct sim *s, uint32_t node, struct block_reader *reader, uint64_t *ret_seq,
                       struct line_entry *ret_entry);
void oracle_entry_is_true(struct sim *s, uint32_t node, uint32_t line, uint64_t seq, const struct line_entry *entry);
void oracle_nonce_is_true(struct sim *s, uint32_t node, uint32_t line, uint64_t nonce, uint64_t seq);

/* oracle_frames.c: what a node says to others */
struct frame;
struct frame oracle_frame_expanded(struct sim *s, struct frame frame); /* good until the next call */
void oracle_frame(struct sim *s, uint32_t node, struct bytes frame);

/* oracle_look.c: what a node holds and shows */
void oracle_see(struct sim *s, uint32_t node, uint32_t counter);      /* one counter against the ledger */
void oracle_audit(struct sim *s, uint32_t node);                      /* all of them, and the vector */
int64_t oracle_value(struct sim *s, uint32_t node, uint32_t counter); /* what a read must show */
uint32_t oracle_line_of(struct sim *s, uint32_t node, uint32_t replica);
void oracle_take_recovered(struct sim *s, uint32_t node); /* what recovery brought becomes the ledger */
void ledger_fit_counter(struct ledger *l, uint32_t counter);
void ledger_fit_line(struct ledger *l, uint32_t line);
struct version *ledger_held(struct ledger *l, uint32_t line, uint32_t counter);
struct version ledger_version(const struct ledger *l, uint32_t line, uint32_t counter);

#endif
