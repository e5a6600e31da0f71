/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/format.h"

#include "node/internal.h"

bool format_link_reads(const struct peer_link *l, enum format_version version)
{
    return l->reads_format >= version;
}

void format_upgrade(struct node *n, enum format_version version)
{
    if (n->format >= version) return;
    n->format = version;
    n->identity_changed = true;
    node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, version, "");
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (l->stage == LINK_TALKING && !format_link_reads(l, version))
            link_close(n, l, "it cannot read this node's format version; upgrade it");
    }
}

void format_options_received(struct node *n, struct peer_link *l)
{
    n->readiness.is_due = true;
    n->members.members[l->member].coordination.is_legacy = !(l->options & OPTION_LOCK);
    if (l->options & OPTION_FORMAT_3) l->reads_format = FORMAT_3;
}
