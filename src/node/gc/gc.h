/* SPDX-License-Identifier: Apache-2.0 */
/* gc: schedules garbage collection (docs/internals/GC.md). Private to src/node.
 *
 *   gc.c          when it runs, and how fast          resync.c      which nodes are stale
 *   watermarks.c  what all members have               checkpoint.c  detects a stale copy of a replica
 *   outage.c      which members are not waited for    horizon.c     refuses collected entries
 *   retire.c      entries without an owner            reconcile.c   removes them, as lists of discards.c */
#ifndef QUIPU_NODE_GC_GC_H
#define QUIPU_NODE_GC_GC_H

#include "node/part.h"

/* Call on every tick, before anything that reads the absence of a member. */
void gc_tick(struct node *n);
/* Whether a running snapshot keeps much memory from being freed. */
bool gc_awaits_snapshot(const struct node *n);
/* A block with older versions was accepted. No tombstone is dropped until it is merged. */
void gc_note_refetch(struct node *n);
/* GC has run without this member so far, so rule (3) of outage.h applies. */
void gc_note_new_member(const struct node *n, struct member *m);

#endif
