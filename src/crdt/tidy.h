/* SPDX-License-Identifier: Apache-2.0 */
/* tidy: how resets leave nothing behind. test/model/cleanup.py is it as a program, docs/design/COUNTERS.md says why.
 *
 * Each owner writes its own entry anew without what is of no use any more. One whose share adds nothing becomes bare:
 * net 0, cleared at its own seq. Whoever resets the counter after that has seen a net of 0, so the owner can begin
 * again at 0, as if there had never been an entry. A counter all of whose entries are bare can go. */
#ifndef QUIPU_COUNT_TIDY_H
#define QUIPU_COUNT_TIDY_H

#include "crdt/entry.h"

/* How far the entries have spread. All zeroes is always true. */
struct spread {
    const uint64_t *stable; /* by replica: all members have it on disk up to there */
    uint32_t count;         /* of those; of others nothing is known */
    uint64_t settled;       /* all members knew the own entries up to there before they wrote what is not known here */
    const uint64_t *floors; /* by replica: some entries up to there have gone; NULL: none has */
    uint64_t past_ms;       /* what each member did before its clock showed that is known here */
    uint64_t contact_ms;    /* the above leaves out members, which saw no timestamp after this; 0: it leaves out none */
    bool is_nobody_else;    /* this node has never met anybody, and copies of its disk are all that can know it */
};

/* A TTL can expire the entry, or has. */
bool tidy_is_volatile(const struct extras *x);
/* An excused member may have seen the entry's TTL and extended it, so the expiry must not be made permanent. */
bool tidy_expiry_is_protected(const struct extras *x, const struct spread *spread);

/* What the owner of shares[which] can do about its entry. */
struct untidy {
    bool is_due;            /* it is to be written anew */
    bool waits;             /* some of it can go once it has spread further */
    bool is_under_deadline; /* it adds nothing, and is to put behind it what has passed or was replaced */
    uint64_t until_ms;      /* that waits for past_ms to be there; 0: it does not */
};
struct untidy tidy_judge(const struct replicas *replicas, const struct share *shares, uint32_t count, uint32_t which,
                         const struct spread *spread);
/* A quick test for common counters, with a running TTL or a single SET: whatever has been replicated, no node can
 * rewrite or drop an entry until the counter changes or expires. */
bool tidy_is_idle(const struct share *shares, uint32_t count);
/* Writes it anew; seq_open as in reset.h. Nobody sees a difference. ERR_NOMEM changes nothing. */
MUST_USE enum err tidy_write(const struct replicas *replicas, struct share *shares, uint32_t count, uint32_t which,
                             const struct spread *spread, uint64_t seq_open);
/* shares[which], another's, is bare, and all have it; own, this node's replica, says nothing of it, nor does a deadline
 * that may still run: who counts next is to find that all is here which that was to end. */
bool tidy_is_spare(const struct share *shares, uint32_t count, uint32_t which, uint32_t own,
                   const struct spread *spread);
/* All entries are bare. */
bool tidy_is_bare(const struct share *shares, uint32_t count);
/* All of them are known to everybody, and nobody can say anything of own's that was true before. */
bool tidy_may_go(const struct share *shares, uint32_t count, uint32_t own, const struct spread *spread);

#endif
