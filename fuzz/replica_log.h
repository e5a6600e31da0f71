/* SPDX-License-Identifier: Apache-2.0 */
/* replica_log: every write and incarnation of one replica, in order, for models of the keyspace. Queries use naive
 * linear scans, to be obviously correct. */
#ifndef QUIPU_FUZZ_REPLICA_LOG_H
#define QUIPU_FUZZ_REPLICA_LOG_H

#include "crdt/block.h"
#include "crdt/incarnations.h"

#define REPLICA_LOG_WRITES_MAX 600u
#define REPLICA_LOG_INCARNATIONS_MAX 90u

/* One version of a counter's entry. */
struct write {
    uint32_t which;     /* the counter */
    uint64_t finalized; /* the owner's finalization point at that time */
    struct entry entry;
};

struct history {
    struct write *writes; /* in seq order */
    uint32_t writes_count, incarnations_count;
    struct incarnation incarnations[REPLICA_LOG_INCARNATIONS_MAX];
    uint64_t seq, finalized;
};

void replica_log_init(struct history *h);
void replica_log_release(struct history *h);
struct entry entry_copy(const struct entry *entry);

/* Takes ownership of the extras. */
void replica_log_append(struct history *h, uint32_t which, struct entry entry);
/* Starts an incarnation, keeping at most INCARNATIONS_PROVISIONAL_MAX provisional. Returns false if the log is full. */
bool replica_log_add_incarnation(struct history *h, uint64_t incarnation_id);
/* Copies the last incarnation's writes to a new log, with nets relative to its start. `replica` is the source's
 * index. */
void replica_log_copy_last(const struct history *h, uint32_t replica, struct history *ret_part);
/* Removes the last incarnation and its writes. */
void replica_log_remove_last(struct history *h);
/* Gives such a copy its first incarnation, if it has none. */
void replica_log_ensure_first(struct history *part, uint64_t incarnation_id);

/* The counter's entry as of seq, or NULL. */
const struct write *replica_log_at(const struct history *h, uint32_t which, uint64_t seq);
/* Whether a provisional incarnation began in [from, to). */
bool replica_log_is_provisional(const struct history *h, uint64_t from, uint64_t to);
/* The seqs of the entry's before-images, descending: the versions that were current when each earlier incarnation from
 * `finalized` on began. */
uint32_t replica_log_before_images(const struct history *h, uint32_t which, uint64_t seq, uint64_t finalized,
                                   uint64_t ret_seqs[BEFORE_IMAGES_MAX]);
/* Whether a node whose version covers this write must hold it or a later one: it is its counter's latest, or the
 * before-image of a provisional incarnation. */
bool replica_log_is_live(const struct history *h, uint32_t at);

#endif
