/* SPDX-License-Identifier: Apache-2.0 */
/* copy_intent: the record from which a sliced RENAME or COPY is finished if its job has ended early, as in a crash. Any
 * thread may call these, but not under a stripe's lock. Each raises *commit to cover what it has written.
 *
 * The records are fields of a reserved hash, so they are journaled, replicated and backed up with the job's writes.
 *
 *  (1) The commit of a job's first write has its record, and that of its last write deletes the record.
 *  (2) A record never changes. Its flags are further fields, which are created with it and only ever deleted, so any
 *      node may clear one. */
#ifndef QUIPU_KEYSPACE_KEYS_COPY_INTENT_H
#define QUIPU_KEYSPACE_KEYS_COPY_INTENT_H

#include "keyspace/keys/copy_cutoff.h"

enum intent_flag {
    INTENT_IS_OPEN = 1,       /* the record itself */
    INTENT_HAS_SOURCE = 2,    /* no client has deleted or replaced that key since */
    INTENT_HAS_TARGET = 4,    /* likewise */
    INTENT_CLEARS_TARGET = 8, /* the target may still have earlier members */
    INTENT_SETS_TTL = 16,     /* no member has been copied yet */
    INTENT_FLAGS = 31,
};

/* Zero-initialized is empty. */
struct copy_intent {
    uint64_t id;
    unsigned flags; /* a set of enum intent_flag */
    struct key_ref from, to;
    bool moves;
    enum key_type type;  /* of the source */
    uint64_t expires_ms; /* of the source, as in struct read_result */
    struct copy_cutoff cutoff;
    struct buffer record; /* the names of an intent that was read are views of it */
};

void intent_release(struct copy_intent *intent);

/* Stores it with all flags, and sets its id. */
MUST_USE enum err intent_write(struct keyspace *k, struct copy_intent *intent, uint64_t *commit);
/* Does nothing for the flags that the struct lacks. */
MUST_USE enum err intent_clear(struct keyspace *k, struct copy_intent *intent, unsigned flags, uint64_t *commit);
/* Replaces *intent by the next record after *cursor, which starts at 0. ERR_NOT_FOUND after the last. ERR_NOMEM. */
MUST_USE enum err intent_next(struct keyspace *k, uint32_t *cursor, struct copy_intent *intent);
/* Sets the members that are stored, from intent->record. ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err intent_decode(const struct keyspace *k, struct copy_intent *intent);

/* After a client has deleted or replaced a key, or all keys of the databases that have no bit in spared_dbs. */
MUST_USE enum err intents_note_replaced(struct keyspace *k, const struct key_ref *key, uint64_t *commit);
MUST_USE enum err intents_note_flushed(struct keyspace *k, uint32_t spared_dbs, uint64_t *commit);

#endif
