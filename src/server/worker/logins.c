/* SPDX-License-Identifier: Apache-2.0 */
/* If fewer than LOGINS_AT_ONCE threads are working, a new login starts a pool job, which serves the queued logins of
 * all loops until none is left. */
#include "server/worker/logins.h"

#include "access/password.h"
#include "access/token.h"
#include "base/alloc.h"
#include "os/loop.h"

#include <stdatomic.h>
#include <sys/queue.h>

#define MISS_PAUSE_MS 1u

/* First come, first served. */
struct queue {
    TAILQ_HEAD(, login) logins;
    uint32_t count;
};

struct logins {
    const struct users *users;
    uv_mutex_t lock;
    struct queue incoming, uncached;
    uint32_t threads, verifying; /* verifying: those doing a full check */
    uint64_t each_us;            /* moving average of a full check's duration */
    uint64_t verified;           /* full checks that have ended */
};

struct login {
    struct logins *all;
    uv_async_t completed; /* sent once, by the thread that has the result */
    atomic_uint err;      /* stored after `user`, and before `completed` is sent */
    const struct user *user;
    char name[USER_NAME_BYTES_MAX], password[PASSWORD_BYTES_MAX];
    size_t name_len, password_len;
    TAILQ_ENTRY(login) entry; /* under the lock */
    struct queue *queue;      /* under the lock; NULL: taken by a thread */
    /* The loop's thread only. */
    login_done *done;
    void *context;
    bool is_cancelled;
};

enum err logins_new(const struct users *users, struct logins **ret_logins)
{
    struct logins *all = mem_alloc_zero(1, sizeof *all);
    if (!all) return ERR_NOMEM;
    REQUIRE(uv_mutex_init(&all->lock) == 0);
    all->users = users;
    TAILQ_INIT(&all->incoming.logins);
    TAILQ_INIT(&all->uncached.logins);
    *ret_logins = all;
    return ERR_OK;
}

void logins_free(struct logins *all)
{
    if (!all) return;
    REQUIRE(all->incoming.count + all->uncached.count + all->threads == 0);
    uv_mutex_destroy(&all->lock);
    mem_free(all);
}

uint64_t logins_verified(struct logins *all)
{
    uv_mutex_lock(&all->lock);
    const uint64_t verified = all->verified;
    uv_mutex_unlock(&all->lock);
    return verified;
}

static void queue_add(struct queue *q, struct login *login)
{
    TAILQ_INSERT_TAIL(&q->logins, login, entry);
    q->count++;
    login->queue = q;
}

static void queue_remove(struct login *login)
{
    TAILQ_REMOVE(&login->queue->logins, login, entry);
    login->queue->count--;
    login->queue = NULL;
}

/* In libuv's pool */

/* NULL: the queues are empty and this thread has retired. Both happen under one lock, so no new login is stranded. */
static struct login *take_next(struct logins *all, bool *ret_is_new)
{
    uv_mutex_lock(&all->lock);
    const bool takes_uncached = all->uncached.count > 0 && (all->verifying == 0 || all->incoming.count == 0);
    struct login *login = takes_uncached ? TAILQ_FIRST(&all->uncached.logins) : TAILQ_FIRST(&all->incoming.logins);
    *ret_is_new = !takes_uncached;
    all->verifying += takes_uncached;
    if (login)
        queue_remove(login);
    else
        all->threads--;
    uv_mutex_unlock(&all->lock);
    return login;
}

static void set_result(struct login *login, enum err err, const struct user *user)
{
    login->user = user;
    atomic_store_explicit(&login->err, (unsigned)err, memory_order_release);
}

typedef const struct user *password_check(const struct users *users, struct bytes name, struct bytes password);

/* The token comes first, so that the result does not depend on which passwords are cached. */
static const struct user *identify(const struct logins *all, password_check *check, struct bytes name,
                                   struct bytes password)
{
    struct bytes token_name, token_password;
    const bool may_be_token = token_in_login(name, password, &token_name, &token_password);
    const struct user *user = may_be_token ? check(all->users, token_name, token_password) : NULL;
    return user ? user : check(all->users, name, password);
}

/* False: queued for a full check, and another thread may already own it. */
static bool try_cache(struct logins *all, struct login *login, struct bytes name, struct bytes password)
{
    const struct user *user = identify(all, users_log_in_cached, name, password);
    if (user) {
        set_result(login, ERR_OK, user);
        return true;
    }
    uv_sleep(MISS_PAUSE_MS);
    set_result(login, ERR_FULL, NULL);
    uv_mutex_lock(&all->lock);
    const uint64_t wait_us = all->uncached.count * all->each_us / LOGINS_AT_ONCE;
    const bool has_time = wait_us < LOGINS_WAIT_MS_MAX * UINT64_C(1000);
    if (has_time) queue_add(&all->uncached, login);
    uv_mutex_unlock(&all->lock);
    return !has_time;
}

/* Checks the cache again, because an identical login may have succeeded while this one was queued. */
static void verify(struct logins *all, struct login *login, struct bytes name, struct bytes password)
{
    const uint64_t began_ns = uv_hrtime();
    const struct user *cached = identify(all, users_log_in_cached, name, password);
    const struct user *user = cached ? cached : identify(all, users_log_in, name, password);
    const uint64_t us = (uv_hrtime() - began_ns) / 1000;
    uv_mutex_lock(&all->lock);
    all->verifying--;
    if (!cached) { /* cache hits would lower the estimate, and so let more guesses into the queue */
        all->each_us = all->each_us > 0 ? (7 * all->each_us + us) / 8 : us;
        all->verified++;
    }
    uv_mutex_unlock(&all->lock);
    set_result(login, user ? ERR_OK : ERR_INVALID, user);
}

static void drain_queues(uv_work_t *work)
{
    struct logins *all = work->data;
    struct login *login;
    bool is_new;
    while ((login = take_next(all, &is_new))) {
        const struct bytes name = bytes_of(login->name, login->name_len);
        const struct bytes password = bytes_of(login->password, login->password_len);
        if (is_new && !try_cache(all, login, name, password)) continue;
        if (!is_new) verify(all, login, name, password);
        secret_wipe(login->password, sizeof login->password);
        loop_wake(&login->completed);
    }
}

static void after_work(uv_work_t *work, int status)
{
    REQUIRE(status == 0); /* never cancelled */
    mem_free(work);
}

/* On the loop */

const struct user *logins_recognize(struct logins *all, struct bytes name, struct bytes password)
{
    uv_mutex_lock(&all->lock);
    const bool is_idle = all->threads == 0;
    uv_mutex_unlock(&all->lock);
    return is_idle ? identify(all, users_log_in_cached, name, password) : NULL;
}

static void on_closed(uv_handle_t *handle)
{
    struct login *login = handle->data;
    secret_wipe(login, sizeof *login);
    mem_free(login);
}

static void on_completed(uv_async_t *async)
{
    struct login *login = async->data;
    uv_close((uv_handle_t *)async, on_closed);
    const enum err err = (enum err)atomic_load_explicit(&login->err, memory_order_acquire);
    if (login->is_cancelled) return;
    if (user_is_revoked(login->user)) /* by a reload during the check: the client should retry */
        login->done(login->context, ERR_FULL, NULL);
    else
        login->done(login->context, err, login->user);
}

static struct login *login_new(struct logins *all, uv_loop_t *loop, struct bytes name, struct bytes password)
{
    struct login *login = mem_alloc_zero(1, sizeof *login);
    if (!login) return NULL;
    if (uv_async_init(loop, &login->completed, on_completed) != 0) {
        mem_free(login);
        return NULL;
    }
    login->completed.data = login;
    login->all = all;
    /* An overlong name or password is checked as an empty one, which matches no user. */
    login->name_len = name.len <= sizeof login->name ? name.len : 0;
    login->password_len = password.len <= sizeof login->password ? password.len : 0;
    if (login->name_len > 0) memcpy(login->name, name.ptr, login->name_len);
    if (login->password_len > 0) memcpy(login->password, password.ptr, login->password_len);
    return login;
}

enum err logins_begin(struct logins *all, uv_loop_t *loop, struct bytes name, struct bytes password, login_done *done,
                      void *context, struct login **ret_login)
{
    uv_work_t *work = mem_alloc_zero(1, sizeof *work);
    struct login *login = work ? login_new(all, loop, name, password) : NULL;
    if (!login) {
        mem_free(work);
        return ERR_NOMEM;
    }
    login->done = done;
    login->context = context;
    uv_mutex_lock(&all->lock);
    queue_add(&all->incoming, login);
    const bool needs_thread = all->threads < LOGINS_AT_ONCE;
    all->threads += needs_thread;
    uv_mutex_unlock(&all->lock);
    if (needs_thread) {
        work->data = all;
        REQUIRE(uv_queue_work(loop, work, drain_queues, after_work) == 0); /* fails only without a callback */
    } else {
        mem_free(work);
    }
    *ret_login = login;
    return ERR_OK;
}

void logins_cancel(void *handle)
{
    struct login *login = handle;
    struct logins *all = login->all;
    uv_mutex_lock(&all->lock);
    const bool was_waiting = login->queue != NULL;
    if (was_waiting) queue_remove(login);
    uv_mutex_unlock(&all->lock);
    login->is_cancelled = true;
    if (was_waiting) uv_close((uv_handle_t *)&login->completed, on_closed);
}
