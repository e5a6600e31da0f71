/* SPDX-License-Identifier: Apache-2.0 */
/* keyspace: all counters of this node, in stripes that the workers and the node loop share.
 *
 * A counter's own entry has a durable version and pending changes. Workers make the changes and put the counter on its
 * stripe's dirty list. The node loop takes the lists for a commit, which assigns sequence numbers, and publishes the
 * new versions once the commit is durable, or earlier if the region lock waits for it. The keyspace calls the
 * published version the durable one. Invariants:
 *  (1) Only the durable version is replicated. A seq is assigned only to a version that is in a commit's block.
 *  (2) A read includes the pending changes, so it shows the node's own writes at once.
 *  (3) A counter is on its stripe's dirty list at most once, and always while it has a change that no commit has taken.
 *  (4) Under its lock, a stripe knows the number of the commit that will take its dirty list. The `commit` in a result
 *      is that number, or that of an unpublished commit that has taken the change. Only a proposal can be aborted.
 *  (5) Several commits may be in flight; they are published in order.
 *  (6) One commit takes all that is written under one hold of a stripe's lock, or inside the commit gate (section.h).
 * A counter keeps its location, so a cell reference is valid while the counter is stored. Any thread may call these
 * functions; those for the node loop are in replica.h. */
#ifndef QUIPU_KEYSPACE_KEYSPACE_H
#define QUIPU_KEYSPACE_KEYSPACE_H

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
    uint32_t stripes;          /* a power of two, 1 to 65,536 */
    uint64_t hash_seed;        /* secret, so that clients cannot choose names that collide */
    struct replicas *replicas; /* outlives the keyspace */
};

MUST_USE enum err keyspace_new(const struct keyspace_options *options, struct keyspace **ret_keyspace);
void keyspace_free(struct keyspace *k);

/* The result of a read or write. The reply must wait until `commit` is written or synced; 0: it need not wait. */
struct read_result {
    int64_t value; /* 0 unless it is an integer */
    bool exists;
    enum value_form form : 8;
    enum key_type type;  /* of a key that exists. The value of a collection is the number of its members */
    uint64_t expires_ms; /* Unix time; 0: no TTL */
    uint64_t commit;
};

/* Adds delta to the own entry and returns the new value. Creates a missing counter, even for a delta of 0.
 * ERR_RANGE: the value would overflow 64 bits. Nothing changes, and *ret_reading has the current value.
 * ERR_FULL, ERR_FENCED, ERR_CLOSED: writes are refused. ERR_NOMEM. ERR_INVALID: not the stored name of a key.
 * ERR_WRONG_TYPE: the key is a collection. ERR_NOT_INTEGER: its value is a decimal or text. */
MUST_USE enum err keyspace_add(struct keyspace *k, uint64_t hash, struct bytes name, int64_t delta,
                               struct read_result *ret_reading);
void keyspace_get(struct keyspace *k, uint64_t hash, struct bytes name, struct read_result *ret_reading);
#define ALL_DATABASES DATABASES
struct key_counts {
    uint64_t keys, with_ttl;    /* of the database, with each collection as one */
    uint64_t counters, expired; /* of all databases: keyspace_count, and the keys that have expired since startup */
};
struct key_counts keyspace_count_keys(const struct keyspace *k, uint32_t db);
/* Counters that exist, including the members of collections. */
uint64_t keyspace_count(const struct keyspace *k);
/* The memory of the counters, as requested from the allocator. */
uint64_t keyspace_bytes(const struct keyspace *k);
/* The same without locking. It includes new counters at once, and other changes after their stripe's next
 * memory_usage_update. */
uint64_t keyspace_bytes_cached(const struct keyspace *k);
/* At this usage, a write that would create a counter fails with ERR_NOMEM; 0 is no limit. */
void keyspace_limit_bytes(struct keyspace *k, uint64_t bytes_max);
uint64_t keyspace_bytes_limit(const struct keyspace *k);
/* Makes writes fail with this error, and waits for those that hold a stripe's lock. ERR_OK allows writes again. */
void keyspace_refuse_writes(struct keyspace *k, enum err reason);
MUST_USE enum err keyspace_writes_refused(const struct keyspace *k);
/* Set while peers may hold TTLs that this node has not received (store/write.h). */
void keyspace_set_catching_up(struct keyspace *k, bool is_catching_up);
/* The region and the voters of the latest strict turn, as hashes. A restore always leads to other voters. */
struct strict_writer {
    uint64_t region, electorate;
};
void keyspace_set_strict_writer(struct keyspace *k, struct strict_writer writer);
struct strict_writer keyspace_strict_writer(const struct keyspace *k);
/* Whether a collection was ever stored. */
bool keyspace_has_collections(const struct keyspace *k);
/* The change feed, which the keyspace owns. */
struct feed *keyspace_feed(const struct keyspace *k);
/* True if some dirty list may not be empty. */
bool keyspace_is_dirty(const struct keyspace *k);
/* The latest commit whose entries are visible as published or merged, but may be on no node's disk; 0: none. A reply
 * has to wait for it as well as for the `commit` in its results. Call it after reading them. */
uint64_t keyspace_unsynced_commit(const struct keyspace *k);
/* The same for a reply that shows only the key with this hash (struct key_ref). The commit may be synced already. */
uint64_t keyspace_unsynced_commit_of(const struct keyspace *k, uint64_t hash);

/* The location of a counter: its stripe, and its cell or a bucket's address (store/runs.h). */
typedef uint64_t cell_ref;
#define CELL_REF_NONE ((cell_ref)0) /* cells are numbered from 1 */

/* Prefetches, in parallel, the memory that operations on these hashes will touch. It takes stripe locks. At most
 * PREFETCH_COUNT_MAX hashes. ret_guesses, unless NULL, gets each counter's probable cell, or CELL_REF_NONE. */
#define PREFETCH_COUNT_MAX 64u
void keyspace_prefetch(const struct keyspace *k, const uint64_t *hashes, uint32_t count, cell_ref *ret_guesses);

/* An incremental scan that runs alongside other operations. A counter that is stored throughout is visited exactly
 * once. The visitor runs under the stripe's lock, so it must be brief and must not call the keyspace. A visit has the
 * durable entries, in any order; `value` and `exists` are as a read would show them. */
struct walk {
    uint32_t stripe, cell;
};
struct visit {
    struct bytes name;
    cell_ref cell;
    const struct replica_entry *entries;
    uint32_t count; /* 0 if the counter has no durable entry yet */
    int64_t value;
    bool exists;
    enum value_form form;
    uint64_t expires_ms, commit; /* as in struct read_result */
    const struct before_images *images;
    uint32_t number;           /* under which those are stored */
    const struct value *whole; /* NULL for an integer */
};
typedef void keyspace_visitor(void *context, const struct visit *visit);
/* Visits at most cells_max cells from *walk, which starts as zeroes. Returns false at the end. Any *walk is safe, since
 * it may come from a client's cursor. */
MUST_USE bool keyspace_walk(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                            void *context);

/* Visits the next counter that exists, wrapping around at the end. Returns false, with *walk advanced, if the next
 * cells_max cells have none. From a random *walk, all counters are about equally likely. */
MUST_USE bool keyspace_visit_any(struct keyspace *k, struct walk *walk, uint32_t cells_max, keyspace_visitor *visitor,
                                 void *context);

/* During a visit: returns the number of the entry's before-images (before_image.h), newest first. Their extras are
 * borrowed. */
uint32_t visit_before_images(const struct visit *visit, const struct replica_entry *writer,
                             struct entry ret_images[BEFORE_IMAGES_MAX]);

/* NULL, or the first stripe invariant that does not hold (base/invariant.h). Visits every counter, and must not run
 * concurrently with keyspace_take. */
const char *keyspace_check(const struct keyspace *k);

#endif
