/* SPDX-License-Identifier: Apache-2.0 */
/* hash: one hash under its shard's lock. Private to the keyspace; docs/design/HASHES.md explains the design.
 *
 * Each field is an ordinary counter with an ordinary TTL. One more counter, the TTL counter, expires when the hash
 * does, and its value is the time since which the hash has had a TTL.
 *
 *  (1) No field expires after the TTL counter. Shortening the TTL rewrites the fields; extending it does not.
 *  (2) A field's entry has *lapsed* if it expired after the time in a TTL counter that still exists. It is renewed
 *      before it is read, written or collected.
 *  (3) Expiry itself writes nothing, so a node that has missed an extension destroys nothing. */
#ifndef QUIPU_KEYSPACE_HASH_H
#define QUIPU_KEYSPACE_HASH_H

#include "keyspace/hash/key_index.h"

/* Valid until the lock is released or another hash is created. The caller sets the first five members. */
struct open_hash {
    struct keyspace *k;
    struct shard *s;
    struct reader_view by;
    struct key_ref key;
    bool is_writing;   /* a client's write has been admitted, so renewals need not ask again */
    struct hash *hash; /* NULL: it has no cell */
    struct seen ttl;   /* of the TTL counter */
};

/* Looks the hash up and brings its length up to date. */
void hash_open(struct open_hash *o);
/* The same for the hash that shares its key with the counter of this stored name. False if there is none. */
bool hash_open_beside(struct open_hash *o, uint64_t hash, struct bytes name);
/* *seen is what the counter of the same key shows. If that does not exist and the hash does, it becomes the hash's. */
void hash_see(const struct open_hash *o, struct seen *seen);
/* What the key shows, whatever its type. */
void hash_see_key(const struct open_hash *o, struct seen *ret_seen);

/* The cell of a field, or 0. */
uint32_t hash_find_field(const struct open_hash *o, struct bytes field);
/* *ret_seen is always set. An error means that the field has lapsed and could not be renewed. */
MUST_USE enum err hash_see_field(struct open_hash *o, uint32_t number, struct seen *ret_seen);
/* The same for a reader, to which such a field is missing for now. */
void hash_read_field(struct open_hash *o, uint32_t number, struct seen *ret_seen);

/* Writes. The caller has admitted them; a failed allocation may leave one applied to some of the fields. `before` is
 * from hash_see_field. */
MUST_USE enum err hash_add(struct open_hash *o, struct bytes field, const struct seen *before, int64_t delta,
                           struct seen *ret_seen);
MUST_USE enum err hash_set(struct open_hash *o, struct bytes field, int64_t value);
MUST_USE enum err hash_delete_field(struct open_hash *o, uint32_t number);
MUST_USE enum err hash_delete(struct open_hash *o);
/* at_ms is in the future, or DEADLINE_NEVER. */
MUST_USE enum err hash_set_ttl(struct open_hash *o, uint64_t at_ms);

/* Whether background work must leave this cell alone for now (keyspace_defer_renewals). */
bool hash_is_deferred(const struct keyspace *k, const struct shard *s, uint32_t number);
/* Whether this is a field that expires under a TTL of its hash which an excused member may have extended. */
struct spread;
bool hash_ttl_is_protected(const struct keyspace *k, const struct shard *s, uint32_t number,
                           const struct spread *spread);
/* Restores rules (1) and (2) for a cell of any kind: after a merge, and before its expiry is made permanent. ERR_NOMEM,
 * or the reason why writes are refused. */
MUST_USE enum err hash_maintain(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by);
/* The same for hashes in which a field has expired, until it has looked at cells_max cells. Returns how many it did,
 * at most cells_max. */
uint32_t hash_maintain_due(struct keyspace *k, struct shard *s, uint32_t cells_max);

/* A late expiry is about to end this cell. If it is a field, the other fields that this node wrote without a TTL get
 * the fallback deadline (crdt/fallback.h). ERR_NOMEM: call it again. */
struct late_expiry;
MUST_USE enum err hash_fall_back(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                                 const struct late_expiry *expiry);
/* Whether the cell, which exists, is a field of a hash that a local write created after the stamp. */
bool hash_is_newer(struct keyspace *k, struct shard *s, uint32_t number, struct stamp stamp);

#endif
