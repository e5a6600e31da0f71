/* SPDX-License-Identifier: Apache-2.0 */
/* deeds: what clients did and what became of it, by the boot that wrote it. A boot's nonce and a seq name an entry for
 * good, whatever happens to its replica: an old disk, a copied one, a split. So this truth outlives the registry's,
 * which knows one history of each replica.
 *  (1) Wherever an entry is held, its net is the sum of the deeds on the path to it, which the holder's trail names;
 *      and no boot counts twice in a counter.
 *  (2) Each disk has a page: which deeds it holds for sure. An answered one may be missing at rest only if it went with
 *      the last disk that had it.
 *  (3) What a reset saw is a part of these deeds, whatever became of their replicas: deeds_reset.c. */
#ifndef QUIPU_SIM_DEEDS_H
#define QUIPU_SIM_DEEDS_H

#include "base/bytes.h"
#include "node/action.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;
struct cleared;

struct deed {
    int128 total;  /* of what its boot counted of the counter, up to this one */
    uint32_t adds; /* ... in so many steps */
    uint32_t counter;
    uint32_t before; /* one above the place of the deed before it, of the same counter; 0: there is none */
    bool gone;       /* with the last disk that had it */
    bool is_bare;    /* its entry: nothing is in it (crdt/gc/rules.h) */
    const struct cleared *cleared; /* by the boot's resets of the counter, up to this one; NULL: nothing */
};

struct boot_deeds {
    uint64_t nonce, start;
    uint32_t machine;
    struct deed *deeds; /* of seq start + 1 and on */
    uint32_t count, cap;
    uint32_t *last; /* by counter, as `before` */
    uint32_t last_cap;
    uint64_t synced, answered; /* seqs */
};

struct deeds {
    struct boot_deeds *boots; /* from 1 */
    uint32_t count, cap;
    struct cleared *cleared; /* all there are, by `next` */
};

/* By boot and counter: up to which seq a disk holds it for sure, and up to which it may. (A newer entry that is not
 * synced yet hides whether the one before it was.) */
struct held {
    uint64_t to, most;
};
struct deed_holding {
    struct held **rows;
    uint32_t *caps;
    uint32_t count;
};

struct deeds_append {
    uint64_t number, to;
    uint32_t boot;
};

/* What was done to a counter since the last append. */
struct pending_deed {
    int128 total;
    uint32_t adds;
    bool changed;
    bool written;            /* by the append that is being looked at: also what the node itself has tidied */
    struct cleared *cleared; /* NULL: it was not reset */
};

/* A machine's. */
struct deeds_page {
    struct pending_deed *pending; /* by counter */
    uint32_t pending_cap, changed_count;
    struct deeds_append *appends; /* not synced yet */
    uint32_t appends_count, appends_cap;
    struct deed_holding disk, image;
};

void deeds_release(struct deeds *d);
uint64_t deeds_count(const struct deeds *d);
void deeds_page_release(struct deeds_page *p);

/* The counter's own share has changed. adds: by an increment, which may be one by 0. */
void deeds_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta);
/* A reset of the counter, or a drain, which clears only what is the node's own. */
void deeds_clear(struct sim *s, uint32_t node, uint32_t counter, bool all);
void deeds_append(struct sim *s, uint32_t node, const struct action *action);
void deeds_on_disk(struct sim *s, uint32_t node, uint64_t append);
void deeds_answer(struct sim *s, uint32_t node); /* every reply leaves that may */
/* A frame of the node's is about to leave. */
void deeds_block(struct sim *s, uint32_t node, struct bytes block);

void deeds_started(struct sim *s, uint32_t node); /* all that its disk held for sure is there */
void deeds_end(struct sim *s, uint32_t node);     /* the process is about to end */
/* Its disk holds less than before: what it had in a cache, and with `holds` NULL all. */
void deeds_shrink(struct sim *s, uint32_t node, const struct deed_holding *holds);
void deeds_left(struct sim *s, uint32_t node); /* the node was told that it is not needed any more */
void deeds_image(struct sim *s, uint32_t node);
void deeds_copy(struct sim *s, uint32_t node, uint32_t of);

void deeds_audit(struct sim *s, uint32_t node);
void deeds_check_rest(struct sim *s, uint32_t node); /* all others are equal to this one */

#endif
