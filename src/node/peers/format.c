/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/format.h"

#include "node/internal.h"

void format_upgrade(struct node *n)
{
    if (n->has_scoped_names) return;
    n->has_scoped_names = n->identity_changed = true;
    keyspace_allow_scoped(n->keyspace, true);
    node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, 0, "");
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (l->stage == LINK_TALKING && !n->members.members[l->member].reads_scoped) link_close(n, l, FORMAT_REFUSAL);
    }
}

static bool all_members_read_scoped(const struct node *n)
{
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (member_counts(m) && !m->reads_scoped) return false;
    }
    return n->ready || membership_is_alone(&n->members); /* otherwise its seeds may yet name more members */
}

void format_update_gate(struct node *n)
{
    keyspace_allow_scoped(n->keyspace, n->has_scoped_names || n->peer_has_scoped_names || all_members_read_scoped(n));
}
