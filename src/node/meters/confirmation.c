/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/confirmation.h"

#include "keyspace/ops/step_audit.h"
#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/meters/full_poll.h"
#include "node/peers/bootstrap.h"
#include "node/peers/timekeeper.h"

#define TIMEOUT_MS 2000u

struct confirmations {
    struct buffer waiters; /* oldest first */
    size_t polled;         /* how many of them the running poll serves; 0: none is running */
    struct full_poll poll;
    uint64_t missed_count; /* of the step logs, when the poll began */
    bool is_second_poll;
};

struct waiter {
    uint64_t ticket, deadline_ms;
};

/* A peer that reports a time far behind the others' is about to adopt theirs (timekeeper.h). */
static enum admin_result check_time(const struct node *n, uint64_t time_ms)
{
    const int64_t own_ms = (int64_t)keyspace_clock_ms(n->keyspace);
    if (keyspace_ttls_refused(n->keyspace)) return ADMIN_RESULT_SKEWED;
    int64_t earliest_ms = own_ms;
    FOR_EACH_PEER (n, l) {
        const int64_t peer_ms = timekeeper_peer_ms(n, l);
        if (!l->clock.is_known || own_ms - peer_ms > CLOCK_ERROR_MS_MAX) continue;
        if (peer_ms < earliest_ms) earliest_ms = peer_ms;
    }
    return earliest_ms >= (int64_t)time_ms ? ADMIN_RESULT_DONE : ADMIN_RESULT_NOT_YET;
}

void confirmation_take(struct node *n, const struct event *event)
{
    const struct waiter waiter = { event->as.admin.ticket,
                                   greater(n->now_ms, bootstrap_dialled_by_ms(n)) + TIMEOUT_MS };
    int64_t time_ms = 0;
    REQUIRE(bytes_to_int64(event->as.admin.name, &time_ms) == ERR_OK && time_ms >= 0);
    const enum admin_result result = check_time(n, (uint64_t)time_ms);
    if (result == ADMIN_RESULT_DONE)
        buffer_bytes(&n->confirmations->waiters, bytes_of(&waiter, sizeof waiter));
    else
        node_admin_reply(n, waiter.ticket, result);
    node_fail(n, buffer_end(&n->confirmations->waiters));
}

static const struct waiter *waiter_at(const struct confirmations *c, size_t index)
{
    return (const struct waiter *)(void *)c->waiters.ptr + index;
}

static size_t waiter_count(const struct confirmations *c)
{
    return c->waiters.len / sizeof(struct waiter);
}

static void answer_oldest(struct node *n, size_t count, enum admin_result result)
{
    struct confirmations *c = n->confirmations;
    for (size_t i = 0; i < count; i++) node_admin_reply(n, waiter_at(c, i)->ticket, result);
    buffer_drop(&c->waiters, count * sizeof(struct waiter));
    c->polled -= count < c->polled ? count : c->polled;
}

static uint64_t missed_count_of(const struct node *n)
{
    spinlock_take(&n->receipts->lock);
    const uint64_t count = n->receipts->steps.missed_count;
    spinlock_give(&n->receipts->lock);
    return count;
}

static void start_poll(struct node *n)
{
    struct confirmations *c = n->confirmations;
    c->polled = waiter_count(c);
    c->poll = full_poll_start(n);
    c->missed_count = missed_count_of(n);
    c->is_second_poll = false;
}

/* A peer marks its own copy of a missed step as unverified when this node relays the report (step_log.h). If the report
 * arrived during the poll, that peer may have replied before it, so the node polls once more. */
static bool poll_has_ended(struct node *n)
{
    struct confirmations *c = n->confirmations;
    if (!full_poll_has_ended(n, &c->poll)) return false;
    if (c->is_second_poll || c->missed_count == missed_count_of(n)) return true;
    c->poll = full_poll_start(n);
    c->is_second_poll = true;
    return false;
}

/* A peer may be the only one to know that a removed member is lost (lost_members.h), so it has to learn of the removal
 * before it answers the poll. The node ticks often until it has sent such a change. */
static bool has_unsent_members(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->gossip_seq_sent != n->members.gossip_seq) return true;
    }
    return false;
}

void confirmation_step(struct node *n)
{
    struct confirmations *c = n->confirmations;
    if (waiter_count(c) == 0) return;
    const enum admin_result obstacle = n->stopping ? ADMIN_RESULT_STOPPING : full_poll_obstacle(n);
    if (obstacle != ADMIN_RESULT_DONE) answer_oldest(n, waiter_count(c), obstacle);
    while (waiter_count(c) > 0) {
        if (c->polled == 0 && !has_unsent_members(n)) start_poll(n);
        if (c->polled > 0 && !bootstrap_may_be_dialled(n) && poll_has_ended(n) && !step_audit_is_pending(n->keyspace))
            answer_oldest(n, c->polled, ADMIN_RESULT_DONE);
        else if (waiter_at(c, 0)->deadline_ms <= n->now_ms)
            answer_oldest(n, 1, ADMIN_RESULT_UNCONFIRMED);
        else
            return;
    }
    buffer_release(&c->waiters);
}

uint64_t confirmation_wake_at_ms(const struct node *n)
{
    return n->confirmations->polled > 0 ? n->now_ms + FULL_POLL_RETRY_MS : UINT64_MAX;
}

static void release(struct node *n)
{
    buffer_release(&n->confirmations->waiters);
}

const struct node_part confirmations_part = { .size = sizeof(struct confirmations), .release = release };
