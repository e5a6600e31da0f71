/* SPDX-License-Identifier: Apache-2.0 */
#include "command/jobs.h"

#include "base/lock.h"
#include "command/admission.h"
#include "command/audit.h"
#include "command/counter.h"
#include "command/key_locks.h"
#include "command/write_group.h"

/* About five seconds. A full or hung disk must not block a worker forever. */
#define COMMIT_PAUSES_MAX 50000u

static bool awaits_commit(const struct command_context *c)
{
    return c->jobs && key_job_state(c->jobs) == JOB_AWAITS_COMMIT && !command_is_proposing(c);
}

static enum err step(struct command_context *c)
{
    if (!c->is_atomic) key_locks_take(c->service, LOCKS_ALL);
    write_group_begin(c); /* a step can write to several keys */
    const enum err err = key_job_step(c->jobs);
    write_group_end(c);
    if (!c->is_atomic) key_locks_release(c->service);
    command_depend_on(c, key_job_commit(c->jobs));
    if (err != ERR_OK) command_audit_refusal(c, err);
    if (key_job_state(c->jobs) == JOB_IS_DONE) key_job_pop(&c->jobs);
    while (err != ERR_OK && c->jobs) key_job_pop(&c->jobs);
    return c->jobs ? ERR_PARTIAL : err;
}

/* Rules (3) and (6) of key_claims.h. */
static bool awaits_claim(struct command_context *c)
{
    if (c->claim.state != CLAIM_HELD) return false;
    if (key_job_members(c->jobs) > KEY_CLAIM_MEMBERS_MAX) {
        command_release_keys(c);
        return false;
    }
    key_locks_switch_on(c->service);
    key_locks_take(c->service, LOCKS_ALL);
    return !command_claim_is_first(c);
}

enum err command_step_jobs(struct command_context *c)
{
    if (!c->jobs) return ERR_OK;
    if (!awaits_commit(c) && !awaits_claim(c)) return step(c);
    key_locks_release(c->service);
    spinlock_pause(); /* the event loop does not sleep between slices, and the commit needs a core */
    return ERR_PARTIAL;
}

enum err command_finish_jobs(struct command_context *c)
{
    const struct service *service = c->service;
    enum err err = ERR_OK;
    for (uint32_t pauses = 0; c->jobs; spinlock_pause()) { /* the node loop needs the stripe's lock too */
        if (!awaits_commit(c)) {
            pauses = 0;
        } else if (service->ops->commit && pauses < COMMIT_PAUSES_MAX) {
            write_group_suspend(c); /* or the job would need working memory for all members at once */
            if (pauses++ == 0) service->ops->commit(service->server);
            continue;
        }
        write_group_resume(c);
        err = step(c);
    }
    return err;
}

enum err command_adopt_jobs(struct command_context *c, struct key_job *jobs)
{
    key_job_push(&c->jobs, jobs);
    return c->is_atomic ? command_finish_jobs(c) : ERR_OK;
}

enum err command_conclude_write(struct command_context *c, enum err err, uint64_t commit, struct key_job *job)
{
    if (err != ERR_OK && err != ERR_PARTIAL) command_audit_refusal(c, err);
    if (result_reveals_key(err)) command_depend_on(c, commit);
    return job ? command_adopt_jobs(c, job) : err;
}

void command_release_jobs(struct command_context *c)
{
    /* Only at the end of a shutdown. The write is then left as a crash would leave it. */
    const bool may_write =
        !c->jobs || command_holds_strict_turn(c) || (c->waits.first_turn == 0 && command_try_gate(c));
    while (!may_write && c->jobs) key_job_pop(&c->jobs);
    const enum err err = command_finish_jobs(c);
    (void)err; /* step has logged it */
}
