/* SPDX-License-Identifier: Apache-2.0 */
#include "command/copy_recovery.h"

#include "command/admission.h"
#include "command/connection.h"
#include "command/jobs.h"
#include "command/key_locks.h"

/* Rule (1). */
static bool is_own_task(const struct service *service, const struct open_copy *copy)
{
    const struct view *v = service->ops->view(service->server);
    const struct view_member *owner = view_replica_owner(v, &copy->writer);
    for (uint32_t i = 0; !owner && i < v->members_count; i++) {
        if (v->members[i].is_self || view_member_is_peer(&v->members[i])) owner = &v->members[i];
    }
    const bool is_own = owner && owner->is_self;
    view_drop(v);
    return is_own;
}

static void note_if_own(void *context, const struct open_copy *copy)
{
    struct copy_recovery *r = context;
    if (is_own_task(r->context.service, copy)) buffer_u64(&r->due, copy->id);
}

/* Without memory it finds none, and the next search tries again. */
static void find_due(struct copy_recovery *r)
{
    if (keyspace_visit_open_copies(r->context.service->keyspace, note_if_own, r) != ERR_OK || r->due.failed)
        buffer_release(&r->due);
}

struct due_visit {
    struct command_context *context;
    struct bytes ids;
    bool has_first; /* the first of them is still open, and this node's task */
};

static void claim_if_due(void *context, const struct open_copy *copy)
{
    const struct due_visit *visit = context;
    for (struct reader ids = reader_of(visit->ids); reader_left(&ids) > 0;) {
        if (reader_u64(&ids) != copy->id) continue;
        command_claim_key(visit->context, copy->from, CLAIM_EXCLUSIVE);
        command_claim_key(visit->context, copy->to, CLAIM_EXCLUSIVE);
    }
}

static void list_keys(struct command_context *c, const void *recovery)
{
    struct due_visit visit = { c, buffer_view(&((const struct copy_recovery *)recovery)->due), false };
    c->claim.keys.failed |= keyspace_visit_open_copies(c->service->keyspace, claim_if_due, &visit) != ERR_OK;
}

static uint64_t first_id(struct bytes ids)
{
    struct reader r = reader_of(ids);
    return reader_u64(&r);
}

static void check_first(void *context, const struct open_copy *copy)
{
    struct due_visit *visit = context;
    visit->has_first |= copy->id == first_id(visit->ids) && is_own_task(visit->context->service, copy);
}

void copy_recovery_init(struct copy_recovery *r, const struct service *service, void (*wake)(void *context),
                        void *wake_context)
{
    static const struct peer_info peer = { .address = "recovery" };
    *r = (struct copy_recovery){
        .context = { .service = service, .peer = &peer, .blocked = { .wake = wake, .wake_context = wake_context } }
    };
    command_set_user(&r->context, &user_default);
    find_due(r);
    if (r->due.len > 0) command_hold_keys(&r->context, list_keys, r);
}

/* A copy that is dropped after an error is found again by a later search. */
static void drop_first(struct copy_recovery *r)
{
    buffer_drop(&r->due, sizeof(uint64_t));
    if (r->due.len == 0) command_release_keys(&r->context);
}

/* The node has learned more about its members while it waited, so it checks rule (1) again. */
static enum request_verdict begin_first(struct copy_recovery *r)
{
    struct command_context *c = &r->context;
    struct keyspace *k = c->service->keyspace;
    const bool holds_keys = c->claim.state == CLAIM_HELD;
    const struct request_profile request = { .level = CONSISTENCY_EXACT,
                                             .use = USES_ALL_VALUES,
                                             .writes = true,
                                             .locks = LOCKS_ALL,
                                             .list_keys = holds_keys ? NULL : list_keys,
                                             .request = r };
    const enum request_verdict verdict = command_admit(c, &request);
    if (verdict != ADMIT_RUN) return verdict;
    struct due_visit visit = { c, buffer_view(&r->due), false };
    const bool is_due = keyspace_visit_open_copies(k, check_first, &visit) == ERR_OK && visit.has_first;
    if (!is_due || keyspace_resume_copy(k, first_id(visit.ids), &c->jobs) != ERR_OK)
        drop_first(r);
    else if (!holds_keys)
        command_hold_keys(c, list_keys, r);
    return ADMIT_RUN;
}

static enum request_verdict continue_first(struct copy_recovery *r)
{
    const enum request_verdict verdict = command_admit_slice(&r->context, CONSISTENCY_EXACT, true);
    const enum err err = verdict == ADMIT_RUN ? command_step_jobs(&r->context) : ERR_PARTIAL;
    r->finished += err == ERR_OK;
    if (err != ERR_PARTIAL) drop_first(r);
    return verdict;
}

/* Rule (3). A job that ends between the two checks has deleted its intent, and so is not resumed. */
static bool has_due(struct copy_recovery *r)
{
    if (r->due.len > 0) return true;
    find_due(r);
    if (keyspace_has_work(r->context.service->keyspace)) buffer_clear(&r->due);
    return r->due.len > 0;
}

enum recovery_state copy_recovery_step(struct copy_recovery *r)
{
    struct command_context *c = &r->context;
    if (c->blocked.handle) return RECOVERY_BLOCKED;
    if (!has_due(r)) return RECOVERY_IDLE;
    const enum request_verdict verdict = c->jobs ? continue_first(r) : begin_first(r);
    if (verdict != ADMIT_RUN && verdict != ADMIT_WAIT) buffer_clear(&r->due); /* admission has released the keys */
    key_locks_release(c->service);
    command_end_feed(c, c->jobs && c->claim.state == CLAIM_HELD);
    if (c->blocked.handle) return RECOVERY_BLOCKED;
    return r->due.len > 0 ? RECOVERY_HAS_MORE : RECOVERY_IDLE;
}

void copy_recovery_release(struct copy_recovery *r)
{
    blocked_cancel(&r->context.blocked);
    if (r->context.jobs) key_job_pop(&r->context.jobs);
    command_end_client(&r->context);
    buffer_release(&r->due);
}
