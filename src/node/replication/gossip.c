/* SPDX-License-Identifier: Apache-2.0 */
/* gossip: what comes in. An owner pushes its own entries; everything else is pulled. A node asks (WANT) for a replica
 * when a peer's digest claims more of it than this node has accepted, and its owner is not there to push it; or when
 * a block leaves a gap. So a healthy mesh sends each entry once, and a dead node's entries still reach everyone.
 *
 *   accepted >= known >= durable
 *
 * accepted counts blocks that wait for the journal, so that the next block of a row is not taken for a gap. */
#include "node/replication/gossip.h"
#include "base/alloc.h"
#include "crdt/bases.h"
#include "keyspace/merge/keyspace_replica.h"
#include "node/internal.h"
#include "node/replication/fork.h"

void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync)
{
    const struct known *known = replicas_known(n->replicas, replica);
    *sync = (struct replica_sync){ .accepted = known->known,
                                   .sources_knew = known_reach(known) > 0 ? known->known : UINT64_MAX };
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

/* Which boot wrote an accepted block. Up to `noted`, and as far as anything is held, the trail stays as it is: one of
 * the two may not know who wrote that, and a boot that is put in there would seem to have written all the rest too.
 * Beyond that it may name boots of blocks that were accepted and then lost, with the power or in a split: those may
 * have been another history's. */
static enum err trail_note(struct node *n, const struct incoming *item, uint64_t noted)
{
    const struct block_head *head = &item->head;
    struct trail *trail = replicas_trail(n->replicas, item->replica);
    const uint64_t reach = known_reach(replicas_known(n->replicas, item->replica));
    if (noted < reach) noted = reach;
    if (head->to <= noted) return ERR_OK;
    const uint64_t from = head->from > noted ? head->from : noted;
    if (trail_names_other(trail, from, head->to, head->nonce)) {
        trail_cut(trail, from);
        n->trails_changed = true;
    }
    if (trail->count > 0 && trail_nonce_at(trail, from + 1) == head->nonce) return ERR_OK;
    if (trail->count > 0 && trail->boots[trail->count - 1].start > from) return ERR_OK;
    n->trails_changed = true;
    const bool goes_on = trail->count > 0 && from > 0 && trail_nonce_at(trail, from) == head->nonce;
    if (!goes_on) return trail_extend(trail, from, head->nonce);
    trail_cut(trail, from); /* the last one began on a copy of that boot's disk, and wrote nothing */
    return ERR_OK;
}

/* Of the boots that wrote what is in the block or before it: the next may have begun here already. */
static uint64_t said_of(const struct block_head *head, uint64_t below)
{
    return below < head->to ? below : head->to;
}

/* What the block's writer held for settled holds here too, with the entries: those of a firm boot come alone. */
static void note_settled(struct node *n, const struct incoming *item)
{
    trail_set_pledged(replicas_trail(n->replicas, item->replica), said_of(&item->head, item->head.pledged));
    fork_firm(n, item->replica, said_of(&item->head, item->head.firm));
}

void gossip_settle(struct node *n, const struct incoming *item)
{
    const struct block_head *head = &item->head;
    if (!item->claims) return;
    trail_keep(replicas_trail(n->replicas, item->replica), said_of(head, head->firm), said_of(head, head->pledged));
}

/* Entries that were read ahead, so that their counters come from memory side by side. Only the last may have older
 * versions, which the reader has. */
#define AHEAD_ENTRIES PREFETCH_COUNT_MAX
struct ahead {
    struct bytes names[AHEAD_ENTRIES];
    uint64_t hashes[AHEAD_ENTRIES];
    cell_ref cells[AHEAD_ENTRIES]; /* a guess, until it is joined */
    struct entry entries[AHEAD_ENTRIES];
    uint32_t count;
};

/* Why there are no more: as block_next. */
static enum err ahead_read(struct ahead *a, struct node *n, struct block_reader *reader)
{
    enum err err = ERR_OK;
    a->count = 0;
    while (a->count < AHEAD_ENTRIES && (a->count == 0 || reader->older_count == 0)) {
        err = block_next(reader, n->replicas, &a->names[a->count], &a->entries[a->count]);
        if (err != ERR_OK) break;
        a->hashes[a->count] = keyspace_hash(n->keyspace, a->names[a->count]);
        a->count++;
    }
    keyspace_prefetch(n->keyspace, a->hashes, a->count, a->cells);
    return err;
}

static void ahead_release(struct ahead *a)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (a->entries[i].extras) extras_free(a->entries[i].extras);
}

static enum err ahead_join(struct ahead *a, uint32_t which, struct node *n, uint32_t replica,
                           const struct block_reader *reader)
{
    struct entry *entry = &a->entries[which], older[BLOCK_OLDER_MAX];
    uint32_t older_count = 0;
    const struct extras *x = entry->extras;
    const bool moves_deadlines = n->started && x && (x->due.set.time > 0 || x->assigned.stamp.time > 0);
    const bool has_older = which + 1 == a->count && reader->older_count > 0;
    enum err err = has_older ? block_older(reader, n->replicas, older, &older_count) : ERR_OK;
    if (err != ERR_OK) return err;
    /* Whoever sent them may not have known yet that a boot is firm. At recovery not all are known here (fork_firm). */
    uint32_t kept = older_count;
    if (n->started && has_older)
        kept = older_select(older, older_count, entry->seq, replicas_trail(n->replicas, replica));
    while (older_count > kept) extras_free(older[--older_count].extras);
    err = keyspace_join_older(n->keyspace, replica, a->hashes[which], a->names[which], entry, older, older_count,
                              &a->cells[which]);
    if (err == ERR_OK) return moves_deadlines ? keyspace_follow(n->keyspace, a->cells[which]) : ERR_OK;
    for (uint32_t i = 0; i < older_count; i++) extras_free(older[i].extras);
    return err;
}

/* recent: where to note them; or NULL. */
static enum err join_all(struct node *n, uint32_t replica, struct block_reader *reader, struct recent *recent)
{
    struct ahead ahead;
    enum err read = ERR_OK, err = ERR_OK;
    while (read == ERR_OK && err == ERR_OK) {
        read = ahead_read(&ahead, n, reader);
        for (uint32_t i = 0; i < ahead.count && err == ERR_OK; i++) {
            const uint64_t seq = ahead.entries[i].seq;
            err = ahead_join(&ahead, i, n, replica, reader);
            if (err == ERR_OK && recent && seq > recent->top) recent_add(recent, seq, ahead.cells[i]);
        }
        ahead_release(&ahead);
    }
    return err == ERR_OK && read != ERR_STALE ? read : err;
}

/* Also used at recovery. */
enum err gossip_join(struct node *n, struct incoming *item)
{
    struct block_reader reader;
    const struct block_head *head = &item->head;
    const struct known *known = replicas_known(n->replicas, item->replica);
    const uint64_t print_before = known->print;
    const bool claims = head->kind == BLOCK_DELTA && head->from <= known->known && head->to > known->known;
    struct recent *recent = n->started ? &sync_of(n, item->replica)->recent : NULL;
    /* It may bring what another left out of the same part (chase.c, mend), which has no place behind the others; or
     * claim what was here before it. */
    const bool is_late = claims && recent && (head->from < recent->top || head->from < known->unclaimed);
    enum err err = block_open(&reader, bytes_of(item->bytes->ptr, item->bytes->len));
    REQUIRE(err == ERR_OK || !n->started); /* it was checked when it came in */
    if (err != ERR_OK) return err;
    if (claims) err = trail_note(n, item, 0);
    if (err != ERR_OK) return err;
    err = join_all(n, item->replica, &reader, claims && !is_late ? recent : NULL);
    if (err != ERR_OK) return err;
    if (claims) replicas_raise_known(n->replicas, item->replica, head->to, head->nonce);
    item->claims = claims;
    if (claims) note_settled(n, item);
    if (is_late) recent_forget(recent, head->to);
    if (recent && claims) recent_raise(recent, head->to);
    if (recent && !claims) replicas_note_filling(n->replicas, item->replica, false);
    if (recent && !claims) chase_mended(n, item->replica, print_before);
    if (n->started) stats_add(n->stats, STAT_peer_entries_in, head->count);
    return ERR_OK;
}

enum err gossip_keep(struct node *n, struct incoming *item)
{
    const struct known *known = replicas_known(n->replicas, item->replica);
    if (item->head.from <= known->known) return gossip_join(n, item);
    enum err err = trail_note(n, item, 0);
    if (item->head.to > known->unclaimed) replicas_set_unclaimed(n->replicas, item->replica, item->head.to);
    if (err == ERR_OK) err = gossip_join(n, item);
    if (err == ERR_OK) note_settled(n, item);
    return err;
}

/* Reads the block through, so that nothing can fail once it is in the journal: every replica that it names is in the
 * table afterwards. ERR_TOO_LONG: that is full. */
static enum err block_inspect(struct node *n, struct bytes block, struct incoming *item)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    enum err err = block_open(&reader, block);
    if (err == ERR_OK && reader.head.kind != BLOCK_DELTA) err = ERR_CORRUPT;
    if (err != ERR_OK) return err;
    item->head = reader.head;
    for (;;) {
        block_skip_plain(&reader); /* they name nobody, and are short */
        const size_t left = reader_left(&reader.rest);
        err = block_next(&reader, n->replicas, &name, &entry);
        if (err != ERR_OK) break;
        struct entry older[BLOCK_OLDER_MAX];
        uint32_t older_count = 0;
        extras_free(entry.extras);
        err = block_older(&reader, n->replicas, older, &older_count);
        for (uint32_t i = 0; i < older_count; i++) extras_free(older[i].extras);
        if (err != ERR_OK) return err;
        if (left - reader_left(&reader.rest) > PEER_ENTRY_BYTES_MAX) return ERR_CORRUPT;
    }
    if (err == ERR_STALE && reader.has_scoped) format_upgrade(n);
    return err == ERR_STALE ? replicas_intern(n->replicas, &item->head.replica, &item->replica) : err;
}

/* While the owner is linked it sends all that is new itself. What another was asked for before may leave out what was
 * written anew since the owner sent it: if that were here first the owner's own blocks would be passed over as known,
 * and what it says behind them (tidy.c), or concludes from what is claimed here (acks.c), would not be true. */
static bool is_owners_to_send(const struct node *n, struct peer_link *l, uint32_t replica)
{
    return link_replica(n, l) != replica && link_of_owner(n, replica);
}

static bool block_is_taken(struct node *n, struct peer_link *l, const struct incoming *item, uint64_t accepted)
{
    const struct block_head *head = &item->head;
    if (item->replica == n->own) return false; /* nobody else writes this node's entries */
    if (n->journal_full) return false;         /* it is asked for again when there is room */
    if (n->stopping) return false;             /* or there would be no end to what is to be written */
    if (n->syncs[item->replica].split_due || n->syncs[item->replica].is_elsewhere) return false;
    if (is_owners_to_send(n, l, item->replica)) {
        chase_withdraw(n, l, item->replica);
        if (head->to > accepted) return false;
    }
    if (head->from > accepted) chase_want(n, l, item->replica);
    if (head->from > accepted) return false;
    const bool is_old = head->to <= accepted; /* older entries that were asked for may come with new ones, too */
    const bool mends = (is_old || head->from < accepted) && chase_mends(n, l, item);
    if (is_old && !mends) return false;
    return fork_block_fits(n, l, item);
}

/* A list that names this replica and another one here would be read as one with a step (crdt/bases.h), or not at all.
 * Random ids do not meet like that. */
static bool is_taken_for_step(const struct node *n, uint32_t replica)
{
    const struct id128 *id = replicas_id(n->replicas, replica);
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        const struct id128 *other = replicas_id(n->replicas, i);
        if (i != n->own && n->syncs[i].accepted == 0) continue; /* hearsay, which anybody can spread */
        if (base_step_boot(other, id) != 0 || base_step_boot(id, other) != 0) return true;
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
        const char *what = err == ERR_TOO_LONG ? "more replicas than fit" : "a damaged block of entries";
        if (!n->failed) link_broken(n, l, what);
        return;
    }
    if (sync->accepted == 0 && is_taken_for_step(n, item.replica)) {
        link_broken(n, l, "a replica with a made-up id");
        return;
    }
    if (sync_holds_back(sync, item.head.to)) {
        behind_block(n, l, &item, body);
        return;
    }
    if (!block_is_taken(n, l, &item, sync->accepted)) return;
    item.bytes = shared_copy(body);
    if (!item.bytes || trail_note(n, &item, sync->accepted) != ERR_OK || incoming_add(&n->incoming, &item) != ERR_OK) {
        shared_drop(item.bytes);
        n->failed = true;
        return;
    }
    behind_taken(n, l, &item);
    if (item.head.from < sync->accepted) n->tidy.mended_append = n->commits.appended + 1;
    if (item.head.to > sync->accepted) sync->accepted = item.head.to;
}

void gossip_compressed(struct node *n, struct peer_link *l, struct bytes body)
{
    struct buffer block = { 0 };
    const enum err err = frame_expand(body, &block);
    if (err == ERR_OK) gossip_block(n, l, buffer_view(&block));
    if (err == ERR_CORRUPT) link_broken(n, l, "a damaged block of entries");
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
        if (fits && replica != REPLICA_NONE) behind_claimed(n, l, replica, item.known);
        if (fits && replica != n->own) initial_sync_claimed(n, l, replica, item.known);
        if (replica != n->own) continue;
        own_fits = fits;
        if (fits) member->pledged = item.pledged;
    }
    return own_fits;
}

/* Forgets the places of own entries that every member has on disk. Whoever asks for them again is swept. */
static void forget_confirmed(struct node *n)
{
    struct recent *recent = &n->syncs[n->own].recent;
    uint64_t by_all = UINT64_MAX;
    if (recent->count <= RECENT_OWN_KEPT) return;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (member_counts(m) && m->confirmed < by_all) by_all = m->confirmed;
    }
    recent_trim(recent, by_all, RECENT_OWN_KEPT);
}

void gossip_digest(struct node *n, struct peer_link *l, struct bytes body)
{
    bool first = !l->digest.heard_whole;
    enum err err = digest_take(&l->digest, n->replicas, body);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_CORRUPT) link_broken(n, l, "a damaged digest");
    if (err == ERR_TOO_LONG) link_broken(n, l, "more replicas than fit");
    if (err != ERR_OK) return;
    struct member *member = &n->members.members[l->member];
    const bool fits = claims_fit(n, l, body);
    if (first) initial_sync_peer_met(n, l);
    if (!fits) {
        l->cursor =
            UINT64_MAX; /* it gets nothing of this node's own until that is settled: by a split and a new link */
        return;
    }
    struct claim mine = digest_claim(&l->digest, n->own);
    member->confirmed = mine.durable;
    acks_confirmed(n, l);
    forget_confirmed(n);
    n->acks.due = true;
    member_track_lag(member, replicas_known(n->replicas, n->own)->durable, n->now_ms);
    if (!first) return;
    member->checked = true;
    lanes_serve(n, l, n->own, mine.known);
}

void gossip_wants(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct want want;
    if (wants_read(body, &items) != ERR_OK) {
        link_broken(n, l, "a damaged request");
        return;
    }
    while (want_next(&items, &want)) {
        if (want_is_options(&want)) tidy_options(n, l, want.from);
        uint32_t replica = replicas_find(n->replicas, &want.replica);
        if (replica == REPLICA_NONE) continue;
        if (want.from == WANT_NO_MORE)
            lanes_withdraw(n, l, replica);
        else if (fork_want_fits(n, l, &want, replica))
            lanes_serve(n, l, replica, want.from);
    }
}

void gossip_tell(struct node *n, struct peer_link *l, uint32_t only)
{
    struct buffer body = { 0 };
    uint32_t count;
    bool whole = !l->digest.told_whole;
    enum err err = digest_tell(&l->digest, n->replicas, only, &body, &count);
    if (err == ERR_OK && (whole || count > 0))
        node_send_body(n, l, FRAME_DIGEST, &body);
    else
        buffer_release(&body);
    node_fail(n, err);
    l->tell_due = false;
    l->told_ms = n->now_ms;
}
