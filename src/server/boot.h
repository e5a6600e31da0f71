/* SPDX-License-Identifier: Apache-2.0 */
/* boot: opens the journal and recovers the node, before the node and worker threads start. */
#ifndef QUIPU_SERVER_BOOT_H
#define QUIPU_SERVER_BOOT_H

#include "config/settings.h"
#include "node/node.h"
#include "server/disk/files.h"

#define BOOT_ERROR_BYTES 4096

struct boot {
    struct files *files; /* NULL without a data directory */
    struct storage storage;
    struct journal *journal;
    struct node *node;
    uint64_t incarnation_id;
    bool was_restored; /* the directory comes from `quipu restore` */
};

/* On error, ret_error holds one line, and the disk is unchanged except that an empty directory may have been created.
 * stats must outlive the node. */
MUST_USE enum err boot_open(const struct settings *settings, struct stats *stats, struct boot *ret_boot,
                            char ret_error[BOOT_ERROR_BYTES]);
/* Zero-initialised is fine. */
void boot_release(struct boot *b);

#endif
