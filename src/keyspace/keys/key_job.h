/* SPDX-License-Identifier: Apache-2.0 */
/* key_job: deleting and copying keys of any type. Any thread.
 *
 * Both are atomic on this node, except for a collection that exceeds a slice (slice.h). That one is handled by a job,
 * so that it stalls no other client. Each member is then deleted or moved atomically, and a concurrent write
 * takes effect either before or after that. Sessions hide the steps from other clients (command/key_claims.h).
 *
 * A step of a copy writes to several stripes, so one commit has to take it whole (command/write_group.h). A job that
 * moves a key, or copies it without replacing the target, cannot simply start again. It stores an intent
 * (copy_intent.h), from which the same command or the node (command/copy_recovery.h) finishes it after a crash. */
#ifndef QUIPU_KEYSPACE_KEYS_KEY_JOB_H
#define QUIPU_KEYSPACE_KEYS_KEY_JOB_H

#include "keyspace/keyspace.h"
#include "keyspace/slice.h"

struct key_job;

enum job_state {
    JOB_HAS_MORE,
    JOB_AWAITS_COMMIT, /* a step would add to the memory that its uncommitted changes take; it may still be taken */
    JOB_IS_DONE,
};
enum job_state key_job_state(struct key_job *job);
/* About a millisecond of work. ERR_NOMEM ends the job, with a part of it done. ERR_NOT_FOUND ends a copy whose
 * source has gone before the first step. */
MUST_USE enum err key_job_step(struct key_job *job);
/* Whether its next step is certain to change nothing, like all before it. */
bool key_job_is_computing(const struct key_job *job);
/* The present length of the key that it writes, or of the one that it copies if that is longer. */
uint64_t key_job_members(const struct key_job *job);
/* The commit that the reply waits for. */
uint64_t key_job_commit(const struct key_job *job);
/* Jobs form lists, of which the functions above see the first. These add a list (NULL is fine), and free the first.
 * While a job exists, the node neither leaves its cluster nor changes its replica id. */
void key_job_push(struct key_job **list, struct key_job *jobs);
void key_job_pop(struct key_job **list);
/* Takes all remaining steps of a list, without waiting for commits, raises *commit and frees it. NULL is fine. */
MUST_USE enum err key_job_finish(struct key_job *job, uint64_t *commit);

/* Sets `to` to the value and TTL that `from` has on this node. If the same copy is unfinished, it continues that. */
struct key_copy {
    struct key_ref from, to;
    bool replaces;        /* otherwise ERR_EXISTS if `to` exists */
    bool moves;           /* deletes `from`, unless it is `to` */
    bool may_lack_writes; /* as in struct change: a move then spares what only seems to have expired */
};
/* ERR_NOT_FOUND if `from` does not exist, and the error of key_type_row.may_copy. *ret_commit is always set. With
 * ret_job NULL it finishes any job itself; otherwise *ret_job is the remaining work, or NULL. */
MUST_USE enum err keyspace_copy(struct keyspace *k, const struct key_copy *copy, uint64_t *ret_commit,
                                struct key_job **ret_job);

/* A copy with an intent, of any node, whether or not its job is still running. */
struct open_copy {
    uint64_t id;
    struct id128 writer; /* the replica that began it */
    struct bytes from, to;
};
typedef void open_copy_visitor(void *context, const struct open_copy *copy);
/* The visitor may call the keyspace. ERR_NOMEM. */
MUST_USE enum err keyspace_visit_open_copies(struct keyspace *k, open_copy_visitor *visit, void *context);
/* Creates the job that finishes it. ERR_NOT_FOUND if it has ended, ERR_NOMEM, or the reason for refusing writes. */
MUST_USE enum err keyspace_resume_copy(struct keyspace *k, uint64_t id, struct key_job **ret_job);

/* Private to the keyspace: a job of a type's own, which writes to `key`. */
struct job_work {
    /* Takes the locks that it needs, and raises *commit. ERR_PARTIAL: there is more to do. */
    enum err (*step)(void *state, uint32_t members_max, uint64_t *commit);
    void (*free)(void *state);
    bool (*is_computing)(const void *state); /* NULL: never */
};
/* NULL without memory; otherwise it owns the state, which must keep the key's name alive. */
struct key_job *key_job_new(struct keyspace *k, const struct key_ref *key, const struct job_work *work, void *state);

/* Private to the keyspace: deletes the members of an open key, and adds that work to *slice. If it does not fit
 * there, it is left to *ret_job. */
struct open_key;
MUST_USE enum err key_delete_members(struct open_key *o, struct key_slice *slice, struct key_job **ret_job);

#endif
