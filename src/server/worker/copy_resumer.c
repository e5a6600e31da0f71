/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/copy_resumer.h"

#include "command/key_locks.h"
#include "os/log.h"
#include "server/worker/big_reader_lock.h"

#define SEARCH_MS 1000

static void unschedule(struct copy_resumer *r)
{
    if (r->task) r->service.ops->unschedule(r->task);
    r->task = NULL;
}

/* If scheduling fails, the timer takes the next step. */
static void step(void *context)
{
    struct copy_resumer *r = context;
    const struct service *service = &r->service;
    const uint64_t finished = r->recovery.finished;
    r->recovery.context.blocked.is_awake = true;
    service->ops->tick_clock(service->server);
    big_reader_lock_shared(r->big_reader_lock, r->worker);
    const enum recovery_state state = copy_recovery_step(&r->recovery);
    big_reader_unlock_shared(r->big_reader_lock, r->worker);
    r->recovery.context.blocked.is_awake = false;
    if (keyspace_is_dirty(service->keyspace)) service->ops->commit(service->server);
    if (r->recovery.finished > finished) log_line(LOG_INFO, "finished an interrupted RENAME or COPY");
    if (state != RECOVERY_IDLE && service->locks) r->lock_expiries = 2;
    if (state != RECOVERY_HAS_MORE)
        unschedule(r);
    else if (!r->task)
        r->task = service->ops->schedule(service->worker, step, r);
}

/* A worker without connections would otherwise leave the key locks on. */
static void on_timer(uv_timer_t *timer)
{
    struct copy_resumer *r = timer->data;
    if (r->lock_expiries > 0) {
        r->lock_expiries--;
        key_locks_expire(r->service.locks);
    }
    step(r);
}

void copy_resumer_start(struct copy_resumer *r, uv_loop_t *loop, const struct service *service,
                        struct big_reader_lock *big_reader_lock, uint32_t worker)
{
    *r = (struct copy_resumer){
        .service = *service, .big_reader_lock = big_reader_lock, .worker = worker, .is_running = true
    };
    r->service.may_be_behind = true; /* so that admission checks it */
    copy_recovery_init(&r->recovery, &r->service, step, r);
    REQUIRE(uv_timer_init(loop, &r->timer) == 0);
    r->timer.data = r;
    REQUIRE(uv_timer_start(&r->timer, on_timer, 0, SEARCH_MS) == 0);
}

void copy_resumer_stop(struct copy_resumer *r)
{
    if (!r->is_running) return;
    r->is_running = false;
    unschedule(r);
    copy_recovery_release(&r->recovery);
    uv_close((uv_handle_t *)&r->timer, NULL);
}
