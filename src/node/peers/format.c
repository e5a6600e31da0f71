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
    format_update_gate(n);
    node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, version, "");
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (l->stage == LINK_TALKING && n->members.members[l->member].reads_format < version)
            link_close(n, l, FORMAT_REFUSAL);
    }
}

static bool all_members_read(const struct node *n, enum format_version version)
{
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (member_counts(m) && m->reads_format < version) return false;
    }
    return true;
}

bool format_available(const struct node *n, enum format_version version)
{
    const uint64_t features = format_features(version);
    if (n->format >= version || (n->peer_features & features) == features) return true;
    if (!all_members_read(n, version)) return false;
    return n->ready || membership_is_alone(&n->members); /* otherwise its seeds may yet name more members */
}

void format_update_gate(struct node *n)
{
    keyspace_allow_scoped(n->keyspace, format_available(n, FORMAT_2));
    /* A node that restarts during an outage is not ready for a while, but has its members on disk. */
    const bool remembers =
        n->identity_recovered && membership_has_members(&n->members) && all_members_read(n, FORMAT_3);
    atomic_store(&n->receipts->is_supported, remembers || format_available(n, FORMAT_3));
}

static void update_member(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    if ((m->reads_format >= FORMAT_3) != (l->reads_format >= FORMAT_3)) n->members_changed = true;
    m->reads_format = l->reads_format;
}

void format_hello_received(struct node *n, struct peer_link *l, const struct hello *hello)
{
    l->reads_format = hello->reads_scoped ? FORMAT_2 : FORMAT_1;
    /* Version 3 is announced in the options, so a member that reconnects keeps it until they arrive. */
    if (!hello->reads_scoped || n->members.members[l->member].reads_format < FORMAT_2) update_member(n, l);
    n->peer_features |= hello->features;
    format_update_gate(n);
}

void format_options_received(struct node *n, struct peer_link *l)
{
    n->readiness.is_due = true;
    if (l->options & OPTION_FORMAT_3) l->reads_format = FORMAT_3;
    update_member(n, l);
    format_update_gate(n);
    if (!format_link_reads(l, n->format)) link_close(n, l, FORMAT_REFUSAL);
}
