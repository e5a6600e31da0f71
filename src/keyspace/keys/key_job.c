/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/key_job.h"

#include "base/alloc.h"
#include "keyspace/change.h"
#include "keyspace/keys/admission.h"
#include "keyspace/keys/copy_intent.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/packing.h"
#include "keyspace/store/position.h"

#define STEP_MEMBERS 256u
#define STEP_SURVEYED_MEMBERS 8192u
#define STEP_TEXT_BYTES (1u << 20)
#define ATOMIC_METADATA_MAX 32768u /* about the work of a slice of members */
#define UNCOMMITTED_STEPS_MAX 8u   /* about 2 MB of working copies, and their text */

enum phase {
    SURVEYING_TARGET, /* these two find the cutoff of a job with an intent */
    SURVEYING_SOURCE,
    CLEARING_TARGET,
    COPYING,
    CLEARING_SOURCE,
    WITHDRAWING, /* instead of finishing a copy whose target has been replaced */
    CLOSING,     /* only the intent is left to delete */
    FINISHED,
};

struct progress {
    enum phase phase;
    bool copies, moves, has_copied;
    bool has_copied_whole; /* in this step, by the hook of the type */
    enum key_type type;    /* of the members to copy */
    uint64_t expires_ms;   /* of the source, as in struct read_result */
    uint32_t cursor;
    uint64_t commit;
    void *metadata;             /* the state of metadata_hooks.copy */
    struct copy_intent *intent; /* the job's; NULL if the work is atomic, or safe to repeat */
    enum copy_attempt attempt;
    bool spares_ended;     /* key_copy.may_lack_writes */
    bool has_skipped;      /* a member stays in the source */
    bool replaces_counter; /* the target was a plain counter when the command arrived */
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
    struct copy_intent intent;
    bool has_begun;
    bool awaits_room;          /* before its first step, to delete buckets (store/packing.h) */
    uint64_t waiting_since_ms; /* for that */
    uint8_t names[];
};

static const struct assign_request deletion = { .kind = ASSIGN_DELETE };

static void depend_on(uint64_t *commit, uint64_t other)
{
    if (other > *commit) *commit = other;
}

static void read_key(const struct open_key *o, uint64_t *commit, struct read_result *ret_reading)
{
    key_read(o, ret_reading);
    depend_on(commit, ret_reading->commit);
}

/* Steps. The stripes of both keys are locked. */

/* False if the value is not a number, or the sum does not fit. */
static bool value_add(struct value *value, decimal amount)
{
    decimal number;
    if (amount == 0) return true;
    if (value_number(value, &number) != ERR_OK || number + amount > DECIMAL_MAX || number + amount < DECIMAL_MIN)
        return false;
    *value = value_of_decimal(number + amount);
    return true;
}

static struct value member_value(const struct open_key *o, const struct key_member *m)
{
    struct read_result reading;
    key_member_read(o, m, &reading);
    return reading.exists ? key_member_value(o, m, &reading) : value_of_integer(0);
}

/* Adapts the request that copies `m` to the writes that have followed the cutoff. */
static enum copy_verdict merge_later_writes(const struct progress *p, const struct open_key *from,
                                            const struct key_member *m, const struct open_key *to,
                                            const struct key_member *copy, struct assign_request *request)
{
    const struct copy_cutoff *cutoff = &p->intent->cutoff;
    const struct member_age target = cutoff_age(cutoff, to, copy, true);
    request->time = cutoff_copy_time(cutoff, p->attempt, &target);
    if (target.assigned == ASSIGNED_EARLIER && !target.has_later) return COPY_REPLACES;
    const struct member_age source =
        p->moves ? cutoff_age(cutoff, from, m, false) : (struct member_age){ .has_earlier = true };
    const enum copy_verdict verdict = cutoff_verdict(&source, &target, p->attempt);
    if (verdict == COPY_ADDS) request->value = member_value(to, copy);
    if (verdict != COPY_ADDS && verdict != COPY_REPLACES) return verdict;
    return value_add(&request->value, verdict == COPY_ADDS ? source.later : target.later) ? verdict : COPY_SKIPS;
}

/* Adapts the request that returns the copy `m` to the source, whose member is `original`. */
static enum copy_verdict merge_withdrawal(const struct progress *p, const struct open_key *target,
                                          const struct key_member *m, const struct open_key *source,
                                          const struct key_member *original, struct assign_request *request)
{
    const struct member_age age = cutoff_age(&p->intent->cutoff, source, original, true);
    if (age.assigned == ASSIGNED_LATER) return COPY_SUPERSEDED;
    const decimal added = age.later - cutoff_age(&p->intent->cutoff, target, m, true).later;
    return value_add(&request->value, added) ? COPY_REPLACES : COPY_SUPERSEDED;
}

/* ERR_EXISTS: the member has to stay where it is. */
static enum err assign_copy(const struct progress *p, const struct open_key *from, struct open_key *to,
                            const struct key_member *m, const struct read_result *reading)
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
    enum copy_verdict verdict = COPY_REPLACES;
    if (p->intent)
        verdict = (p->phase == WITHDRAWING ? merge_withdrawal : merge_later_writes)(p, from, m, to, &copy, &request);
    if (verdict == COPY_SKIPS) return ERR_EXISTS;
    return verdict == COPY_SUPERSEDED ? ERR_OK : key_member_assign(to, &copy, &request);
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

static bool key_exists(const struct open_key *o)
{
    struct read_result reading;
    key_read(o, &reading);
    return reading.exists;
}

static enum err write_copy(struct progress *p, const struct open_key *from, struct open_key *to,
                           const struct key_member *m, const struct read_result *reading)
{
    struct read_result target;
    if (!takes_copy(p, to, &target)) return p->attempt == ATTEMPT_FIRST ? ERR_OK : ERR_EXISTS;
    const struct metadata_hooks *hooks = key_types[m->type].metadata;
    const enum err as_metadata = hooks ? hooks->copy_member(from, m, to) : ERR_NOT_FOUND;
    if (as_metadata != ERR_NOT_FOUND) return as_metadata;
    const bool sets_ttl = (!p->has_copied || !target.exists) && target.expires_ms != p->expires_ms;
    p->has_copied_whole = key_types[m->type].copy != NULL;
    const enum err err = p->has_copied_whole ? key_types[m->type].copy(from, to) : assign_copy(p, from, to, m, reading);
    if (err != ERR_OK || (p->intent && !key_exists(to))) return err; /* a later deletion may have superseded it */
    p->has_copied = true;
    if (!sets_ttl) return ERR_OK;
    return key_set_ttl(to, (struct ttl_request){ TTL_AT, p->expires_ms > 0 ? p->expires_ms : EXPIRY_NEVER });
}

/* The members of a meter or a HyperLogLog depend on each other, so they all move. */
static bool stays_in_source(const struct progress *p, const struct open_key *from, const struct key_member *m)
{
    if (p->attempt != ATTEMPT_RECOVERY || !p->moves) return false;
    if (m->type == p->type && (key_types[m->type].metadata || key_types[m->type].copy)) return false;
    const struct member_age age = cutoff_age(&p->intent->cutoff, from, m, false);
    return age_is_later(&age);
}

static enum err copy_member(struct progress *p, struct open_key *from, struct open_key *to, struct key_member *m)
{
    if (stays_in_source(p, from, m)) return ERR_OK;
    struct read_result reading;
    key_member_read(from, m, &reading);
    depend_on(&p->commit, reading.commit);
    const bool is_copied = reading.exists && m->type == p->type && !p->has_copied_whole;
    const enum err err = is_copied ? write_copy(p, from, to, m, &reading) : ERR_OK;
    p->has_skipped |= err == ERR_EXISTS;
    if (err == ERR_EXISTS) return ERR_OK;
    if (err != ERR_OK || !p->moves) return err;
    const bool spares_ended = p->spares_ended && (m->type == KEY_HASH || m->type == KEY_SORTED_SET);
    return spares_ended ? key_member_delete_live(from, m) : key_member_delete(from, m);
}

/* The client that has replaced the target could not see the job's last commits, and still saw their members in the
 * source. So those copies go back. */
static enum err withdraw_member(struct progress *p, struct open_key *from, struct open_key *to, struct key_member *m)
{
    struct read_result reading;
    const struct member_age age = cutoff_age(&p->intent->cutoff, to, m, true);
    if (age.assigned != ASSIGNED_BY_COPY || m->type != p->type || key_types[m->type].copy) return ERR_OK;
    key_member_read(to, m, &reading);
    const enum err err = p->moves ? write_copy(p, to, from, m, &reading) : ERR_OK;
    if (err != ERR_OK && err != ERR_EXISTS) return err;
    if (!age.has_later) return key_member_delete(to, m);
    struct assign_request rest = { .kind = ASSIGN_KEEPING_TTL };
    return value_add(&rest.value, age.later) ? key_member_assign(to, m, &rest) : ERR_OK;
}

static enum err visit_member(struct progress *p, struct open_key *from, struct open_key *to, struct key_member *m)
{
    struct open_key *cleared = p->phase == CLEARING_TARGET ? to : from;
    if (p->phase == COPYING) return copy_member(p, from, to, m);
    if (p->phase == WITHDRAWING) return withdraw_member(p, from, to, m);
    return p->intent ? cutoff_clear_member(&p->intent->cutoff, p->attempt, cleared, m) : key_member_delete(cleared, m);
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
    if (p->phase == CLOSING) p->phase = FINISHED;
    while (err == ERR_OK && p->phase != FINISHED && done.members < limit.members &&
           done.text_bytes < limit.text_bytes) {
        struct open_key *o = p->phase == CLEARING_TARGET || p->phase == WITHDRAWING ? to : from;
        struct key_member m;
        if (p->phase == COPYING && !has_metadata) {
            err = copy_metadata(p, from, to);
            has_metadata = err != ERR_PARTIAL;
            if (has_metadata) continue;
            err = ERR_OK;
            done.members += STEP_MEMBERS;
        } else if (!key_member_next(o, &p->cursor, &m)) {
            const bool is_emptied = p->phase == COPYING ? p->moves && !p->has_skipped : p->phase != WITHDRAWING;
            if (is_emptied) err = delete_last_members(o);
            next_phase(p);
        } else if (!is_last_member(&m)) {
            slice_add(&done, (struct key_slice){ 1, key_member_text_bytes(o, &m) });
            err = visit_member(p, from, to, &m);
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
    if (o->collection > 0) slice->members += collection_count_stored(o->s, key_collection(o));
    for (uint32_t cursor = 0; !slice_is_exceeded(slice) && key_member_next(o, &cursor, &m);)
        slice->text_bytes += key_member_text_bytes(o, &m);
    return !slice_is_exceeded(slice);
}

static bool has_buckets(const struct open_key *o)
{
    return o->collection > 0 && collection_seek_run(o->s, key_collection(o), 0) > 0;
}

static bool lacks_room(const struct open_key *deleted)
{
    return has_buckets(deleted) && !keyspace_in_section() && !stripe_has_room_to_delete(deleted->s);
}

/* NULL without memory. */
static struct key_job *job_new(struct keyspace *k, const struct progress *p, const struct key_ref *from,
                               const struct key_ref *to)
{
    struct key_job *job = mem_alloc(sizeof *job + from->name.len + to->name.len);
    if (!job) return NULL;
    *job = (struct key_job){ .k = k, .progress = *p, .has_begun = true };
    job->from = key_copy_to(from, job->names);
    job->to = key_copy_to(to, job->names + from->name.len);
    keyspace_begin_work(k);
    return job;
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
    *ret_job = job_new(to->k, p, &from->key, &to->key);
    return *ret_job ? ERR_OK : ERR_NOMEM;
}

enum err key_delete_members(struct open_key *o, struct key_slice *slice, struct key_job **ret_job)
{
    const struct collection *coll = key_collection(o);
    *ret_job = NULL;
    if (!coll || (!groups_first(&coll->groups) && !coll->is_ungrouped)) return ERR_OK; /* at most tombstones */
    const bool awaits_room = lacks_room(o);
    const enum err err =
        start(&(struct progress){ .phase = CLEARING_TARGET }, o, o, !awaits_room && slice_takes(slice, o), ret_job);
    if (*ret_job) (*ret_job)->awaits_room = awaits_room;
    return err;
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
static enum err read_source(struct progress *p, const struct open_key *from, struct read_result *ret_source)
{
    key_read(from, ret_source);
    p->expires_ms = ret_source->expires_ms;
    return ret_source->exists && ret_source->type == p->type ? ERR_OK : ERR_NOT_FOUND;
}

/* The first write of a copy, which concerns the plain counters of its keys. */
static enum err begin_copy(struct progress *p, struct key_pair *pair)
{
    struct read_result source;
    enum err err = read_source(p, &pair->from, &source);
    if (err != ERR_OK) return err;
    if (p->type != KEY_COUNTER) return p->replaces_counter ? key_assign(&pair->to, &deletion) : ERR_OK;
    struct assign_request value = { .kind = ASSIGN_SET, .value = key_value(&pair->from, &source) };
    if (source.expires_ms > 0) value.ttl = (struct ttl_request){ TTL_AT, source.expires_ms };
    err = key_assign(&pair->to, &value);
    const struct assign_request removal = { .kind = ASSIGN_DELETE, .spares_ended = p->spares_ended };
    return err == ERR_OK && p->moves ? key_assign(&pair->from, &removal) : err;
}

/* Finds the cutoff, and then stores the intent. ERR_PARTIAL: call again. */
static enum err survey(struct key_job *job)
{
    struct progress *p = &job->progress;
    struct read_result source;
    const struct key_pair pair = pair_lock(job->k, &job->from, &job->to);
    for (uint32_t left = STEP_SURVEYED_MEMBERS; left > 0 && p->phase < CLEARING_TARGET; left--) {
        const struct open_key *o = p->phase == SURVEYING_TARGET ? &pair.to : &pair.from;
        struct key_member m;
        if (key_member_next(o, &p->cursor, &m))
            cutoff_include(&job->intent.cutoff, o, &m);
        else
            p->phase++;
    }
    const enum err err = p->phase < CLEARING_TARGET ? ERR_PARTIAL : read_source(p, &pair.from, &source);
    if (err == ERR_OK) cutoff_seal(&job->intent.cutoff, &pair.from);
    pair_unlock(&pair);
    job->intent.expires_ms = p->expires_ms;
    return err == ERR_OK ? intent_write(job->k, &job->intent, &p->commit) : err;
}

static enum err write_slice(struct key_job *job)
{
    struct progress *p = &job->progress;
    struct read_result reading;
    struct key_pair pair = pair_lock(job->k, &job->from, &job->to);
    enum err err = job->has_begun ? ERR_OK : begin_copy(p, &pair);
    job->has_begun = true;
    if (err == ERR_OK) err = advance(p, &pair.from, &pair.to, (struct key_slice){ STEP_MEMBERS, STEP_TEXT_BYTES });
    read_key(&pair.from, &p->commit, &reading);
    read_key(&pair.to, &p->commit, &reading);
    pair_unlock(&pair);
    return err;
}

/* The flags of the intent that no longer hold. If a write has failed, the record stays for a later attempt. */
static unsigned outdated_flags(const struct key_job *job, enum err err)
{
    const struct progress *p = &job->progress;
    const bool has_written = job->has_begun && err != ERR_NOT_FOUND;
    if (err != ERR_OK) return has_written ? 0 : INTENT_FLAGS;
    if (p->phase == FINISHED) return INTENT_FLAGS;
    return (p->phase > CLEARING_TARGET ? INTENT_CLEARS_TARGET : 0u) | (p->has_copied ? INTENT_SETS_TTL : 0u);
}

/* Fails like stripe_await_room_to_delete. */
static enum err await_room(struct key_job *job)
{
    const struct key_pair pair = pair_lock(job->k, &job->from, &job->to);
    const struct open_key *deleted = job->progress.moves && lacks_room(&pair.from) ? &pair.from : &pair.to;
    const enum err err =
        has_buckets(deleted) ? stripe_await_room_to_delete(deleted->s, &job->waiting_since_ms) : ERR_OK;
    pair_unlock(&pair);
    job->awaits_room = err == ERR_PARTIAL;
    if (err == ERR_NOMEM) job->progress.phase = FINISHED;
    return err;
}

enum err key_job_step(struct key_job *job)
{
    const enum err room = job->awaits_room ? await_room(job) : ERR_OK;
    if (room != ERR_OK) return room == ERR_PARTIAL ? ERR_OK : room;
    job->uncommitted++;
    if (job->work) {
        const enum err err = job->work->step(job->state, STEP_MEMBERS, &job->progress.commit);
        if (err != ERR_PARTIAL) job->progress.phase = FINISHED;
        return err == ERR_PARTIAL ? ERR_OK : err;
    }
    struct progress *p = &job->progress;
    enum err err = p->phase < CLEARING_TARGET ? survey(job) : ERR_OK;
    if (err == ERR_PARTIAL) return ERR_OK;
    if (err == ERR_OK) err = write_slice(job);
    const enum err noted = intent_clear(job->k, &job->intent, outdated_flags(job, err), &p->commit);
    if (err == ERR_OK) err = noted;
    if (err != ERR_OK) p->phase = FINISHED;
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
    intent_release(&job->intent);
    job_budget_release(job->k, &job->budget);
    keyspace_end_work(job->k);
    mem_free(job);
}

enum err key_job_finish(struct key_job *job, uint64_t *commit)
{
    enum err err = ERR_OK;
    for (; job; key_job_pop(&job)) {
        job->awaits_room = false; /* GC may be waiting for this thread */
        while (err == ERR_OK && job->progress.phase != FINISHED) {
            spinlock_pause();
            err = key_job_step(job);
        }
        depend_on(commit, job->progress.commit);
    }
    return err;
}

/* Finishing an interrupted copy */

/* The job takes the intent over. */
static enum err resume(struct keyspace *k, struct copy_intent *intent, enum copy_attempt attempt,
                       struct key_job **ret_job)
{
    const bool has_source = intent->flags & INTENT_HAS_SOURCE;
    struct progress p = { .phase = intent->flags & INTENT_HAS_TARGET ? CLEARING_TARGET : WITHDRAWING,
                          .copies = has_source && intent->type != KEY_COUNTER,
                          .moves = has_source && intent->moves,
                          .type = intent->type,
                          .expires_ms = intent->expires_ms,
                          .attempt = attempt };
    p.has_copied = p.phase == WITHDRAWING || !(intent->flags & INTENT_SETS_TTL);
    if (p.phase == CLEARING_TARGET && !(intent->flags & INTENT_CLEARS_TARGET)) next_phase(&p);
    if (p.phase == FINISHED) p.phase = CLOSING;
    struct key_job *job = job_new(k, &p, &intent->from, &intent->to);
    if (!job) return ERR_NOMEM;
    job->intent = *intent;
    job->progress.intent = &job->intent;
    *intent = (struct copy_intent){ 0 };
    *ret_job = job;
    return ERR_OK;
}

enum err keyspace_visit_open_copies(struct keyspace *k, open_copy_visitor *visit, void *context)
{
    struct copy_intent intent = { 0 };
    enum err err;
    for (uint32_t cursor = 0; (err = intent_next(k, &cursor, &intent)) == ERR_OK;)
        visit(context, &(struct open_copy){ intent.id, intent.cutoff.writer, intent.from.name, intent.to.name });
    intent_release(&intent);
    return err == ERR_NOT_FOUND ? ERR_OK : err;
}

enum err keyspace_resume_copy(struct keyspace *k, uint64_t id, struct key_job **ret_job)
{
    struct copy_intent intent = { 0 };
    uint32_t cursor = 0;
    enum err err;
    do err = intent_next(k, &cursor, &intent);
    while (err == ERR_OK && intent.id != id);
    keyspace_begin_work(k);
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK) err = resume(k, &intent, ATTEMPT_RECOVERY, ret_job);
    keyspace_end_work(k);
    intent_release(&intent);
    return err;
}

static bool keys_equal(const struct key_ref *a, const struct key_ref *b)
{
    return a->db == b->db && bytes_equal(a->name, b->name);
}

/* Only COPY with REPLACE can simply start again. */
static bool needs_intent(const struct key_copy *copy)
{
    return copy->moves || !copy->replaces;
}

/* Finds the unfinished copy that this one repeats. If there is none, the intent has no flags. */
static enum err find_repeated(struct keyspace *k, const struct key_copy *copy, struct copy_intent *intent)
{
    const unsigned has_keys = INTENT_HAS_SOURCE | INTENT_HAS_TARGET;
    enum err err = ERR_NOT_FOUND;
    for (uint32_t cursor = 0; needs_intent(copy) && (err = intent_next(k, &cursor, intent)) == ERR_OK;) {
        const bool is_same = intent->moves == copy->moves && keys_equal(&intent->from, &copy->from) &&
                             keys_equal(&intent->to, &copy->to);
        if (is_same && (intent->flags & has_keys) == has_keys) return ERR_OK;
    }
    intent->flags = 0;
    return err == ERR_NOT_FOUND ? ERR_OK : err;
}

/* A key that has expired or has another type is no longer the one that the intent names. */
static bool may_continue(const struct copy_intent *intent, const struct read_result *source,
                         const struct read_result *target, uint64_t now_ms)
{
    if (!intent->flags || source->type != intent->type || source->type == KEY_COUNTER) return false;
    if (intent->expires_ms > 0 && intent->expires_ms <= now_ms) return false;
    return !target->exists || target->type == source->type || intent->flags & INTENT_CLEARS_TARGET;
}

/* Copying */

/* A job writes nothing before its first step, so that its intent can precede all its writes. */
static enum err start_copy(const struct key_copy *copy, struct progress *p, struct key_pair *pair,
                           struct key_job **ret_job)
{
    const struct metadata_hooks *hooks = key_types[p->type].metadata;
    const bool awaits_room = lacks_room(&pair->to) || (p->moves && lacks_room(&pair->from));
    const bool is_atomic = !awaits_room && slice_takes(&(struct key_slice){ 0 }, &pair->to) &&
                           (!(p->copies || p->moves) || slice_takes(&(struct key_slice){ 0 }, &pair->from)) &&
                           (!hooks || hooks->count(&pair->from) <= ATOMIC_METADATA_MAX);
    if (is_atomic) {
        const enum err err = begin_copy(p, pair);
        return err == ERR_OK ? start(p, &pair->from, &pair->to, true, ret_job) : err;
    }
    struct key_job *job = job_new(pair->to.k, p, &pair->from.key, &pair->to.key);
    if (!job) return ERR_NOMEM;
    job->has_begun = false;
    job->awaits_room = awaits_room;
    if (needs_intent(copy)) {
        job->intent = (struct copy_intent){ .from = job->from, .to = job->to, .moves = p->moves, .type = p->type };
        job->progress.intent = &job->intent;
        job->progress.phase = SURVEYING_TARGET;
    }
    *ret_job = job;
    return ERR_OK;
}

static enum err copy_key(const struct key_copy *copy, struct key_pair *pair, struct copy_intent *repeated,
                         uint64_t *commit, struct key_job **ret_job)
{
    struct read_result source, target;
    read_key(&pair->from, commit, &source);
    read_key(&pair->to, commit, &target);
    if (!source.exists) return ERR_NOT_FOUND;
    const bool continues = may_continue(repeated, &source, &target, view_ms(pair->to.by));
    if (target.exists && !copy->replaces && !continues) return ERR_EXISTS;
    if (keys_equal(&copy->from, &copy->to)) return ERR_OK;
    enum err err = keyspace_may_write(pair->to.k);
    if (err == ERR_OK && continues) return resume(pair->to.k, repeated, ATTEMPT_RETRY, ret_job);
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
    struct progress p = { CLEARING_TARGET,
                          is_collection,
                          copy->moves,
                          .type = source.type,
                          .spares_ended = copy->may_lack_writes,
                          .replaces_counter = pair->to.counter > 0 };
    err = start_copy(copy, &p, pair, ret_job);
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

static enum err note_replaced_keys(struct keyspace *k, const struct key_copy *copy, uint64_t *commit)
{
    if (keys_equal(&copy->from, &copy->to)) return ERR_OK;
    const enum err err = intents_note_replaced(k, &copy->to, commit);
    return err == ERR_OK && copy->moves ? intents_note_replaced(k, &copy->from, commit) : err;
}

enum err keyspace_copy(struct keyspace *k, const struct key_copy *copy, uint64_t *ret_commit, struct key_job **ret_job)
{
    struct key_job *job = NULL;
    struct copy_intent repeated = { 0 };
    *ret_commit = 0;
    enum err err = find_repeated(k, copy, &repeated);
    struct key_pair pair = pair_lock(k, &copy->from, &copy->to);
    if (err == ERR_OK) err = copy_key(copy, &pair, &repeated, ret_commit, &job);
    pair_unlock(&pair);
    intent_release(&repeated);
    if (err == ERR_OK && !(job && job->progress.attempt == ATTEMPT_RETRY))
        err = note_replaced_keys(k, copy, ret_commit);
    if (err != ERR_OK && job) key_job_pop(&job);
    if (ret_job) *ret_job = job;
    return err != ERR_OK || ret_job ? err : key_job_finish(job, ret_commit);
}
