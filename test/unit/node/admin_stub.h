/* SPDX-License-Identifier: Apache-2.0 */
/* Stubs for the service operations behind admin requests and waits. The struct must be the first member of a fixture's
 * worker. */
#ifndef QUIPU_TEST_UNIT_NODE_ADMIN_STUB_H
#define QUIPU_TEST_UNIT_NODE_ADMIN_STUB_H

#include "command/service.h"

#include <stdlib.h>

struct admin_stub {
    char name[64]; /* of the last request */
    enum admin_request_kind kind;
    enum admin_result result; /* the result, delivered at once unless `waits` is set */
    bool waits;               /* the test calls `done` itself */
    admin_request_done *done;
    struct ack_wanted wanted; /* the last wait for peers */
    struct acked acked;       /* its result */
    ack_done *acked_done;
    void *context;
    bool is_out_of_memory; /* starting a wait fails */
    uint32_t cancelled;
    uint32_t tasks;              /* sessions with a scheduled task */
    void (*task)(void *context); /* the last task scheduled */
    void *task_context;
    uint32_t exclusive; /* exclusive-mode transitions; odd while held */
};

static inline void *stub_admin_request(void *worker, enum admin_request_kind kind, struct bytes name,
                                       admin_request_done *done, void *context)
{
    struct admin_stub *o = worker;
    size_t len = name.len < sizeof o->name ? name.len : sizeof o->name - 1;
    if (len > 0) memcpy(o->name, name.ptr, len);
    o->name[len] = '\0';
    o->kind = kind;
    o->done = done;
    o->context = context;
    if (!o->waits) done(context, o->result);
    return o;
}

static inline void stub_admin_cancel(void *handle)
{
    struct admin_stub *o = handle;
    o->cancelled++;
}

static inline void *stub_ack(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context)
{
    struct admin_stub *o = worker;
    if (o->is_out_of_memory) return NULL;
    o->wanted = *wanted;
    o->acked_done = done;
    o->context = context;
    if (!o->waits) done(context, &o->acked);
    return o;
}

/* No event loop runs: a RESP session continues when it is fed, others when the test calls the task. */
static inline void *stub_schedule(void *worker, void (*task)(void *context), void *context)
{
    struct admin_stub *o = worker;
    o->task = task;
    o->task_context = context;
    o->tasks++;
    return o;
}

static inline void stub_unschedule(void *handle)
{
    struct admin_stub *o = handle;
    o->tasks--;
}

static inline void stub_set_exclusive(void *worker, bool is_exclusive)
{
    struct admin_stub *o = worker;
    if (o->exclusive % 2 == is_exclusive) abort();
    o->exclusive++;
}

static inline void stub_stop(void *server)
{
    (void)server;
}

static inline void stub_end_killed(void *server)
{
    (void)server;
}

/* Never calls back: the test feeds the session when it wants the output. */
static inline void *stub_waker_new(void *worker, void (*call)(void *context), void *context)
{
    (void)call;
    (void)context;
    return worker;
}

static inline void stub_waker_ignore(void *handle)
{
    (void)handle;
}

/* Initializers for a service_ops table. */
#define ADMIN_STUB_OPS                                                                                                 \
    .admin_request = stub_admin_request, .admin_request_cancel = stub_admin_cancel, .ack = stub_ack,                   \
    .ack_cancel = stub_admin_cancel, .schedule = stub_schedule, .unschedule = stub_unschedule,                         \
    .set_exclusive = stub_set_exclusive, .end_killed = stub_end_killed, .stop = stub_stop,                             \
    .waker_new = stub_waker_new, .waker_wake = stub_waker_ignore, .waker_free = stub_waker_ignore

#endif
