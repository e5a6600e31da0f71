/* SPDX-License-Identifier: Apache-2.0 */
/* replica: the node loop's interface to the keyspace: commits, merges and reassignment. Only that loop may call it.
 * keyspace.h has the invariants. */
#ifndef QUIPU_KEYSPACE_REPLICA_H
#define QUIPU_KEYSPACE_REPLICA_H

#include "crdt/block.h"
#include "keyspace/keyspace.h"

/* Sets the replica that owns this node's writes: before the first write, and after a reassignment. */
void keyspace_set_own(struct keyspace *k, uint32_t replica);

/* One commit's changes, kept until they are published. Zero-initialised is empty. */
struct batch_item {
    int128 net; /* with seq, of the entry that the commit wrote */
    uint64_t seq;
    cell_ref cell; /* publishing replaces it with the location, for keyspace_put_entry */
    /* after publishing: the seq of the replaced version, unless it is kept as a before-image; or 0 */
    uint64_t superseded;
    bool is_tombstone;
    bool is_quiet; /* the change feed omits it */
};
struct batch {
    uint64_t commit;
    struct batch_item *items;
    uint32_t count, cap;
    size_t block_bytes_max; /* set by the caller: the approximate maximum size of a block; 0: no limit */
    size_t *blocks;         /* the buffer offsets of all blocks but the first */
    uint32_t blocks_count, blocks_cap;
};
void batch_release(struct batch *b);

/* Takes all dirty lists for commit number `commit` (consecutive, from 1), assigns seqs from seq_first on, and adds each
 * entry to the block and the batch. Later changes belong to commit + 1. The block writer was begun with from =
 * seq_first - 1. If nothing is dirty, both stay empty. The node closes the commit gate (section.h) first.
 *
 * By invariant (4), a commit cannot leave anything to the next: a reply that waits for this commit would be sent before
 * its change is on disk. So only blocks are bounded, not commits. A block that has reached batch->block_bytes_max is
 * ended before the next slice, and so exceeds it by at most SLICE_ITEMS entries. The next one follows in the same
 * buffer, and the writer is left in the last. The blocks are contiguous deltas, and the commit is complete only when
 * all are in the journal.
 *
 * After ERR_NOMEM, the batch and the block are valid but may be partial. The commit may be acknowledged only after a
 * retry with the same arguments has succeeded. */
struct block_writer;
MUST_USE enum err keyspace_take(struct keyspace *k, uint64_t commit, uint64_t seq_first, struct batch *batch,
                                struct block_writer *block);
/* The batch's entries become the versions that peers get. Call it in commit order, except as proposal.h allows. At
 * most 255 commits may be unpublished. */
void keyspace_publish(struct keyspace *k, struct batch *batch);
/* See keyspace_unsynced_commit. Call it before entries are published or merged, with the commit that their readers have
 * to wait for, or 0 if they are on some disk. It applies until the next call. */
void keyspace_expect_unsynced(struct keyspace *k, uint64_t commit);
/* The commits up to this one are synced. */
void keyspace_note_synced(struct keyspace *k, uint64_t commit);

/* From now on a merge may also write own entries (key_type_row.complete_deletion). */
void keyspace_end_recovery(struct keyspace *k);
/* The latest Unix time that the recovered entries show to have passed; 0: they have no time. */
uint64_t keyspace_recovered_ms(const struct keyspace *k);
/* Reports progress while recovery loads a snapshot into the empty keyspace. Its entries are spread evenly over the
 * stripes, so their tables can grow in larger steps towards the extrapolated size. */
void keyspace_size_hint(struct keyspace *k, uint64_t bytes, uint64_t bytes_all);
/* Merges an entry that is in this node's journal. The higher seq wins, so order and duplicates do not matter. Own
 * entries are merged only during recovery. Its before-images, newest first, replace the stored ones, and are zeroed.
 * Takes ownership of all extras, even of a stale entry. ERR_NOMEM: nothing changed, and the caller keeps the extras.
 * On input, *cell is a guess (keyspace_prefetch) that may be wrong; afterwards it is the counter's location. */
MUST_USE enum err keyspace_merge_with_images(struct keyspace *k, uint32_t replica, uint64_t hash, struct bytes name,
                                             struct entry *entry, struct entry *images, uint32_t image_count,
                                             cell_ref *cell);

/* A fast path for entries without before-images. If the leading ones are of neighbouring closed buckets, it may merge
 * some of them and set their locations. Returns their number, which is often 0. The caller keeps the extras. */
uint32_t keyspace_merge_buckets(struct keyspace *k, uint32_t replica, const struct bytes *names,
                                const struct entry *entries, uint32_t count, cell_ref *ret_cells);

/* Expires up to cells_max counters, so that statistics no longer count them. Reads do not depend on this. Returns true
 * if there may be more. */
MUST_USE bool keyspace_expire(struct keyspace *k, uint32_t cells_max);
/* Packs the meters' closed buckets (store/packing.h), for under a millisecond. *pass starts as zeroes. Returns false
 * once it has visited all of them, and the next call then starts again. */
struct packing_pass {
    uint32_t stripe, run;
};
MUST_USE bool keyspace_pack(struct keyspace *k, struct packing_pass *pass);
/* After the time has stepped back: makes keyspace_expire count and schedule the keys that are live again. */
void keyspace_rewind_expiry(struct keyspace *k);

/* After incarnations of the replica were finalized: drops the before-images that are no longer needed. */
void keyspace_prune_before_images(struct keyspace *k, uint32_t replica);
struct provenance_pass {
    bool is_running; /* false: the next call starts a pass */
    uint32_t stripe, visited;
};
/* After an incarnation has started or was finalized: resolves the provenance of all baselines again (baselines.h), and
 * drops what is no longer needed. Each call visits up to cells_max counters. Retry after ERR_NOMEM. */
MUST_USE enum err keyspace_resolve_provenance(struct keyspace *k, struct provenance_pass *pass, uint64_t cells_max);
/* Whether, since that call, a foreign baseline for an own entry was ignored (baseline_list_ignore_divergent). */
bool keyspace_ignores_baselines(const struct keyspace *k);
/* The own history is final up to this seq, although the journal has yet to record that. Peers may already have dropped
 * the provenance of their baselines. */
void keyspace_expect_finalization(struct keyspace *k, uint64_t finalized);
/* Reassigns the replica's writes above `divergence` to replica `to`. An entry (q, net) that was (p, old_net) at that
 * point becomes (p, old_net) again, and `to` gets (q, net - old_net), so no value changes. For the own replica, writes
 * must be refused with none pending or in flight, and keyspace_set_own must follow. After ERR_NOMEM, repeat the call to
 * continue. */
MUST_USE enum err keyspace_reassign(struct keyspace *k, uint32_t replica, uint64_t divergence, uint32_t to);
/* The same for the own replica, which has no entry above last_seq. Call keyspace_set_own next. It decodes few counters.
 */
MUST_USE enum err keyspace_disown(struct keyspace *k, uint64_t last_seq);

/* For each of the replica's entries with floor < seq <= top, stores its location in cells[seq - floor - 1]. It reads
 * all cells without yielding, so it is only for a node that is starting. */
void keyspace_locate_entries(struct keyspace *k, uint32_t replica, uint64_t floor, uint64_t top, cell_ref *cells);
/* Prefetches for keyspace_put_entry, for at most PREFETCH_COUNT_MAX cells. */
void keyspace_prefetch_cells(const struct keyspace *k, const cell_ref *cells, uint32_t count);
/* Writes version `seq` of the replica's entry to the block, if that is the durable version or a before-image. A peer
 * that is to have the replica up to that seq needs the before-image, in case later incarnations are reassigned. Returns
 * false if the version is no longer stored. */
bool keyspace_put_entry(struct keyspace *k, cell_ref cell, uint32_t replica, uint64_t seq, struct block_writer *block);

#endif
