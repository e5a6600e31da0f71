/* SPDX-License-Identifier: Apache-2.0 */
#include "node/journal_pause.h"

#include "node/context.h"

struct journal_pause *node_journal_pause(struct node *n)
{
    return n->journal_pause;
}

bool node_journal_is_paused(const struct node *n)
{
    return atomic_load(&n->journal_pause->stage) == PAUSE_BEGUN;
}

const struct node_part journal_pause_part = { .size = sizeof(struct journal_pause) };
