/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a process that takes orders, played. It stands at the front of what a fixture gives as its worker. */
#ifndef QUIPU_TEST_UNIT_ORDER_FIXTURE_H
#define QUIPU_TEST_UNIT_ORDER_FIXTURE_H

#include "command/service.h"

#include <stdlib.h>

struct played_orders {
    char name[64]; /* in the last one */
    enum admin_request_kind kind;
    enum admin_result result; /* what comes of it, at once, or */
    bool waits;               /* ... when the test calls this: */
    admin_request_done *done;
    struct ack_wanted wanted; /* the last wait for peers */
    struct acked acked;       /* what comes of it */
    ack_done *acked_done;
    void *context;
    bool is_out_of_memory; /* a wait cannot begin */
    uint32_t cancelled;
    uint32_t turns;              /* sessions that do long work */
    void (*turn)(void *context); /* of the last one */
    void *turn_context;
    uint32_t alone; /* times that a session kept others out; odd: it does */
};

static inline void *played_order(void *worker, enum admin_request_kind kind, struct bytes name,
                                 admin_request_done *done, void *context)
{
    struct played_orders *o = worker;
    size_t len = name.len < sizeof o->name ? name.len : sizeof o->name - 1;
    if (len > 0) memcpy(o->name, name.ptr, len);
    o->name[len] = '\0';
    o->kind = kind;
    o->done = done;
    o->context = context;
    if (!o->waits) done(context, o->result);
    return o;
}

static inline void played_order_cancel(void *handle)
{
    struct played_orders *o = handle;
    o->cancelled++;
}

static inline void *played_ack(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context)
{
    struct played_orders *o = worker;
    if (o->is_out_of_memory) return NULL;
    o->wanted = *wanted;
    o->acked_done = done;
    o->context = context;
    if (!o->waits) done(context, &o->acked);
    return o;
}

/* Of a loop that stands still: a session of the Redis protocol goes on when it is fed, others when turn is called. */
static inline void *played_turns(void *worker, void (*turn)(void *context), void *context)
{
    struct played_orders *o = worker;
    o->turn = turn;
    o->turn_context = context;
    o->turns++;
    return o;
}

static inline void played_turns_end(void *handle)
{
    struct played_orders *o = handle;
    o->turns--;
}

static inline void played_alone(void *worker, bool is_alone)
{
    struct played_orders *o = worker;
    if (o->alone % 2 == is_alone) abort();
    o->alone++;
}

static inline void played_stop(void *server)
{
    (void)server;
}

static inline void played_end_killed(void *server)
{
    (void)server;
}

/* Never calls back: the test feeds the session when it wants the output. */
static inline void *played_waker_new(void *worker, void (*call)(void *context), void *context)
{
    (void)call;
    (void)context;
    return worker;
}

static inline void played_waker_ignore(void *handle)
{
    (void)handle;
}

/* In a table of service_ops. */
#define PLAYED_ORDERS                                                                                                  \
    .admin_request = played_order, .admin_request_cancel = played_order_cancel, .ack = played_ack,                     \
    .ack_cancel = played_order_cancel, .schedule = played_turns, .unschedule = played_turns_end,                       \
    .set_exclusive = played_alone, .end_killed = played_end_killed, .stop = played_stop,                               \
    .waker_new = played_waker_new, .waker_wake = played_waker_ignore, .waker_free = played_waker_ignore

#endif
