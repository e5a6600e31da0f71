/* SPDX-License-Identifier: Apache-2.0 */
/* format: the format versions of a data directory (docs/VERSIONS.md), and when a node moves to a later one.
 *
 *  (1) A node reads all versions and writes FORMAT_BASE, or a later one once it needs that. An identity record that
 *      says so comes first, and therefore older releases refuse the directory before they meet a record that they
 *      cannot read.
 *  (2) Release 0.9.0 may be a peer, and cannot read version 8. So a node writes that version (keyspace/format_gate.h)
 *      only after it has seen that every member of every region reads it, or after a peer has used it.
 *  (3) From that first use, the node refuses peers of 0.9.0. It tells the others in its options, which precede the
 *      data on each link. */
#ifndef QUIPU_NODE_PEERS_FORMAT_H
#define QUIPU_NODE_PEERS_FORMAT_H

#include "node/part.h"

#define FORMAT_REFUSAL "releases before 0.9.0 cannot join this cluster; upgrade the older node"
#define FORMAT_8_REFUSAL "releases up to 0.9.0 cannot read the data of this cluster; upgrade the older node"

enum format_version {
    FORMAT_1 = 1,
    FORMAT_2 = 2, /* scoped names (crdt/name.h) */
    FORMAT_3 = 3, /* receipts and discards */
    FORMAT_4 = 4, /* generations (crdt/generation.h) */
    FORMAT_5 = 5, /* RECORD_ACCEPTOR (strict/acceptor.h) */
    FORMAT_6 = 6, /* RECORD_VOTERS (strict/voters_record.h) */
    FORMAT_7 = 7, /* step logs and packed records of budgets (ids/step_sync.h) */
    FORMAT_8 = 8, /* release 1.0.0 (keyspace/format_gate.h) */
    FORMAT_BASE = FORMAT_4,
    FORMAT_LATEST = FORMAT_8,
};

/* The rest is private to src/node. */

/* Opens or closes the gate of rule (2). */
void format_step(struct node *n, bool timed);

/* The version for the next identity record. It never decreases. */
enum format_version format_in_use(const struct node *n);
/* Call with the version of each identity record that recovery finds. */
void format_recover(struct node *n, enum format_version version);
/* Call once an append has taken the clients' writes, and before its identity record is written. It requests one if the
 * version has changed. True: the node has just moved to version 8, and the caller sends its options to all peers. */
MUST_USE bool format_choose(struct node *n);

/* The bits for this node's options. */
uint64_t format_options(const struct node *n);
/* Call when a peer's options arrive. Returns whether its release may be a peer. */
MUST_USE bool format_take_options(struct node *n, struct peer_link *l, uint64_t options);
/* The message for a peer whose release is too old. */
const char *format_refusal(const struct node *n);

#endif
