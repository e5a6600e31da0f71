/* SPDX-License-Identifier: Apache-2.0 */
/* tidy: when entries may go that say nothing any more (crdt/gc/rules.h): once all members have them, and this node
 * knows what those wrote before. Private to src/node.
 *
 * Peers that know of this say so by an OPTION; while a member is there that does not, or is away and not excused
 * (gc/outage.h), no counter goes. They tell each other three things more:
 *   CUT     up to `seen` I had your entries before I wrote anything above `to` of mine, and my clock showed `at_ms`
 *   SPREAD  all members have my entries up to `seen`, of those that I had not written anew up to `to`
 *   FLOORS  of these replicas I have dropped entries, or never had them, up to here: see horizon.h; once more with 0: I
 *           may lack others as well */
#ifndef QUIPU_NODE_TIDY_H
#define QUIPU_NODE_TIDY_H

#include "cluster/message.h"

#include <stdbool.h>
#include <stdint.h>

#define CUT_MS 500u

/* What this node knew when an append began, for all peers. */
struct known_cut {
    uint64_t append; /* not told before that is on disk; 0: there is none */
    uint64_t at_ms;
    uint64_t *seen; /* by replica */
    uint32_t count, cap;
    bool is_due; /* the next append is to make one */
};

/* Of one peer. */
struct heard_cuts {
    struct cut next, last; /* that were not reached yet; to 0: none */
    uint64_t settled;      /* it knew own entries up to there before it wrote what is not known here, */
    uint64_t past_ms;      /* ... and its clock showed that */
    uint64_t until_ms;     /* it waits for a cut of then */
    struct cut told, due;
    bool is_due; /* the peer is to be told, once it has been sent all entries */
};

/* How far a peer's entries have spread, as it says itself, and this node's, as the peer was told. Others cannot know:
 * who claims a seq may have been sent neither that entry, which was written anew meanwhile, nor yet the new one. It is
 * good for as long as the members are the same: one that started again may have less. */
struct spreading {
    struct spread_to next; /* holds once so much is known here */
    struct spread_to all, told;
};

struct tidy {
    struct known_cut cut;
    uint64_t *stable; /* by replica; room for as many floors behind them */
    uint32_t stable_cap;
    uint64_t at_ms, cut_at_ms;
    uint64_t until_ms;      /* a deadline that has passed here is final once all clocks showed that */
    uint64_t own_all;       /* all members have this node's entries up to there ... */
    uint64_t members;       /* ... these */
    uint64_t mended_append; /* a block that may hold old entries is joined with that append */
    bool more;
    bool hurries;            /* ... and it is worth it */
    uint64_t awaited_append; /* takes the many entries that the last step rewrote */
    bool floors_due;         /* some were heard of, and are to be in the journal before what rests on them */
};

struct node;
struct peer_link;
struct commit;
struct spread;
/* Computes what is stable; false if that is unknown. The result is valid until the next call. */
bool tidy_find_spread(struct node *n, struct spread *spread);
void tidy_release(struct tidy *t);
void tidy_step(struct node *n);
void tidy_commit_taken(struct node *n, const struct commit *c);
void tidy_synced(struct node *n);
void tidy_cut(struct node *n, struct peer_link *l, struct bytes body);
void tidy_spread(struct node *n, struct peer_link *l, struct bytes body);
/* The peer was sent all of this node's entries up to that seq, which is the last. */
void tidy_tell_spread(struct node *n, struct peer_link *l, uint64_t to);
/* What this node knew of the peer's entries before it wrote what is beyond `to`; all up to there was sent. */
void tidy_tell_cut(struct node *n, struct peer_link *l, uint64_t to);
void tidy_tell_options(struct node *n, struct peer_link *l);

#endif
