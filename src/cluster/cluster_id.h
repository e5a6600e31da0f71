/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_id: the random ID of a cluster, and the decision whether two nodes that meet belong together. A merge adds up
 * the counters of two clusters, and cannot be undone. test/model/cluster_ids.py is the model.
 *
 *  (1) Two nodes are in one cluster if they share an ID, current or former. The older ID then becomes the current one
 *      of both. The former ones let a member back in that has missed the change.
 *  (2) A node with configured peers has only a proposal until it knows its cluster. It takes the identity of a node
 *      that it lists, or whose member it is. It then drops the proposal, which could otherwise connect two clusters.
 *  (3) An ID is given up at most once, and only by its owner: the node that created it while it was alone. So no
 *      sequence of such steps connects two clusters without an owner. New nodes that meet each other move only toward
 *      older IDs, which leaves them one owner until they find an existing cluster.
 *  (4) Other identities unite only after `quipu join`, or if they are parts of one cluster: groups behind one load
 *      balancer, restores of one backup that list each other, or upgraded members of a cluster of release 0.9.0. */
#ifndef QUIPU_CLUSTER_CLUSTER_ID_H
#define QUIPU_CLUSTER_CLUSTER_ID_H

#include "base/bytes.h"
#include "base/err.h"

#define CLUSTER_FORMER_IDS_MAX 15u /* a further one displaces the first */
#define CLUSTER_ALIASES_MAX 8u
#define CLUSTER_PROPOSAL UINT64_MAX

struct cluster_identity {
    uint64_t id;         /* not 0 */
    uint64_t created_ms; /* since 1970, or CLUSTER_PROPOSAL */
    uint64_t backup;     /* a hash that names the backup from which the cluster was restored; 0: none */
    bool is_upgraded;    /* it has had a member of release 0.9.0 */
    uint32_t former_count;
    uint64_t former[CLUSTER_FORMER_IDS_MAX];
};

static inline bool cluster_identity_is_proposal(const struct cluster_identity *c)
{
    return c->created_ms == CLUSTER_PROPOSAL;
}
bool cluster_identity_has(const struct cluster_identity *c, uint64_t id);
/* Rules (1) and (2). Returns whether `own` has changed. Repeated calls in any order come to an end. */
bool cluster_identity_unite(struct cluster_identity *own, const struct cluster_identity *other);

/* A whole number of u64. A malformed identity fails the reader. */
void cluster_identity_write(struct buffer *out, const struct cluster_identity *c);
struct cluster_identity cluster_identity_read(struct reader *r);

enum claim_flag {
    /* About the sender. */
    CLAIM_YIELDS = 1u << 0,   /* it owns its ID, and may still give it up because of --peers or a member list */
    CLAIM_SEEKS = 1u << 1,    /* ... or because of discovery */
    CLAIM_NEWCOMER = 1u << 2, /* it has no configured peers, and is in the first minute of its data directory */
    CLAIM_EMPTY = 1u << 3,    /* it has no keys */
    CLAIM_DETACHED = 1u << 4, /* it runs a backup at a new address, and has not had a peer since */
    CLAIM_ALONE = 1u << 5,    /* it has never had a member */
    /* About what the receiver is to the sender. */
    CLAIM_LISTS = 1u << 6,         /* a configured peer */
    CLAIM_HAS_MEMBER = 1u << 7,    /* an active member */
    CLAIM_KNOWS_NAME = 1u << 8,    /* a present or former member */
    CLAIM_KNOWS_REPLICA = 1u << 9, /* the writer of an active member's replica ID */
    CLAIM_JOINS = 1u << 10,        /* the address of a `quipu join` */
    CLAIM_DISCOVERED = 1u << 11,   /* an address from discovery */
};

/* The body of FRAME_CLUSTER: all that one side contributes to the decision. */
struct cluster_claim {
    struct cluster_identity identity;
    struct bytes node;
    struct id128 replica;
    uint32_t flags;
    /* Hashes of configured addresses that are no member's name. The side that accepts names all of its own. The side
     * that dials names the dialled one, if that also leads to its own cluster. */
    uint32_t aliases_count;
    uint64_t aliases[CLUSTER_ALIASES_MAX];
};
void cluster_claim_write(struct buffer *out, const struct cluster_claim *claim);
/* ERR_CORRUPT. The name is a view into the body. */
MUST_USE enum err cluster_claim_read(struct bytes body, struct cluster_claim *ret_claim);

enum meeting {
    MEETING_SAME,        /* rule (1) */
    MEETING_YIELD,       /* this side unites its identity with the peer's, and is no owner any more */
    MEETING_PEER_YIELDS, /* the other side does */
    MEETING_UNDECIDED,   /* neither does, but one has only a proposal */
    MEETING_FOREIGN,
};
/* Both sides come to compatible results: if one waits for the other to yield, that one does. */
enum meeting cluster_meet(const struct cluster_claim *own, const struct cluster_claim *peer);

#endif
