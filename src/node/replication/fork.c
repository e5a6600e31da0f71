/* SPDX-License-Identifier: Apache-2.0 */
/* fork: separates two histories of one replica into two replicas (docs/internals/DURABILITY.md).
 *
 * A rolled-back or copied disk lets a second process continue a replica from an earlier state. Each incarnation has a
 * nonce, so (seq, nonce) names a history; digests, requests and blocks carry it (crdt/incarnations.h). On a mismatch,
 * both nodes exchange their histories and find the fork point, the last seq that they share. (1) A provisional
 * incarnation that began at the fork point is reassigned, with its successors: each node that holds their writes moves
 * them to IDs derived from their nonces, so all reach the same result in any order. Both branches may be reassigned.
 * That changes no value and transfers nothing. (2) A node that has reassigned an incarnation tells the peers that have
 * not, and refuses its entries (`gone`). (3) The owner continues under the new ID, and fetches the rest of its former
 * replica like any other. (4) An incarnation is provisional until all members have durably voted not to reassign it
 * (finalize.h). If neither branch is provisional, both sides report NOTICE_HISTORIES and keep what they have. The
 * owners take new IDs, so that their later writes replicate. (5) A baseline also proves a fork, even if no node has the
 * entries that it observed. (6) A reassignment is journaled while no append or snapshot is running, so a replay has the
 * same result. */
#include "node/replication/fork.h"
#include "keyspace/replica.h"
#include "node/context.h"
#include "node/replication/fresh.h"
#include "node/rotation.h"
#include "node/snapshots.h"

#define FENCE_MS 100u /* for running commands to finish */
#define FENCE_AGAIN_MS 2000u
#define FORK_ROTATION UINT64_MAX /* in place of a fork point, so that a real fork takes precedence */

#define TRAIL_AGAIN_MS 1000u

struct forks {
    uint64_t fence_ms; /* the end of the current fence, or of the pause between two */
    uint64_t drain;    /* the append after which no client write is pending; 0: none is planned */
};

/* How much of a replica this node can send. */
static uint64_t held(const struct node *n, uint32_t replica)
{
    const struct replica_version *known = replicas_version(n->replicas, replica);
    return replica == n->own ? known->durable : version_highest_seq(known);
}

/* The same, with what is not on disk yet. A copy of this disk may already have such own entries; and an owner votes
 * only once, perhaps before its last entries are in the journal here. */
static uint64_t reach(const struct node *n, uint32_t replica)
{
    if (replica == n->own) return n->own_seq;
    const uint64_t accepted = replica < n->syncs_count ? n->syncs[replica].accepted : 0;
    return accepted > held(n, replica) ? accepted : held(n, replica);
}

/* Whether the incarnation has been reassigned here. */
static bool is_gone(const struct node *n, uint32_t replica, uint64_t nonce)
{
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->incarnations[i].id == nonce) return false;
    }
    struct id128 id = incarnations_reassigned_id(replicas_id(n->replicas, replica), nonce);
    return nonce != 0 && replicas_find(n->replicas, &id) != REPLICA_NONE;
}

static void send_trail(struct node *n, struct peer_link *l, uint32_t replica, uint64_t gone, bool asks)
{
    if (!node_may_answer(l)) return;
    struct buffer body = { 0 };
    struct trail_item item = { *replicas_id(n->replicas, replica), held(n, replica), gone, asks };
    trail_put(&body, &item, replicas_history(n->replicas, replica));
    node_send_body(n, l, FRAME_TRAIL, &body);
}

static void schedule_split(struct node *n, uint32_t replica, uint64_t fork)
{
    REQUIRE(fork != FORK_ROTATION || replica == n->own);
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || (sync->split_due && sync->fork <= fork)) return;
    sync->split_due = n->splits_due = true;
    sync->fork = fork;
}

void fork_rotate(struct node *n)
{
    schedule_split(n, n->own, FORK_ROTATION);
}

static void alarm(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct claim *claim = replica < l->digest.count ? &l->digest.claims[replica] : NULL;
    if (claim) claim->gone = true;
    if (claim && claim->alarmed) return; /* once per link */
    if (claim) claim->alarmed = true;
    char id[33];
    id128_hex(replicas_id(n->replicas, replica), id);
    node_notice(n, NOTICE_HISTORIES, link_name(n, l), held(n, replica), id);
    /* Its later writes have to reach all nodes. */
    if (replica == n->own) schedule_split(n, replica, n->own_seq);
}

/* Another node has reassigned the incarnation. This node follows, unless it is finalized here. */
static void follow_split(struct node *n, struct peer_link *l, uint32_t replica, const struct incarnation *boot)
{
    if (boot->start >= replicas_history(n->replicas, replica)->finalized)
        schedule_split(n, replica, boot->start);
    else
        alarm(n, l, replica);
}

/* Reports a mismatch. The peer may repeat it until the report arrives, hence the rate limit. */
static void report_mismatch(struct node *n, struct peer_link *l, uint32_t replica, uint64_t gone)
{
    struct claim *claim = replica < l->digest.count ? &l->digest.claims[replica] : NULL;
    if (claim && claim->trail_told_ms > 0 && n->now_ms - claim->trail_told_ms < TRAIL_AGAIN_MS) return;
    if (claim) claim->trail_told_ms = n->now_ms;
    send_trail(n, l, replica, gone, true);
}

/* Adopts a finalization of this node's incarnations, or it would ignore the baselines that rely on it
 * (baseline_list_ignore_divergent). A clone may have obtained one, and so may peers that had removed this node
 * (finalize.h). */
static void adopt_finalization(struct node *n, const struct digest_item *item)
{
    uint64_t finalized = item->finalized < item->known ? item->finalized : item->known;
    if (finalized > n->boot_start) finalized = n->boot_start + 1;
    history_vote(n, n->own, 0, finalized);
}

bool fork_claim_fits(struct node *n, struct peer_link *l, const struct digest_item *item, uint32_t replica)
{
    struct incarnation_history *history = replicas_history(n->replicas, replica);
    if (item->known == 0) return true;
    bool gone = is_gone(n, replica, item->nonce);
    bool fits = !gone;
    if (item->known <= reach(n, replica))
        fits = fits && !incarnations_differ(incarnations_writer_at(history, item->known), item->nonce);
    else if (replica == n->own)
        fits = false; /* the peer claims more than this node wrote */
    l->digest.claims[replica].gone = gone;
    if (!fits) report_mismatch(n, l, replica, gone ? item->nonce : 0);
    if (fits && replica != n->own && item->known <= reach(n, replica))
        history_vote(n, replica, item->voted, item->finalized);
    if (fits && replica == n->own) adopt_finalization(n, item);
    return fits;
}

bool fork_want_fits(struct node *n, struct peer_link *l, const struct want *want, uint32_t replica)
{
    if (want->from > held(n, replica)) return true; /* there is nothing to send */
    bool fits =
        !incarnations_differ(incarnations_writer_at(replicas_history(n->replicas, replica), want->from), want->nonce);
    if (!fits) report_mismatch(n, l, replica, 0);
    return fits;
}

uint32_t fork_whole_of(const struct node *n, uint32_t part, const struct incarnation **ret_boot)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct incarnation_history *history = replicas_history(n->replicas, i);
        for (uint32_t k = 0; k < history->count && i != part; k++) {
            struct id128 id = incarnations_reassigned_id(replicas_id(n->replicas, i), history->incarnations[k].id);
            if (!id128_equal(&id, replicas_id(n->replicas, part))) continue;
            *ret_boot = &history->incarnations[k];
            return i;
        }
    }
    return REPLICA_NONE;
}

/* An unknown replica may stem from a reassignment on another node. That has to happen here before its entries are
 * accepted, or they would count twice. */
static bool is_part_of_another(struct node *n, struct peer_link *l, uint32_t part)
{
    const struct incarnation *boot;
    const uint32_t whole = fork_whole_of(n, part, &boot);
    if (whole == REPLICA_NONE) return false;
    n->syncs[part].is_elsewhere = boot->start < replicas_history(n->replicas, whole)->finalized;
    follow_split(n, l, whole, boot);
    return true;
}

bool fork_block_fits(struct node *n, struct peer_link *l, const struct incoming *item)
{
    const struct block_header *head = &item->head;
    const uint64_t here = reach(n, item->replica), common = head->to < here ? head->to : here;
    bool gone = is_gone(n, item->replica, head->incarnation_id);
    bool fits = !gone && block_matches_history(head, replicas_history(n->replicas, item->replica), common);
    if (!fits) report_mismatch(n, l, item->replica, gone ? head->incarnation_id : 0);
    return fits && (common > 0 || !is_part_of_another(n, l, item->replica));
}

/* Whether the peer has finalized an incarnation that was reassigned here. */
static bool has_finalized_gone(const struct node *n, uint32_t replica, const struct incarnation_history *theirs)
{
    for (uint32_t i = 0; i < theirs->count && theirs->incarnations[i].start < theirs->finalized; i++) {
        if (is_gone(n, replica, theirs->incarnations[i].id)) return true;
    }
    return false;
}

/* The owner may not have met the other branch, whose nodes refuse its entries. */
static void forward_to_owner(struct node *n, const struct peer_link *l, uint32_t replica, const struct trail_item *item,
                             const struct incarnation_history *theirs)
{
    struct peer_link *owner = replica != n->own ? link_of_owner(n, replica) : NULL;
    const struct trail_item other = { item->replica, item->known, 0, false };
    struct buffer body = { 0 };
    if (!owner || owner == l || !node_may_answer(owner)) return;
    trail_put(&body, &other, theirs);
    node_send_body(n, owner, FRAME_TRAIL, &body);
}

/* Whether the peer's history no longer reaches back to the running incarnation (incarnations.h, 2). So many have
 * followed that this one must have started from an old disk. */
static bool is_beyond_history(const struct node *n, const struct incarnation_history *theirs, uint64_t their_known)
{
    const bool has_written = n->own_seq > n->boot_start && their_known > n->boot_start;
    return has_written && theirs->count == INCARNATIONS_MAX && incarnations_writer_at(theirs, n->boot_start + 1) == 0;
}

/* Compares the two histories, and decides which branch is reassigned. */
static void compare(struct node *n, struct peer_link *l, uint32_t replica, const struct trail_item *item,
                    const struct incarnation_history *theirs)
{
    const struct incarnation_history *mine = replicas_history(n->replicas, replica);
    uint64_t known = reach(n, replica), fork;
    if (replica == n->own && n->boot_start >= mine->finalized && is_beyond_history(n, theirs, item->known)) {
        schedule_split(n, replica, n->boot_start);
        return;
    }
    bool has_diverged = incarnations_diverge(mine, known, theirs, item->known, &fork);
    if (!has_diverged && replica == n->own && item->known > known) {
        schedule_split(n, replica, known); /* another process has continued this replica */
        return;
    }
    if (!has_diverged) {
        if (item->known > known) forward_to_owner(n, l, replica, item, theirs); /* the owner's disk may be older */
        if (has_finalized_gone(n, replica, theirs)) alarm(n, l, replica);
        return;
    }
    const struct incarnation *here = incarnations_find_start(mine, fork),
                             *there = incarnations_find_start(theirs, fork);
    bool here_can = here && fork >= mine->finalized, there_can = there && fork >= theirs->finalized;
    bool here_gives = here_can && fork >= mine->voted, there_gives = there_can && fork >= theirs->voted;
    if (!here_gives && !there_gives) { /* the peer reaches the same decision */
        here_gives = here_can && (!there_can || here->id > there->id);
        there_gives = there_can && !here_gives;
    }
    if (here_gives) schedule_split(n, replica, fork);
    if (there_gives) send_trail(n, l, replica, there->id, false);
    if (here_gives || there_gives) return;
    forward_to_owner(n, l, replica, item, theirs);
    alarm(n, l, replica);
}

static void take_gone(struct node *n, struct peer_link *l, uint32_t replica, uint64_t nonce)
{
    const struct incarnation_history *mine = replicas_history(n->replicas, replica);
    for (uint32_t i = 0; i < mine->count; i++) {
        if (mine->incarnations[i].id == nonce) follow_split(n, l, replica, &mine->incarnations[i]);
    }
}

void fork_trail(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct trail_item item;
    struct incarnation_history theirs;
    reader_init(&items, body);
    enum err err = trail_next(&items, &item, &theirs);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_OK && reader_left(&items) > 0) {
        incarnations_release(&theirs);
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
    incarnations_release(&theirs);
}

void fork_ask(struct node *n, struct peer_link *l, uint32_t replica)
{
    send_trail(n, l, replica, 0, true);
}

void fork_copy_met(struct node *n, struct peer_link *l)
{
    send_trail(n, l, n->own, 0, false);
    /* A new ID costs nothing yet, and two copies must not both start writing under the old one. */
    if (n->own_seq == n->boot_start) schedule_split(n, n->own, n->boot_start);
}

/* Reassigns the incarnations since the restore, even if the node took a new ID before it met a member. */
void fork_restored(struct node *n)
{
    const struct restore_point restored = rotation_restore_point(n);
    if (restored.replica == REPLICA_NONE || n->members.members_count == 0) return;
    const struct incarnation_history *history = replicas_history(n->replicas, restored.replica);
    const bool is_own = restored.replica == n->own;
    uint64_t fork = is_own ? n->boot_start : UINT64_MAX;
    for (uint32_t i = history->count; i-- > 0 && history->incarnations[i].start >= restored.seq;) {
        if (history->incarnations[i].start >= history->finalized) fork = history->incarnations[i].start;
    }
    if (is_own || fork < replicas_former_to(n->replicas, restored.replica)) schedule_split(n, restored.replica, fork);
}

/* --- Reassignment --- */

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
    struct id128 id = incarnations_reassigned_id(replicas_id(n->replicas, replica), nonce);
    return replicas_intern(n->replicas, &id, ret_to);
}

static enum err split_last(struct node *n, uint32_t replica, struct incarnation last)
{
    uint32_t to;
    enum err err = split_id(n, replica, last.id, &to);
    if (err == ERR_OK) err = keyspace_reassign(n->keyspace, replica, last.start, to);
    if (err == ERR_OK) err = replicas_reassign_last(n->replicas, replica, to);
    if (err == ERR_OK && n->started) sync_reset(n, to);
    return err;
}

/* Also used at recovery. own_nonce determines this node's new ID; 0 if the replica is not its own. */
enum err fork_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t own_nonce)
{
    REQUIRE(commits_settled(&n->commits) == n->commits.written);
    enum err err = own_nonce != 0 ? split_id(n, replica, own_nonce, &n->own) : ERR_OK; /* before sync_reset */
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    while (err == ERR_OK && history->count > 0 && history->incarnations[history->count - 1].start >= fork) {
        err = split_last(n, replica, history->incarnations[history->count - 1]);
        history = replicas_history(n->replicas, replica);
    }
    if (err == ERR_OK && own_nonce != 0) {
        err = keyspace_reassign(n->keyspace, replica, fork, n->own);
        if (err == ERR_OK) keyspace_set_own(n->keyspace, n->own);
    }
    if (err == ERR_OK && n->started) sync_reset(n, replica);
    return err;
}

/* The running process continues under the new ID. */
static void own_moved(struct node *n)
{
    n->own_seq = replicas_version(n->replicas, n->own)->known;
    n->boot_start = 0;
    history_restart(n);
    staging_request(n, RECORD_IDENTITY);
    fresh_clear(n->fresh);
    FOR_EACH_MEMBER (n, m) {
        m->confirmed = 0;
        m->checked = false;
        m->voted = 0;
    }
}

static void log_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t nonce, enum notice_kind kind)
{
    char before[33], after[33], detail[80];
    struct id128 id = incarnations_reassigned_id(replicas_id(n->replicas, replica), nonce);
    id128_hex(replicas_id(n->replicas, replica), before);
    id128_hex(&id, after);
    memcpy(detail, before, 32);
    memcpy(detail + 32, " to ", 4);
    memcpy(detail + 36, after, 33);
    node_notice(n, kind, n->name, fork, detail);
}

/* Starts a new incarnation, because a copy of this node's disk or memory has continued from the running one. */
static enum err begin_incarnation(struct node *n)
{
    do n->nonce = random_u64(&n->random);
    while (n->nonce == 0);
    n->boot_start = n->own_seq;
    return incarnations_extend(replicas_history(n->replicas, n->own), n->own_seq, n->nonce);
}

static void rotate(struct node *n)
{
    const uint32_t former = n->own;
    REQUIRE(n->fenced && n->own_seq == held(n, former)); /* rule (6) */
    if (begin_incarnation(n) != ERR_OK || rotation_switch(n) != ERR_OK) {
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

static void reassign(struct node *n, uint32_t replica)
{
    uint64_t fork = n->syncs[replica].fork;
    const struct incarnation *boot = incarnations_find_start(replicas_history(n->replicas, replica), fork);
    bool is_own = replica == n->own;
    enum err err = ERR_OK;
    n->syncs[replica].split_due = false;
    if (!boot && !is_own) return;
    bool stays = boot && fork < replicas_history(n->replicas, replica)->finalized; /* it was finalized meanwhile */
    if (stays && !is_own) return;
    if (!boot || stays) {
        err = begin_incarnation(n);
        fork = n->own_seq;
    }
    REQUIRE(is_own ? n->fenced : fork >= replicas_history(n->replicas, replica)->finalized); /* rules (6) and (4) */
    uint64_t nonce = is_own ? n->nonce : boot->id;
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
    log_split(n, replica, fork, nonce, was_own ? cause : NOTICE_SPLIT);
    /* A clone may have the same former ids, and two nodes must not drain the same entries. */
    for (uint32_t i = 1; was_own && i < replicas_count(n->replicas); i++) replicas_set_former_to(n->replicas, i, 0);
    n->view_version++;
}

/* Only a reassignment lowers a version vector, so the links restart with full digests. */
static void close_links(struct node *n)
{
    FOR_EACH_LINK (n, l) {
        const bool has_sent_hello =
            l->stage == LINK_OPENING && l->dialled && !l->to_copy; /* its HELLO had the former ID */
        if (l->stage == LINK_TALKING || l->stage == LINK_STANDBY || has_sent_hello)
            link_close(n, l, "writes were reassigned to a new replica ID");
    }
}

/* Rule (5). Without the reassignment, cleared increments would count on a node that receives the reset late. */
static void follow_baselines(struct node *n)
{
    uint64_t fork;
    for (uint32_t i; (i = replicas_take_divergence(n->replicas, &fork)) != REPLICA_NONE;) {
        const struct incarnation_history *history = replicas_history(n->replicas, i);
        if (incarnations_find_start(history, fork) && fork >= history->finalized) schedule_split(n, i, fork);
    }
}

/* Refuses client writes, and returns whether no command is running. One may take minutes, so the fence is lifted and
 * tried again later; without any fence, short commands would never leave a gap. */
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

/* Rule (6): stops new work, then waits for running work. For the own replica that includes client commands, which
 * complete whole. */
enum commit_demand fork_step(struct node *n)
{
    struct forks *f = n->forks;
    const struct commit_progress *c = &n->commits;
    history_step(n);
    follow_baselines(n);
    fork_restored(n);
    if (!n->splits_due || snapshots_is_running(n) || c->synced < 1) return COMMIT_IF_NEEDED;
    if (n->syncs[n->own].split_due && !fence(n)) return COMMIT_IF_NEEDED;
    if (n->fenced && f->drain == 0) f->drain = c->appended + 1;
    if (c->appended < f->drain) return COMMIT_NOW;
    if (commits_settled(c) < c->appended) return COMMIT_PAUSED;
    if (n->syncs[n->own].split_due && n->syncs[n->own].fork == FORK_ROTATION) rotate(n);
    for (uint32_t i = 1; i < n->syncs_count && !n->failed; i++) {
        if (n->syncs[i].split_due) reassign(n, i);
    }
    n->splits_due = n->fenced = false;
    *f = (struct forks){ 0 };
    snapshots_drop_boundary(n); /* a failed snapshot's boundary precedes the reassignment */
    commit_judge_writes(n);
    close_links(n);
    return COMMIT_IF_NEEDED;
}

const struct node_part forks_part = { .size = sizeof(struct forks) };
