/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/electorate.h"

#include "node/context.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/staging.h"

/* A node enrols before any client asks, so that the first strict command may come during a failure. In a larger region
 * that would cost too many messages per join. */
#define EAGER_MEMBERS_MAX 16u
#define MARKER_TAG "enrolled"
#define MARKER_TAG_BYTES 8u

struct electorate {
    uint64_t id, enrolled_id; /* 0: it has never enrolled */
    uint32_t size;
    uint64_t view_version; /* for which id and size were computed */
    uint32_t epoch;        /* likewise */
};

static uint64_t member_hash(uint64_t name_hash, uint32_t epoch)
{
    return replicas_fingerprint_of(name_hash + epoch);
}

void electorate_step(struct node *n, bool timed)
{
    struct electorate *e = n->electorate;
    const uint64_t version = view_version_of(n) + n->members.gossip_seq;
    if (!timed && e->size > 0 && e->view_version == version && e->epoch == n->epoch) return;
    e->view_version = version;
    e->epoch = n->epoch;
    e->id = member_hash(member_name_hash(n->name), n->epoch);
    e->size = 1;
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m)) continue;
        e->id += member_hash(m->name_hash, m->epoch);
        e->size++;
    }
    e->id |= 1;
}

static bool has_unreached_peer(const struct node *n)
{
    for (uint32_t i = 0; i < n->members.contacts_count; i++) {
        if (membership_is_unreached(&n->members, &n->members.contacts[i])) return true;
    }
    return false;
}

void electorate_enrol(struct node *n, struct frontier *floor, bool is_urgent)
{
    struct electorate *e = n->electorate;
    if (e->enrolled_id == e->id || e->size == 1 || (e->size > EAGER_MEMBERS_MAX && !is_urgent)) return;
    const struct vote_request query = { .id = { e->id, BALLOT_QUERY } };
    uint32_t sources = 0, enrolled_sources = 0;
    FOR_EACH_PEER (n, l) {
        if (!region_includes(&n->members.members[l->member])) continue;
        vote_link_ask(n, l, &query);
        const enum vote_message reply = vote_link_reply_to(&l->votes, query.id);
        if (reply < VOTE_REFUSE || !frontier_is_held(n, &l->votes.floor)) continue;
        frontier_raise(n, floor, &l->votes.floor);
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

/* Release 0.4.0 reads only the epoch of an item under the node's own name, and does not write the item again. */
void electorate_write(const struct node *n, struct buffer *out)
{
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, MARKER_TAG, MARKER_TAG_BYTES);
    little_endian_store(item.replica.bytes + MARKER_TAG_BYTES, n->electorate->enrolled_id, sizeof(uint64_t));
    if (electorate_was_ever_enrolled(n)) member_put(out, &item);
}

bool electorate_recover(struct node *n, const struct member_item *item)
{
    if (memcmp(item->replica.bytes, MARKER_TAG, MARKER_TAG_BYTES) != 0) return false;
    struct reader r = reader_of(bytes_of(item->replica.bytes + MARKER_TAG_BYTES, sizeof(uint64_t)));
    if (bytes_equal(item->node, bytes_of_text(n->name))) n->electorate->enrolled_id = reader_u64(&r);
    return true;
}

void electorate_discard(struct node *n)
{
    n->electorate->enrolled_id = 0;
}

const struct node_part electorate_part = { .size = sizeof(struct electorate) };
