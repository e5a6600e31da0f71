/* SPDX-License-Identifier: Apache-2.0 */
/* quorum: which members a majority is counted among. Without --forget-after-ms, all of them. With it, a rolling
 * replacement must not cost the majority, although the old machines stay members for a while (test/model/removal.py):
 *
 *  (1) An unreachable member is replaced by one that joined after it was last heard, provided that this node has heard
 *      from a majority since that join. So nodes that join the minority side of a partition replace no member.
 *  (2) A member replaces at most one other. So the number of voters never falls below what it was before the join.
 *  (3) A replaced member is no voter until it is reachable again.
 *  (4) Replacements are not journaled. A node that is new or has restarted learns them from its peers' status.
 *  (5) Exactly half of the voters suffice if one of the others has said goodbye. */
#ifndef QUIPU_CLUSTER_QUORUM_H
#define QUIPU_CLUSTER_QUORUM_H

#include "cluster/membership.h"

static inline bool member_is_voter(const struct member *peer)
{
    return member_is_active(peer) && peer->successor == 0;
}

/* Whether this node and that many other voters are a majority. */
bool quorum_is_majority(const struct membership *m, uint32_t other_voters);
/* Rule (1). Returns whether a member was replaced. */
bool quorum_find_successors(struct membership *m);
/* Rule (4). quorum_adopt keeps the items before a malformed one, and returns ERR_CORRUPT. */
void quorum_write(const struct membership *m, struct buffer *out);
MUST_USE enum err quorum_adopt(struct membership *m, struct bytes replacements, bool *ret_has_changed);

#endif
