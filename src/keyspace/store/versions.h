/* SPDX-License-Identifier: Apache-2.0 */
/* versions: the earlier versions of a counter's own entry, while it has a pending write. Private to the store; call
 * under the stripe's lock.
 *
 * A counter stores the newest version, which local readers see. Only a durable one may leave the node, so a committed
 * version is saved here before the stored one changes. An inline cell needs none of this: it keeps its durable seq, and
 * its record the durable net.
 *  (1) The list is oldest first: the durable version, then those that commits in flight have sealed.
 *  (2) The stored version continues the list if the record's state is OWN_COMMITTED. So the durable version is the
 *      first of the list, or the stored one if the list is empty.
 *  (3) Publishing drops the first version. It neither allocates nor touches the stored entries. */
#ifndef QUIPU_KEYSPACE_STORE_VERSIONS_H
#define QUIPU_KEYSPACE_STORE_VERSIONS_H

#include "keyspace/store/stripe.h"

struct own_version {
    struct own_version *next;
    uint64_t seq;       /* 0: there was no own entry */
    generation_id base; /* with is_timed, as in struct serialized */
    uint32_t bytes;     /* its part of the stripe's heap_bytes */
    /* Commits in flight sealed the cell while it was inline. Each replaces this version's seq and net. */
    uint32_t last_inline_commit : 25; /* as in struct pending_record */
    bool has_inline_commits : 1;
    bool is_tombstone : 1, is_timed : 1;
    bool is_decoded : 1;  /* otherwise `entry` is room for the counter's serialized bytes, which have no baselines */
    struct entry entry[]; /* one, which owns its extras */
};

/* Appends `own`, the last committed version, and sets OWN_SAVED. `data` is the serialized counter that holds it, if
 * that has no baselines; otherwise it is empty. ERR_NOMEM changes nothing. */
MUST_USE enum err versions_save(struct stripe *s, struct pending_record *record, const struct entry *own,
                                struct serialized data);
/* Frees a version that is on no list, and returns its `next`. */
struct own_version *version_free(struct stripe *s, struct own_version *version);
/* Its extras are the version's, or in *room. */
struct entry version_entry(const struct stripe *s, const struct own_version *version, struct entry_room *room);

/* NULL unless the version is decoded and has extras. */
static inline struct extras *version_extras(const struct own_version *version)
{
    return version && version->is_decoded ? version->entry->extras : NULL;
}

/* The first version of the cell's list, or NULL. */
static inline struct own_version *cell_versions(const struct stripe *s, const struct cell *c)
{
    return c->pending && !cell_is_inline(c) ? stripe_pending_record(s, c->pending)->versions : NULL;
}

/* Their part of the stripe's heap_bytes. */
static inline size_t cell_versions_bytes(const struct stripe *s, const struct cell *c)
{
    size_t bytes = 0;
    for (const struct own_version *version = cell_versions(s, c); version; version = version->next)
        bytes += version->bytes;
    return bytes;
}

#endif
