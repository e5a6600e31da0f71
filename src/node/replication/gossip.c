/* SPDX-License-Identifier: Apache-2.0 */
/* gossip: what comes in. An owner pushes its own entries; everything else is pulled. A node asks (WANT) for a replica
 * when a peer's digest claims more of it than this node has accepted, and its owner is not there to push it; or when
 * a block leaves a gap. So a healthy mesh sends each entry once, and a dead node's entries still reach everyone.
 *
 *   accepted >= known >= durable
 *
 * accepted counts blocks that wait for the journal or a script, so that the next one is not taken for a gap. */
#include "node/replication/gossip.h"
#include "crdt/baselines.h"
#include "node/context.h"
#include "node/gc/gc.h"
#include "node/gc/horizon.h"
#include "node/peers/format.h"
#include "node/peers/relay.h"
#include "node/replication/fork.h"
#include "node/replication/merge_queue.h"
#include "node/rotation.h"

_Static_assert((ROTATION_PROVISIONAL_MAX + 3) * TEXT_BYTES_MAX <= PEER_ENTRY_BYTES_MAX,
               "an entry travels with a version from each provisional incarnation, and each may hold text");

/* Reads the block through, so that nothing can fail once it is in the journal: every replica that it names is in the
 * table afterwards. ERR_TOO_LONG: that is full. */
static enum err block_inspect(struct node *n, struct bytes block, struct incoming *item)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    enum err err = block_open(&reader, block);
    if (err == ERR_OK && reader.header.kind != BLOCK_DELTA) err = ERR_CORRUPT;
    if (err != ERR_OK) return err;
    item->head = reader.header;
    for (;;) {
        block_skip_plain(&reader); /* they name nobody, and are short */
        const size_t left = reader_left(&reader.rest);
        err = block_next(&reader, n->replicas, &name, &entry);
        if (err != ERR_OK) break;
        struct entry older[BEFORE_IMAGES_MAX];
        uint32_t image_count = 0;
        extras_free(entry.extras);
        err = block_before_images(&reader, n->replicas, older, &image_count);
        for (uint32_t i = 0; i < image_count; i++) extras_free(older[i].extras);
        if (err != ERR_OK) return err;
        if (left - reader_left(&reader.rest) > PEER_ENTRY_BYTES_MAX) return ERR_CORRUPT;
    }
    return err == ERR_STALE ? replicas_intern(n->replicas, &item->head.replica, &item->replica) : err;
}

/* While the owner is linked it sends all that is new itself. What another was asked for before may leave out what was
 * written anew since the owner sent it: if that were here first the owner's own blocks would be passed over as known,
 * and what it says behind them (watermarks.c), or concludes from what is claimed here (acks.c), would not be true. */
static bool is_owners_to_send(const struct node *n, struct peer_link *l, uint32_t replica)
{
    return link_replica(n, l) != replica && link_of_owner(n, replica);
}

static bool block_is_taken(struct node *n, struct peer_link *l, const struct incoming *item, uint64_t accepted)
{
    const struct block_header *head = &item->head;
    if (item->replica == n->own) return false; /* nobody else writes this node's entries */
    if (n->journal_full) return false;         /* it is asked for again when there is room */
    if (n->stopping) return false;             /* or there would be no end to what is to be written */
    if (merge_queue_refuses(n)) return false;
    if (n->syncs[item->replica].split_due || n->syncs[item->replica].is_elsewhere) return false;
    if (is_owners_to_send(n, l, item->replica)) {
        chase_withdraw(n, l, item->replica);
        if (head->to > accepted) return false;
    }
    if (head->from > accepted) sync_request_missing(n, l, item->replica);
    if (head->from > accepted) return false;
    const bool is_old = head->to <= accepted; /* older entries that were asked for may come with new ones, too */
    const bool mends = (is_old || head->from < accepted) && chase_mends(n, l, item);
    if (is_old && !mends) return false;
    return fork_block_fits(n, l, item);
}

/* A list that names this replica and another one here would be read as one with a step (crdt/baselines.h), or not at
 * all. Random ids do not meet like that. */
static bool is_taken_for_step(const struct node *n, uint32_t replica)
{
    const struct id128 *id = replicas_id(n->replicas, replica);
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        const struct id128 *other = replicas_id(n->replicas, i);
        if (i != n->own && n->syncs[i].accepted == 0) continue; /* hearsay, which anybody can spread */
        if (provenance_item_incarnation(other, id) != 0 || provenance_item_incarnation(id, other) != 0) return true;
    }
    return false;
}

void gossip_block(struct node *n, struct peer_link *l, struct bytes body)
{
    struct incoming item = { 0 };
    enum err err = block_inspect(n, body, &item);
    struct replica_sync *sync = err == ERR_OK ? sync_of(n, item.replica) : NULL;
    if (!sync) {
        if (err == ERR_NOMEM) n->failed = true;
        const char *what = err == ERR_TOO_LONG ? "too many replicas" : "malformed entry block";
        if (!n->failed) link_broken(n, l, what);
        return;
    }
    if (sync->accepted == 0 && is_taken_for_step(n, item.replica)) {
        link_broken(n, l, "invalid replica ID");
        return;
    }
    if (!block_is_taken(n, l, &item, sync->accepted)) return;
    if (item.head.to <= version_collected(replicas_version(n->replicas, item.replica))) return;
    item.bytes = horizon_trim_block(n, &item, body);
    n->failed |= history_note_block(n, &item, sync->accepted) != ERR_OK;
    staging_add_block(n, &item);
    if (n->failed) return;
    checkpoint_block_accepted(n, l, item.replica);
    if (item.replica == link_replica(n, l)) l->entries_ms = n->now_ms;
    if (item.head.from < sync->accepted) gc_note_refetch(n);
    if (item.head.to > sync->accepted) sync->accepted = item.head.to;
}

void gossip_compressed(struct node *n, struct peer_link *l, struct bytes body)
{
    struct buffer block = { 0 };
    const enum err err = frame_expand(body, &block);
    if (err == ERR_OK) gossip_block(n, l, buffer_view(&block));
    if (err == ERR_CORRUPT) link_broken(n, l, "malformed entry block");
    if (err == ERR_NOMEM) n->failed = true;
    buffer_release(&block);
}

/* What the peer says of each replica in this digest; whether what it says of this node's own fits. */
static bool claims_fit(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member *member = &n->members.members[l->member];
    bool whole, own_fits = true;
    struct reader items;
    struct digest_item item;
    REQUIRE(digest_read(body, &whole, &items) == ERR_OK);
    while (digest_next(&items, &item)) {
        uint32_t replica = replicas_find(n->replicas, &item.replica);
        bool fits = fork_claim_fits(n, l, &item, replica);
        chase_heard(n, replica, item.known);
        if (fits && replica != n->own) initial_sync_claimed(n, l, replica, item.known);
        if (replica != n->own) continue;
        own_fits = fits;
        if (fits) member->voted = item.voted;
    }
    return own_fits;
}

/* Forgets the places of own entries that every member has on disk. Whoever asks for them again is swept. */
static void forget_confirmed(struct node *n)
{
    struct recent *recent = &n->syncs[n->own].recent;
    uint64_t by_all = UINT64_MAX;
    if (recent->count <= RECENT_OWN_KEPT) return;
    FOR_EACH_MEMBER (n, m) {
        if (member_counts(m) && m->confirmed < by_all) by_all = m->confirmed;
    }
    recent_trim(recent, by_all, RECENT_OWN_KEPT);
}

/* The first digest depends on the peer's options, which precede its own digest. */
static void greet(struct node *n, struct peer_link *l)
{
    if (l->is_greeted) return;
    l->is_greeted = true;
    receipt_sync_greet(n, l);
    sync_send_digest(n, l, REPLICA_NONE);
}

static void take_options(struct node *n, struct peer_link *l, uint64_t options)
{
    if (!(options & OPTION_FORMAT_4)) { /* release 0.3.0, whose HELLO is the same as that of later ones */
        link_close_refused(n, l, link_name(n, l), FORMAT_REFUSAL);
        return;
    }
    const bool could_carry = relay_can_carry(l);
    l->options = n->config.tidies ? options : options & ~(uint64_t)OPTION_TIDY;
    if (!n->config.relays) l->options &= ~(uint64_t)OPTION_RELAY;
    l->digest.knows_bare = l->options & OPTION_TIDY;
    n->wake.readiness = true;
    if (!could_carry && relay_can_carry(l)) link_monitor_carrier_added(n);
    if (l->options & OPTION_TIDY) horizons_send(n, l); /* before the digest confirms entries */
    greet(n, l);
}

void gossip_digest(struct node *n, struct peer_link *l, struct bytes body)
{
    greet(n, l);
    bool first = !l->digest.heard_whole;
    enum err err = digest_take(&l->digest, n->replicas, body);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_CORRUPT) link_broken(n, l, "malformed digest");
    if (err == ERR_TOO_LONG) link_broken(n, l, "too many replicas");
    if (err != ERR_OK) return;
    struct member *member = &n->members.members[l->member];
    const bool fits = claims_fit(n, l, body);
    if (first) initial_sync_peer_met(n, l);
    if (first) checkpoint_send(n, l, REPLICA_NONE);
    if (!fits) {
        lanes_suspend(l); /* until a split and a new link have settled that */
        return;
    }
    struct claim mine = digest_claim(&l->digest, n->own);
    member->confirmed = mine.durable;
    acks_confirmed(n, l);
    forget_confirmed(n);
    n->wake.acks = true;
    member_track_lag(member, replicas_version(n->replicas, n->own)->durable, n->now_ms);
    if (!first) return;
    member->checked = true;
    lanes_serve(n, l, n->own, mine.known);
}

void gossip_wants(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct want want;
    if (wants_read(body, &items) != ERR_OK) {
        link_broken(n, l, "malformed range request");
        return;
    }
    while (l->stage == LINK_TALKING && want_next(&items, &want)) {
        if (want_is_options(&want)) take_options(n, l, want.from);
        uint32_t replica = replicas_find(n->replicas, &want.replica);
        if (replica == REPLICA_NONE) continue;
        if (want.from == WANT_NO_MORE)
            lanes_withdraw(n, l, replica);
        else if (fork_want_fits(n, l, &want, replica))
            lanes_serve(n, l, replica, want.from);
    }
}
