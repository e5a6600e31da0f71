/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/cluster_id.h"

#include "cluster/message.h"

/* --- Identities --- */

static bool contains(const uint64_t *numbers, uint32_t count, uint64_t number)
{
    for (uint32_t i = 0; i < count; i++) {
        if (numbers[i] == number) return true;
    }
    return false;
}

bool cluster_identity_has(const struct cluster_identity *c, uint64_t id)
{
    return c->id == id || contains(c->former, c->former_count, id);
}

static bool share_an_id(const struct cluster_identity *a, const struct cluster_identity *b)
{
    for (uint32_t i = 0; i < a->former_count; i++) {
        if (cluster_identity_has(b, a->former[i])) return true;
    }
    return cluster_identity_has(b, a->id);
}

static bool is_older(const struct cluster_identity *a, const struct cluster_identity *b)
{
    return a->created_ms != b->created_ms ? a->created_ms < b->created_ms : a->id < b->id;
}

static void add_former(struct cluster_identity *c, uint64_t id)
{
    if (cluster_identity_has(c, id)) return;
    if (c->former_count == CLUSTER_FORMER_IDS_MAX)
        memmove(c->former, c->former + 1, --c->former_count * sizeof *c->former);
    c->former[c->former_count++] = id;
}

bool cluster_identity_unite(struct cluster_identity *own, const struct cluster_identity *other)
{
    const struct cluster_identity before = *own;
    if (cluster_identity_is_proposal(own) && !cluster_identity_is_proposal(other) && !share_an_id(own, other)) {
        *own = *other;
        own->is_upgraded |= before.is_upgraded;
        if (before.backup != 0) own->backup = before.backup;
        return true;
    }
    if (is_older(other, own)) {
        own->id = other->id;
        own->created_ms = other->created_ms;
    }
    add_former(own, before.id);
    add_former(own, other->id);
    for (uint32_t i = 0; i < other->former_count && own->former_count < CLUSTER_FORMER_IDS_MAX; i++)
        add_former(own, other->former[i]);
    if (own->backup == 0) own->backup = other->backup;
    own->is_upgraded |= other->is_upgraded;
    return is_older(own, &before) || own->backup != before.backup || own->is_upgraded != before.is_upgraded ||
           own->former_count != before.former_count || !cluster_identity_has(&before, other->id);
}

/* --- Encoding --- */

void cluster_identity_write(struct buffer *out, const struct cluster_identity *c)
{
    buffer_u64(out, c->id);
    buffer_u64(out, c->created_ms);
    buffer_u64(out, c->backup);
    buffer_u32(out, c->is_upgraded);
    buffer_u32(out, c->former_count);
    for (uint32_t i = 0; i < c->former_count; i++) buffer_u64(out, c->former[i]);
}

/* Returns their count. */
static uint32_t read_numbers(struct reader *r, uint64_t *ret_numbers, uint32_t count_max)
{
    const uint32_t count = reader_u32(r);
    r->failed |= count > count_max;
    if (r->failed) return 0;
    for (uint32_t i = 0; i < count; i++) ret_numbers[i] = reader_u64(r);
    return count;
}

struct cluster_identity cluster_identity_read(struct reader *r)
{
    struct cluster_identity c = { .id = reader_u64(r) };
    c.created_ms = reader_u64(r);
    c.backup = reader_u64(r);
    c.is_upgraded = reader_u32(r) & 1;
    c.former_count = read_numbers(r, c.former, CLUSTER_FORMER_IDS_MAX);
    r->failed |= c.id == 0 || contains(c.former, c.former_count, 0);
    return c;
}

void cluster_claim_write(struct buffer *out, const struct cluster_claim *claim)
{
    cluster_identity_write(out, &claim->identity);
    buffer_string(out, claim->node);
    buffer_id(out, &claim->replica);
    buffer_u32(out, claim->flags);
    buffer_u32(out, claim->aliases_count);
    for (uint32_t i = 0; i < claim->aliases_count; i++) buffer_u64(out, claim->aliases[i]);
}

/* Later releases may add flags and append fields. */
enum err cluster_claim_read(struct bytes body, struct cluster_claim *ret_claim)
{
    struct reader r = reader_of(body);
    struct cluster_claim claim = { .identity = cluster_identity_read(&r) };
    claim.node = reader_string(&r, NODE_BYTES_MAX);
    claim.replica = reader_id(&r);
    claim.flags = reader_u32(&r);
    claim.aliases_count = read_numbers(&r, claim.aliases, CLUSTER_ALIASES_MAX);
    if (r.failed || !address_is_valid(claim.node) || id128_is_zero(&claim.replica)) return ERR_CORRUPT;
    *ret_claim = claim;
    return ERR_OK;
}

/* --- The decision --- */

static bool share_an_alias(const struct cluster_claim *a, const struct cluster_claim *b)
{
    for (uint32_t i = 0; i < a->aliases_count; i++) {
        if (contains(b->aliases, b->aliases_count, a->aliases[i])) return true;
    }
    return false;
}

/* Rule (4). A name alone does not identify an upgraded member, since its address may have been reused. */
static bool belong_together(const struct cluster_claim *a, const struct cluster_claim *b)
{
    const uint32_t either = a->flags | b->flags, both = a->flags & b->flags;
    const bool has_same_backup = a->identity.backup == b->identity.backup;
    if (either & CLAIM_JOINS || (has_same_backup && share_an_alias(a, b))) return true;
    if (has_same_backup && a->identity.backup != 0 && either & CLAIM_LISTS) return true;
    return a->identity.is_upgraded && b->identity.is_upgraded &&
           (either & CLAIM_KNOWS_REPLICA || both & CLAIM_KNOWS_NAME);
}

/* Rules (2) and (3). A backup that is only being inspected must not attract the new nodes of the original cluster. */
static bool gives_up_id(const struct cluster_claim *own, const struct cluster_claim *peer)
{
    const bool is_claimed = peer->flags & CLAIM_HAS_MEMBER && !(peer->flags & CLAIM_DETACHED);
    const bool has_peer_id = !cluster_identity_is_proposal(&peer->identity);
    if (cluster_identity_is_proposal(&own->identity)) {
        const bool is_bound_elsewhere = own->identity.is_upgraded && has_peer_id && !peer->identity.is_upgraded;
        return (is_claimed || own->flags & (CLAIM_LISTS | CLAIM_HAS_MEMBER)) && !is_bound_elsewhere;
    }
    const bool is_peer_older = is_older(&peer->identity, &own->identity);
    if (!has_peer_id || !(is_peer_older || own->flags & CLAIM_ALONE)) return false;
    const bool is_expected = peer->flags & CLAIM_LISTS && (peer->flags & CLAIM_KNOWS_NAME || own->flags & CLAIM_EMPTY);
    if (own->flags & CLAIM_YIELDS && (is_claimed || is_expected || own->flags & CLAIM_LISTS)) return true;
    const bool is_found = (own->flags | peer->flags) & CLAIM_DISCOVERED && !(peer->flags & CLAIM_DETACHED);
    return own->flags & CLAIM_SEEKS && is_found && (is_peer_older || !(peer->flags & CLAIM_NEWCOMER));
}

enum meeting cluster_meet(const struct cluster_claim *own, const struct cluster_claim *peer)
{
    if (share_an_id(&own->identity, &peer->identity)) return MEETING_SAME;
    const bool is_together = belong_together(own, peer);
    const bool may_yield = is_together || gives_up_id(own, peer),
               peer_may_yield = is_together || gives_up_id(peer, own);
    if (may_yield && peer_may_yield)
        return is_older(&own->identity, &peer->identity) ? MEETING_PEER_YIELDS : MEETING_YIELD;
    if (may_yield || peer_may_yield) return may_yield ? MEETING_YIELD : MEETING_PEER_YIELDS;
    const bool has_proposal =
        cluster_identity_is_proposal(&own->identity) || cluster_identity_is_proposal(&peer->identity);
    return has_proposal ? MEETING_UNDECIDED : MEETING_FOREIGN;
}
