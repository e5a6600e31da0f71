/* SPDX-License-Identifier: Apache-2.0 */
/* redis_status: what kind of server a source is. INFO reports all of it, but the usual ACL rules for a migration forbid
 * INFO. HELLO needs no permission, and reports the mode and the role. */
#ifndef QUIPU_CLI_TRANSFER_REDIS_STATUS_H
#define QUIPU_CLI_TRANSFER_REDIS_STATUS_H

#include "cli/transfer/pipeline.h"

enum redis_role {
    ROLE_UNKNOWN, /* the mode is then unknown too */
    ROLE_PRIMARY,
    ROLE_REPLICA_LINK_UP,
    ROLE_REPLICA_LINK_DOWN,
    ROLE_REPLICA_LINK_UNKNOWN,
};

struct redis_status {
    enum redis_role role;
    bool is_cluster, is_quipu;
    bool is_sharded, has_duplicates; /* of Quipu; the duplicates await their correction */
    bool may_evict;                  /* also if that is not known */
    const char *info;                /* valid until the next reply is read; NULL if the server refused INFO */
};

/* No reply may be outstanding. */
MUST_USE bool redis_status_read(struct redis_status *status, struct pipeline *p);

#endif
