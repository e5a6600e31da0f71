/* SPDX-License-Identifier: Apache-2.0 */
/* override: whether forgetting a node would let a minority vote. Private to src/node.
 *
 *  (1) Forgetting a voter overrides the vote only if this node reaches no quorum of that voter's configuration.
 *  (2) So does forgetting another node that the region waits for (founding.h), since it may have become a voter. That
 *      is any node while this one waits to know its cluster, and any of the region while this one reaches no majority.
 *  (3) An override needs the operator's consent if the region is known to have used `strict`.
 *  (4) A node may have missed the first use if the voters that could be running without it are a majority. It then
 *      forgets such a member, but keeps it as a voter. Where no voters would guard the region, it needs consent.
 *  (5) An operator who restores a backup has given up the later writes of its voters. Forgetting a member that has not
 *      been heard since needs no consent, on the restored node or a peer of it, unless an intact voter answers. */
#ifndef QUIPU_NODE_STRICT_OVERRIDE_H
#define QUIPU_NODE_STRICT_OVERRIDE_H

#include "node/part.h"

enum override_risk {
    OVERRIDE_NONE,      /* the forget overrides no vote */
    OVERRIDE_HARMLESS,  /* it does, but no write is at stake */
    OVERRIDE_UNCERTAIN, /* rule (4): the voter is forced out only with consent */
    OVERRIDE_DANGEROUS, /* without consent, the forget is refused */
};

/* name_hash is that of a member, or of a configured peer that has not answered. */
enum override_risk override_assess(const struct node *n, uint64_t name_hash);

#endif
