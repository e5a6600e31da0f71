/* SPDX-License-Identifier: Apache-2.0 */
/* history: all that the owner of one replica ever wrote, in order, and its boots. For models of the keyspace: which
 * entry stood when, and what goes with it, is looked up anew each time, slowly and obviously. */
#ifndef QUIPU_FUZZ_HISTORY_H
#define QUIPU_FUZZ_HISTORY_H

#include "crdt/block.h"
#include "crdt/trail.h"

#define HISTORY_WRITES_MAX 600u
#define HISTORY_BOOTS_MAX 90u

/* One version of a counter's entry. */
struct write {
    uint32_t which; /* the counter */
    uint64_t firm;  /* of the owner's trail at that time */
    struct entry entry;
};

struct history {
    struct write *writes; /* rising in seq */
    uint32_t writes_count, boots_count;
    struct boot boots[HISTORY_BOOTS_MAX];
    uint64_t seq, firm;
};

void history_init(struct history *h);
void history_release(struct history *h);
struct entry entry_copy(const struct entry *entry);

/* Takes the extras over. */
void history_append(struct history *h, uint32_t which, struct entry entry);
/* As trail_extend, keeping at most TRAIL_LOOSE_MAX boots loose. False if there is no room. */
bool history_boot(struct history *h, uint64_t nonce);
/* What the last boot wrote, counted from where it began, as a replica of its own; `replica` is what it is taken from.
 */
void history_copy_last(const struct history *h, uint32_t replica, struct history *ret_part);
/* Forgets that boot. */
void history_cut_last(struct history *h);
/* The first boot of such a part, if none is known. */
void history_found(struct history *part, uint64_t nonce);

/* The counter's entry as it stood at seq; NULL if there was none. */
const struct write *history_at(const struct history *h, uint32_t which, uint64_t seq);
/* Whether a loose boot began in [from, to). */
bool history_is_loose(const struct history *h, uint64_t from, uint64_t to);
/* What goes with the entry of that seq: the versions that stood when the boots before it, and from `firm` on, began.
 * Their seqs, falling. */
uint32_t history_older(const struct history *h, uint32_t which, uint64_t seq, uint64_t firm,
                       uint64_t ret_seqs[BLOCK_OLDER_MAX]);
/* Whether whoever knows the replica up to there must hold this write or a later one: it is its counter's last, or stood
 * when a loose boot began. */
bool history_is_live(const struct history *h, uint32_t at);

#endif
