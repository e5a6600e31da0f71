/* SPDX-License-Identifier: Apache-2.0 */
/* routing: the node that clients should use for a key (its slot's owner), or for all keys (the primary). Both are
 * functions of a view, so connected nodes agree without an election. Any node can still take any write.
 *
 *  (1) The candidates are the members that have caught up; failing that, those that are ready; failing that, this node
 *      if it answers reads. A node that has never reached a configured peer is none.
 *  (2) The primary is the candidate with the lowest rank, then name.
 *  (3) Each member has an equal range of slots, in name order. If it is no candidate, the members after it share that
 *      range, and no other slot moves.
 *  (4) A slot's order of preference depends only on the member list, so candidates that disagree about a failure do not
 *      redirect in a circle.
 *  (5) A node that is reconnecting or being cut off hears only some members, so its primary may be the wrong one.
 *      Sentinel clients are given the primary only if a majority reports the same one, or if neither the members that
 *      this node reaches nor those that may be running elsewhere are a majority. */
#ifndef QUIPU_NODE_ROUTING_H
#define QUIPU_NODE_ROUTING_H

#include "node/view.h"

#define ROUTING_SLOTS 16384u

/* Sets self, primary, is_candidate and the ring, which must have room for all members. */
void routing_prepare(struct view *v);
/* Whether member a precedes member b as the primary (2). */
bool routing_outranks(const struct member_status *a, const char *a_name, const struct member_status *b,
                      const char *b_name);
/* Whether a majority of the members is down for this node, and may be running behind a partition. */
bool routing_is_isolated(const struct view *v);
/* The primary, or NULL if there is none or it may be the wrong one (5). */
const struct view_member *routing_confirmed_primary(const struct view *v);
/* As in Redis Cluster, including {hash tags}. */
uint32_t routing_key_slot(struct bytes key);
/* The view must have a primary. */
const struct view_member *routing_slot_owner(const struct view *v, uint32_t slot);

#endif
