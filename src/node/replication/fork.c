/* SPDX-License-Identifier: Apache-2.0 */
/* fork: two histories of one replica, and how they become two replicas.
 *
 * A disk that went back in time (a restored backup, a snapshot of a virtual machine, a sync that lied) or was copied
 * makes a second process write on from a state of a replica from which another wrote on before. Each process life has
 * a nonce, so (seq, nonce) names a history; what a node claims, asks for and sends bears it (crdt/trail.h). Where it
 * does not fit, both sides show their trails and find the fork: the last seq that is common.
 *  (1) A boot that began exactly at the fork gives way, if it is loose: what it and each of its successors wrote is
 *      split off the replica, on every node that holds any of it, by that node alone, each boot's part under an id made
 *      of its nonce, so that all come to the same in any order. Both boots may give way. No value changes by a split,
 *      and nothing is fetched or taken back.
 *  (2) Whoever was split tells those that still hold the old form, and takes no more of it: the boot is `gone`.
 *  (3) The owner of a boot that gives way goes on under the id that was split off. What only others hold of its own
 *      replica it fetches like any replica's.
 *  (4) A boot is loose until its owner has compared notes with every member, and all have pledged not to split it off
 *      by their own judgement (finalize.h). A pledge is on disk before it is given. If neither of two boots is loose
 *      any more, nothing can be told apart: the alarm is NOTICE_HISTORIES, and both sides keep what they have. The
 *      owners go on under ids of their own, so that no more than that stays apart.
 *  (5) What a reset has seen proves a fork, too, when nobody has the rest of that boot any more.
 *  (6) A split is a record of its own in the journal, at a place where nothing else is under way: no append, no
 *      snapshot. So a replay comes to the same. */
#include "node/replication/fork.h"
#include "keyspace/replica.h"
#include "node/context.h"
#include "node/replication/fresh.h"
#include "node/rotation.h"
#include "node/snapshots.h"

#define FENCE_MS 100u /* for work that has begun */
#define FENCE_AGAIN_MS 2000u
#define FORK_ROTATION UINT64_MAX /* in place of a fork point, so that a real fork takes precedence */

#define TRAIL_AGAIN_MS 1000u

struct forks {
    uint64_t fence_ms; /* the end of the current fence, or of the pause between two */
    uint64_t drain;    /* the append after which no client write is pending; 0: none is planned */
};

/* How much of a replica this node has to show. */
static uint64_t held(const struct node *n, uint32_t replica)
{
    const struct known *known = replicas_known(n->replicas, replica);
    return replica == n->own ? known->durable : known_reach(known);
}

/* How much of it there is, with what is on its way to the disk. Of the own replica whoever copied that disk may have
 * read it there already; and an owner pledges once, perhaps before its last entries are in the journal here. */
static uint64_t reach(const struct node *n, uint32_t replica)
{
    if (replica == n->own) return n->own_seq;
    const uint64_t accepted = replica < n->syncs_count ? n->syncs[replica].accepted : 0;
    return accepted > held(n, replica) ? accepted : held(n, replica);
}

/* What the boot wrote was split off the replica. */
static bool is_gone(const struct node *n, uint32_t replica, uint64_t nonce)
{
    const struct trail *trail = replicas_trail(n->replicas, replica);
    for (uint32_t i = 0; i < trail->count; i++) {
        if (trail->boots[i].nonce == nonce) return false;
    }
    struct id128 id = trail_split_id(replicas_id(n->replicas, replica), nonce);
    return nonce != 0 && replicas_find(n->replicas, &id) != REPLICA_NONE;
}

static void send_trail(struct node *n, struct peer_link *l, uint32_t replica, uint64_t gone, bool asks)
{
    if (!node_may_answer(l)) return;
    struct buffer body = { 0 };
    struct trail_item item = { *replicas_id(n->replicas, replica), held(n, replica), gone, asks };
    trail_put(&body, &item, replicas_trail(n->replicas, replica));
    node_send_body(n, l, FRAME_TRAIL, &body);
}

static void give_way(struct node *n, uint32_t replica, uint64_t fork)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || (sync->split_due && sync->fork <= fork)) return;
    sync->split_due = n->splits_due = true;
    sync->fork = fork;
}

void fork_rotate(struct node *n)
{
    give_way(n, n->own, FORK_ROTATION);
}

static void alarm(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct claim *claim = replica < l->digest.count ? &l->digest.claims[replica] : NULL;
    if (claim) claim->gone = true;
    if (claim && claim->alarmed) return; /* once a link */
    if (claim) claim->alarmed = true;
    char id[33];
    id128_hex(replicas_id(n->replicas, replica), id);
    node_notice(n, NOTICE_HISTORIES, link_name(n, l), held(n, replica), id);
    /* What this node counts from now on shall reach everybody. */
    if (replica == n->own) give_way(n, replica, n->own_seq);
}

/* The boot was split off somewhere: so it is here, if it may be. */
static void let_go(struct node *n, struct peer_link *l, uint32_t replica, const struct boot *boot)
{
    if (boot->start >= replicas_trail(n->replicas, replica)->firm)
        give_way(n, replica, boot->start);
    else
        alarm(n, l, replica);
}

/* Something does not fit. The peer may go on repeating it until it has heard. */
static void tell_trail(struct node *n, struct peer_link *l, uint32_t replica, uint64_t gone)
{
    struct claim *claim = replica < l->digest.count ? &l->digest.claims[replica] : NULL;
    if (claim && claim->trail_told_ms > 0 && n->now_ms - claim->trail_told_ms < TRAIL_AGAIN_MS) return;
    if (claim) claim->trail_told_ms = n->now_ms;
    send_trail(n, l, replica, gone, true);
}

/* A copy of this node's disk may have gone on as its replica, and others know from that one which of the earlier boots
 * are firm. What they say by that of the own share would else be in doubt here (base_list_doubt). Peers that
 * had forgotten this node may have finalized the running boot as well (finalize.h). */
static void take_firm(struct node *n, const struct digest_item *item)
{
    uint64_t firm = item->firm < item->known ? item->firm : item->known;
    if (firm > n->boot_start) firm = n->boot_start + 1;
    history_vote(n, n->own, 0, firm);
}

bool fork_claim_fits(struct node *n, struct peer_link *l, const struct digest_item *item, uint32_t replica)
{
    struct trail *trail = replicas_trail(n->replicas, replica);
    if (item->known == 0) return true;
    bool gone = is_gone(n, replica, item->nonce);
    bool fits = !gone;
    if (item->known <= reach(n, replica))
        fits = fits && !nonces_differ(trail_nonce_at(trail, item->known), item->nonce);
    else if (replica == n->own)
        fits = false; /* nobody knows more of this node than it wrote */
    l->digest.claims[replica].gone = gone;
    if (!fits) tell_trail(n, l, replica, gone ? item->nonce : 0);
    if (fits && replica != n->own && item->known <= reach(n, replica))
        history_vote(n, replica, item->pledged, item->firm);
    if (fits && replica == n->own) take_firm(n, item);
    return fits;
}

bool fork_want_fits(struct node *n, struct peer_link *l, const struct want *want, uint32_t replica)
{
    if (want->from > held(n, replica)) return true; /* there is nothing to send */
    bool fits = !nonces_differ(trail_nonce_at(replicas_trail(n->replicas, replica), want->from), want->nonce);
    if (!fits) tell_trail(n, l, replica, 0);
    return fits;
}

uint32_t fork_whole_of(const struct node *n, uint32_t part, const struct boot **ret_boot)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct trail *trail = replicas_trail(n->replicas, i);
        for (uint32_t k = 0; k < trail->count && i != part; k++) {
            struct id128 id = trail_split_id(replicas_id(n->replicas, i), trail->boots[k].nonce);
            if (!id128_equal(&id, replicas_id(n->replicas, part))) continue;
            *ret_boot = &trail->boots[k];
            return i;
        }
    }
    return REPLICA_NONE;
}

/* A replica that nothing is known of yet may be a part of another, split off elsewhere. Here that is to be done before
 * anything of it is taken in, or it would count twice. */
static bool is_part_of_another(struct node *n, struct peer_link *l, uint32_t part)
{
    const struct boot *boot;
    const uint32_t whole = fork_whole_of(n, part, &boot);
    if (whole == REPLICA_NONE) return false;
    n->syncs[part].is_elsewhere = boot->start < replicas_trail(n->replicas, whole)->firm;
    let_go(n, l, whole, boot);
    return true;
}

bool fork_block_fits(struct node *n, struct peer_link *l, const struct incoming *item)
{
    const struct block_head *head = &item->head;
    const uint64_t here = reach(n, item->replica), common = head->to < here ? head->to : here;
    bool gone = is_gone(n, item->replica, head->nonce);
    bool fits = !gone && block_fits(head, replicas_trail(n->replicas, item->replica), common);
    if (!fits) tell_trail(n, l, item->replica, gone ? head->nonce : 0);
    return fits && (common > 0 || !is_part_of_another(n, l, item->replica));
}

/* A boot that was split off here, and that the peer never will: it has heard of it, and has said so. */
static bool keeps_what_is_gone(const struct node *n, uint32_t replica, const struct trail *theirs)
{
    for (uint32_t i = 0; i < theirs->count && theirs->boots[i].start < theirs->firm; i++) {
        if (is_gone(n, replica, theirs->boots[i].nonce)) return true;
    }
    return false;
}

/* Who goes on writing one of two histories may not have met the other, and nothing of this one is taken there. */
static void tell_owner(struct node *n, const struct peer_link *l, uint32_t replica, const struct trail_item *item,
                       const struct trail *theirs)
{
    struct peer_link *owner = replica != n->own ? link_of_owner(n, replica) : NULL;
    const struct trail_item other = { item->replica, item->known, 0, false };
    struct buffer body = { 0 };
    if (!owner || owner == l || !node_may_answer(owner)) return;
    trail_put(&body, &other, theirs);
    node_send_body(n, owner, FRAME_TRAIL, &body);
}

/* The peer's trail has forgotten who wrote what this very boot did (trail.h, 2). So many boots have begun since then
 * that this one went on from an old state. */
static bool is_long_past(const struct node *n, const struct trail *theirs, uint64_t their_known)
{
    const bool has_written = n->own_seq > n->boot_start && their_known > n->boot_start;
    return has_written && theirs->count == TRAIL_BOOTS_MAX && trail_nonce_at(theirs, n->boot_start + 1) == 0;
}

/* The peer's trail beside this node's own. */
static void compare(struct node *n, struct peer_link *l, uint32_t replica, const struct trail_item *item,
                    const struct trail *theirs)
{
    const struct trail *mine = replicas_trail(n->replicas, replica);
    uint64_t known = reach(n, replica), fork;
    if (replica == n->own && n->boot_start >= mine->firm && is_long_past(n, theirs, item->known)) {
        give_way(n, replica, n->boot_start);
        return;
    }
    bool parted = trail_fork(mine, known, theirs, item->known, &fork);
    if (!parted && replica == n->own && item->known > known) {
        give_way(n, replica, known); /* it is this node that is behind: somebody wrote on before */
        return;
    }
    if (!parted) {
        if (item->known > known) tell_owner(n, l, replica, item, theirs); /* its disk may be older than that */
        if (keeps_what_is_gone(n, replica, theirs)) alarm(n, l, replica);
        return;
    }
    const struct boot *here = trail_boot_from(mine, fork), *there = trail_boot_from(theirs, fork);
    bool here_can = here && fork >= mine->firm, there_can = there && fork >= theirs->firm;
    bool here_gives = here_can && fork >= mine->pledged, there_gives = there_can && fork >= theirs->pledged;
    if (!here_gives && !there_gives) { /* the other side comes to the same */
        here_gives = here_can && (!there_can || here->nonce > there->nonce);
        there_gives = there_can && !here_gives;
    }
    if (here_gives) give_way(n, replica, fork);
    if (there_gives) send_trail(n, l, replica, there->nonce, false);
    if (here_gives || there_gives) return;
    tell_owner(n, l, replica, item, theirs);
    alarm(n, l, replica);
}

static void take_gone(struct node *n, struct peer_link *l, uint32_t replica, uint64_t nonce)
{
    const struct trail *mine = replicas_trail(n->replicas, replica);
    for (uint32_t i = 0; i < mine->count; i++) {
        if (mine->boots[i].nonce == nonce) let_go(n, l, replica, &mine->boots[i]);
    }
}

void fork_trail(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct trail_item item;
    struct trail theirs;
    reader_init(&items, body);
    enum err err = trail_next(&items, &item, &theirs);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_OK && reader_left(&items) > 0) {
        trail_release(&theirs);
        err = ERR_CORRUPT;
    }
    if (err == ERR_CORRUPT) link_broken(n, l, "malformed incarnation history");
    if (err != ERR_OK) return;
    uint32_t replica = replicas_find(n->replicas, &item.replica);
    if (replica != REPLICA_NONE) {
        if (item.gone != 0) take_gone(n, l, replica, item.gone);
        compare(n, l, replica, &item, &theirs);
        if (item.asks) send_trail(n, l, replica, 0, false);
    }
    trail_release(&theirs);
}

void fork_ask(struct node *n, struct peer_link *l, uint32_t replica)
{
    send_trail(n, l, replica, 0, true);
}

void fork_copy_met(struct node *n, struct peer_link *l)
{
    send_trail(n, l, n->own, 0, false);
    /* Nothing lost by a new id, and two that have not written yet must not both begin under the old one. */
    if (n->own_seq == n->boot_start) give_way(n, n->own, n->boot_start);
}

/* The incarnations since the restore give way, also if the node has moved on to a new id before it met a member. */
void fork_restored(struct node *n)
{
    const struct restore_point restored = rotation_restore_point(n);
    if (restored.replica == REPLICA_NONE || n->members.members_count == 0) return;
    const struct trail *trail = replicas_trail(n->replicas, restored.replica);
    const bool is_own = restored.replica == n->own;
    uint64_t fork = is_own ? n->boot_start : UINT64_MAX;
    for (uint32_t i = trail->count; i-- > 0 && trail->boots[i].start >= restored.seq;) {
        if (trail->boots[i].start >= trail->firm) fork = trail->boots[i].start;
    }
    if (is_own || fork < replicas_former_to(n->replicas, restored.replica)) give_way(n, restored.replica, fork);
}

/* --- Carrying it out --- */

static void sync_reset(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync) return;
    staging_drop_blocks(n, replica);
    recent_release(&sync->recent);
    sync_init(n, replica, sync);
}

static enum err split_id(struct node *n, uint32_t replica, uint64_t nonce, uint32_t *ret_to)
{
    struct id128 id = trail_split_id(replicas_id(n->replicas, replica), nonce);
    return replicas_intern(n->replicas, &id, ret_to);
}

/* What the last boot wrote. */
static enum err split_last(struct node *n, uint32_t replica, struct boot last)
{
    uint32_t to;
    enum err err = split_id(n, replica, last.nonce, &to);
    if (err == ERR_OK) err = keyspace_split(n->keyspace, replica, last.start, to);
    if (err == ERR_OK) err = replicas_split_last(n->replicas, replica, to);
    if (err == ERR_OK && n->started) sync_reset(n, to);
    return err;
}

/* Also at recovery. own_nonce names the id under which this node goes on; 0 if the replica is not its own. */
enum err fork_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t own_nonce)
{
    REQUIRE(commits_settled(&n->commits) == n->commits.written);
    enum err err = own_nonce != 0 ? split_id(n, replica, own_nonce, &n->own) : ERR_OK; /* sync_reset goes by it */
    const struct trail *trail = replicas_trail(n->replicas, replica);
    while (err == ERR_OK && trail->count > 0 && trail->boots[trail->count - 1].start >= fork) {
        err = split_last(n, replica, trail->boots[trail->count - 1]);
        trail = replicas_trail(n->replicas, replica);
    }
    if (err == ERR_OK && own_nonce != 0) {
        err = keyspace_split(n->keyspace, replica, fork, n->own);
        if (err == ERR_OK) keyspace_set_own(n->keyspace, n->own);
    }
    if (err == ERR_OK && n->started) sync_reset(n, replica);
    return err;
}

/* The same process goes on under the new id. */
static void own_moved(struct node *n)
{
    n->own_seq = replicas_known(n->replicas, n->own)->known;
    n->boot_start = 0;
    history_restart(n);
    staging_request(n, RECORD_IDENTITY);
    fresh_clear(n->fresh);
    FOR_EACH_MEMBER (n, m) {
        m->confirmed = 0;
        m->checked = false;
        m->pledged = 0;
    }
}

static void tell_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t nonce, enum notice_kind kind)
{
    char before[33], after[33], detail[80];
    struct id128 id = trail_split_id(replicas_id(n->replicas, replica), nonce);
    id128_hex(replicas_id(n->replicas, replica), before);
    id128_hex(&id, after);
    memcpy(detail, before, 32);
    memcpy(detail + 32, " to ", 4);
    memcpy(detail + 36, after, 33);
    node_notice(n, kind, n->name, fork, detail);
}

/* Somebody wrote on from where this very boot is: a copy of its disk, while this process had nothing to write, or
 * even of its machine's memory. What follows is told apart by a new boot. */
static enum err begin_anew(struct node *n)
{
    do n->nonce = random_u64(&n->random);
    while (n->nonce == 0);
    n->boot_start = n->own_seq;
    return trail_extend(replicas_trail(n->replicas, n->own), n->own_seq, n->nonce);
}

static void carry_out_rotation(struct node *n)
{
    const uint32_t former = n->own;
    if (begin_anew(n) != ERR_OK || rotation_switch(n) != ERR_OK) {
        n->failed = true;
        return;
    }
    sync_reset(n, former);
    sync_reset(n, n->own);
    acks_moved(n, former, n->own_seq);
    own_moved(n);
    char id[33];
    id128_hex(replicas_id(n->replicas, n->own), id);
    node_notice(n, NOTICE_ROTATED, n->name, 0, id);
    n->view_version++;
}

static void carry_out(struct node *n, uint32_t replica)
{
    uint64_t fork = n->syncs[replica].fork;
    const struct boot *boot = trail_boot_from(replicas_trail(n->replicas, replica), fork);
    bool is_own = replica == n->own;
    enum err err = ERR_OK;
    n->syncs[replica].split_due = false;
    if (!boot && !is_own) return;
    bool stays = boot && fork < replicas_trail(n->replicas, replica)->firm; /* or it became firm meanwhile */
    if (stays && !is_own) return;
    if (!boot || stays) {
        err = begin_anew(n);
        fork = n->own_seq;
    }
    uint64_t nonce = is_own ? n->nonce : boot->nonce;
    if (err == ERR_OK) err = fork_split(n, replica, fork, is_own ? nonce : 0);
    if (err == ERR_OK) err = commit_hold_split(n, replica, fork, is_own ? nonce : 0);
    if (err != ERR_OK) {
        n->failed = true;
        return;
    }
    if (is_own) acks_moved(n, replica, fork);
    if (is_own) own_moved(n);
    const bool was_own = is_own || fork < replicas_former_to(n->replicas, replica);
    const enum notice_kind cause = replica == rotation_restore_point(n).replica ? NOTICE_RESTORED : NOTICE_ROLLBACK;
    tell_split(n, replica, fork, nonce, was_own ? cause : NOTICE_SPLIT);
    /* A clone may have the same former ids, and two nodes must not drain the same entries. */
    for (uint32_t i = 1; was_own && i < replicas_count(n->replicas); i++) replicas_set_former_to(n->replicas, i, 0);
    n->view_version++;
}

/* Links begin anew, with whole digests: claims about a replica may fall by a split, and by nothing else. */
static void close_links(struct node *n)
{
    FOR_EACH_LINK (n, l) {
        const bool has_said = l->stage == LINK_OPENING && l->dialled && !l->to_copy; /* its former id, in a HELLO */
        if (l->stage == LINK_TALKING || l->stage == LINK_STANDBY || has_said)
            link_close(n, l, "writes were reassigned to a new replica ID");
    }
}

/* A reset may have seen more of a boot than anybody has any more. Then the next one went on from an older state, and
 * gives way as if the rest were here: else what was cleared would be there again on who hears of the reset late. */
static void judge_resets(struct node *n)
{
    uint64_t fork;
    for (uint32_t i; (i = replicas_take_fork(n->replicas, &fork)) != REPLICA_NONE;) {
        const struct trail *trail = replicas_trail(n->replicas, i);
        if (trail_boot_from(trail, fork) && fork >= trail->firm) give_way(n, i, fork);
    }
}

/* Whether clients are put off, and nothing of theirs is under way. Work that has begun may take minutes: others are not
 * put off for that, but for a moment now and then, as with short work there would always be some. */
static bool fence(struct node *n)
{
    const bool has_waited = n->now_ms >= n->forks->fence_ms;
    if (!n->fenced && !has_waited) return false;
    if (!n->fenced) {
        n->fenced = true;
        n->forks->fence_ms = n->now_ms + FENCE_MS;
        commit_judge_writes(n);
    }
    if (n->forks->drain > 0 || !keyspace_has_work(n->keyspace)) return true;
    if (n->now_ms < n->forks->fence_ms) return false;
    n->fenced = false;
    n->forks->fence_ms = n->now_ms + FENCE_AGAIN_MS;
    commit_judge_writes(n);
    return false;
}

/* (6): first nothing new begins, then nothing is under way. The own replica also has clients, who are put off for that
 * long, except that what one has begun to write is written whole. */
enum commit_demand fork_step(struct node *n)
{
    struct forks *f = n->forks;
    const struct commit_progress *c = &n->commits;
    history_step(n);
    judge_resets(n);
    fork_restored(n);
    if (!n->splits_due || snapshots_is_running(n) || c->synced < 1) return COMMIT_IF_NEEDED;
    if (n->syncs[n->own].split_due && !fence(n)) return COMMIT_IF_NEEDED;
    if (n->fenced && f->drain == 0) f->drain = c->appended + 1;
    if (c->appended < f->drain) return COMMIT_NOW;
    if (commits_settled(c) < c->appended) return COMMIT_PAUSED;
    if (n->syncs[n->own].split_due && n->syncs[n->own].fork == FORK_ROTATION) carry_out_rotation(n);
    for (uint32_t i = 1; i < n->syncs_count && !n->failed; i++) {
        if (n->syncs[i].split_due) carry_out(n, i);
    }
    n->splits_due = n->fenced = false;
    *f = (struct forks){ 0 };
    snapshots_drop_boundary(n); /* of one that failed: it lies before the split */
    commit_judge_writes(n);
    close_links(n);
    return COMMIT_IF_NEEDED;
}

const struct node_part forks_part = { .size = sizeof(struct forks) };
