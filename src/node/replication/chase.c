/* SPDX-License-Identifier: Apache-2.0 */
/* chase: what is missing here, and whom to ask for it. */
#include "base/force.h"
#include "node/internal.h"
#include "node/replication/finalize.h"
#include "node/replication/fork.h"
#include "node/replication/gossip.h"

#define STALLED_ROUNDS 3u
#define AWAITED_MS 30000u
#define ASKS_COUNTED 2u /* the pauses are of 3 rounds, 6, and then always 12 */
#define ASK_ROUNDS_MAX 12u
#define MEND_AGAIN_MS 5000u
#define MEND_LATE_MS 30000u /* a slow link may have much else to carry */

void chase_withdraw(struct node *n, struct peer_link *l, uint32_t replica)
{
    const struct replica_sync *sync = &n->syncs[replica];
    if (sync->mending != l->id) sync_send_want(n, l, replica, WANT_NO_MORE, 0);
}

void chase_heard(struct node *n, uint32_t replica, uint64_t claimed)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync) return;
    if (claimed > sync->claimed) sync->claimed = claimed;
    sync->compared = false;
}

/* The talking link whose peer claims most of the replica; ties by chance. */
static struct peer_link *best_source(struct node *n, uint32_t replica, uint64_t above)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || sync->claimed <= above) return NULL;
    struct peer_link *best = NULL;
    uint64_t best_known = above;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        if (l->stage != LINK_TALKING) continue;
        struct claim claim = digest_claim(&l->digest, replica);
        if (claim.gone || claim.known <= best_known) continue;
        best = l;
        best_known = claim.known;
    }
    sync->claimed = best_known;
    return best;
}

static void request_all(struct node *n, struct peer_link *l, uint32_t replica)
{
    sync_send_want(n, l, replica, 0, 0);
    n->syncs[replica].mending = l->id;
    n->syncs[replica].mend_ms = n->now_ms + MEND_LATE_MS;
}

/* A replica that is written all the time never stands still for `mend`, and garbage collection waits for it. */
static void mend_from_owner(struct node *n, uint32_t replica)
{
    struct peer_link *owner = link_of_owner(n, replica);
    n->syncs[replica].lacks_entries = false;
    if (owner && n->syncs[replica].mending == 0) request_all(n, owner, replica);
}

/* Another owner's replica of which everybody who can be reached knows as much, and not the same: a delta leaves out
 * what its sender has superseded beyond the delta's end, and if the owner dies before the rest has come, two nodes
 * can know it up to the same seq and hold different entries. Each then takes all that the other holds; the newer
 * ones stay. */
static void mend(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    const struct known *known = replicas_known(n->replicas, replica);
    bool is_still = sync->seen_print == known->print && sync->accepted == known->known;
    sync->seen_print = known->print;
    if (!is_still) sync->compared = false;
    if (!is_still || sync->compared || known->known == 0) return;
    if (n->now_ms < sync->mend_ms || n->now_ms < n->resync.retiring_until_ms || resync_is_pending(n)) return;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        struct claim claim = digest_claim(&l->digest, replica);
        if (l->stage != LINK_TALKING || claim.gone || claim.known != known->known) continue;
        const uint64_t print = l->digest.knows_bare ? known->print : known->print ^ known->bare;
        if (nonces_differ(claim.nonce, known->nonce)) continue;
        fork_pledge(n, replica, 0, claim.firm); /* it may have been said before so much was known here */
        if (claim.print == print) continue;
        request_all(n, l, replica);
        return;
    }
    sync->compared = true;
    sync->mending = 0;
}

/* Nobody is asked again while it comes: on a slow link that takes long, and the answers would only delay each other. */
bool chase_mends(struct node *n, const struct peer_link *l, const struct incoming *item)
{
    struct replica_sync *sync = &n->syncs[item->replica];
    if (sync->mending != l->id) return false;
    bool is_last = item->head.to >= sync->accepted;
    sync->mend_ms = n->now_ms + (is_last ? MEND_AGAIN_MS : MEND_LATE_MS);
    return true;
}

/* A request raises nothing while the keyspace is walked for it, or while the answer is under way on a slow link, where
 * each repetition would bring it once more. So the next is made after twice as long, unless the peer has gone. */
static bool is_time_to_ask(struct node *n, struct replica_sync *sync, bool owner_pushes)
{
    const bool is_new = sync->stalled_rounds == 1, has_gone = sync->asks > 0 && !link_find(n, sync->asked);
    if (is_new || has_gone) sync->asks = 0;
    if (is_new) sync->ask_round = owner_pushes ? STALLED_ROUNDS : 1;
    if (has_gone) sync->ask_round = sync->stalled_rounds;
    return sync->stalled_rounds >= sync->ask_round;
}

/* It came to its end, or will not come any more. This cannot wait until the replica stands still, as mend does: as long
 * as old entries may be coming nothing is dropped (tidy.c). */
static void mend_end(struct node *n, struct replica_sync *sync)
{
    if (sync->mending == 0 || (n->now_ms < sync->mend_ms && link_find(n, sync->mending))) return;
    sync->mending = 0;
    sync->mend_ms = 0;
}

/* Peers have given what they had of a hole in the journal, and have had the time to say what they have dropped.
 * Who is away may be the only one to know of that. */
static void claim_unclaimed(struct node *n, uint32_t replica)
{
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->stage == LINK_TALKING && !n->links[i]->digest.heard_whole) return;
    }
    if (n->now_ms - n->started_ms < AWAITED_MS && membership_is_somebody_away(&n->members)) return;
    if (++n->syncs[replica].spent_rounds >= STALLED_ROUNDS) salvage_claim(n, replica);
}

/* Asks for a replica that a peer has more of, unless its owner is pushing it or an earlier request is being served. */
static void chase(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (sync) mend_end(n, sync);
    if (!sync || sync->split_due || sync->is_elsewhere) return;
    if (sync->lacks_entries) mend_from_owner(n, replica);
    struct peer_link *source = best_source(n, replica, sync->accepted);
    bool moved = sync->accepted != sync->seen_accepted;
    sync->seen_accepted = sync->accepted;
    if (moved) sync->compared = false;
    sync->stalled_rounds = source && !moved ? sync->stalled_rounds + 1 : 0;
    if (source || moved)
        sync->spent_rounds = 0;
    else if (replicas_known(n->replicas, replica)->unclaimed > sync->accepted)
        claim_unclaimed(n, replica);
    else
        mend(n, replica);
    if (!source || moved) return;
    struct peer_link *owner = link_of_owner(n, replica);
    if (!is_time_to_ask(n, sync, owner != NULL)) return;
    const uint32_t pause = sync->asks < ASKS_COUNTED ? STALLED_ROUNDS << sync->asks++ : ASK_ROUNDS_MAX;
    struct peer_link *asked = owner ? owner : source;
    sync_request_missing(n, asked, replica);
    if (asked != source) fork_ask(n, source, replica); /* the owner may have lost it, and is to hear of that */
    sync->asked = asked->id;
    sync->ask_round = sync->stalled_rounds + pause;
}

void gossip_round(struct node *n)
{
    uint32_t talking = 0, chosen = 0;
    for (uint32_t i = 0; i < n->links_count; i++) talking += n->links[i]->stage == LINK_TALKING;
    finalize_round(n);
    checkpoint_round(n);
    if (talking == 0) return;
    chosen = n->gossip_turn++ % talking; /* by chance some would hear nothing for a minute */
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->stage != LINK_TALKING || chosen-- != 0) continue;
        bool single = n->links[i]->digest.told_whole && FORCE(DIGEST_SINGLE);
        sync_send_digest(n, n->links[i], single ? n->own : REPLICA_NONE);
        checkpoint_send(n, n->links[i], REPLICA_NONE);
        break;
    }
    if (n->journal_full) return;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i != n->own) chase(n, i);
    }
}

bool gossip_has_source(struct node *n, uint32_t replica, uint64_t above)
{
    return best_source(n, replica, above) != NULL;
}

bool gossip_is_behind(struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const bool is_wanted = i != n->own && !(i < n->syncs_count && n->syncs[i].is_elsewhere);
        if (is_wanted && gossip_has_source(n, i, replicas_known(n->replicas, i)->known)) return true;
    }
    return false;
}
