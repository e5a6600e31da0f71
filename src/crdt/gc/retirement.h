/* SPDX-License-Identifier: Apache-2.0 */
/* retirement: when the entries of replicas without an owner can be removed from a counter (docs/internals/GC.md).
 *
 * Only an owner can write a tombstone, so these entries are removed outright, all together. That changes no value:
 *  (1) The counter does not exist, every member holds all its entries, and no extension of its TTL can still arrive.
 *  (2) Each entry with an owner is empty by itself, so it needs no baseline, assignment or TTL of the removed ones.
 *  (3) An owner may return with a newer version of its entry. If only another node's DEL cleared the entry, that
 *      version restores the deleted amount, so the entry is kept for the retention time.
 *  (4) A reset or TTL that GC keeps for a removed member stays, whichever replica holds it. */
#ifndef QUIPU_CRDT_GC_RETIREMENT_H
#define QUIPU_CRDT_GC_RETIREMENT_H

#include "crdt/gc/rules.h"

struct retirement_rules {
    struct watermarks marks;
    const uint64_t *ownerless_since_ms; /* by replica, marks.count of them; 0: it has an owner */
    uint64_t deleted_before_ms;         /* older deletions have been retained long enough */
};

enum retirement_verdict {
    RETIREMENT_WAITS,
    RETIREMENT_NEEDS_OWN_REWRITE, /* for rule (2) */
    RETIREMENT_DUE,
};

/* Whether retirement removes this entry. Tombstones are collected as usual. */
bool retirement_covers(const struct retirement_rules *rules, const struct replica_entry *writer);
/* The subject's watermarks are those of the rules. */
enum retirement_verdict retirement_evaluate(const struct gc_subject *g, uint32_t own,
                                            const struct retirement_rules *rules);

#endif
