/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/syncer.h"

#include "base/alloc.h"

#include <stdatomic.h>
#include <uv.h>

struct syncer {
    syncer_sync *sync;
    void *context;
    uv_thread_t thread;
    uv_mutex_t lock;
    uv_cond_t changed;
    atomic_bool is_asked;
    bool is_to_end; /* under the lock */
};

/* False: it is to end. */
static bool wait_until_due(struct syncer *s, uint64_t not_before_ns)
{
    uv_mutex_lock(&s->lock);
    while (!s->is_to_end && !atomic_load(&s->is_asked)) uv_cond_wait(&s->changed, &s->lock);
    for (uint64_t now_ns; !s->is_to_end && (now_ns = uv_hrtime()) < not_before_ns;)
        (void)uv_cond_timedwait(&s->changed, &s->lock, not_before_ns - now_ns); /* the clock says how it ended */
    const bool is_due = !s->is_to_end;
    uv_mutex_unlock(&s->lock);
    return is_due;
}

static void run(void *context)
{
    struct syncer *s = context;
    for (uint64_t not_before_ns = 0; wait_until_due(s, not_before_ns);) {
        const uint64_t began_ns = uv_hrtime();
        atomic_store(&s->is_asked, false);
        not_before_ns = began_ns + s->sync(s->context);
    }
}

enum err syncer_new(syncer_sync *sync, void *context, struct syncer **ret_syncer)
{
    struct syncer *s = mem_alloc_zero(1, sizeof *s);
    if (!s) return ERR_NOMEM;
    s->sync = sync;
    s->context = context;
    if (uv_mutex_init(&s->lock) != 0) goto failed;
    if (uv_cond_init(&s->changed) != 0) goto failed_lock;
    if (uv_thread_create(&s->thread, run, s) != 0) goto failed_cond;
    *ret_syncer = s;
    return ERR_OK;
failed_cond:
    uv_cond_destroy(&s->changed);
failed_lock:
    uv_mutex_destroy(&s->lock);
failed:
    mem_free(s);
    return ERR_NOMEM;
}

void syncer_end(struct syncer *s)
{
    uv_mutex_lock(&s->lock);
    const bool has_ended = s->is_to_end;
    s->is_to_end = true;
    uv_mutex_unlock(&s->lock);
    uv_cond_signal(&s->changed);
    if (!has_ended) (void)uv_thread_join(&s->thread);
}

void syncer_free(struct syncer *s)
{
    if (!s) return;
    syncer_end(s);
    uv_cond_destroy(&s->changed);
    uv_mutex_destroy(&s->lock);
    mem_free(s);
}

void syncer_ask(struct syncer *s)
{
    if (atomic_load(&s->is_asked)) return;
    uv_mutex_lock(&s->lock);
    atomic_store(&s->is_asked, true);
    uv_mutex_unlock(&s->lock);
    uv_cond_signal(&s->changed);
}
