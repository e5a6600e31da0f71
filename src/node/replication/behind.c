/* SPDX-License-Identifier: Apache-2.0 */
/* behind: a node that was away, or whose disk is old, while others dropped what nobody needed any more. What it missed
 * cannot be sent: it is gone. So peers say up to where of each replica they have dropped entries (the floor). Who knows
 * less than that takes nothing of the replica in at first, but lets a peer send all that there is of it, from the
 * beginning, and marks the counters that come by. An entry of a counter that does not is one that was cleared, and
 * becomes bare. Then the replica is taken in as ever.
 *
 * Who is being sent a replica from the beginning may know much of it and lack what is written all the time, until it
 * has heard the end. So it says that it has only a part, and nobody clears anything by that.
 *
 * That entry is in the journal before anything of the replica that is newer; so after a crash it is all done again. */
#include "base/alloc.h"
#include "keyspace/merge/keyspace_tidy.h"
#include "node/internal.h"
#include "node/replication/fork.h"

#define BEHIND_AGAIN_MS 5000u
#define ANSWER_MS 5000u /* for a peer to hear of a floor, and to say that it has a part */
#define MISSES_MAX 5u   /* a peer may have to look through all its counters before it can send the first */
#define NO_SOURCE_MS 30000u
#define WALK_CELLS 65536u

static void put_floor(const struct node *n, uint32_t replica, struct buffer *body)
{
    const struct floor_item item = { *replicas_id(n->replicas, replica), replicas_known(n->replicas, replica)->floor };
    const struct floor_item part = { .replica = item.replica };
    if (item.floor > 0) floor_put(body, &item);
    if (item.floor > 0 && replicas_known(n->replicas, replica)->is_part) floor_put(body, &part);
}

void behind_tell(struct node *n, struct peer_link *l)
{
    struct buffer body = { 0 };
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) put_floor(n, i, &body);
    node_send_body(n, l, FRAME_FLOORS, &body);
}

/* Before anything that comes of what this node has heard. */
static void tell_others(struct node *n, const struct peer_link *from)
{
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->stage == LINK_TALKING && n->links[i]->options & OPTION_TIDY && n->links[i] != from)
            behind_tell(n, n->links[i]);
    }
}

void behind_floors(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct floor_item item;
    bool is_news = false;
    if (floors_read(body, &items) != ERR_OK) {
        link_broken(n, l, "malformed GC horizon");
        return;
    }
    while (floor_next(&items, &item)) {
        uint32_t replica;
        if (item.floor > OWN_SEQ_MAX) {
            link_broken(n, l, "GC horizon out of range");
            return;
        }
        enum err err = replicas_intern(n->replicas, &item.replica, &replica);
        if (err == ERR_NOMEM) n->failed = true;
        if (err != ERR_OK && err != ERR_NOMEM) link_broken(n, l, "GC horizon for an invalid replica");
        struct replica_sync *sync = err == ERR_OK ? sync_of(n, replica) : NULL;
        if (sync && digest_note_floor(&l->digest, replica, item.floor) != ERR_OK) n->failed = true;
        if (!sync || n->failed) return;
        if (digest_claim(&l->digest, replica).gone) continue; /* it is told anew once the peer has split that off */
        const bool is_past = sync->accepted >= item.floor;
        if (replica == n->own || (is_past && !replicas_known(n->replicas, replica)->is_part)) continue;
        if (item.floor > sync->behind && item.floor > replicas_known(n->replicas, replica)->floor)
            sync->floor_ms = n->now_ms;
        if (!is_past && sync->sources_knew < item.floor) {
            if (item.floor > sync->behind) sync->behind = item.floor;
        } else if (item.floor > replicas_known(n->replicas, replica)->floor) {
            replicas_raise_floor(n->replicas, replica, item.floor); /* nothing is here that could be too much */
            is_news = n->tidy.floors_due = true;
        }
    }
    if (is_news) tell_others(n, NULL); /* also who said it: it may hear only now that a part is here */
}

void behind_returns(struct node *n)
{
    for (uint32_t i = 0; i < n->syncs_count; i++) {
        if (n->syncs[i].accepted > 0) n->syncs[i].sources_knew = 0;
    }
}

static void note_part(struct node *n, uint32_t replica, bool is_part)
{
    replicas_note_part(n->replicas, replica, is_part);
    if (replicas_known(n->replicas, replica)->floor == 0) return; /* nobody goes by it */
    n->tidy.floors_due = true;
    for (uint32_t i = 0; i < n->links_count; i++) { /* who joins has this to say of each replica */
        struct buffer body = { 0 };
        if (n->links[i]->stage != LINK_TALKING || !(n->links[i]->options & OPTION_TIDY)) continue;
        put_floor(n, replica, &body);
        node_send_body(n, n->links[i], FRAME_FLOORS, &body);
    }
}

void behind_lacks(struct node *n, uint32_t replica)
{
    note_part(n, replica, true);
}

/* Who knows of no floor does not say that it has a part. So its silence counts only once it has had time to hear. */
static bool is_whole_there(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct claim claim = digest_claim(&l->digest, replica);
    const uint64_t floor_ms = n->syncs[replica].floor_ms,
                   since_ms = floor_ms > l->talking_ms ? floor_ms : l->talking_ms;
    return !claim.is_part && (claim.floor > 0 || n->now_ms - since_ms >= ANSWER_MS);
}

/* Whoever lacks nothing of it has just the same. Before the floor is reached that says nothing of what is to come. */
static void look_for_whole(struct node *n, uint32_t replica)
{
    const struct known *known = replicas_known(n->replicas, replica);
    if (known->known < known->floor) return;
    for (uint32_t i = 0; i < n->links_count && known->is_part && known->floor > 0; i++) {
        const struct claim claim = digest_claim(&n->links[i]->digest, replica);
        const bool is_same = claim.known == known->known && claim.print == known->print;
        if (n->links[i]->stage == LINK_TALKING && is_same && is_whole_there(n, n->links[i], replica))
            note_part(n, replica, false);
    }
}

void behind_taken(struct node *n, const struct peer_link *l, const struct incoming *item)
{
    struct replica_sync *sync = &n->syncs[item->replica];
    const uint64_t floor = replicas_known(n->replicas, item->replica)->floor;
    const uint64_t claimed = digest_claim(&l->digest, item->replica).known;
    const uint64_t knows = claimed > item->head.to ? claimed : item->head.to;
    if (knows < sync->sources_knew) sync->sources_knew = knows;
    if (sync->accepted == 0) note_part(n, item->replica, true);
    if (sync->accepted >= floor || knows >= floor || sync->behind > 0) return;
    sync->behind = floor;
    sync->goes_without = true;
}

static bool has_enough(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct claim claim = digest_claim(&l->digest, replica);
    return l->stage == LINK_TALKING && !claim.gone && claim.known >= n->syncs[replica].behind;
}

/* Others may know that much and lack counters that are still to come to them, since they were written anew while they
 * were sent the rest: these are not gone. The owner lacks none. But it may hold its entries back for as long as it
 * waits for this node, so after it has sent nothing another is asked. */
static struct peer_link *owner_to_ask(const struct node *n, uint32_t replica)
{
    struct peer_link *owner = link_of_owner(n, replica);
    return owner && owner->id != n->behind.silent && has_enough(n, owner, replica) ? owner : NULL;
}

/* Who is away may know which of the entries here were cleared. Not waited for:
 *  - where there are none;
 *  - by a node that had been past the floor before damage struck, any longer than with its claim (salvage.h, (4)): it
 *    may be the only one left to have what its peers lack;
 *  - a member that others hear, once they have had the time to get what it has, and get no more. */
static bool waits_for_member(const struct node *n, uint32_t replica)
{
    const struct known *known = replicas_known(n->replicas, replica);
    const bool was_past = known->unclaimed >= n->syncs[replica].behind;
    if (known->print == 0 || was_past || !membership_is_somebody_away(&n->members)) return false;
    return n->now_ms - n->tidy.unheard_ms < NO_SOURCE_MS || n->now_ms - n->syncs[replica].claims_ms < NO_SOURCE_MS;
}

static void watch_claims(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = &n->syncs[replica];
    uint64_t claims = 0;
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct claim claim = digest_claim(&n->links[i]->digest, replica);
        if (n->links[i]->stage == LINK_TALKING) claims += claim.known + claim.print;
    }
    if (claims != sync->claims) sync->claims_ms = n->now_ms;
    sync->claims = claims;
}

/* That may be for as long as nobody does anything about it. */
static void tell_wait(struct node *n, uint32_t replica)
{
    const struct member *who = membership_unheard(&n->members);
    char id[33];
    if (!who || n->syncs[replica].is_wait_told) return;
    n->syncs[replica].is_wait_told = true;
    id128_hex(replicas_id(n->replicas, replica), id);
    node_notice(n, NOTICE_HELD_BACK, who->name, 0, id);
}

/* Somebody who has so much of it. While there is nobody what others have is taken in, after some time; and looked
 * through later. If there are some, but none lacks nothing, then what is here may be the last there is: better that a
 * counter which was deleted returns than that one is lost. */
static struct peer_link *source_of(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = &n->syncs[replica];
    const struct peer_link *owner = owner_to_ask(n, replica);
    const uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    bool is_some = false, may_be_whole = false;
    for (uint32_t i = 0; i < n->links_count && sync->behind > 0; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        if (!has_enough(n, l, replica) || (owner && l != owner)) continue;
        is_some = true;
        may_be_whole |= !digest_claim(&l->digest, replica).is_part;
        if (l != owner && !is_whole_there(n, l, replica)) continue;
        sync->source_ms = 0;
        sync->goes_without = sync->is_wait_told = false;
        return l;
    }
    watch_claims(n, replica);
    if (sync->source_ms == 0) sync->source_ms = n->now_ms;
    if (n->now_ms - sync->source_ms < NO_SOURCE_MS) return NULL;
    if (!is_some) { /* whoever said so may have split that off since */
        const uint64_t before = sync->behind;
        sync_recheck_floor(n, replica);
        if (sync->behind < before) return NULL;
    }
    sync->goes_without = true;
    if (!is_some || may_be_whole) return NULL;
    if (waits_for_member(n, replica)) {
        tell_wait(n, replica);
        return NULL;
    }
    sync->is_wait_told = false;
    replicas_raise_floor(n->replicas, replica, sync->behind);
    note_part(n, replica, true); /* what is taken in now is no more than they have */
    sync->behind = 0;
    return NULL;
}

/* The marks that were made are of no use to the next one. */
static void give_up(struct node *n)
{
    struct walk walk = { 0 };
    struct block_writer nothing = { .count = 0 };
    while (keyspace_put_stale(n->keyspace, &walk, WALK_CELLS, n->behind.replica, 0, &nothing)) continue;
    const struct behind *b = &n->behind;
    n->behind = (struct behind){ .last = b->replica, .silent = b->has_come ? 0 : b->link, .misses = b->misses };
}

/* One block of them; false: there are no more. */
static bool put_stale(struct node *n, struct walk *walk, uint32_t replica)
{
    struct incoming item = { .replica = replica };
    item.head = (struct block_head){ .kind = BLOCK_SNAPSHOT, .replica = *replicas_id(n->replicas, replica) };
    struct buffer out = { 0 };
    struct block_writer block;
    bool more = true;
    block_begin(&block, &out, &item.head);
    while (more && out.len < COMMIT_BLOCK_BYTES_MAX)
        more = keyspace_put_stale(n->keyspace, walk, WALK_CELLS, replica, n->syncs[replica].behind, &block);
    const bool is_any = block.count > 0;
    block_end(&block, block.seq_max);
    node_fail(n, is_any ? incoming_add_written(&n->incoming, &item, &out) : buffer_end(&out));
    buffer_release(&out);
    return more && !n->failed;
}

/* All of it has come by. */
static void clear_stale(struct node *n, struct peer_link *l)
{
    const uint32_t replica = n->behind.replica;
    struct replica_sync *sync = &n->syncs[replica];
    struct walk walk = { 0 };
    while (put_stale(n, &walk, replica)) continue;
    replicas_raise_floor(n->replicas, replica, sync->behind);
    note_part(n, replica, true); /* the rest is still to come */
    sync->behind = 0;
    sync->sources_knew = n->behind.target;
    n->behind = (struct behind){ .last = replica, .misses = n->behind.misses };
    tell_others(n, l);
    struct peer_link *owner = link_of_owner(n, replica);
    if (!n->failed) sync_request_missing(n, owner ? owner : l, replica);
}

/* What the peer has dropped of another history says nothing of what is here. Once the fork is settled links begin anew,
 * and with them this. */
static bool is_another_history(struct node *n, struct peer_link *l, const struct incoming *item)
{
    struct replica_sync *sync = &n->syncs[item->replica];
    const uint64_t unclaimed = replicas_known(n->replicas, item->replica)->unclaimed;
    if ((item->head.from >= sync->accepted && item->head.from >= unclaimed) || fork_block_fits(n, l, item))
        return false;
    sync->behind = 0;
    give_up(n);
    return true;
}

void behind_block(struct node *n, struct peer_link *l, const struct incoming *item, struct bytes block)
{
    struct behind *b = &n->behind;
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    if (item->replica != b->replica || l->id != b->link) return;
    b->has_come = true;
    if (item->head.from > b->upto) return;
    if (is_another_history(n, l, item)) return;
    enum err err = block_open(&reader, block);
    while (err == ERR_OK && (err = block_next(&reader, n->replicas, &name, &entry)) == ERR_OK) {
        /* Who sends the rest may have dropped a bare one. */
        if (!entry_is_bare(&entry)) keyspace_mark(n->keyspace, keyspace_hash(n->keyspace, name), name);
        extras_free(entry.extras);
    }
    node_fail(n, err == ERR_STALE ? ERR_OK : err); /* it was read through before */
    if (item->head.to > b->upto) b->upto = item->head.to;
    b->moved_ms = n->now_ms;
}

static void behind_end(struct node *n, struct peer_link *l, uint64_t known)
{
    struct behind *b = &n->behind;
    if (l->id != b->link || b->upto < b->target || b->upto < known || n->failed) return;
    b->target = known;
    const struct peer_link *owner = owner_to_ask(n, b->replica);
    if (owner && owner != l)
        give_up(n); /* it has come meanwhile */
    else
        clear_stale(n, l);
}

static void look_begin(struct node *n, struct peer_link *l, uint32_t replica)
{
    const struct want want = { .replica = *replicas_id(n->replicas, replica) };
    struct buffer body = { 0 };
    n->behind = (struct behind){ .replica = replica,
                                 .link = l->id,
                                 .silent = n->behind.silent,
                                 .moved_ms = n->now_ms,
                                 .whole_ms = n->now_ms,
                                 .misses = n->behind.misses };
    n->behind.target = digest_claim(&l->digest, replica).known;
    want_put(&body, &want);
    node_send_body(n, l, FRAME_WANT, &body);
}

/* Begins with one replica, or with the next, if nothing came for a while. */
void behind_round(struct node *n)
{
    struct behind *b = &n->behind;
    if (membership_unheard(&n->members)) n->tidy.unheard_ms = n->now_ms;
    const bool is_due = b->replica != REPLICA_NONE && n->syncs[b->replica].behind > 0; /* else it was split meanwhile */
    struct peer_link *asked = is_due ? link_find(n, b->link) : NULL;
    const uint32_t patience = b->has_come ? 0 : b->misses;
    const bool is_silent = n->now_ms - b->moved_ms >= (uint64_t)BEHIND_AGAIN_MS << patience;
    /* Older releases do not say where it ends. If nothing has come for so long that was all; and where others count all
     * the time, what was written anew meanwhile has come by since. */
    if (b->upto < b->target) b->whole_ms = n->now_ms;
    const bool is_long_whole = n->now_ms - b->whole_ms >= BEHIND_AGAIN_MS;
    if (asked && !(asked->options & OPTION_ENDS) && (is_silent || is_long_whole)) behind_end(n, asked, b->target);
    if (asked && b->replica != REPLICA_NONE && !is_silent) return;
    if (asked && !b->has_come && b->misses < MISSES_MAX) b->misses++;
    if (b->replica != REPLICA_NONE) give_up(n);
    for (uint32_t i = 0; i < n->syncs_count && b->replica == REPLICA_NONE; i++) {
        const uint32_t replica = (b->last + 1 + i) % n->syncs_count;
        look_for_whole(n, replica);
        struct peer_link *l = n->syncs[replica].behind > 0 ? source_of(n, replica) : NULL;
        /* What was taken in before is to be in the keyspace. */
        const bool is_in = replicas_known(n->replicas, replica)->known == n->syncs[replica].accepted;
        if (l && is_in && n->commits.written >= n->tidy.mended_append) look_begin(n, l, replica);
    }
}

void behind_claimed(struct node *n, struct peer_link *l, uint32_t replica, uint64_t known)
{
    const struct replica_sync *sync = sync_of(n, replica);
    if (!sync) return;
    const bool is_all = link_replica(n, l) == replica && known == sync->accepted; /* less: its disk is old */
    if (is_all && replicas_known(n->replicas, replica)->is_part) note_part(n, replica, false);
    if (replica == n->behind.replica) behind_end(n, l, known);
}
