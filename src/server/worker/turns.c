/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/turns.h"

#include "base/alloc.h"

struct taker {
    struct turns *turns;
    struct taker *next;
    void (*turn)(void *context);
    void *context;
};

static void put_last(struct taker *taker)
{
    struct turns *t = taker->turns;
    taker->next = NULL;
    *t->last = taker;
    t->last = &taker->next;
}

static void take_out(struct taker *taker)
{
    struct turns *t = taker->turns;
    struct taker **at = &t->first;
    while (*at != taker) at = &(*at)->next;
    *at = taker->next;
    if (!*at) t->last = at;
}

static void on_idle(uv_idle_t *idle)
{
    const struct turns *t = idle->data;
    struct taker *taker = t->first;
    take_out(taker);
    put_last(taker);
    taker->turn(taker->context); /* it may leave */
}

void turns_init(struct turns *t, uv_loop_t *loop)
{
    *t = (struct turns){ .last = &t->first };
    REQUIRE(uv_idle_init(loop, &t->idle) == 0);
    t->idle.data = t;
}

void turns_close(struct turns *t)
{
    REQUIRE(!t->first);
    uv_close((uv_handle_t *)&t->idle, NULL);
}

enum err turns_join(struct turns *t, void (*turn)(void *context), void *context, struct taker **ret_taker)
{
    struct taker *taker = mem_alloc(sizeof *taker);
    if (!taker) return ERR_NOMEM;
    *taker = (struct taker){ .turns = t, .turn = turn, .context = context };
    put_last(taker);
    REQUIRE(uv_idle_start(&t->idle, on_idle) == 0); /* does nothing to an active one */
    *ret_taker = taker;
    return ERR_OK;
}

void turns_leave(void *handle)
{
    struct taker *taker = handle;
    struct turns *t = taker->turns;
    take_out(taker);
    mem_free(taker);
    if (!t->first) (void)uv_idle_stop(&t->idle); /* always 0 */
}
