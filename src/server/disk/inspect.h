/* SPDX-License-Identifier: Apache-2.0 */
/* inspect: reads a data directory as a starting node would, without changing it. */
#ifndef QUIPU_SERVER_DISK_INSPECT_H
#define QUIPU_SERVER_DISK_INSPECT_H

#include "config/settings.h"
#include "node/journal.h"
#include "server/disk/files.h"

#define INSPECT_TEXT_BYTES 256

struct node;
struct stats;

struct contents {
    uint64_t counters;
    char cluster_label[CLUSTER_BYTES_MAX]; /* node/cluster_label.h; empty if it is not recorded */
    char cluster[CLUSTER_BYTES_MAX];       /* its name */
    char slots[sizeof "16383-16383"];      /* its range; empty unless it is one of several shards */
    struct id128 replica;                  /* the replica ID that the node would continue with */
    uint64_t own_seq;                      /* its last seq */
    struct journal_report journal;
};

/* Errors as for journal_open, with their location in ret_contents->journal. ERR_NOT_FOUND: there is no journal. Needs
 * as much memory as the node would. */
MUST_USE enum err inspect(struct files *files, struct contents *ret_contents);
/* The same, and passes on the recovered node, for node_free. Nothing steps it, so it contacts no peer. */
MUST_USE enum err inspect_node(struct files *files, struct stats *stats, struct contents *ret_contents,
                               struct node **ret_node);
/* Sets only cluster_label, cluster and slots, and reads no further than the record that has them. */
MUST_USE enum err inspect_identity(struct files *files, struct contents *ret_contents);

/* One-line descriptions of a corrupt range, and of why a journal was refused. */
void inspect_corruption_text(const struct journal_corrupt_range *range, char ret_text[INSPECT_TEXT_BYTES]);
void inspect_refusal_text(const struct files *files, const struct journal_report *report, enum err err,
                          char ret_text[INSPECT_TEXT_BYTES]);

#endif
