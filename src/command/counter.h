/* SPDX-License-Identifier: Apache-2.0 */
/* counter: reading and changing counters for a client, under the rules of context.h. Each operation fails with the
 * errors of command_check_key and of the keyspace function that it wraps; after an error nothing has changed.
 * A write that replaces a large collection leaves jobs in the context (jobs.h). */
#ifndef QUIPU_COMMAND_COUNTER_H
#define QUIPU_COMMAND_COUNTER_H

#include "command/audit.h"
#include "command/context.h"
#include "command/key_locks.h"

/* The hash is computed before the operation, so that a pipeline can prefetch its keys. It is the same in every
 * database. */
struct key {
    struct bytes name;
    uint64_t hash;
};

/* Seeded per process: clients cannot choose names that collide. */
static inline uint64_t command_hash(const struct command_context *c, struct bytes name)
{
    return keyspace_hash_key(c->service->keyspace, name);
}

static inline struct key command_key(const struct command_context *c, struct bytes name)
{
    return (struct key){ name, command_hash(c, name) };
}

/* The key in the selected database. */
static inline struct key_ref command_key_ref(const struct command_context *c, struct key key)
{
    return key_in_db(key.name, key.hash, c->db);
}

/* Whether a valid key is stored under its own name. Others are encoded out of line, in a large stack frame. */
static inline bool command_key_is_plain(const struct command_context *c, struct key key)
{
    return __builtin_expect(c->db == 0 && key.name.ptr[key.name.len - 1] != NAME_SUFFIX, 1);
}
void command_get_encoded(const struct command_context *c, struct bytes name, uint64_t hash,
                         struct read_result *ret_reading);
MUST_USE enum err command_add_encoded(const struct command_context *c, struct bytes name, uint64_t hash, int64_t delta,
                                      struct read_result *ret_reading);

static inline lock_set command_lock_of(const struct command_context *c, uint64_t hash)
{
    return keyspace_lock_of(c->service->keyspace, hash);
}

/* For HTTP, where a listing or a stream learns its keys as it runs. The key stays locked until the next one is. */
static inline struct key command_lock_key(const struct command_context *c, struct bytes name)
{
    const struct key key = command_key(c, name);
    if (key_locks_are_on(c->service)) key_locks_take(c->service, command_lock_of(c, key.hash));
    return key;
}

/* count is at most PREFETCH_COUNT_MAX. */
static inline void command_prefetch(const struct command_context *c, const uint64_t *hashes, uint32_t count)
{
    uint64_t in_db[PREFETCH_COUNT_MAX];
    for (uint32_t i = 0; c->db > 0 && i < count; i++) in_db[i] = key_hash_in_db(hashes[i], c->db);
    if (count > 1) keyspace_prefetch(c->service->keyspace, c->db > 0 ? in_db : hashes, count, NULL);
}

static inline void command_record_lookup(const struct command_context *c, bool exists)
{
    stats_add(c->service->stats, exists ? STAT_keyspace_hits : STAT_keyspace_misses, 1);
}

/* Rules (2) and (3) for a value that is shown to the client. Also for values from a notification or a scan. */
static inline void command_record_read(struct command_context *c, const struct read_result *reading)
{
    command_depend_on(c, reading->commit);
    stats_add(c->service->stats, STAT_reads, 1);
}

/* The same for a key that the client has named, which also counts as a hit or miss. */
static inline void command_record_key_read(struct command_context *c, struct key key, const struct read_result *reading)
{
    command_depend_on_key(c, key.hash, reading->commit);
    stats_add(c->service->stats, STAT_reads, 1);
    command_record_lookup(c, reading->exists);
}

/* Reads a key of any type. */
MUST_USE static inline enum err command_stat(struct command_context *c, struct key key, struct read_result *ret_reading)
{
    const enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    if (command_key_is_plain(c, key))
        keyspace_get(c->service->keyspace, key.hash, key.name, ret_reading);
    else
        command_get_encoded(c, key.name, key.hash, ret_reading);
    command_record_key_read(c, key, ret_reading);
    return ERR_OK;
}

MUST_USE static inline enum err command_get(struct command_context *c, struct key key, struct read_result *ret_reading)
{
    const enum err err = command_stat(c, key, ret_reading);
    return err == ERR_OK && ret_reading->type != KEY_COUNTER ? ERR_WRONG_TYPE : err;
}

/* keyspace_read, after a command_stat of the key. */
MUST_USE enum err command_read_text(struct command_context *c, struct key key, struct read_result *ret_reading,
                                    struct buffer *text);
/* command_stat, which also leaves a value that is not an integer in *text (keyspace_read). The caller releases it. */
MUST_USE static inline enum err command_read(struct command_context *c, struct key key, struct read_result *ret_reading,
                                             struct buffer *text)
{
    const enum err err = command_stat(c, key, ret_reading);
    return err != ERR_OK || ret_reading->form == VALUE_INTEGER ? err : command_read_text(c, key, ret_reading, text);
}

/* Whether a write with this result tells the client something about the key. */
static inline bool result_reveals_key(enum err err)
{
    return err == ERR_OK || err == ERR_RANGE || err == ERR_WRONG_TYPE || err == ERR_NOT_INTEGER ||
           err == ERR_NOT_NUMBER;
}

/* The fast path of command_apply, for an increment without bounds, conditions or a TTL. */
__attribute__((always_inline)) MUST_USE static inline enum err command_add(struct command_context *c, struct key key,
                                                                           int64_t delta,
                                                                           struct read_result *ret_reading)
{
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    err = command_key_is_plain(c, key) ? keyspace_add(c->service->keyspace, key.hash, key.name, delta, ret_reading)
                                       : command_add_encoded(c, key.name, key.hash, delta, ret_reading);
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (err == ERR_OK) stats_add(c->service->stats, STAT_increments, 1);
    if (result_reveals_key(err)) command_depend_on(c, ret_reading->commit);
    return err;
}

/* Whether a member may have acknowledged writes that this node lacks: the request has had neither a complete read
 * barrier nor the region lock, or those leave out a member. */
bool command_may_lack_writes(const struct command_context *c);
/* Whether a member is disconnected, or has not answered for this request. */
bool command_has_absent_member(const struct command_context *c);

MUST_USE enum err command_apply(struct command_context *c, struct key key, const struct change *change,
                                struct changed *ret_changed);
/* As command_apply, with an optional idempotency ID for an increment (keyspace_add_once). */
MUST_USE enum err command_apply_once(struct command_context *c, struct key key, const struct change *change,
                                     const struct request_id *id, struct changed *ret_changed);
/* keyspace_has_id, for a key that has passed command_check_key. */
bool command_has_id(const struct command_context *c, struct key key, struct request_id id);
/* keyspace_read_corrected, for a key that command_read has read as *value. */
void command_read_corrected(const struct command_context *c, struct key key, decimal *value);
/* Sets all the counters at one instant; with if_absent, only if none of them exists. */
MUST_USE enum err command_set_all(struct command_context *c, const struct named_amount *items, uint32_t count,
                                  bool if_absent, bool *ret_done);
/* RENAME and COPY; see keyspace_copy. */
struct copy_request {
    struct key from, to;
    uint32_t to_db;
    bool replaces, moves;
};
MUST_USE enum err command_copy(struct command_context *c, const struct copy_request *request);
/* Whether its source or its destination is a meter. */
bool command_copy_has_meter(const struct command_context *c, const struct copy_request *request);
/* Release the result with explanation_release. */
MUST_USE enum err command_explain(struct command_context *c, struct key key, struct explanation *ret_explanation);

/* For a decision of the server itself, whose result is not shown to the client. */
MUST_USE enum err command_peek(const struct command_context *c, struct key key, struct read_result *ret_reading);

/* Optimistic locking; call command_check_key first. The first function records a key's state like
 * keyspace_fingerprint_step; that state must not be shown to the client. The second checks whether the value, TTL or
 * existence has changed since. */
struct fingerprint;
bool command_snapshot_key(const struct command_context *c, struct key key, uint32_t db, struct fingerprint *snapshot,
                          struct key_slice *slice);
bool command_key_has_changed(struct command_context *c, struct key key, uint32_t db,
                             const struct read_result *snapshot);

/* Checks no permission. */
bool command_is_meter(const struct command_context *c, struct key key, uint32_t db);
/* Call after a write has deleted or replaced a meter. It is logged, and the reply waits for the peers. */
void command_note_lost_meter(struct command_context *c, enum audit_kind kind, uint32_t db, struct bytes name);

#endif
