/* SPDX-License-Identifier: Apache-2.0 */
/* rules: what an owner can remove from its entry without changing any read, now or later (docs/internals/GC.md).
 *
 *  (1) A generation is final once it has ended and no member can still report that it extended the TTL in time. Its
 *      parts are then discarded, and its value becomes "none".
 *  (2) A baseline goes once its target's owner has recorded it, and a value once a later reset hides it on all members.
 *  (3) "None" goes once it has no value to hide, and no write that is concurrent with it can still arrive.
 *  (4) The TTL record goes last, when the key holds nothing and no write to its generations can still arrive. A TTL
 *      that still runs is first cancelled, so that no member applies it to a generation that starts after the removal.
 *  (5) A deferred TTL goes with the record, or earlier if the key has no generation from before it. It stays while a
 *      member is excused, since it is meant for that member's writes.
 *
 * An entry with nothing left becomes a tombstone: net 0, cleared at its own seq. A reset after that has seen a net of
 * 0, so the owner can begin again at 0. A counter with only tombstones can be dropped. */
#ifndef QUIPU_CRDT_GC_RULES_H
#define QUIPU_CRDT_GC_RULES_H

#include "crdt/contents.h"

/* What a node knows about the members that are not excused. All zeroes claims nothing. */
struct watermarks {
    const uint64_t *replicated; /* by replica: all members have its entries up to this seq on disk */
    uint32_t count;             /* of that array and of `horizons` */
    uint64_t stable;            /* every write that is concurrent with an own entry up to this seq has arrived */
    const uint64_t *horizons;   /* by replica: entries up to this seq may have been collected; NULL: none was */
    uint64_t delivered_ms;      /* every write that a member made before this time on its clock has arrived */
    uint64_t contact_ms;        /* excused and removed members have seen no later timestamp; 0: there are none */
    uint64_t kept_from_ms;      /* what ended earlier is not kept for them; 0 unless all of them are removed */
    uint32_t grace_ms;          /* they were excused this long after that */
    bool is_alone;              /* the node has never had a peer, so only copies of its disk can have its entries */
};

/* Changes whenever something that is kept for those members may no longer be needed; 0 if there are none. */
static inline uint64_t watermarks_outage_id(const struct watermarks *marks)
{
    return marks->contact_ms + marks->kept_from_ms;
}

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
    const struct watermarks *marks;
    bool is_pinned;       /* an excused member may write something that the own reset has to clear */
    bool may_be_reverted; /* a reassignment could restore an own assignment or TTL, which the entry has to outlast */
    generation_id oldest_of_members; /* for a head: the oldest generation that its members hold; 0: none, or unknown */
};

bool gc_is_replicated(const struct watermarks *marks, const struct replica_entry *writer);
/* Rule (1). */
bool gc_is_final(const struct gc_subject *g, generation_id generation);
/* Whether the entry has a reset or a TTL record that the writes of an excused or removed member may need. */
bool gc_keeps_for_absent_member(const struct gc_subject *g, const struct entry *entry);

enum gc_verdict {
    GC_DONE,          /* nothing can be removed until the counter changes */
    GC_WAITS,         /* for the watermarks to rise */
    GC_AWAITS_MEMBER, /* only a change of the counter, or of the excused members, can end the wait */
    GC_REWRITE,       /* call gc_rewrite */
};

enum gc_removal {
    GC_FINAL_PARTS = 1,
    GC_ALL_INCREMENTS = 2,
    GC_BASELINES = 4,
    GC_VALUE = 8,
    GC_TIMESTAMP = 16,
    GC_TTL_RECORD = 32,
    GC_DEFERRED_TTL = 64,
};

struct gc_plan {
    enum gc_verdict verdict;
    unsigned removals; /* a set of enum gc_removal */
    uint64_t until_ms; /* it waits for marks->delivered_ms to reach this; 0: it does not */
};

/* What the owner of view.entries[which] can do. */
struct gc_plan gc_plan(const struct gc_subject *g, uint32_t which);
/* The own entry must be the last of the view; pending_seq as in reset.h. After ERR_NOMEM the rewrite may be partial. */
MUST_USE enum err gc_rewrite(const struct gc_subject *g, const struct gc_plan *plan, uint64_t pending_seq);

/* A quick test for a counter in which nothing has expired: no entry can be rewritten or dropped until that changes. */
bool gc_is_idle(struct counter_view view);
/* Whether entry `which`, another replica's, is a fully replicated tombstone that the own entry does not need. */
bool gc_may_drop_entry(struct counter_view view, uint32_t which, uint32_t own, const struct watermarks *marks);
bool gc_has_only_tombstones(const struct replica_entry *entries, uint32_t count);
/* The same, all members have them, and no write that is concurrent with the own one can still arrive. */
bool gc_may_drop_counter(struct counter_view view, uint32_t own, const struct watermarks *marks);

#endif
