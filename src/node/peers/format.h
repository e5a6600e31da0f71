/* SPDX-License-Identifier: Apache-2.0 */
/* format: moving a node to a newer format version, which older releases cannot read (docs/VERSIONS.md).
 *
 *  (1) A node stays on its version until it journals something that needs a newer one, its own or a peer's. The
 *      identity record announces the version first, so older releases refuse the data directory.
 *  (2) A node originates such data only if every member reads the version, or if a peer is on it already. What a
 *      member reads is updated on each link, and from version 3 on is kept in the members record.
 *  (3) A node has no link to a release that cannot read its version. */
#ifndef QUIPU_NODE_FORMAT_H
#define QUIPU_NODE_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#define FORMAT_REFUSAL "this cluster uses a newer format version; upgrade nodes that run 0.2.0 or older"

enum format_version {
    FORMAT_1 = 1,
    FORMAT_2 = 2, /* scoped names (crdt/name.h) */
    FORMAT_3 = 3,
    FORMAT_LATEST = FORMAT_3,
};

struct hello;
struct node;
struct peer_link;

/* Rule (1). Call before the append that needs the version is emitted. */
void format_upgrade(struct node *n, enum format_version version);
/* Rule (2). */
bool format_available(const struct node *n, enum format_version version);
/* Tells the keyspace which writes of clients rule (2) allows. */
void format_update_gate(struct node *n);
/* Whether the peer reads the version and its frames. Known once its options have arrived, before its first digest. */
bool format_link_reads(const struct peer_link *l, enum format_version version);

/* The features of a HELLO from a node on this version: one bit for each version above 1. */
static inline uint64_t format_features(enum format_version version)
{
    return (UINT64_C(1) << (version - FORMAT_1)) - 1;
}

void format_hello_received(struct node *n, struct peer_link *l, const struct hello *hello);
void format_options_received(struct node *n, struct peer_link *l);

#endif
