/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/key_job.h"

#include "base/alloc.h"
#include "keyspace/change.h"
#include "keyspace/keys/admission.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/position.h"

#define STEP_MEMBERS 256u
#define STEP_TEXT_BYTES (1u << 20)
#define ATOMIC_METADATA_MAX 32768u /* about the work of a slice of members */
#define UNCOMMITTED_STEPS_MAX 8u   /* about 2 MB of working copies, and their text */

enum phase { CLEARING_TARGET, COPYING, CLEARING_SOURCE, FINISHED };

struct progress {
    enum phase phase;
    bool copies, moves, has_copied;
    bool has_copied_whole; /* in this step, by the hook of the type */
    enum key_type type;    /* of the members to copy */
    uint64_t expires_ms;   /* of the source, as in struct read_result */
    uint32_t cursor;
    uint64_t commit;
    void *metadata; /* the state of metadata_hooks.copy */
};

struct key_job {
    struct keyspace *k;
    struct key_job *next;
    struct key_ref from, to;
    struct progress progress;
    uint32_t uncommitted;        /* steps since a commit last took the changes */
    const struct job_work *work; /* unless NULL, it takes the steps */
    void *state;
    struct job_budget budget;
    bool has_begun;
    uint8_t names[];
};

static const struct assign_request deletion = { .kind = ASSIGN_DELETE };

static void depend_on(uint64_t *commit, uint64_t other)
{
    if (other > *commit) *commit = other;
}

/* Steps. The stripes of both keys are locked. */

static enum err assign_copy(const struct open_key *from, struct open_key *to, const struct key_member *m,
                            const struct read_result *reading)
{
    const uint32_t position =
        m->type == KEY_HASH ? position_of_field(from->s, stripe_cell(from->s, m->cell), from->by) : 0;
    struct assign_request request = { .kind = ASSIGN_KEEPING_TTL,
                                      .value = key_member_value(from, m, reading),
                                      .position = &position };
    struct decimal_text room;
    if (key_types[m->type].refine_value) key_types[m->type].refine_value(from, m, &request.value, &room);
    if (key_types[m->type].adjust_copy) key_types[m->type].adjust_copy(from, m, &request.value);
    struct key_member copy = key_member_find(to, m->type, m->name);
    return key_member_assign(to, &copy, &request);
}

/* Between the steps of a job, the target can expire, get another type, or keep its old TTL through a write. */
static bool takes_copy(const struct progress *p, const struct open_key *to, struct read_result *ret_target)
{
    key_read(to, ret_target);
    return ret_target->exists ? ret_target->type == p->type : p->expires_ms == 0 || p->expires_ms > view_ms(to->by);
}

static enum err copy_metadata(struct progress *p, const struct open_key *from, struct open_key *to)
{
    struct read_result target;
    const struct metadata_hooks *hooks = key_types[p->type].metadata;
    return hooks && takes_copy(p, to, &target) ? hooks->copy(&p->metadata, from, to, p->cursor) : ERR_OK;
}

static void progress_release(struct progress *p)
{
    if (p->metadata) key_types[p->type].metadata->free(p->metadata);
}

static enum err write_copy(struct progress *p, const struct open_key *from, struct open_key *to,
                           const struct key_member *m, const struct read_result *reading)
{
    struct read_result target;
    if (!takes_copy(p, to, &target)) return ERR_OK;
    const struct metadata_hooks *hooks = key_types[m->type].metadata;
    const enum err as_metadata = hooks ? hooks->copy_member(from, m, to) : ERR_NOT_FOUND;
    if (as_metadata != ERR_NOT_FOUND) return as_metadata;
    const bool sets_ttl = (!p->has_copied || !target.exists) && target.expires_ms != p->expires_ms;
    p->has_copied_whole = key_types[m->type].copy != NULL;
    const enum err err = p->has_copied_whole ? key_types[m->type].copy(from, to) : assign_copy(from, to, m, reading);
    p->has_copied = true;
    if (err != ERR_OK || !sets_ttl) return err;
    return key_set_ttl(to, (struct ttl_request){ TTL_AT, p->expires_ms > 0 ? p->expires_ms : EXPIRY_NEVER });
}

static enum err copy_member(struct progress *p, struct open_key *from, struct open_key *to, struct key_member *m)
{
    struct read_result reading;
    key_member_read(from, m, &reading);
    depend_on(&p->commit, reading.commit);
    const bool is_copied = reading.exists && m->type == p->type && !p->has_copied_whole;
    const enum err err = is_copied ? write_copy(p, from, to, m, &reading) : ERR_OK;
    return err == ERR_OK && p->moves ? key_member_delete(from, m) : err;
}

static bool is_last_member(const struct key_member *m)
{
    const struct metadata_hooks *hooks = key_types[m->type].metadata;
    return hooks && bytes_equal(m->name, bytes_of_text(hooks->last_member));
}

static enum err delete_last_members(struct open_key *o)
{
    enum err err = ERR_OK;
    for (enum key_type type = 0; type < KEY_TYPES && err == ERR_OK; type++) {
        if (!key_types[type].metadata) continue;
        struct key_member m = key_member_find(o, type, bytes_of_text(key_types[type].metadata->last_member));
        err = key_member_delete(o, &m);
    }
    return err;
}

static void next_phase(struct progress *p)
{
    if (p->phase != CLEARING_TARGET)
        p->phase = FINISHED;
    else if (p->copies)
        p->phase = COPYING;
    else
        p->phase = p->moves ? CLEARING_SOURCE : FINISHED;
}

static enum err advance(struct progress *p, struct open_key *from, struct open_key *to, struct key_slice limit)
{
    enum err err = ERR_OK;
    struct key_slice done = { 0 };
    bool has_metadata = false;
    p->has_copied_whole = false;
    while (err == ERR_OK && p->phase != FINISHED && done.members < limit.members &&
           done.text_bytes < limit.text_bytes) {
        struct open_key *o = p->phase == CLEARING_TARGET ? to : from;
        struct key_member m;
        if (p->phase == COPYING && !has_metadata) {
            err = copy_metadata(p, from, to);
            has_metadata = err != ERR_PARTIAL;
            if (has_metadata) continue;
            err = ERR_OK;
            done.members += STEP_MEMBERS;
        } else if (!key_member_next(o, &p->cursor, &m)) {
            if (p->phase != COPYING || p->moves) err = delete_last_members(o);
            next_phase(p);
        } else if (!is_last_member(&m)) {
            slice_add(&done, (struct key_slice){ 1, key_member_text_bytes(o, &m) });
            err = p->phase == COPYING ? copy_member(p, from, to, &m) : key_member_delete(o, &m);
        }
    }
    if (err != ERR_OK) p->phase = FINISHED;
    if (from->collection > 0) depend_on(&p->commit, key_collection(from)->commit);
    if (to->collection > 0) depend_on(&p->commit, key_collection(to)->commit);
    return err;
}

static struct key_ref key_copy_to(const struct key_ref *key, uint8_t *room)
{
    return (struct key_ref){ bytes_of(memcpy(room, key->name.ptr, key->name.len), key->name.len), key->hash, key->db };
}

/* Adds the whole collection to the slice. False if that exceeds it. */
static bool slice_takes(struct key_slice *slice, const struct open_key *o)
{
    struct key_member m;
    if (o->collection > 0) slice->members += cell_set_count(&key_collection(o)->members);
    for (uint32_t cursor = 0; !slice_is_exceeded(slice) && key_member_next(o, &cursor, &m);)
        slice->text_bytes += key_member_text_bytes(o, &m);
    return !slice_is_exceeded(slice);
}

/* Does the work at once, or creates a job for it. */
static enum err start(struct progress *p, struct open_key *from, struct open_key *to, bool is_atomic,
                      struct key_job **ret_job)
{
    *ret_job = NULL;
    if (is_atomic) {
        const enum err err = advance(p, from, to, (struct key_slice){ UINT64_MAX, UINT64_MAX });
        progress_release(p);
        return err;
    }
    struct key_job *job = mem_alloc(sizeof *job + from->key.name.len + to->key.name.len);
    if (!job) return ERR_NOMEM;
    *job = (struct key_job){ .k = to->k, .progress = *p };
    job->from = key_copy_to(&from->key, job->names);
    job->to = key_copy_to(&to->key, job->names + from->key.name.len);
    keyspace_begin_work(to->k);
    *ret_job = job;
    return ERR_OK;
}

enum err key_delete_members(struct open_key *o, struct key_slice *slice, struct key_job **ret_job)
{
    const struct collection *coll = key_collection(o);
    *ret_job = NULL;
    if (!coll || (!groups_first(&coll->groups) && !coll->is_ungrouped)) return ERR_OK; /* at most tombstones */
    return start(&(struct progress){ .phase = CLEARING_TARGET }, o, o, slice_takes(slice, o), ret_job);
}

/* Jobs */

struct key_job *key_job_new(struct keyspace *k, const struct key_ref *key, const struct job_work *work, void *state)
{
    struct key_job *job = mem_alloc(sizeof *job);
    if (!job) return NULL;
    *job = (struct key_job){ .k = k, .from = *key, .to = *key, .work = work, .state = state };
    keyspace_begin_work(k);
    return job;
}

static bool has_been_taken(const struct key_job *job, const struct key_ref *key)
{
    return stripe_changes_are_taken(job->k, keyspace_stripe(job->k, key->hash), job->progress.commit);
}

enum job_state key_job_state(struct key_job *job)
{
    if (job->progress.phase == FINISHED) return JOB_IS_DONE;
    if (has_been_taken(job, &job->from) && has_been_taken(job, &job->to)) job->uncommitted = 0;
    return job->uncommitted >= UNCOMMITTED_STEPS_MAX ? JOB_AWAITS_COMMIT : JOB_HAS_MORE;
}

/* Another client's command may have run between the start of a copy and its first step. If that has taken the source
 * away, as a second RENAME of it does, the target has to stay. */
static enum err read_source(struct progress *p, const struct open_key *from)
{
    struct read_result source;
    key_read(from, &source);
    p->expires_ms = source.expires_ms;
    if (source.exists && source.type == p->type) return ERR_OK;
    p->phase = FINISHED;
    return ERR_NOT_FOUND;
}

enum err key_job_step(struct key_job *job)
{
    job->uncommitted++;
    if (job->work) {
        const enum err err = job->work->step(job->state, STEP_MEMBERS, &job->progress.commit);
        if (err != ERR_PARTIAL) job->progress.phase = FINISHED;
        return err == ERR_PARTIAL ? ERR_OK : err;
    }
    struct key_pair pair = pair_lock(job->k, &job->from, &job->to);
    struct progress *p = &job->progress;
    enum err err = p->copies && !job->has_begun ? read_source(p, &pair.from) : ERR_OK;
    job->has_begun = true;
    if (err == ERR_OK) err = advance(p, &pair.from, &pair.to, (struct key_slice){ STEP_MEMBERS, STEP_TEXT_BYTES });
    pair_unlock(&pair);
    return err;
}

bool key_job_is_computing(const struct key_job *job)
{
    return job->work && job->work->is_computing && job->work->is_computing(job->state);
}

static uint64_t length_of(const struct open_key *o)
{
    return o->collection > 0 ? key_collection(o)->length : 0;
}

uint64_t key_job_members(const struct key_job *job)
{
    const struct key_pair pair = pair_lock(job->k, &job->from, &job->to);
    const uint64_t from = length_of(&pair.from), to = length_of(&pair.to);
    pair_unlock(&pair);
    return from > to ? from : to;
}

uint64_t key_job_commit(const struct key_job *job)
{
    return job->progress.commit;
}

void key_job_push(struct key_job **list, struct key_job *jobs)
{
    if (!jobs) return;
    struct key_job *last = jobs;
    while (last->next) last = last->next;
    last->next = *list;
    *list = jobs;
}

void key_job_pop(struct key_job **list)
{
    struct key_job *job = *list;
    *list = job->next;
    if (job->work) job->work->free(job->state);
    progress_release(&job->progress);
    job_budget_release(job->k, &job->budget);
    keyspace_end_work(job->k);
    mem_free(job);
}

enum err key_job_finish(struct key_job *job, uint64_t *commit)
{
    enum err err = ERR_OK;
    for (; job; key_job_pop(&job)) {
        while (err == ERR_OK && job->progress.phase != FINISHED) {
            spinlock_pause();
            err = key_job_step(job);
        }
        depend_on(commit, job->progress.commit);
    }
    return err;
}

/* Copying */

static void read_key(const struct open_key *o, uint64_t *commit, struct read_result *ret_reading)
{
    key_read(o, ret_reading);
    depend_on(commit, ret_reading->commit);
}

static enum err copy_counter(struct key_pair *pair, const struct read_result *source, bool moves)
{
    struct assign_request value = { .kind = ASSIGN_SET, .value = key_value(&pair->from, source) };
    if (source->expires_ms > 0) value.ttl = (struct ttl_request){ TTL_AT, source->expires_ms };
    const enum err err = key_assign(&pair->to, &value);
    return err == ERR_OK && moves ? key_assign(&pair->from, &deletion) : err;
}

static enum err copy_key(const struct key_copy *copy, struct key_pair *pair, uint64_t *commit, struct key_job **ret_job)
{
    struct read_result source, target;
    read_key(&pair->from, commit, &source);
    read_key(&pair->to, commit, &target);
    if (!source.exists) return ERR_NOT_FOUND;
    if (target.exists && !copy->replaces) return ERR_EXISTS;
    if (copy->from.db == copy->to.db && bytes_equal(copy->from.name, copy->to.name)) return ERR_OK;
    enum err err = keyspace_may_write(pair->to.k);
    if (err == ERR_OK && key_types[source.type].may_copy) err = key_types[source.type].may_copy(&pair->from);
    if (err != ERR_OK) return err;
    const bool is_collection = source.type != KEY_COUNTER;
    if (!copy->moves && (is_collection || source.form == VALUE_TEXT || !target.exists) &&
        memory_usage_is_full(pair->to.k))
        return ERR_NOMEM;
    struct job_budget budget = { 0 };
    if (is_collection)
        err = key_admit_replacement(&pair->to, (uint64_t)source.value, key_copy_cost(&pair->from, copy->to.name.len),
                                    copy->moves, &budget);
    if (err != ERR_OK) return err;
    struct progress p = { CLEARING_TARGET, is_collection, copy->moves, .type = source.type,
                          .expires_ms = source.expires_ms };
    err = is_collection ? key_assign(&pair->to, &deletion) : copy_counter(pair, &source, copy->moves);
    const struct metadata_hooks *hooks = key_types[source.type].metadata;
    const bool is_atomic = slice_takes(&(struct key_slice){ 0 }, &pair->to) &&
                           (!(p.copies || p.moves) || slice_takes(&(struct key_slice){ 0 }, &pair->from)) &&
                           (!hooks || hooks->count(&pair->from) <= ATOMIC_METADATA_MAX);
    if (err == ERR_OK) err = start(&p, &pair->from, &pair->to, is_atomic, ret_job);
    if (*ret_job)
        (*ret_job)->budget = budget;
    else
        job_budget_release(pair->to.k, &budget);
    memory_usage_update(pair->to.k, pair->to.s);
    read_key(&pair->from, commit, &source);
    read_key(&pair->to, commit, &target);
    depend_on(commit, p.commit);
    return err;
}

enum err keyspace_copy(struct keyspace *k, const struct key_copy *copy, uint64_t *ret_commit, struct key_job **ret_job)
{
    struct key_job *job = NULL;
    struct key_pair pair = pair_lock(k, &copy->from, &copy->to);
    *ret_commit = 0;
    const enum err err = copy_key(copy, &pair, ret_commit, &job);
    pair_unlock(&pair);
    if (ret_job) *ret_job = job;
    return err != ERR_OK || ret_job ? err : key_job_finish(job, ret_commit);
}
