/* SPDX-License-Identifier: Apache-2.0 */
/* commit: appends under way, from the dirty counters to the disk. Private to src/node. */
#ifndef QUIPU_NODE_COMMIT_H
#define QUIPU_NODE_COMMIT_H

#include "cluster/link.h"
#include "crdt/block.h"
#include "keyspace/replica.h"

#include <stdbool.h>
#include <stdint.h>

#define INCOMING_BYTES_GOAL (128u << 10) /* for one commit or step: about 10 ms of merging */

/* A peer's block between link and keyspace. */
struct incoming {
    struct shared *bytes; /* the block */
    uint32_t replica;
    struct block_head head;
    bool claims; /* it raised what is known of the replica */
};

struct incoming_list {
    struct incoming *items;
    uint32_t count, cap;
    uint64_t bytes;
    struct buffer discards; /* removed after the blocks are merged (gc/discards.h) */
};

/* An append under way. */
struct commit {
    uint64_t number;
    struct batch batch;
    uint64_t seq_from, seq_to; /* own entries (from, to] */
    struct shared *frame;      /* FRAME_BLOCK around them; NULL if there are none, or several blocks */
    struct shared **blocks;    /* those */
    uint32_t blocks_count;
    struct incoming_list incoming; /* until it is written */
};

enum snapshot_stage { SNAPSHOT_NONE, SNAPSHOT_ROTATING, SNAPSHOT_WAITING, SNAPSHOT_RUNNING };

struct commits {
    struct commit *items; /* a ring of cap, oldest first */
    uint32_t first, count, cap;
    uint64_t appended, written, synced;
    uint64_t merged;     /* at most `written`: the peer blocks up to this append are merged (merge_queue.h) */
    uint64_t began_ms;   /* of the last append */
    uint64_t gate;       /* no further append before this one is synced, in both modes */
    uint64_t drain;      /* this append is made also with nothing to write; 0: none */
    struct record *held; /* records that the next append begins with */
    uint32_t held_count;
    uint64_t traced_bytes; /* of own blocks and trails, since the identity was written */
    enum snapshot_stage snapshot;
    uint64_t snapshot_after;   /* append that must be synced before the walk begins */
    uint64_t snapshot_segment; /* the boundary of the one under way, or of one that failed; 0: none */
    uint64_t snapshot_retry_ms;
};

/* The append up to which the peer blocks are both merged and synced. */
static inline uint64_t commits_settled(const struct commits *c)
{
    return c->merged < c->synced ? c->merged : c->synced;
}

struct node;
struct event;

/* Starts the next commit, which the caller passes to commit_emit. NULL if nothing is pending or it has to wait. */
struct commit *commit_prepare(struct node *n);
void commit_emit(struct node *n, struct commit *c);
/* Marks the next commit up to `append` as written and returns its peer blocks. NULL if there is no such commit. */
struct incoming_list *commit_next_written(struct node *n, uint64_t append);
/* Publishes and removes the next commit up to `append`, if there is one. */
bool commit_next_synced(struct node *n, uint64_t append);
/* After a sync or a deferred merge: schedules confirmations to peers, and starts a snapshot that was waiting. */
void commit_finish_sync(struct node *n);

void commit_judge_writes(struct node *n);
MUST_USE enum err commit_hold_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t nonce);
void commit_journal(struct node *n, const struct event *event);
void commit_tick(struct node *n); /* a snapshot that failed is tried again, also if nobody writes any more */
void commit_rotated(struct node *n, uint64_t segment);
void commit_snapshot_ended(struct node *n, enum err result);
void commits_release(struct node *n);
void incoming_release(struct incoming_list *list);
MUST_USE enum err incoming_add(struct incoming_list *list, const struct incoming *item);
/* The same for a block that this node has written itself: the item gets a copy of the buffer. */
MUST_USE enum err incoming_add_written(struct incoming_list *list, struct incoming *item, struct buffer *block);

#endif
