/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/chase.h"

#include "base/force.h"
#include "node/context.h"
#include "node/replication/finalize.h"
#include "node/replication/fork.h"
#include "node/replication/salvage.h"

#define GOSSIP_MS 1000u
#define STALLED_ROUNDS 3u
#define AWAITED_MS 30000u
#define ASKS_COUNTED 2u /* the pauses are of 3 rounds, 6, and then always 12 */
#define ASK_ROUNDS_MAX 12u
#define MEND_AGAIN_MS 5000u
#define MEND_LATE_MS 30000u /* a slow link may have much else to carry */

struct chase {
    uint32_t turn; /* which link gets the next full digest */
};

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
    sync->chase.compared = false;
}

static void request_all(struct node *n, struct peer_link *l, uint32_t replica)
{
    sync_send_want(n, l, replica, 0, 0);
    n->syncs[replica].mending = l->id;
    n->syncs[replica].chase.mend_ms = n->now_ms + MEND_LATE_MS;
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
    const struct replica_version *known = replicas_version(n->replicas, replica);
    bool is_still = sync->chase.seen_print == known->fingerprint && sync->accepted == known->known;
    sync->chase.seen_print = known->fingerprint;
    if (!is_still) sync->chase.compared = false;
    if (!is_still || sync->chase.compared || known->known == 0) return;
    if (n->now_ms < sync->chase.mend_ms || resync_is_retiring(n) || resync_is_pending(n)) return;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        struct claim claim = digest_claim(&l->digest, replica);
        if (l->stage != LINK_TALKING || claim.gone || claim.known != known->known) continue;
        const uint64_t print =
            l->digest.knows_bare ? known->fingerprint : known->fingerprint ^ known->tombstone_fingerprint;
        if (incarnations_differ(claim.nonce, known->incarnation_id)) continue;
        history_vote(n, replica, 0, claim.finalized); /* it may have been said before so much was known here */
        if (claim.print == print) continue;
        request_all(n, l, replica);
        return;
    }
    sync->chase.compared = true;
    sync->mending = 0;
}

/* Nobody is asked again while it comes: on a slow link that takes long, and the answers would only delay each other. */
bool chase_mends(struct node *n, const struct peer_link *l, const struct incoming *item)
{
    struct replica_sync *sync = &n->syncs[item->replica];
    if (sync->mending != l->id) return false;
    bool is_last = item->head.to >= sync->accepted;
    sync->chase.mend_ms = n->now_ms + (is_last ? MEND_AGAIN_MS : MEND_LATE_MS);
    return true;
}

/* A request raises nothing while the keyspace is walked for it, or while the answer is under way on a slow link, where
 * each repetition would bring it once more. So the next is made after twice as long, unless the peer has gone. */
static bool is_time_to_ask(struct node *n, struct replica_sync *sync, bool owner_pushes)
{
    const bool is_new = sync->chase.stalled_rounds == 1,
               has_gone = sync->chase.asks > 0 && !link_find(n, sync->chase.asked);
    if (is_new || has_gone) sync->chase.asks = 0;
    if (is_new) sync->chase.ask_round = owner_pushes ? STALLED_ROUNDS : 1;
    if (has_gone) sync->chase.ask_round = sync->chase.stalled_rounds;
    return sync->chase.stalled_rounds >= sync->chase.ask_round;
}

/* It came to its end, or will not come any more. This cannot wait until the replica stands still, as mend does: as long
 * as old entries may be coming nothing is dropped (watermarks.c). */
static void mend_end(struct node *n, struct replica_sync *sync)
{
    if (sync->mending == 0 || (n->now_ms < sync->chase.mend_ms && link_find(n, sync->mending))) return;
    sync->mending = 0;
    sync->chase.mend_ms = 0;
}

/* Peers have given what they had of a hole in the journal, and have had the time to say what they have dropped.
 * Who is away may be the only one to know of that. */
static void claim_unclaimed(struct node *n, uint32_t replica)
{
    FOR_EACH_PEER (n, l) {
        if (!l->digest.heard_whole) return;
    }
    if (n->now_ms - n->started_ms < AWAITED_MS && membership_is_somebody_away(&n->members)) return;
    if (++n->syncs[replica].chase.spent_rounds >= STALLED_ROUNDS) salvage_claim(n, replica);
}

/* Asks for a replica that a peer has more of, unless its owner is pushing it or an earlier request is being served. */
static void chase(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (sync) mend_end(n, sync);
    if (!sync || sync->split_due || sync->is_elsewhere) return;
    if (sync->lacks_entries) mend_from_owner(n, replica);
    struct peer_link *source = sync_best_source(n, replica, sync->accepted);
    bool moved = sync->accepted != sync->chase.seen_accepted;
    sync->chase.seen_accepted = sync->accepted;
    if (moved) sync->chase.compared = false;
    sync->chase.stalled_rounds = source && !moved ? sync->chase.stalled_rounds + 1 : 0;
    if (source || moved)
        sync->chase.spent_rounds = 0;
    else if (replicas_version(n->replicas, replica)->unclaimed > sync->accepted)
        claim_unclaimed(n, replica);
    else
        mend(n, replica);
    if (!source || moved) return;
    struct peer_link *owner = link_of_owner(n, replica);
    if (!is_time_to_ask(n, sync, owner != NULL)) return;
    const uint32_t pause = sync->chase.asks < ASKS_COUNTED ? STALLED_ROUNDS << sync->chase.asks++ : ASK_ROUNDS_MAX;
    struct peer_link *asked = owner ? owner : source;
    sync_request_missing(n, asked, replica);
    if (asked != source) fork_ask(n, source, replica); /* the owner may have lost it, and is to hear of that */
    sync->chase.asked = asked->id;
    sync->chase.ask_round = sync->chase.stalled_rounds + pause;
}

void chase_plan_round(struct node *n)
{
    n->wake.gossip_ms = n->now_ms + random_jitter(&n->random, GOSSIP_MS, GOSSIP_JITTER_PERCENT);
}

void chase_step(struct node *n)
{
    if (n->now_ms < n->wake.gossip_ms) return;
    chase_plan_round(n);
    uint32_t talking = 0, chosen = 0;
    FOR_EACH_PEER (n, l) talking++;
    finalize_round(n);
    checkpoint_round(n);
    if (talking == 0) return;
    chosen = n->chase->turn++ % talking; /* by chance some would hear nothing for a minute */
    FOR_EACH_PEER (n, l) {
        if (chosen-- != 0) continue;
        bool single = l->digest.told_whole && FORCE(DIGEST_SINGLE);
        sync_send_digest(n, l, single ? n->own : REPLICA_NONE);
        checkpoint_send(n, l, REPLICA_NONE);
        break;
    }
    if (n->journal_full) return;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i != n->own) chase(n, i);
    }
}

bool chase_is_behind(struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const bool is_wanted = i != n->own && !(i < n->syncs_count && n->syncs[i].is_elsewhere);
        if (is_wanted && sync_best_source(n, i, replicas_version(n->replicas, i)->known)) return true;
    }
    return false;
}

const struct node_part chase_part = { .size = sizeof(struct chase) };
