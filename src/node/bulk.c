/* SPDX-License-Identifier: Apache-2.0 */
#include "node/bulk.h"

#include "keyspace/replica.h"
#include "node/context.h"

#define DEBT_CELLS_PER_ENTRY 8u /* GC visits an entry several times before it is freed */
#define REPAYMENT_DIVISOR 8u
#define REPAYMENT_SLICES_MAX 8u
#define BACKLOG_SLICES 12u
#define PACKING_SLICE_PAUSE_MS 50u
#define PACKING_REST_MS_PER_SLICE 2000u
#define PACKING_REST_MS_MAX 10000u

struct debt {
    uint64_t entries; /* that have been accounted for */
    uint64_t cells;
};

struct bulk {
    struct bulk_gate gate;
    struct debt debts[DEBTORS];
    struct packing_pass packing;
    uint64_t packing_slices; /* of the current pass */
    uint64_t packing_at_ms;
    bool may_run;
};

struct bulk_gate *bulk_gate(const struct node *n)
{
    return &n->bulk->gate;
}

bool bulk_may_run(const struct node *n)
{
    return n->bulk->may_run;
}

void bulk_continue_at(struct node *n, uint64_t at_ms)
{
    n->wake.bulk_ms = lesser(n->wake.bulk_ms, at_ms);
}

uint32_t bulk_repay(struct node *n, enum debtor debtor)
{
    struct debt *debt = &n->bulk->debts[debtor];
    const uint64_t entries = replicas_entries_added(n->replicas);
    debt->cells += DEBT_CELLS_PER_ENTRY * (entries - debt->entries);
    debt->entries = entries;
    const uint64_t cells =
        lesser(debt->cells / REPAYMENT_DIVISOR, (uint64_t)REPAYMENT_SLICES_MAX * n->config.slice_cells);
    debt->cells -= cells;
    return (uint32_t)cells;
}

void bulk_add_debt(struct node *n, enum debtor debtor, uint32_t cells)
{
    n->bulk->debts[debtor].cells += cells;
}

void bulk_forgive(struct node *n, enum debtor debtor)
{
    n->bulk->debts[debtor] = (struct debt){ .entries = replicas_entries_added(n->replicas) };
}

/* Packing keeps up with new buckets by itself, so this pass is slow, and never wakes the node. A longer pass is
 * followed by a longer rest, which keeps an idle node with many meters idle. */
static void pack_buckets(struct node *n)
{
    struct bulk *b = n->bulk;
    if (n->now_ms < b->packing_at_ms) return;
    b->packing_slices++;
    if (keyspace_pack(n->keyspace, &b->packing)) {
        b->packing_at_ms = n->now_ms + PACKING_SLICE_PAUSE_MS;
        return;
    }
    b->packing_at_ms = n->now_ms + lesser(b->packing_slices * PACKING_REST_MS_PER_SLICE, PACKING_REST_MS_MAX);
    b->packing_slices = 0;
}

void bulk_begin_step(struct node *n, bool timed)
{
    struct bulk *b = n->bulk;
    b->may_run = timed;
    if (!timed) return;
    n->wake.bulk_ms = UINT64_MAX;
    if (keyspace_expire(n->keyspace, n->config.slice_cells + bulk_repay(n, DEBTOR_EXPIRY)))
        bulk_continue_at(n, n->now_ms);
    else
        bulk_forgive(n, DEBTOR_EXPIRY);
    pack_buckets(n);
}

uint64_t bulk_backlog(const struct node *n)
{
    return (uint64_t)BACKLOG_SLICES * n->config.slice_cells;
}

const struct node_part bulk_part = { .size = sizeof(struct bulk) };
