/* SPDX-License-Identifier: Apache-2.0 */
#include "server/errand.h"

#include "base/alloc.h"
#include "os/loop.h"

#include <stdatomic.h>

struct errand {
    struct ack_waiter waiter; /* known to the node thread until it has answered */
    uv_async_t back;          /* sent once, by the node thread, ... */
    atomic_uint result;       /* ... after it has set these; of an ack the peers */
    atomic_bool is_local;
    /* The loop's thread only. */
    struct node_thread *node_thread;
    order_done *ordered;
    ack_done *acked; /* one of the two */
    void *context;
    bool is_cancelled;
};

static void on_closed(uv_handle_t *handle)
{
    mem_free(handle->data);
}

static void on_back(uv_async_t *async)
{
    struct errand *e = async->data;
    uv_close((uv_handle_t *)async, on_closed);
    unsigned result = atomic_load_explicit(&e->result, memory_order_acquire);
    if (e->is_cancelled) return;
    if (e->ordered) {
        e->ordered(e->context, (enum order_result)result);
        return;
    }
    struct acked acked = { result, atomic_load_explicit(&e->is_local, memory_order_relaxed) };
    e->acked(e->context, &acked);
}

/* The node thread. */

static void note_result(void *context, enum order_result result)
{
    struct errand *e = context;
    atomic_store_explicit(&e->result, (unsigned)result, memory_order_release);
    loop_wake(&e->back);
}

static void note_acked(struct ack_waiter *waiter, const struct acked *acked)
{
    struct errand *e = (struct errand *)waiter; /* its first member */
    atomic_store_explicit(&e->is_local, acked->local, memory_order_relaxed);
    atomic_store_explicit(&e->result, acked->peers, memory_order_release);
    loop_wake(&e->back);
}

/* The loop. */

static struct errand *errand_new(uv_loop_t *loop, struct node_thread *node_thread, void *context)
{
    struct errand *e = mem_alloc_zero(1, sizeof *e);
    if (!e) return NULL;
    e->waiter.done = note_acked;
    e->node_thread = node_thread;
    e->context = context;
    if (uv_async_init(loop, &e->back, on_back) != 0) {
        mem_free(e);
        return NULL;
    }
    e->back.data = e;
    return e;
}

static enum err errand_sent(struct errand *e, enum err err, struct errand **ret_errand)
{
    if (err == ERR_OK)
        *ret_errand = e;
    else
        uv_close((uv_handle_t *)&e->back, on_closed);
    return err;
}

enum err errand_start(uv_loop_t *loop, struct node_thread *node_thread, enum order_kind kind, struct bytes name,
                      order_done *done, void *context, struct errand **ret_errand)
{
    struct errand *e = errand_new(loop, node_thread, context);
    if (!e) return ERR_NOMEM;
    e->ordered = done;
    return errand_sent(e, node_thread_order(node_thread, kind, name, note_result, e), ret_errand);
}

enum err errand_start_ack(uv_loop_t *loop, struct node_thread *node_thread, const struct ack_wanted *wanted,
                          ack_done *done, void *context, struct errand **ret_errand)
{
    struct errand *e = errand_new(loop, node_thread, context);
    if (!e) return ERR_NOMEM;
    e->acked = done;
    return errand_sent(e, node_thread_ack(node_thread, wanted, &e->waiter), ret_errand);
}

void errand_cancel(struct errand *e)
{
    e->is_cancelled = true;
    if (e->acked) node_thread_ack_cancel(e->node_thread, &e->waiter);
}
