/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/replica_sync.h"

#include "base/alloc.h"
#include "base/force.h"
#include "node/internal.h"

#define WANT_AGAIN_MS 250u

void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync)
{
    const struct known *known = replicas_known(n->replicas, replica);
    *sync = (struct replica_sync){ .accepted = known->known };
    recent_init(&sync->recent, replica == n->own ? RECENT_OWN_BASE : RECENT_PEER_MAX, known->known);
}

struct replica_sync *sync_of(struct node *n, uint32_t replica)
{
    uint32_t count = replicas_count(n->replicas);
    REQUIRE(replica < count);
    if (replica >= n->syncs_count) {
        struct replica_sync *syncs = mem_resize(n->syncs, count * sizeof *syncs);
        if (!syncs) {
            n->failed = true;
            return NULL;
        }
        for (uint32_t i = n->syncs_count; i < count; i++) sync_init(n, i, &syncs[i]);
        n->syncs = syncs;
        n->syncs_count = count;
    }
    return &n->syncs[replica];
}

void sync_send_digest(struct node *n, struct peer_link *l, uint32_t only)
{
    struct buffer body = { 0 };
    uint32_t count;
    l->tell_due = false;
    if (!l->is_greeted) return;
    bool whole = !l->digest.told_whole;
    enum err err = digest_tell(&l->digest, n->replicas, only, &body, &count);
    if (err == ERR_OK && (whole || count > 0))
        node_send_body(n, l, FRAME_DIGEST, &body);
    else
        buffer_release(&body);
    node_fail(n, err);
    l->told_ms = n->now_ms;
}

void sync_send_want(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from, uint64_t nonce)
{
    struct buffer body = { 0 };
    want_put(&body, &(struct want){ *replicas_id(n->replicas, replica), from, nonce });
    node_send_body(n, l, FRAME_WANT, &body);
}

void sync_request_missing(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync) return;
    const struct peer_link *asked = link_find(n, sync->want_link);
    const bool is_lost = !asked || asked->stage != LINK_TALKING;
    bool again = is_lost || n->now_ms - sync->want_ms >= WANT_AGAIN_MS || FORCE(WANT_AGAIN);
    if (sync->want_accepted == sync->accepted && sync->want_ms > 0 && !again) return;
    sync_send_want(n, l, replica, sync->accepted, trail_nonce_at(replicas_trail(n->replicas, replica), sync->accepted));
    sync->want_ms = n->now_ms;
    sync->want_link = l->id;
    sync->want_accepted = sync->accepted;
}
