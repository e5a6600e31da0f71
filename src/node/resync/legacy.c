/* SPDX-License-Identifier: Apache-2.0 */
#include "node/resync/legacy.h"

#include "node/internal.h"
#include "node/replication/fork.h"

#include <stdlib.h>

#define SILENCE_MS 60000u /* the peer scans its whole keyspace before it sends the first block */

bool legacy_is_peer(const struct peer_link *l)
{
    return l->stage == LINK_TALKING && l->options & OPTION_TIDY && !format_link_reads(l, FORMAT_3);
}

static uint64_t peer_complete(const struct node *n, struct peer_link *l, uint32_t replica)
{
    const struct claim claim = digest_claim(&l->digest, replica);
    if (link_replica(n, l) == replica) return claim.known;
    return claim.is_part || claim.floor > claim.known ? 0 : claim.floor;
}

struct checkpoint legacy_checkpoint(const struct node *n, struct peer_link *l, uint32_t replica)
{
    const struct claim claim = digest_claim(&l->digest, replica);
    return (struct checkpoint){ claim.known, claim.nonce, claim.print, peer_complete(n, l, replica), claim.floor };
}

bool legacy_would_resurrect(const struct node *n, const struct peer_link *l, uint32_t replica, uint64_t from)
{
    const struct known *known = replicas_known(n->replicas, replica);
    const struct claim claim = digest_claim(&l->digest, replica);
    if (!legacy_is_peer(l) || replica == n->own || claim.is_part) return false;
    return known->complete < claim.floor && from < claim.floor && claim.known >= claim.floor && !claim.is_listed;
}

/* --- Listings --- */

void legacy_listing_request(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct legacy_listing *listing = &n->resync.run.listing;
    *listing = (struct legacy_listing){ .replica = replica,
                                        .complete = peer_complete(n, l, replica),
                                        .progress_ms = n->now_ms };
    if (listing->complete > 0) sync_send_want(n, l, replica, 0, 0);
}

bool legacy_listing_has_failed(const struct node *n)
{
    const struct legacy_listing *listing = &n->resync.run.listing;
    if (listing->replica == REPLICA_NONE || listing->has_ended) return false;
    return listing->complete == 0 || n->now_ms - listing->progress_ms > SILENCE_MS;
}

static int hash_compare(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

bool legacy_listing_lacks(const struct node *n, struct bytes name, const struct share *share)
{
    const struct legacy_listing *listing = &n->resync.run.listing;
    if (share->replica != listing->replica || share->entry.seq > listing->complete) return false;
    const uint64_t hash = keyspace_hash(n->keyspace, name);
    const size_t count = listing->hashes.len / sizeof hash;
    return count == 0 || !bsearch(&hash, listing->hashes.ptr, count, sizeof hash, hash_compare);
}

bool legacy_is_listing(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct reconcile_run *run = &n->resync.run;
    return run->link == l->id && run->listing.replica == replica && !run->listing.has_ended;
}

void legacy_block_received(struct node *n, struct peer_link *l, const struct incoming *item, struct bytes block)
{
    struct legacy_listing *listing = &n->resync.run.listing;
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    if (!legacy_is_listing(n, l, item->replica) || item->head.from > listing->received_to) return;
    if (item->head.from < n->syncs[item->replica].accepted && !fork_block_fits(n, l, item)) return;
    enum err err = block_open(&reader, block);
    while (err == ERR_OK && (err = block_next(&reader, n->replicas, &name, &entry)) == ERR_OK) {
        const uint64_t hash = keyspace_hash(n->keyspace, name);
        if (!entry_is_bare(&entry) || reader.older_count > 0)
            buffer_bytes(&listing->hashes, bytes_of(&hash, sizeof hash));
        extras_free(entry.extras);
    }
    node_fail(n, err == ERR_STALE ? buffer_end(&listing->hashes) : err);
    if (item->head.to > listing->received_to) listing->received_to = item->head.to;
    listing->progress_ms = n->now_ms;
}

void legacy_claim_received(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct legacy_listing *listing = &n->resync.run.listing;
    if (!legacy_is_listing(n, l, replica) || n->failed ||
        listing->received_to < digest_claim(&l->digest, replica).known)
        return;
    const size_t count = listing->hashes.len / sizeof(uint64_t);
    if (count > 0) qsort(listing->hashes.ptr, count, sizeof(uint64_t), hash_compare);
    listing->has_ended = listing->received_to >= listing->complete;
}

/* --- Upgraded data directories --- */

bool legacy_is_agreed(const struct node *n, uint32_t replica)
{
    const struct known *known = replicas_known(n->replicas, replica);
    if (known->is_tracked || known->complete == known->known || known_is_partial(known)) return false;
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct claim claim = digest_claim(&n->links[i]->digest, replica);
        if (n->links[i]->stage != LINK_TALKING) continue;
        if (claim.is_part || claim.known != known->known || claim.print != known->print) return false;
    }
    return n->ready && !membership_is_somebody_away(&n->members);
}
