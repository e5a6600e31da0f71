/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/gc.h"

#include "base/alloc.h"
#include "keyspace/gc/collect.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/snapshots.h"

#define TIDY_MS 100u
#define TIDY_CELLS 4096u    /* a few milliseconds */
#define CLAIMS_PER_MS 5000u /* to look through those of a large cluster takes time as well */

void tidy_release(struct tidy *t)
{
    mem_free(t->cut.seen);
    mem_free(t->stable);
    *t = (struct tidy){ 0 };
}

/* --- Spreading --- */

/* All members that count and are not excused are there, and know what this is about. */
static bool all_are_here(const struct node *n)
{
    uint32_t members = 0, here = 0;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        members += member_counts(m) && !m->absence.is_excused;
    }
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (!link_is_present(n, l)) continue;
        const struct member *m = &n->members.members[l->member];
        here += member_counts(m) && m->link == l->id && m->checked && l->digest.heard_whole && l->options & OPTION_TIDY;
    }
    return here == members;
}

/* The boots of those who are here, the same number on all of them. */
static uint64_t members_here(const struct node *n)
{
    uint64_t sum = n->nonce; /* these are random */
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (link_is_present(n, l) && n->members.members[l->member].link == l->id) sum += l->nonce;
    }
    return sum;
}

/* Up to there no boot can be split off any more, for somebody who holds so much of the replica for firm. One that can
 * takes its entries with it, and those that it superseded come back; so these are kept, and sent to others. */
static uint64_t firm_to(const struct trail *trail, uint64_t firm)
{
    for (uint32_t i = 0; i < trail->count; i++) {
        if (trail->boots[i].start >= firm) return trail->boots[i].start;
    }
    return UINT64_MAX;
}

static void spreading_reach(const struct node *n, struct peer_link *l, uint32_t replica)
{
    struct spreading *s = &l->spreading;
    if (replicas_known(n->replicas, replica)->known >= s->next.to)
        s->all = s->next;
    else if (s->next.seen < s->all.seen)
        s->all.seen = s->next.seen;
}

/* Everybody has it on disk, and nobody keeps a version from before: whoever has said so over a link sends none over
 * that link any more.
 *
 * Two nodes may know as much of a replica and hold different entries, until its owner has sent the rest (chase.c). So
 * the owner says which all have. If it is away they must hold the same; else one may have a reset that the others have
 * not heard of. */
static uint64_t stable_of(const struct node *n, uint32_t replica, bool *ret_is_alike)
{
    const struct known *known = replicas_known(n->replicas, replica);
    const struct trail *trail = replicas_trail(n->replicas, replica);
    struct peer_link *owner = link_of_owner(n, replica);
    if (owner && !link_is_present(n, owner)) owner = NULL;
    const bool is_alive = replica == n->own || owner;
    uint64_t stable = firm_to(trail, trail->firm);
    if (owner) {
        spreading_reach(n, owner, replica);
        const struct spread_to *all = &owner->spreading.all;
        if (all->members != members_here(n)) return 0;
        if (all->seen < stable) stable = all->seen;
    }
    if (stable > known->durable) stable = known->durable;
    if (stable > known->complete) stable = known->complete;
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (!link_is_present(n, n->links[i])) continue;
        const struct claim claim = digest_claim(&n->links[i]->digest, replica);
        const uint64_t firm = firm_to(trail, claim.firm);
        if (claim.durable < stable) stable = claim.durable;
        if (firm < stable) stable = firm;
        if (!is_alive && (claim.known != known->known || claim.print != known->print)) *ret_is_alike = false;
    }
    return stable;
}

static void own_spread(struct node *n)
{
    bool is_alike = true;
    n->tidy.own_all = all_are_here(n) ? stable_of(n, n->own, &is_alike) : 0;
    n->tidy.members = members_here(n);
}

void tidy_tell_spread(struct node *n, struct peer_link *l, uint64_t to)
{
    const struct spread_to now = { n->tidy.own_all, to, n->tidy.members }, *told = &l->spreading.told;
    if (!(l->options & OPTION_TIDY) || (now.seen == told->seen && now.members == told->members)) return;
    if (!node_may_answer(l)) return;
    struct buffer body = { 0 };
    spread_write(&body, &now);
    node_send_body(n, l, FRAME_SPREAD, &body);
    l->spreading.told = now;
}

/* What was refused here is sent again, and then this is said again. */
void tidy_spread(struct node *n, struct peer_link *l, struct bytes body)
{
    struct spread_to spread;
    if (spread_read(body, &spread) != ERR_OK) {
        link_broken(n, l, "malformed stability watermark (SPREAD)");
        return;
    }
    const uint32_t replica = link_replica(n, l);
    const struct replica_sync *sync = replica != REPLICA_NONE ? sync_of(n, replica) : NULL;
    if (!sync || sync->accepted < spread.to) return;
    spreading_reach(n, l, replica);
    l->spreading.next = spread;
}

/* --- Cuts --- */

static bool cut_note(struct node *n, uint64_t append)
{
    struct known_cut *cut = &n->tidy.cut;
    const uint32_t count = replicas_count(n->replicas);
    if (count > cut->cap) {
        uint64_t *seen = mem_resize(cut->seen, count * sizeof *seen);
        if (!seen) {
            n->failed = true;
            return false;
        }
        cut->seen = seen;
        cut->cap = count;
    }
    for (uint32_t i = 0; i < count; i++) cut->seen[i] = replicas_known(n->replicas, i)->known;
    cut->count = count;
    cut->append = append;
    cut->at_ms = keyspace_oldest_clock_ms(n->keyspace, n->clock_ms);
    cut->is_due = false;
    return true;
}

/* Without deadlines that wait nothing is told of the time, which always is another. */
static bool cut_is_news(const struct heard_cuts *cuts, const struct cut *now)
{
    const struct cut *told = &cuts->told;
    const bool is_awaited = told->at_ms < cuts->until_ms && now->at_ms >= cuts->until_ms;
    return now->seen != told->seen || now->to != told->to || now->until_ms != told->until_ms || is_awaited;
}

/* It is on disk: each peer is told when it has been sent all that there is. */
static void cut_is_ready(struct node *n)
{
    const struct known_cut *cut = &n->tidy.cut;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (l->stage != LINK_TALKING || !(l->options & OPTION_TIDY)) continue;
        const uint32_t replica = link_replica(n, l);
        const bool has_counted = replica != REPLICA_NONE && replica < cut->count;
        l->cuts.due = (struct cut){ .seen = has_counted ? cut->seen[replica] : 0, .at_ms = cut->at_ms };
        l->cuts.is_due = true; /* who never counted is asked for the time as well */
    }
}

/* Not before the peer knows of all who may have old entries from here alone: it would let go of what they can reset.
 * Nor before it has all entries: a block leaves out what was written anew beyond its end, and that may say what was
 * said before the cut. */
void tidy_tell_cut(struct node *n, struct peer_link *l, uint64_t to)
{
    const struct cut now = { l->cuts.due.seen, to, l->cuts.due.at_ms, n->tidy.until_ms };
    if (!l->cuts.is_due || l->members_told != n->members.told_as || !node_may_answer(l)) return;
    l->cuts.is_due = false;
    if (!cut_is_news(&l->cuts, &now)) return;
    struct buffer body = { 0 };
    cut_write(&body, &now);
    node_send_body(n, l, FRAME_CUT, &body);
    l->cuts.told = now;
}

/* What a commit takes was changed before it began, or after what is known now was known. */
void tidy_commit_taken(struct node *n, const struct commit *c)
{
    if (n->tidy.cut.is_due) (void)cut_note(n, c->number);
}

void tidy_synced(struct node *n)
{
    struct known_cut *cut = &n->tidy.cut;
    if (cut->append == 0 || cut->append > n->commits.synced) return;
    cut_is_ready(n);
    cut->append = 0;
}

static void cut_begin(struct node *n)
{
    if (n->now_ms < n->tidy.cut_at_ms || n->tidy.cut.append != 0) return;
    n->tidy.cut_at_ms = n->now_ms + (n->outage.is_hurried ? TIDY_MS : CUT_MS);
    own_spread(n);
    n->tidy.cut.is_due = true;
    if (n->commits.synced < n->commits.appended || keyspace_is_dirty(n->keyspace))
        return; /* the next append makes it */
    if (cut_note(n, 0)) cut_is_ready(n);
}

static void cuts_reach(const struct node *n, struct peer_link *l)
{
    struct heard_cuts *cuts = &l->cuts;
    const uint32_t replica = link_replica(n, l);
    const uint64_t known = replica != REPLICA_NONE ? replicas_known(n->replicas, replica)->known : 0;
    for (int i = 0; i < 2 && cuts->next.to <= known; i++) {
        if (cuts->next.seen > cuts->settled) cuts->settled = cuts->next.seen;
        if (cuts->next.at_ms > 0) cuts->past_ms = cuts->next.at_ms; /* the clock may have been set back */
        cuts->next = cuts->last;
        cuts->last = (struct cut){ 0 };
    }
}

void tidy_cut(struct node *n, struct peer_link *l, struct bytes body)
{
    struct cut cut;
    if (cut_read(body, &cut) != ERR_OK) {
        link_broken(n, l, "malformed stability watermark (CUT)");
        return;
    }
    cuts_reach(n, l);
    l->cuts.until_ms = cut.until_ms;
    const uint32_t replica = link_replica(n, l);
    const struct replica_sync *sync = replica != REPLICA_NONE ? sync_of(n, replica) : NULL;
    if (cut.to > 0 && (!sync || sync->accepted < cut.to)) return; /* as with a spread */
    if (l->cuts.next.to == 0 && l->cuts.next.seen == 0)
        l->cuts.next = cut;
    else
        l->cuts.last = cut;
}

void tidy_tell_options(struct node *n, struct peer_link *l)
{
    const uint64_t leaving = n->leave != LEAVE_NONE ? OPTION_LEAVING : 0;
    const uint64_t diskless = n->config.is_diskless ? OPTION_DISKLESS : 0;
    const uint64_t scripts = sharing_is_enabled(n) ? OPTION_SCRIPTS : 0;
    const uint64_t probation = l->stage == LINK_TALKING && !link_is_present(n, l) ? OPTION_PROBATION : 0;
    struct buffer options = { 0 };
    options_put(&options, OPTION_FORMAT_4 | (n->config.relays ? OPTION_RELAY : 0) | leaving | diskless | scripts |
                              probation | (n->config.tidies ? OPTION_TIDY : 0));
    node_send_body(n, l, FRAME_WANT, &options);
}

/* --- Tidying --- */

bool tidy_find_spread(struct node *n, struct spread *spread)
{
    struct tidy *t = &n->tidy;
    const uint32_t count = replicas_count(n->replicas);
    if (count > t->stable_cap) {
        uint64_t *stable = mem_resize(t->stable, 2 * count * sizeof *stable); /* and floors */
        if (!stable) {
            n->failed = true;
            return false;
        }
        t->stable = stable;
        t->stable_cap = count;
    }
    uint64_t *floors = t->stable + t->stable_cap;
    *spread = (struct spread){
        .stable = t->stable, .floors = floors, .contact_ms = outage_contact_ms(n), .grace_ms = n->outage.grace_ms
    };
    if (!all_are_here(n) || resync_is_pending(n) || resync_awaits_peer(n)) return false;
    bool is_alike = true;
    t->stable[REPLICA_NONE] = 0;
    for (uint32_t i = 1; i < count; i++) t->stable[i] = stable_of(n, i, &is_alike);
    /* No boot of a node alone is ever firm, as there is nobody to compare notes with. What began and ended since the
     * last one leaves nothing behind all the same, whatever is split off. */
    spread->is_nobody_else = !membership_has_members(&n->members);
    if (spread->is_nobody_else) t->stable[n->own] = replicas_known(n->replicas, n->own)->durable;
    for (uint32_t i = 1; i < count; i++) floors[i] = replicas_known(n->replicas, i)->floor;
    for (uint32_t i = 0; i < n->syncs_count; i++) is_alike &= n->syncs[i].mending == 0; /* old entries may be coming */
    if (!is_alike) return false;
    spread->count = count;
    spread->settled = replicas_known(n->replicas, n->own)->durable;
    spread->past_ms = UINT64_MAX;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (!link_is_present(n, l)) continue;
        cuts_reach(n, l);
        if (l->cuts.settled < spread->settled) spread->settled = l->cuts.settled;
        if (l->cuts.past_ms < spread->past_ms) spread->past_ms = l->cuts.past_ms;
    }
    return true;
}

void tidy_step(struct node *n)
{
    struct tidy *t = &n->tidy;
    if (!n->config.tidies) return;
    cut_begin(n);
    if (n->now_ms < t->at_ms || n->splits_due || n->failed) return;
    if (!keyspace_is_untidy(n->keyspace)) return;
    if (keyspace_writes_refused(n->keyspace) != ERR_OK) return;
    if (n->commits.synced < t->awaited_append) return; /* each rewritten entry holds a working copy until then */
    const uint64_t pause_ms = (uint64_t)n->links_count * replicas_count(n->replicas) / CLAIMS_PER_MS;
    t->at_ms = n->now_ms + TIDY_MS + pause_ms;
    struct tidying work = { .cells_max = TIDY_CELLS };
    work.may_drop = tidy_find_spread(n, &work.spread) && n->commits.merged >= t->mended_append;
    /* A snapshot says up to where entries had gone when it began, and one that failed is tried again before the same
     * segment: what is in the journal before that must still be in the keyspace. */
    if (snapshots_has_boundary(n)) work.may_drop = false;
    /* Whatever may let more go; also that what resets saw was read again (fork.c). */
    work.round = 31 * (2 * work.spread.settled + work.may_drop + 1) + history_version(n) + work.spread.contact_ms;
    work.round = 31 * work.round + (work.spread.past_ms < t->until_ms ? work.spread.past_ms : t->until_ms);
    for (uint32_t i = 1; i < work.spread.count; i++)
        work.round = 31 * (31 * work.round + work.spread.stable[i]) + work.spread.floors[i];
    if (n->failed) return;
    node_fail(n, keyspace_tidy(n->keyspace, &work));
    if (work.until_ms > t->until_ms) t->until_ms = work.until_ms;
    if (work.written >= TIDY_CELLS / 16) t->awaited_append = n->commits.appended + 1;
    t->more = work.more;
    t->hurries = work.more && work.dropped + work.written >= TIDY_CELLS / 16; /* the others may wait for good */
    if (t->more) t->at_ms = n->now_ms + pause_ms;
}
