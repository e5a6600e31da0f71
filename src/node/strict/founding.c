/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/founding.h"

#include "node/context.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/staging.h"

#define ENROLLED_TAG "enrolled"
#define LEARNER_TAG "learning" /* written by release 0.6.0 */
#define TAG_BYTES 8u

struct founding {
    uint64_t id, enrolled_id;
    uint32_t size; /* 0: before the first step */
    bool has_reached_peers, must_enrol;
    uint64_t view_version; /* for which the above were computed */
};

static uint64_t member_hash(uint64_t name_hash, uint32_t epoch)
{
    return replicas_fingerprint_of(name_hash + epoch);
}

static bool has_reached_peers(const struct node *n)
{
    for (uint32_t i = 0; i < n->members.contacts_count; i++) {
        if (membership_is_unreached(&n->members, &n->members.contacts[i])) return false;
    }
    return !initial_sync_awaits_first_member(n);
}

void founding_step(struct node *n, bool timed)
{
    struct founding *f = n->founding;
    const uint64_t version = view_version_of(n) + n->members.gossip_seq + n->epoch;
    if (!timed && f->size > 0 && f->view_version == version) return;
    if (f->size == 0 && f->enrolled_id % 2 == 1) node_notice(n, NOTICE_STRICT_OUTDATED, n->name, 0, "");
    uint64_t sum = member_hash(member_name_hash(n->name), n->epoch);
    f->size = 1;
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m)) continue;
        sum += member_hash(m->name_hash, m->epoch);
        f->size++;
    }
    f->id = (sum | 3) - 1;
    f->has_reached_peers = has_reached_peers(n);
    f->view_version = version;
}

uint64_t founding_id(const struct node *n)
{
    return n->founding->id;
}

uint32_t founding_size(const struct node *n)
{
    return n->founding->size;
}

bool founding_may_take_part(const struct node *n)
{
    return n->founding->has_reached_peers || n->founding->enrolled_id != 0;
}

uint64_t founding_enrolled_id(const struct node *n)
{
    return n->founding->enrolled_id;
}

bool founding_must_enrol(const struct node *n)
{
    return n->founding->must_enrol;
}

static bool has_old_peer(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (vote_link_is_old(l) && region_includes(&n->members.members[l->member])) return true;
    }
    return false;
}

/* An old peer counts a new member from its first query on, so that waits until the member has caught up. */
void founding_enrol(struct node *n, bool is_fit)
{
    struct founding *f = n->founding;
    f->must_enrol = f->enrolled_id != f->id && f->size > 1 && (f->enrolled_id != 0 || has_old_peer(n));
    if (!f->must_enrol) return;
    const struct vote_request query = { .kind = VOTE_QUERY, .id = { f->id, NUMBER_QUERY } };
    const struct configuration *none = &(struct configuration){ .region = member_name_hash(n->status.region) };
    uint32_t sources = 0, enrolled_sources = 0;
    FOR_EACH_PEER (n, l) {
        if (!(l->options & OPTION_STRICT) || !region_includes(&n->members.members[l->member])) continue;
        if (is_fit || f->enrolled_id != 0 || l->votes.request.id.electorate == f->id) vote_link_ask(n, l, &query);
        const enum vote_message reply = vote_link_reply_to(&l->votes, query.id);
        const struct configuration *next = &l->votes.peer.next;
        if (next->number > 0 && !configuration_may_follow(next, none)) continue;
        if (reply < VOTE_REFUSE || !acceptor_adopt(n, &l->votes.peer)) continue;
        REQUIRE(acceptor_state(n)->accepted >= l->votes.peer.accepted); /* rule (5) */
        sources++;
        enrolled_sources += reply == VOTE_REFUSE;
    }
    if (2 * enrolled_sources < f->size && (sources < f->size - 1 || !founding_may_take_part(n))) return;
    f->enrolled_id = f->id;
    f->must_enrol = false;
    checkpoint_save(n);
    staging_request(n, RECORD_MEMBERS);
}

/* --- The journal --- */

void founding_write(const struct node *n, struct buffer *out)
{
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, ENROLLED_TAG, TAG_BYTES);
    little_endian_store(item.replica.bytes + TAG_BYTES, n->founding->enrolled_id, sizeof(uint64_t));
    if (n->founding->enrolled_id != 0) member_put(out, &item);
}

bool founding_recover(struct node *n, const struct member_item *item)
{
    if (memcmp(item->replica.bytes, ENROLLED_TAG, TAG_BYTES) != 0)
        return memcmp(item->replica.bytes, LEARNER_TAG, TAG_BYTES) == 0;
    if (bytes_equal(item->node, bytes_of_text(n->name)))
        n->founding->enrolled_id = little_endian_load(item->replica.bytes + TAG_BYTES, sizeof(uint64_t));
    return true;
}

void founding_discard(struct node *n)
{
    if (n->started && n->founding->enrolled_id != 0) staging_request(n, RECORD_MEMBERS);
    n->founding->enrolled_id = 0;
    n->founding->must_enrol = false;
}

const struct node_part founding_part = { .size = sizeof(struct founding) };
