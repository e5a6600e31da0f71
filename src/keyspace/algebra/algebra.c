/* SPDX-License-Identifier: Apache-2.0 */
/* The first sources are scanned, and each member of the last of those is looked up in the remaining ones:
 *
 *   union         scans all.
 *   intersection  scans the smallest.
 *   difference    scans those that are smaller than its first, to exclude their members, and then the first. */
#include "keyspace/algebra/algebra.h"

#include "base/alloc.h"
#include "keyspace/algebra/replacement.h"
#include "keyspace/keys/copy_intent.h"
#include "keyspace/keys/member_scan.h"
#include "keyspace/sorted_set/open_set.h"
#include "keyspace/sorted_set/range_snapshot.h"
#include "keyspace/store/memory_usage.h"

#include <stdlib.h>

#define READ_STEP_MEMBERS 1024u

struct source {
    struct key_ref key;
    double weight;
    uint32_t length, stored; /* when the command began: members that exist, and those with the deleted ones */
    uint32_t position;       /* in its arguments */
    uint64_t opened_in;      /* the step during which the following fields are valid */
    struct open_key open;
    const struct collection *collection;
    enum key_type type;
    bool is_readable; /* it exists, and has an accepted type */
};

/* The size of an intersection, found without storing its members. */
struct tally {
    uint32_t count;
    uint32_t members_freed; /* of the scanned source's stripe, in the last step */
    enum key_type type;     /* of that source, likewise */
};

struct combiner {
    struct keyspace *k;
    struct combination what; /* without its pointers */
    struct source *sources;
    struct buffer keys;      /* the names of the sources and the target */
    struct stripe **stripes; /* of those, each once and in the order of locking */
    uint32_t stripes_count;
    uint64_t steps; /* that have begun */

    uint32_t scanned;                /* how many of the sources */
    uint32_t source, cursor;         /* the position of the scan */
    struct range_snapshot *snapshot; /* replaces the scan of a source that has a range */
    struct member_table result, excluded;
    struct tally tally; /* replaces the result while what.only_counts is set */
    bool is_ordered;

    struct key_ref target;
    struct replacement replacement;
    struct scored_page *page;
};

/* One step, during which all the stripes are locked. */
struct step {
    struct reader_view by;
    int64_t budget; /* members; the lookups of one member may overdraw it */
    uint64_t commit;
};

static struct step step_begin(struct combiner *c, int64_t budget)
{
    c->steps++;
    for (uint32_t i = 0; i < c->stripes_count; i++) spinlock_take(&c->stripes[i]->lock);
    return (struct step){ keyspace_view(c->k, c->stripes[0]), budget, 0 };
}

static void step_end(const struct combiner *c, const struct step *step, uint64_t *commit)
{
    for (uint32_t i = 0; i < c->stripes_count; i++) spinlock_give(&c->stripes[i]->lock);
    if (step->commit > *commit) *commit = step->commit;
}

static struct read_result source_open(const struct combiner *c, struct step *step, struct source *source)
{
    struct read_result key;
    source->opened_in = c->steps;
    source->open = key_open(c->k, &source->key, step->by);
    key_read(&source->open, &key);
    if (key.commit > step->commit) step->commit = key.commit;
    source->collection = key_collection(&source->open);
    source->type = key.type;
    source->is_readable = key.exists && combination_accepts(&c->what, key.type);
    return key;
}

/* Opens it on its first use in a step. */
static bool source_is_readable(const struct combiner *c, struct step *step, struct source *source)
{
    if (source->opened_in != c->steps) (void)source_open(c, step, source);
    return source->is_readable;
}

/* Gathering the result */

static double zero_if_nan(double score)
{
    return __builtin_isnan(score) ? 0 : score;
}

static double aggregate(enum score_aggregate how, double so_far, double score)
{
    if (how == AGGREGATE_SUM) return zero_if_nan(so_far + score);
    return (how == AGGREGATE_MIN ? score < so_far : score > so_far) ? score : so_far;
}

/* False if the member does not exist. If its score is not needed and the reply has no write to wait for, the member's
 * group tells that, as it does for the length of the collection. */
static bool read_score(const struct combiner *c, struct step *step, const struct source *source, uint32_t cell,
                       double *ret_score)
{
    if (cell == 0) return false;
    const struct cell *member = stripe_cell(source->open.s, cell);
    const bool needs_score = source->type == KEY_SORTED_SET && (c->is_ordered || c->page);
    const bool exists = needs_score || member->pending || source->collection->is_ungrouped
                            ? member_score(source->open.s, cell, step->by, ret_score, &step->commit)
                            : collection_group(source->collection, member).state < GROUP_ENDED;
    if (!needs_score) *ret_score = 1;
    return exists;
}

static bool look_up(const struct combiner *c, struct step *step, struct source *source, struct bytes name,
                    double *ret_score)
{
    step->budget--;
    if (!source_is_readable(c, step, source)) return false;
    const struct key_member m = key_member_find(&source->open, source->type, name);
    return read_score(c, step, source, m.cell, ret_score);
}

/* Whether the sources that are not scanned leave the member in the result. */
static bool passes_lookups(const struct combiner *c, struct step *step, struct bytes name, double *score)
{
    for (struct source *source = c->sources + c->scanned; source < c->sources + c->what.count; source++) {
        double other = 0;
        const bool is_found = look_up(c, step, source, name, &other);
        if (is_found != (c->what.kind == COMBINE_INTERSECTION)) return false;
        if (is_found) *score = aggregate(c->what.aggregate, *score, other * source->weight);
    }
    return true;
}

static enum err take_member(struct combiner *c, struct step *step, struct bytes name, double score)
{
    double *so_far;
    if (member_table_has(&c->excluded, name)) return ERR_OK;
    if (c->what.kind == COMBINE_DIFFERENCE && c->source + 1 < c->scanned)
        return member_table_add(&c->excluded, name, 0, &so_far);
    score = zero_if_nan(score * c->sources[c->source].weight);
    if (!passes_lookups(c, step, name, &score)) return ERR_OK;
    if (c->what.only_counts) {
        c->tally.count++;
        return ERR_OK;
    }
    const enum err err = member_table_add(&c->result, name, score, &so_far);
    if (so_far && c->what.kind == COMBINE_UNION) *so_far = aggregate(c->what.aggregate, *so_far, score);
    return err;
}

static uint32_t result_count(const struct combiner *c)
{
    return c->tally.count + member_table_count(&c->result);
}

static bool is_gathered(const struct combiner *c)
{
    const uint64_t max = c->what.members_max;
    return c->source == c->scanned || (max > 0 && result_count(c) >= max);
}

/* A member that is removed and added again between two steps can get a later cell, and be scanned twice. If that is
 * possible, the scan starts again and stores the names, which finds such duplicates. */
static void validate_tally(struct combiner *c, const struct source *scanned)
{
    const struct tally now = { c->tally.count, scanned->open.s->members_freed, scanned->type };
    const bool is_valid = c->cursor == 0 || (now.members_freed == c->tally.members_freed && now.type == c->tally.type);
    c->tally = now;
    if (is_valid) return;
    c->what.only_counts = false;
    c->tally.count = c->cursor = 0;
}

static enum err scan_source(struct combiner *c, struct step *step)
{
    struct source *source = &c->sources[c->source];
    const bool is_readable = source_is_readable(c, step, source);
    if (c->what.only_counts) validate_tally(c, source);
    struct member_scan scan;
    member_scan_init(&scan, &source->open, source->type);
    for (struct key_member m; is_readable && member_scan_next(&scan, &c->cursor, &m);) {
        double score;
        const bool exists = m.type == source->type && read_score(c, step, source, m.cell, &score);
        if (exists && take_member(c, step, m.name, score) != ERR_OK) return ERR_NOMEM;
        if (--step->budget <= 0 || is_gathered(c)) return ERR_OK;
    }
    c->cursor = 0;
    c->source++;
    return ERR_OK;
}

static enum err scan_snapshot(struct combiner *c, struct step *step)
{
    const struct stripe *s = keyspace_stripe(c->k, c->sources->key.hash);
    enum err err = c->snapshot->has_failed ? ERR_NOMEM : ERR_OK;
    for (; err == ERR_OK && step->budget > 0 && range_snapshot_has_more(c->snapshot); step->budget--) {
        struct order_item item;
        double *existing;
        if (range_snapshot_take(c->snapshot, &item))
            err = member_table_add(&c->result, cell_stored_bytes(stripe_cell(s, item.id)), item.score, &existing);
    }
    if (!range_snapshot_has_more(c->snapshot)) c->source++;
    return err;
}

static enum err gather(struct combiner *c, struct step *step)
{
    enum err err = ERR_OK;
    while (err == ERR_OK && !is_gathered(c)) {
        if (step->budget <= 0) return ERR_PARTIAL;
        err = c->snapshot ? scan_snapshot(c, step) : scan_source(c, step);
    }
    return err;
}

/* Planning */

static enum err survey_sources(struct combiner *c, const struct combination *what, struct step *step,
                               uint32_t *ret_found)
{
    *ret_found = 0;
    for (struct source *source = c->sources; source < c->sources + what->count; source++) {
        const struct read_result key = source_open(c, step, source);
        *ret_found += key.exists;
        if (key.exists && !combination_accepts(what, key.type)) return ERR_WRONG_TYPE;
        source->length = key.exists ? (uint32_t)key.value : 0;
        source->stored = key.exists ? cell_set_count(&source->collection->members) : 0;
    }
    return ERR_OK;
}

static int compare_sources(const void *a, const void *b)
{
    const struct source *x = a, *y = b;
    if (x->length != y->length) return x->length < y->length ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

/* Returns the number of members to scan and to look up. Redis also begins with the smallest source, and the order of a
 * sum decides its rounding. */
static uint64_t plan_scans(struct combiner *c)
{
    qsort(c->sources, c->what.count, sizeof *c->sources, compare_sources);
    c->scanned = c->what.kind == COMBINE_UNION ? c->what.count : 1;
    while (c->what.kind == COMBINE_DIFFERENCE && c->sources[c->scanned - 1].position > 0) c->scanned++;
    uint64_t work = (uint64_t)c->sources[c->scanned - 1].length * (c->what.count - c->scanned);
    for (uint32_t i = 0; i < c->scanned; i++) work += c->sources[i].stored;
    return work;
}

/* ERR_PARTIAL: the source has to be sorted first. */
static enum err plan(struct combiner *c, const struct combination *what, struct step *step, uint32_t *ret_found,
                     bool *ret_is_large)
{
    enum err err = survey_sources(c, what, step, ret_found);
    if (err == ERR_OK && what->range) {
        struct open_key o = key_open(c->k, &c->sources->key, step->by);
        err = sorted_set_snapshot(&o, what->range, &step->commit, &c->snapshot);
        c->scanned = c->snapshot != NULL;
    }
    if (err != ERR_OK) return err;
    *ret_is_large = (c->snapshot ? c->snapshot->count : what->range ? 0 : plan_scans(c)) > KEY_ATOMIC_MEMBERS_MAX;
    return ERR_OK;
}

/* Copies the name to c->keys, which has room, and lists the stripe. */
static struct key_ref adopt_key(struct combiner *c, struct key_ref key)
{
    const size_t at = c->keys.len;
    buffer_bytes(&c->keys, key.name);
    key.name.ptr = c->keys.ptr + at;
    struct stripe *s = keyspace_stripe(c->k, key.hash);
    uint32_t i = 0;
    while (i < c->stripes_count && c->stripes[i] < s) i++;
    if (i < c->stripes_count && c->stripes[i] == s) return key;
    memmove(c->stripes + i + 1, c->stripes + i, (c->stripes_count++ - i) * sizeof(struct stripe *));
    c->stripes[i] = s;
    return key;
}

/* The target may be NULL. NULL without memory. */
static struct combiner *combiner_new(struct keyspace *k, const struct combination *what, const struct key_ref *target)
{
    REQUIRE(what->count > 0 && (what->type == KEY_SORTED_SET || what->type == KEY_SET));
    REQUIRE(!what->range || (what->count == 1 && what->type == KEY_SORTED_SET));
    REQUIRE(!what->only_counts || (what->kind == COMBINE_INTERSECTION && !target));
    struct combiner *c = mem_alloc(sizeof *c);
    if (!c) return NULL;
    *c = (struct combiner){ .k = k, .what = *what, .result.k = k, .excluded.k = k };
    c->what.sources = NULL;
    c->what.range = NULL;
    size_t key_bytes = target ? target->name.len : 0;
    for (uint32_t i = 0; i < what->count; i++) key_bytes += what->sources[i].key.name.len;
    c->sources = mem_alloc_zero(what->count, sizeof *c->sources);
    c->stripes = mem_alloc_zero((size_t)what->count + 1, sizeof(struct stripe *));
    if (!c->sources || !c->stripes || !buffer_reserve(&c->keys, key_bytes)) {
        combiner_free(c);
        return NULL;
    }
    if (target) c->target = adopt_key(c, *target);
    for (uint32_t i = 0; i < what->count; i++)
        c->sources[i] = (struct source){ adopt_key(c, what->sources[i].key), what->sources[i].weight, .position = i };
    return c;
}

void combiner_free(struct combiner *c)
{
    if (c->snapshot) range_snapshot_discard(c->snapshot);
    member_table_release(&c->result);
    member_table_release(&c->excluded);
    job_budget_release(c->k, &c->replacement.budget);
    buffer_release(&c->keys);
    mem_free(c->stripes);
    mem_free(c->sources);
    mem_free(c);
}

/* Reading */

enum err keyspace_combine(struct keyspace *k, const struct combination *what, bool is_ordered,
                          struct combine_outcome *ret_outcome, struct combiner **ret_combiner)
{
    *ret_outcome = (struct combine_outcome){ 0 };
    struct combiner *c = combiner_new(k, what, NULL);
    if (!c) return ERR_NOMEM;
    c->is_ordered = is_ordered;
    bool is_large = false;
    struct step step = step_begin(c, INT64_MAX);
    enum err err = plan(c, what, &step, &ret_outcome->sources_found, &is_large);
    if (err == ERR_OK && !is_large) err = gather(c, &step);
    step_end(c, &step, &ret_outcome->commit);
    if (err == ERR_OK)
        *ret_combiner = c;
    else
        combiner_free(c);
    return err;
}

enum err combiner_step(struct combiner *c, uint64_t *commit)
{
    if (!is_gathered(c)) {
        struct step step = step_begin(c, READ_STEP_MEMBERS);
        const enum err err = gather(c, &step);
        step_end(c, &step, commit);
        if (err != ERR_OK) return err;
    }
    return c->is_ordered ? member_table_sort(&c->result, KEY_ATOMIC_MEMBERS_MAX) : ERR_OK;
}

uint32_t combiner_count(const struct combiner *c)
{
    REQUIRE(is_gathered(c));
    return result_count(c);
}

struct member_value combiner_member(const struct combiner *c, uint32_t index)
{
    return member_table_at(&c->result, index);
}

/* Storing */

static enum err store(struct combiner *c, struct step *step)
{
    c->page->count = combiner_count(c);
    struct open_key target = key_open(c->k, &c->target, step->by);
    const uint32_t members_max = step->budget < UINT32_MAX ? (uint32_t)step->budget : UINT32_MAX;
    const enum err err = replacement_step(&c->replacement, &target, members_max);
    struct read_result reading;
    key_read(&target, &reading);
    if (reading.commit > step->commit) step->commit = reading.commit;
    return err;
}

static bool job_is_computing(const void *state)
{
    return !is_gathered(state);
}

static enum err job_step(void *state, uint32_t members_max, uint64_t *commit)
{
    struct step step = step_begin(state, members_max);
    const bool computes = job_is_computing(state);
    const enum err err = computes ? gather(state, &step) : store(state, &step);
    step_end(state, &step, commit);
    return err == ERR_OK && computes ? ERR_PARTIAL : err;
}

static void job_free(void *state)
{
    combiner_free(state);
}

/* Stores the result at once, or creates a job for it. */
static enum err start_store(struct combiner *c, const struct combination *what, struct combine_outcome *outcome,
                            struct key_job **ret_job)
{
    static const struct job_work work = { job_step, job_free, job_is_computing };
    bool is_large = false;
    struct step step = step_begin(c, INT64_MAX);
    enum err err = plan(c, what, &step, &outcome->sources_found, &is_large);
    if (err == ERR_OK) err = memory_usage_is_full(c->k) ? ERR_NOMEM : keyspace_may_write(c->k);
    const struct open_key target = key_open(c->k, &c->target, step.by);
    if (err == ERR_OK && (is_large || key_is_large(&target))) {
        *ret_job = key_job_new(c->k, &c->target, &work, c);
        if (!*ret_job) err = ERR_NOMEM;
    } else if (err == ERR_OK) {
        err = gather(c, &step);
        if (err == ERR_OK) err = store(c, &step);
    }
    step_end(c, &step, &outcome->commit);
    return err;
}

enum err keyspace_combine_store(struct keyspace *k, const struct combination *what, const struct key_ref *target,
                                struct scored_page *page, struct combine_outcome *ret_outcome, struct key_job **ret_job)
{
    struct key_job *job = NULL;
    *ret_outcome = (struct combine_outcome){ 0 };
    if (ret_job) *ret_job = NULL;
    struct combiner *c = combiner_new(k, what, target);
    if (!c) return ERR_NOMEM;
    c->page = page;
    c->replacement = (struct replacement){ .type = what->type, .members = &c->result };
    enum err err = start_store(c, what, ret_outcome, &job);
    while (err == ERR_PARTIAL && what->range && !what->range->defers) { /* each attempt sorts a slice */
        spinlock_pause();
        err = start_store(c, what, ret_outcome, &job);
    }
    if (!job) combiner_free(c);
    if (err == ERR_OK) err = intents_note_replaced(k, target, &ret_outcome->commit);
    if (err != ERR_OK && job) key_job_pop(&job);
    if (ret_job) *ret_job = job;
    return err != ERR_OK || ret_job ? err : key_job_finish(job, &ret_outcome->commit);
}
