/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/id_lease.h"

#include "keyspace/meter/meter.h"
#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/meters/full_poll.h"

#define RENEWAL_MS 500u
#define RENEWAL_MS_PER_LINK 10u /* every node polls, so the work grows with the cluster */

static bool has_remembered_events(struct receipts *r)
{
    spinlock_take(&r->lock);
    const bool has_any = r->trailers > 0 || r->witness_ms > receipts_settled_ms(r);
    spinlock_give(&r->lock);
    return has_any;
}

static void renew(struct node *n, struct id_lease *lease)
{
    if (lease->is_polling) {
        const enum poll_state state = barrier_poll_state(n, lease->poll);
        lease->is_polling = state == POLL_PENDING;
        if (state == POLL_COMPLETE)
            lease->end =
                (struct lease_time){ lease->started.now_ms + METER_LEASE_MS, lease->started.clock_ms + METER_LEASE_MS };
    }
    const uint64_t due_ms = lease->started.now_ms + RENEWAL_MS + (uint64_t)RENEWAL_MS_PER_LINK * n->links_count;
    if (lease->is_polling || n->now_ms < due_ms || n->receipts->logs_count == 0) return;
    if (full_poll_obstacle(n) != ADMIN_RESULT_DONE || !has_remembered_events(n->receipts)) return;
    lease->started = (struct lease_time){ n->now_ms, keyspace_clock_ms(n->keyspace) };
    lease->poll = barrier_poll_start(n);
    lease->is_polling = true;
}

void id_lease_step(struct node *n, struct id_lease *lease)
{
    const bool is_alone = membership_is_alone(&n->members);
    if (!is_alone) renew(n, lease);
    const uint64_t end_ms = is_alone ? UINT64_MAX : n->now_ms < lease->end.now_ms ? lease->end.clock_ms : 0;
    if (atomic_load_explicit(&n->receipts->lease_end_ms, memory_order_relaxed) != end_ms)
        atomic_store_explicit(&n->receipts->lease_end_ms, end_ms, memory_order_release);
}
