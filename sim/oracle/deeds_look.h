/* SPDX-License-Identifier: Apache-2.0 */
/* deeds_look: a node's entries as the boots that wrote them, one after the other. Private to the files of deeds.h. */
#ifndef QUIPU_SIM_DEEDS_LOOK_H
#define QUIPU_SIM_DEEDS_LOOK_H

#include "keyspace/keyspace.h"
#include "sim/oracle/deeds.h"

/* A boot on the way to what is known of a replica: it wrote the seqs above `from`, up to `to`. */
struct step {
    uint32_t boot;
    uint64_t from, to;
};

struct look {
    struct sim *s;
    uint32_t node, own;
    struct step *steps;
    uint32_t *first; /* by replica: its steps begin there, and end where the next one's do */
    uint32_t steps_cap, first_cap;
    struct deed_holding *holding; /* to fill, or NULL: to check */
    bool is_whole;                /* no boot was met that nobody remembers */
    bool is_wary;                 /* with holding: see deeds.c, hold_more */
};

bool deeds_are_followed(const struct sim *s);
void look_begin(struct look *l, struct sim *s, uint32_t node);
void look_end(struct look *l);
void holding_raise(struct deed_holding *h, uint32_t boot, uint32_t counter, struct held held);
/* The latest deed of the boot for the counter up to that seq; NULL if there is none. */
const struct deed *deed_at(const struct boot_deeds *b, uint32_t counter, uint64_t seq);

/* What others have cleared of the node's own, its next entries say as well. */
void deeds_take_over(struct sim *s, uint32_t node);
/* The pending resets go to the boot's next deed, as which its entry was written. */
const struct cleared *cleared_commit(struct pending_deed *pending, uint32_t boot, const struct entry *entry);
void cleared_release(struct deeds *d);
/* For whoever has to find out why: which boots wrote of the counter, and what was cleared of them. */
void cleared_explain(const struct deeds *d, uint32_t counter);
/* What was cleared counts as held: where nodes tidy it need not be there any more. */
void cleared_hold(const struct deeds *d, struct deed_holding *held);
/* Ends the run if the counter is not what its deeds and the resets among them come to. */
void cleared_check(const struct look *l, uint32_t counter, const struct visit *visit);

#endif
