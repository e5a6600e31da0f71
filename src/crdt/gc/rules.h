/* SPDX-License-Identifier: Apache-2.0 */
/* gc: what an owner can remove from its entry without changing any read, now or later (docs/internals/GC.md).
 *
 *  (1) A generation is final once it has ended and no member can still report that it extended the TTL in time. Its
 *      parts are then discarded, and its value becomes "none".
 *  (2) A baseline goes once its target's owner says the same, and a value once a later reset hides it on all members.
 *  (3) "None" goes once it has no value to hide, and no write that is concurrent with it can still arrive.
 *  (4) The TTL record goes last, when the key holds nothing and no write to its generations can still arrive.
 *
 * An entry with nothing left becomes a tombstone: net 0, cleared at its own seq. A reset after that has seen a net of
 * 0, so the owner can begin again at 0. A counter with only tombstones can be dropped. */
#ifndef QUIPU_CRDT_GC_H
#define QUIPU_CRDT_GC_H

#include "crdt/contents.h"

/* How far the entries have spread. All zeroes is always true. */
struct spread {
    const uint64_t *stable; /* by replica: all members have it on disk up to there */
    uint32_t count;         /* of those; of others nothing is known */
    uint64_t settled;       /* all members knew the own entries up to there before they wrote what is not known here */
    const uint64_t *floors; /* by replica: some entries up to there have gone; NULL: none has */
    uint64_t past_ms;       /* what each member did before its clock showed that is known here */
    uint64_t contact_ms;    /* the above leaves out members, which saw no timestamp after this; 0: it leaves out none */
    uint32_t grace_ms;      /* they were excused this long after that */
    bool is_nobody_else;    /* this node has never met anybody, and copies of its disk are all that can know it */
};

enum gc_role {
    GC_HOLDS_DATA,      /* a counter, or a member of a collection */
    GC_HEAD_IN_USE,     /* only the TTL records of a collection that has members */
    GC_HEAD_NOT_IN_USE, /* and of one that has none */
};

/* One stored counter, without a pending write. */
struct gc_subject {
    const struct replicas *replicas;
    struct counter_view view;
    enum gc_role role;
    const struct lifetime *lifetime; /* of its key */
    const struct spread *spread;
    bool is_pinned; /* an excused member may write something that the own reset has to clear */
};

bool spread_has_entry(const struct spread *spread, const struct share *share);
/* Rule (1). */
bool gc_is_final(const struct gc_subject *g, generation_id generation);

/* What the owner of a share can do. */
struct gc_plan {
    bool is_due;        /* call gc_rewrite */
    bool waits;         /* more can go once entries have spread further */
    uint64_t until_ms;  /* that waits for spread.past_ms to get there; 0: it does not */
    bool awaits_return; /* only a change of the counter, or of the excused members, can end that wait */
    /* For gc_rewrite. */
    bool discards_parts, zeroes, drops_bases, drops_value, drops_stamp, drops_ttls;
};
struct gc_plan gc_plan(const struct gc_subject *g, uint32_t which);
/* The own share is now the last of the view; seq_open as in reset.h. After ERR_NOMEM a part of it may be done. */
MUST_USE enum err gc_rewrite(const struct gc_subject *g, const struct gc_plan *plan, uint64_t seq_open);

/* A quick test, for a counter all of whose holdings live: no entry can be rewritten or dropped until that changes. */
bool gc_is_idle(struct counter_view view);
/* view.shares[which], another replica's, is a tombstone that all members have and that the own entry does not need. */
bool gc_may_drop_share(struct counter_view view, uint32_t which, uint32_t own, const struct spread *spread);
bool gc_has_only_tombstones(const struct share *shares, uint32_t count);
/* The same, all members have them, and no write that is concurrent with the own one can still arrive. */
bool gc_may_drop_counter(struct counter_view view, uint32_t own, const struct spread *spread);

#endif
