/* SPDX-License-Identifier: Apache-2.0 */
/* format: the format version of this node's data directory, and the versions that its peers read (docs/VERSIONS.md).
 *
 *  (1) A node starts on FORMAT_BASE, whatever its directory was written with. Every peer reads that version, because
 *      the handshake refuses releases that do not.
 *  (2) The identity record announces a newer version before any data needs it, so older releases refuse the directory.
 *  (3) A node has no link to a release that cannot read its version. */
#ifndef QUIPU_NODE_FORMAT_H
#define QUIPU_NODE_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#define FORMAT_REFUSAL "releases before 0.3.0 cannot join this cluster; upgrade the older node"

enum format_version {
    FORMAT_1 = 1,
    FORMAT_2 = 2, /* scoped names (crdt/name.h) */
    FORMAT_3 = 3,
    FORMAT_BASE = FORMAT_3,
    FORMAT_LATEST = FORMAT_3,
};

struct node;
struct peer_link;

/* Rule (2). Call before the append that needs the version is emitted. */
void format_upgrade(struct node *n, enum format_version version);
/* Whether the peer reads the version and its frames. Known once its options have arrived, before its first digest. */
bool format_link_reads(const struct peer_link *l, enum format_version version);
void format_options_received(struct node *n, struct peer_link *l);

/* The features of a HELLO from a node on this version: one bit for each version above 1. */
static inline uint64_t format_features(enum format_version version)
{
    return (UINT64_C(1) << (version - FORMAT_1)) - 1;
}

#endif
