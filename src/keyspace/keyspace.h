/* SPDX-License-Identifier: Apache-2.0 */
/* keyspace: all counters of this node, in shards that workers and the replica thread share.
 *
 * A counter's entry of this node's own replica is {seq, net_durable, pending}: workers add to pending and put the
 * counter on its shard's dirty list; the replica thread takes the lists for a commit, which gives out sequence
 * numbers, and publishes seq and net once the commit is durable. Invariants:
 *  (1) Only (seq, net_durable) ever leaves the node; a seq is never given to a value that is not in a commit's block.
 *  (2) A read shows durable and pending together: the node's own writes at once.
 *  (3) A counter is on its shard's dirty list at most once, and on it whenever it has a change that no commit has
 *      taken.
 *  (4) A shard knows, under its lock, the number of the commit that will take its dirty list. That number, or the one
 *      of the commit that has taken the change and is not on disk yet, is what `commit` in a result says. It always
 *      comes.
 *  (5) Several commits may be under way; they are published in order.
 * A counter keeps its cell: a cell reference stays good while the counter is there.
 * Any thread may call what is here; what only the replica thread may is in replica.h. */
#ifndef QUIPU_COUNT_KEYSPACE_H
#define QUIPU_COUNT_KEYSPACE_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/block.h"
#include "crdt/entry.h"
#include "keyspace/key.h"
#include "keyspace/key_type.h"

#include <stdbool.h>
#include <stdint.h>

struct feed;
struct keyspace;
struct replicas;

struct keyspace_options {
    uint32_t shards;           /* a power of two, 1 to 65,536 */
    uint64_t hash_seed;        /* secret, so that nobody can choose names that collide */
    struct replicas *replicas; /* outlives the keyspace */
};

MUST_USE enum err keyspace_new(const struct keyspace_options *options, struct keyspace **ret_keyspace);
void keyspace_free(struct keyspace *k);

/* What an operation saw. commit: the reply must not leave before this commit was written or synced; 0 if it need not
 * wait. */
struct seen {
    int64_t value; /* 0 unless it is an integer */
    bool exists;
    enum value_form form : 8;
    enum key_type type;  /* of a key that exists. The value of a collection is the number of its members */
    uint64_t expires_ms; /* Unix time at which the counter ends; 0: it does not */
    uint64_t commit;
};

/* Adds delta to this node's own share and shows the value after it; makes the counter if there is none, also with a
 * delta of 0.
 * ERR_RANGE: the value shown would leave 64 bits; nothing changes, ret_seen holds the value as it is.
 * ERR_FULL, ERR_FENCED, ERR_CLOSED: writes are refused. ERR_NOMEM. ERR_INVALID: not the stored name of a key.
 * ERR_WRONG_TYPE: the key is a collection. ERR_NOT_INTEGER: its value is a decimal or text. */
MUST_USE enum err keyspace_add(struct keyspace *k, uint64_t hash, struct bytes name, int64_t delta,
                               struct seen *ret_seen);
void keyspace_get(struct keyspace *k, uint64_t hash, struct bytes name, struct seen *ret_seen);
/* The keys of a database, with each collection as one; and how many of them have a TTL. */
uint64_t keyspace_count_keys(struct keyspace *k, uint32_t db, uint64_t *ret_volatile);
/* Counters that exist, including the members of collections. */
uint64_t keyspace_count(const struct keyspace *k);
/* Keys that are to end, and how many have since the start. */
uint64_t keyspace_count_mortal(const struct keyspace *k, uint64_t *ret_ended);
/* Bytes held for counters, as the allocator was asked. */
uint64_t keyspace_bytes(const struct keyspace *k);
/* The same without a lock: new counters are in it at once, other changes when their shard is next weighed. */
uint64_t keyspace_bytes_lately(const struct keyspace *k);
/* With so many held, a write that would make a counter ends with ERR_NOMEM; 0 is no limit. */
void keyspace_limit_bytes(struct keyspace *k, uint64_t bytes_max);
uint64_t keyspace_bytes_limit(const struct keyspace *k);
/* From now on writes end with this error, and none is under way; ERR_OK takes them again. */
void keyspace_refuse_writes(struct keyspace *k, enum err reason);
MUST_USE enum err keyspace_writes_refused(const struct keyspace *k);
/* Set while peers may hold TTLs that this node has not received (store/write.h). */
void keyspace_set_catching_up(struct keyspace *k, bool is_catching_up);
/* Whether a collection was ever stored. */
bool keyspace_has_collections(const struct keyspace *k);
/* What has changed, for those who want to be told; as long as the keyspace. */
struct feed *keyspace_feed(const struct keyspace *k);
/* True if some dirty list may not be empty. */
bool keyspace_is_dirty(const struct keyspace *k);

/* Where a counter is: shard and cell. */
typedef uint64_t cell_ref;
#define CELL_REF_NONE ((cell_ref)0) /* cells are numbered from 1 */

/* Starts loading what operations on these hashes will touch, side by side; a hint, which takes shards' locks.
 * At most PREFETCH_COUNT_MAX. ret_guesses, unless NULL: where each counter seems to be, or CELL_REF_NONE. */
#define PREFETCH_COUNT_MAX 64u
void keyspace_prefetch(const struct keyspace *k, const uint64_t *hashes, uint32_t count, cell_ref *ret_guesses);

/* A slow pass over everything, in slices, while others go on. Each counter that is there throughout is visited exactly
 * once. The visitor runs under the shard's lock: it must be brief and must not call the keyspace.
 * shares: durable entries only, any order; value and exists: as a read would show them. */
struct walk {
    uint32_t shard, cell;
};
struct visit {
    struct bytes name;
    cell_ref cell;
    const struct share *shares;
    uint32_t count; /* 0 when nothing of the counter is durable yet */
    int64_t value;
    bool exists;
    enum value_form form;
    uint64_t expires_ms, commit; /* as in `seen` */
    const struct older *older;
    const struct value *whole; /* NULL for an integer */
};
typedef void keyspace_visitor(void *context, const struct visit *visit);
/* Visits at most cells_max cells from *walk (start with zeroes) on. False when the end was reached. Any *walk is
 * allowed, as clients may bring one. */
MUST_USE bool keyspace_walk(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                            void *context);

/* Visits the next counter that exists. False: there is none among the next cells_max cells; *walk is behind them, and
 * goes round for ever. If it starts with random numbers, each counter is about as likely as any other. */
MUST_USE bool keyspace_visit_any(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                                 void *context);

/* In a visit: the versions of a share's entry that are kept beside it (before_image.h), falling in seq; their extras
 * stay where they are. Returns how many. */
uint32_t visit_older(const struct visit *visit, const struct share *share, struct entry ret_older[BLOCK_OLDER_MAX]);

/* NULL, or the first shard invariant that does not hold (base/invariant.h). Visits every counter, and must not run
 * concurrently with keyspace_take. */
const char *keyspace_check(const struct keyspace *k);

#endif
