/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/early_release.h"

#include "node/boot_marker.h"
#include "node/commit.h"
#include "node/context.h"

static bool is_supported(const struct node *n)
{
    bool has_peer = false;
    FOR_EACH_PEER (n, l) {
        if (!(l->options & OPTION_UNSYNCED)) return false;
        has_peer = true;
    }
    return has_peer && !n->stopping;
}

bool early_release_is_possible(const struct node *n)
{
    return boot_marker_is_synced(n) && is_supported(n);
}

bool early_release_awaits_marker(struct node *n)
{
    if (boot_marker_is_synced(n) || !is_supported(n)) return false;
    boot_marker_request(n);
    return true;
}

bool early_release_publish(struct node *n)
{
    if (early_release_awaits_marker(n) || !early_release_is_possible(n)) return false;
    commit_publish_written(n);
    return true;
}

void early_release_step(struct node *n, bool is_waiting)
{
    uint64_t append = 0;
    FOR_EACH_PEER (n, l) {
        if (barrier_grant_append(n, l) > append) append = barrier_grant_append(n, l);
    }
    if (append > 0 && !early_release_publish(n)) staging_expedite(n, append);
    const bool has_marker_to_write = staging_is_requested(n, RECORD_MEMBERS) && !boot_marker_is_synced(n);
    const bool has_blocks_to_merge = is_waiting && staging_blocks(n)->count > 0;
    commit_hurry(n, append > n->commits.appended || has_marker_to_write || has_blocks_to_merge);
}
