/* SPDX-License-Identifier: Apache-2.0 */
/* previous_release: links to peers that run 0.3.0, which cannot read format version 4. Private to src/node.
 *
 * Data flows one way on such a link: this node takes the peer's entries and receipts, and sends none.
 *
 *  (1) The peer gets no entries, receipts or discards, and nothing that follows entries: no CUT, SPREAD, FLOORS,
 *      checkpoint or barrier reply. WAIT does not count it.
 *  (2) Digests claim no more than the peer has, except of its own replica (cluster/digest.h). So the peer does not wait
 *      for entries, and can still confirm its writes and leave.
 *  (3) Garbage collection and retirement pause on both sides: here the peer does not count as present, and its digests
 *      from this node finalize nothing. Duplicate correction pauses because neither side elects the other.
 *
 * The peer catches up when it connects again after its upgrade. */
#ifndef QUIPU_NODE_PREVIOUS_RELEASE_H
#define QUIPU_NODE_PREVIOUS_RELEASE_H

struct node;
struct peer_link;

/* Call when the peer's options have arrived, before the link's first digest is sent. */
void previous_release_check(struct node *n, struct peer_link *l);

#endif
