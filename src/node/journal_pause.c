/* SPDX-License-Identifier: Apache-2.0 */
#include "node/journal_pause.h"

#include "node/context.h"

struct pauses {
    struct journal_pause shared;
};

struct journal_pause *node_journal_pause(struct node *n)
{
    return &n->pauses->shared;
}

bool node_journal_is_paused(const struct node *n)
{
    return atomic_load(&n->pauses->shared.stage) == PAUSE_BEGUN;
}

const struct node_part pauses_part = { .size = sizeof(struct pauses) };
