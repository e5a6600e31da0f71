/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/previous_release.h"

#include "node/internal.h"

static void make_one_way(struct peer_link *l, const struct member *m)
{
    l->is_one_way = true;
    l->cursor = UINT64_MAX;               /* nothing is pending for the peer, and it never has everything */
    l->options &= ~(uint64_t)OPTION_TIDY; /* it is sent none of the frames of garbage collection */
    l->digest.is_capped = true;
    l->digest.peer_replica = m->replica;
}

void previous_release_check(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    const bool is_outdated = !(l->options & OPTION_FORMAT_4);
    if (is_outdated) make_one_way(l, m);
    if (is_outdated == m->is_outdated) return;
    m->is_outdated = is_outdated;
    n->view_version++;
    if (is_outdated) node_notice(n, NOTICE_PEER_OUTDATED, m->name, 0, "");
}
