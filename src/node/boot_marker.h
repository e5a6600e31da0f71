/* SPDX-License-Identifier: Apache-2.0 */
/* boot_marker: the journal's record that peers may hold entries of this node that it has not synced. It names the boot
 * (node_set_boot_id), because written data outlives the process for as long as that lasts. Private to src/node.
 *
 *  (1) It is on disk, after the record of the node's current replica ID, before any entry is sent unsynced.
 *  (2) A start that finds the marker of another boot may have lost such entries, and takes a new ID (rotation.h).
 *  (3) A start or a stop removes it, with a record that follows all those entries.
 *
 * It is an item of the members record. */
#ifndef QUIPU_NODE_BOOT_MARKER_H
#define QUIPU_NODE_BOOT_MARKER_H

#include "cluster/message.h"
#include "node/part.h"

/* Of the running process; 0 if it is unknown. */
uint64_t boot_marker_boot_id(const struct node *n);
/* Has it written and synced, unless that is under way or done. */
void boot_marker_request(struct node *n);
bool boot_marker_is_synced(const struct node *n);
void boot_marker_remove(struct node *n);

void boot_marker_write(const struct node *n, struct buffer *members);
/* Recovery: call boot_marker_discard before each members record. False if the item is not a marker. */
bool boot_marker_recover(struct node *n, const struct member_item *item);
void boot_marker_discard(struct node *n);
/* Whether the previous process used the lock, and did not stop cleanly. */
bool boot_marker_was_found(const struct node *n);
/* Rule (2). */
bool boot_marker_is_stale(const struct node *n);

#endif
