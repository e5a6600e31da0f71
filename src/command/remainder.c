/* SPDX-License-Identifier: Apache-2.0 */
#include "command/remainder.h"

const char *explained_part_node(const struct explained_part *part, const struct view *view)
{
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (id128_equal(m->is_self ? &view->replica : &m->replica, &part->replica)) return m->node;
    }
    return NULL;
}

struct amount explanation_remainder(const struct explanation *e, const struct view *view)
{
    struct amount remainder = { 0 };
    for (uint32_t i = 0; i < e->count; i++) {
        const struct explained_part *part = &e->parts[i];
        if (!part->is_local && !amount_is_zero(part->counts) && !view_replica_owner(view, &part->replica))
            remainder = amount_sum(remainder, part->counts);
    }
    return remainder;
}

enum err command_find_remainder(struct command_context *c, struct key key, struct amount *ret_remainder)
{
    struct explanation e;
    const enum err err = command_explain(c, key, &e);
    if (err != ERR_OK) return err;
    const struct view *view = c->service->ops->view(c->service->server);
    *ret_remainder = explanation_remainder(&e, view);
    view_drop(view);
    explanation_release(&e);
    return ERR_OK;
}
