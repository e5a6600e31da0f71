/* SPDX-License-Identifier: Apache-2.0 */
#include "server/ops/node_call.h"

#include "base/alloc.h"
#include "os/endpoint.h"
#include "server/service.h"

struct node_call {
    struct node_request request; /* must be first */
    void *waker;
    struct action result;
    atomic_bool has_result; /* publishes the result to the worker */
    struct node_loop *node_loop;
    admin_request_done *admin_done;
    query_done *queried;
    ack_done *acked; /* one of the three; none once cancelled */
    void *context;
};

/* On the node loop. */
static void on_result(struct node_request *request, const struct action *result)
{
    struct node_call *call = (struct node_call *)request;
    void *waker = call->waker;
    call->result = *result;
    if (result->kind == ACTION_ADMIN_REPLY && result->as.admin_reply.answers)
        shared_hold(result->as.admin_reply.answers);
    atomic_store(&call->has_result, true);
    waker_wake(waker);
}

static void call_free(struct node_call *call)
{
    if (call && call->waker) waker_free(call->waker);
    mem_free(call);
}

static void on_wake(void *context)
{
    struct node_call *call = context;
    REQUIRE(atomic_load(&call->has_result));
    if (call->admin_done) call->admin_done(call->context, call->result.as.admin_reply.result);
    if (call->acked) call->acked(call->context, &call->result.as.acked.acked);
    if (call->queried) {
        const struct shared *answers = call->result.as.admin_reply.answers;
        call->queried(call->context, answers ? bytes_of(answers->ptr, answers->len) : bytes_of(NULL, 0));
    }
    action_release(&call->result);
    call_free(call);
}

static struct node_call *call_new(void *worker, admin_request_done *admin_done, ack_done *acked, void *context)
{
    struct node_call *call = mem_alloc(sizeof *call);
    if (!call) return NULL;
    *call =
        (struct node_call){ .request.done = on_result, .admin_done = admin_done, .acked = acked, .context = context };
    call->node_loop = worker_server(worker)->node_loop;
    call->waker = waker_new(worker, on_wake, call);
    if (call->waker) return call;
    call_free(call);
    return NULL;
}

void *node_call_admin_request(void *worker, enum admin_request_kind kind, struct bytes name, admin_request_done *done,
                              void *context)
{
    char room[ADDRESS_BYTES_MAX];
    if (admin_request_forgets(kind)) name = endpoint_unbracket_ipv4(name, room);
    struct node_call *call = call_new(worker, done, NULL, context);
    if (call && node_loop_admin_request(call->node_loop, kind, name, &call->request) == ERR_OK) return call;
    call_free(call);
    return NULL;
}

void *node_call_query(void *worker, enum admin_request_kind kind, struct bytes question, query_done *done,
                      void *context)
{
    struct node_call *call = node_call_admin_request(worker, kind, question, NULL, context);
    if (call) call->queried = done; /* the result is delivered on this thread, so not before this */
    return call;
}

void *node_call_ack(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context)
{
    struct node_call *call = call_new(worker, NULL, done, context);
    if (call && node_loop_ack(call->node_loop, wanted, &call->request) == ERR_OK) return call;
    call_free(call);
    return NULL;
}

/* Without memory for the cancellation, the wait ends at its timeout or when the node stops. */
void node_call_cancel(void *handle)
{
    struct node_call *call = handle;
    if (call->acked) (void)!node_loop_ack(call->node_loop, NULL, &call->request);
    call->admin_done = NULL;
    call->queried = NULL;
    call->acked = NULL;
}
