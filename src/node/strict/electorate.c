/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/electorate.h"

#include "node/context.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/staging.h"

/* A node enrols before any client asks, so that the first strict command may come during a failure. In a larger region
 * that would cost too many messages per join. */
#define EAGER_MEMBERS_MAX 16u
#define ENROLLED_TAG "enrolled"
#define LEARNER_TAG "learning"
#define TAG_BYTES 8u

struct seat {
    uint64_t hash; /* of the member and its epoch; 0: it is not in the region */
    bool is_learner;
};

struct electorate {
    uint64_t id, enrolled_id; /* 0: it has never enrolled */
    uint64_t full_id;         /* with the learners */
    uint32_t size, learners;
    bool runs_paxos;
    struct seat *seats; /* by member index */
    uint32_t seats_count, seats_cap;
    uint64_t view_version; /* for which the above were computed */
    uint32_t epoch;        /* likewise */
};

static uint64_t member_hash(uint64_t name_hash, uint32_t epoch)
{
    return replicas_fingerprint_of(name_hash + epoch);
}

static bool has_seat_for_each_member(struct node *n)
{
    struct electorate *e = n->electorate;
    while (e->seats_count < n->members.members_count) {
        struct seat *seats = node_grow(n, e->seats, e->seats_count, &e->seats_cap, sizeof *seats);
        if (!seats) return false;
        e->seats = seats;
        e->seats[e->seats_count++] = (struct seat){ 0 };
    }
    return true;
}

/* See vote_is_paxos. */
static uint64_t id_of(const struct electorate *e, uint64_t sum)
{
    return e->runs_paxos ? (sum | 3) - 1 : sum | 1;
}

static void count_seats(struct node *n)
{
    struct electorate *e = n->electorate;
    e->id = e->full_id = member_hash(member_name_hash(n->name), n->epoch);
    e->size = 1;
    e->learners = 0;
    for (uint32_t i = 0; i < e->seats_count; i++) {
        const struct seat *seat = &e->seats[i];
        REQUIRE(seat->hash != 0 || !seat->is_learner);
        e->full_id += seat->hash;
        e->learners += seat->is_learner;
        if (seat->hash == 0 || seat->is_learner) continue;
        e->id += seat->hash;
        e->size++;
    }
    e->id = id_of(e, e->id);
    e->full_id = id_of(e, e->full_id);
}

static void assign_seats(struct node *n, bool admits_learners)
{
    struct electorate *e = n->electorate;
    if (!has_seat_for_each_member(n)) return;
    for (uint32_t i = 0; i < e->seats_count; i++) {
        const struct member *m = &n->members.members[i];
        const uint64_t hash = region_includes(m) ? member_hash(m->name_hash, m->epoch) : 0;
        if (hash != e->seats[i].hash) e->seats[i] = (struct seat){ hash, .is_learner = hash != 0 && admits_learners };
    }
    count_seats(n);
}

static bool is_learner(const struct electorate *e, uint32_t member)
{
    return member < e->seats_count && e->seats[member].is_learner;
}

/* Rule (5). A learner that does not support votes will never ask. */
static bool is_promotion_due(const struct node *n)
{
    const struct electorate *e = n->electorate;
    const uint32_t full_size = e->size + e->learners;
    uint32_t voters = 1, learners = 0, asking = 0;
    FOR_EACH_PEER (n, l) {
        if (is_learner(e, l->member)) {
            learners++;
            asking += l->votes.received_ms > 0 || (l->digest.received_full && !(l->options & OPTION_STRICT));
        } else if (electorate_includes(n, &n->members.members[l->member])) {
            if (l->votes.request.id.electorate == e->full_id) return true;
            voters++;
        }
    }
    const bool can_enrol = 2 * voters >= full_size || voters + learners == full_size;
    return full_size > EAGER_MEMBERS_MAX || (learners > 0 && asking == learners && can_enrol);
}

static void clear_learners(struct electorate *e)
{
    for (uint32_t i = 0; i < e->seats_count; i++) e->seats[i].is_learner = false;
}

static bool has_caught_up(const struct node *n, const struct peer_link *l)
{
    const enum sync_state state = initial_sync_state(n);
    return n->ready && l->digest.received_full && state != SYNC_CONNECTING && state != SYNC_LOADING;
}

static bool has_unreached_peer(const struct node *n)
{
    for (uint32_t i = 0; i < n->members.contacts_count; i++) {
        if (membership_is_unreached(&n->members, &n->members.contacts[i])) return true;
    }
    return false;
}

/* Rule (6). */
static bool may_run_paxos(const struct node *n)
{
    const uint32_t others = n->electorate->size + n->electorate->learners - 1;
    uint32_t able = 0;
    FOR_EACH_PEER (n, l) {
        if (!region_includes(&n->members.members[l->member])) continue;
        if (vote_is_paxos(l->votes.request.id.electorate)) return true;
        able += l->options & OPTION_PAXOS && has_caught_up(n, l);
    }
    return able > 0 && able == others && !has_unreached_peer(n);
}

void electorate_step(struct node *n, bool timed)
{
    struct electorate *e = n->electorate;
    const uint64_t version = view_version_of(n) + n->members.gossip_seq;
    const bool is_running = e->size > 0, has_rejoined = is_running && e->epoch != n->epoch;
    if (timed || !is_running || e->view_version != version || has_rejoined)
        assign_seats(n, is_running && electorate_was_ever_enrolled(n) && electorate_is_enrolled(n));
    e->view_version = version;
    e->epoch = n->epoch;
    if (!e->runs_paxos && n->config.gc_enabled && may_run_paxos(n)) {
        if (e->enrolled_id != 0) node_notice(n, NOTICE_STRICT_UPGRADED, n->name, 0, "");
        e->runs_paxos = true;
        count_seats(n);
    }
    if (e->learners == 0 || !(has_rejoined || is_promotion_due(n))) return;
    clear_learners(e);
    count_seats(n);
    staging_request(n, RECORD_MEMBERS);
}

/* So a peer that has missed a promotion learns of it, and separate clusters that were joined count each other. */
static void announce(struct node *n)
{
    const struct vote_request query = { .kind = VOTE_REQUEST, .id = { n->electorate->id, NUMBER_QUERY } };
    FOR_EACH_PEER (n, l) {
        if (l->votes.asked.electorate == query.id.electorate || !has_caught_up(n, l)) continue;
        if (region_includes(&n->members.members[l->member])) vote_link_ask(n, l, &query);
    }
}

void electorate_enrol(struct node *n, bool is_urgent)
{
    struct electorate *e = n->electorate;
    if (e->size <= EAGER_MEMBERS_MAX) announce(n);
    if (e->enrolled_id == e->id || e->size == 1 || (e->size > EAGER_MEMBERS_MAX && !is_urgent)) return;
    const struct vote_request query = { .kind = VOTE_REQUEST, .id = { e->id, NUMBER_QUERY } };
    uint32_t sources = 0, enrolled_sources = 0;
    FOR_EACH_PEER (n, l) {
        if (!electorate_includes(n, &n->members.members[l->member])) continue;
        const bool is_counted = l->votes.request.id.electorate == e->id; /* so it is no learner, and is needed soon */
        if (is_counted || has_caught_up(n, l)) vote_link_ask(n, l, &query);
        const enum vote_message reply = vote_link_reply_to(&l->votes, query.id);
        if (reply < VOTE_REFUSE || !acceptor_adopt(n, &l->votes.peer)) continue;
        REQUIRE(acceptor_state(n)->accepted >= l->votes.peer.accepted); /* rule (3) */
        sources++;
        enrolled_sources += reply == VOTE_REFUSE;
    }
    const bool has_all = sources == e->size - 1 && !has_unreached_peer(n);
    if (!has_all && 2 * enrolled_sources < e->size) return;
    e->enrolled_id = e->id;
    checkpoint_save(n);
    staging_request(n, RECORD_MEMBERS);
}

uint64_t electorate_id(const struct node *n)
{
    return n->electorate->id;
}

uint32_t electorate_size(const struct node *n)
{
    return n->electorate->size;
}

bool electorate_is_majority(const struct node *n, uint32_t count)
{
    return 2 * count > n->electorate->size;
}

bool electorate_includes(const struct node *n, const struct member *m)
{
    return region_includes(m) && !is_learner(n->electorate, (uint32_t)(m - n->members.members));
}

bool electorate_is_enrolled(const struct node *n)
{
    const struct electorate *e = n->electorate;
    return e->size == 1 ? !initial_sync_awaits_first_member(n) : e->enrolled_id == e->id;
}

bool electorate_was_ever_enrolled(const struct node *n)
{
    return n->electorate->enrolled_id != 0;
}

/* --- The journal --- */

/* Older releases read only the epoch of an unknown item under the node's own name, and do not write it again. */
static void put_marker(const struct node *n, const char *tag, uint64_t value, struct buffer *out)
{
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, tag, TAG_BYTES);
    little_endian_store(item.replica.bytes + TAG_BYTES, value, sizeof value);
    member_put(out, &item);
}

void electorate_write(const struct node *n, struct buffer *out)
{
    const struct electorate *e = n->electorate;
    if (electorate_was_ever_enrolled(n)) put_marker(n, ENROLLED_TAG, e->enrolled_id, out);
    for (uint32_t i = 0; i < e->seats_count; i++) {
        if (e->seats[i].is_learner) put_marker(n, LEARNER_TAG, e->seats[i].hash, out);
    }
}

/* The members precede the markers in the record. */
static void recover_learner(struct node *n, uint64_t hash)
{
    if (hash == 0 || !has_seat_for_each_member(n)) return;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (member_hash(m->name_hash, m->epoch) == hash) n->electorate->seats[i] = (struct seat){ hash, true };
    }
}

bool electorate_recover(struct node *n, const struct member_item *item)
{
    const bool is_enrolment = memcmp(item->replica.bytes, ENROLLED_TAG, TAG_BYTES) == 0;
    if (!is_enrolment && memcmp(item->replica.bytes, LEARNER_TAG, TAG_BYTES) != 0) return false;
    if (!bytes_equal(item->node, bytes_of_text(n->name))) return true;
    struct reader r = reader_of(bytes_of(item->replica.bytes + TAG_BYTES, sizeof(uint64_t)));
    if (is_enrolment)
        n->electorate->enrolled_id = reader_u64(&r);
    else
        recover_learner(n, reader_u64(&r));
    n->electorate->runs_paxos |= vote_is_paxos(n->electorate->enrolled_id);
    return true;
}

void electorate_discard(struct node *n)
{
    n->electorate->enrolled_id = 0;
    clear_learners(n->electorate);
}

static void release(struct node *n)
{
    mem_free(n->electorate->seats);
}

const struct node_part electorate_part = { .size = sizeof(struct electorate), .release = release };
