/* SPDX-License-Identifier: Apache-2.0 */
/* vote_quorum: which sets of nodes can decide for a configuration. Private to src/node.
 *
 * A voter is intact if it has the token of its seat. With another token it has lost its history: it still votes, but
 * may have forgotten what it had accepted. A quorum is one of these:
 *  (1) More than half of the voters, all intact.
 *  (2) Exactly half of them intact, and one more. The other half includes that one, and so is no quorum.
 *  (3) All voters that are not gone (electorate.h). Any two quorums share a node, unless an operator has forced out a
 *      voter that still runs. This one also has every chosen value, unless all its copies are lost. */
#ifndef QUIPU_NODE_STRICT_VOTE_QUORUM_H
#define QUIPU_NODE_STRICT_VOTE_QUORUM_H

#include "node/strict/vote_link.h"

enum standing { STANDING_NO_VOTER, STANDING_NO_HISTORY, STANDING_INTACT };

struct vote_count {
    uint32_t voters, gone;       /* of the configuration */
    uint32_t intact, no_history; /* of the nodes that were counted */
};

typedef bool peer_test(const struct node *n, const struct peer_link *l);

/* In all of these, a NULL configuration stands for the founding electorate (founding.h). */
enum standing vote_quorum_own_standing(const struct node *n, const struct configuration *c);
enum standing vote_quorum_standing(const struct node *n, const struct configuration *c, const struct peer_link *l);
/* Counts the peers that pass the test. */
struct vote_count vote_quorum_count(const struct node *n, const struct configuration *c, bool counts_self,
                                    peer_test *test);
/* Counts this node, and the connected peers that the region lock has not found silent and whose disks have room. */
struct vote_count vote_quorum_reachable(const struct node *n, const struct configuration *c);
/* Whether this node and that peer alone are a quorum of the current voters. */
bool vote_quorum_is_pair(const struct node *n, const struct peer_link *l);

bool vote_quorum_is_majority(struct vote_count count); /* rules (1) and (2) */
bool vote_quorum_is_met(struct vote_count count);
/* How many of the counted voters may fail, so that the rest are still a quorum. */
uint32_t vote_quorum_spare(struct vote_count count);

#endif
