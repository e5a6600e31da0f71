/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/resync.h"

#include "node/context.h"

#define FUTILE_RESET_MS 32000u  /* a difference after such a quiet time is a new one */
#define TRANSFER_PAUSE_MS 3000u /* a transfer without a block for this long no longer counts as running */
#define RETIRING_MS 3000u       /* for all members to journal a list of retired entries and report it */

struct resync {
    bool is_requested; /* some link may differ; saves a search in each step */
    bool is_removing;
    uint64_t transfer_until_ms, retiring_until_ms;
};

const struct node_part resync_part = { .size = sizeof(struct resync) };

void resync_request(struct node *n, struct peer_link *l)
{
    struct resync_link *link = &l->resync;
    if (!link->differs) {
        link->requested_ms = n->now_ms;
        if (n->now_ms > link->not_before_ms + FUTILE_RESET_MS) link->futile = 0;
    }
    link->differs = n->resync->is_requested = true;
}

struct peer_link *resync_next_link(struct node *n)
{
    struct peer_link *next = NULL;
    if (!n->resync->is_requested) return NULL;
    FOR_EACH_PEER (n, l) {
        if (l->resync.differs && (!next || l->resync.not_before_ms < next->resync.not_before_ms)) next = l;
    }
    n->resync->is_requested = next != NULL;
    return next;
}

void resync_note_transfer(struct node *n)
{
    n->resync->transfer_until_ms = n->now_ms + TRANSFER_PAUSE_MS;
}

void resync_set_removing(struct node *n, bool is_removing)
{
    n->resync->is_removing = is_removing;
    FOR_EACH_LINK (n, l) l->resync.is_peer_current &= !is_removing;
}

void resync_note_retirement(struct node *n)
{
    n->resync->retiring_until_ms = n->now_ms + RETIRING_MS;
}

bool resync_is_retiring(const struct node *n)
{
    return n->now_ms < n->resync->retiring_until_ms;
}

void resync_send(struct node *n, struct peer_link *l, enum resync_message type, struct bytes list)
{
    struct buffer body = { 0 };
    buffer_u8(&body, (uint8_t)type);
    buffer_bytes(&body, list);
    node_send_body(n, l, FRAME_RESYNC, &body);
}

bool resync_is_due(const struct node *n, bool in_region)
{
    for (uint32_t i = 0; n->resync->is_requested && i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (l->stage != LINK_ESTABLISHED || !l->resync.differs || l->resync.futile > 0) continue;
        if (!in_region || region_includes(&n->members.members[l->member])) return true;
    }
    return false;
}

bool resync_is_pending(const struct node *n)
{
    if (resync_is_due(n, false)) return true;
    for (uint32_t i = 1; n->now_ms < n->resync->transfer_until_ms && i < n->syncs_count; i++) {
        if (version_is_partial(replicas_version(n->replicas, i))) return true;
    }
    return false;
}

bool resync_peer_is_stale(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct digest_entry peer = digest_lookup(&l->digest, replica);
    return peer.is_partial && peer.checkpoint.complete < version_collected(replicas_version(n->replicas, replica));
}

static bool has_reached_horizons(const struct node *n, const struct peer_link *l)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct digest_entry peer = digest_lookup(&l->digest, i);
        /* A divergent history never reaches the horizon. */
        if (peer.has_reassigned || peer.is_divergence_logged) continue;
        if (peer.checkpoint.complete < version_collected(replicas_version(n->replicas, i))) return false;
    }
    return true;
}

bool resync_peer_is_current(const struct node *n, const struct peer_link *l)
{
    return !(l->options & OPTION_GC) || l->resync.is_peer_current || has_reached_horizons(n, l);
}

void resync_forget_peer(struct peer_link *l)
{
    l->resync.is_peer_current = false;
}

/* A peer stays current while GC raises the horizons, since GC drops only tombstones that the peer has. */
bool resync_awaits_peer(struct node *n)
{
    bool awaits = false;
    FOR_EACH_LINK (n, l) {
        if (!link_is_present(n, l) || l->resync.is_peer_current) continue;
        l->resync.is_peer_current = !n->resync->is_removing && has_reached_horizons(n, l);
        awaits |= !l->resync.is_peer_current;
    }
    return awaits;
}
