/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/cluster_guard.h"

#include "cluster/cluster_id.h"
#include "keyspace/format_gate.h"
#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/foreign_nodes.h"
#include "node/peers/format.h"
#include "node/rotation.h"
#include "node/staging.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define ITEM_TAG "cluster:" /* an item's replica ID is the tag and 8 bytes of the state */
#define TAG_BYTES (sizeof ITEM_TAG - 1)
#define SEEKS_WITH_MEMBERS_MS 2000u /* new nodes may discover each other before they discover the cluster */
#define OLD_RELEASE_REFUSAL "a node of release 0.9.0 cannot join this cluster; upgrade it first"

/* Stored. */
enum standing {
    STANDING_MEMBER,   /* it has had a member, or was restored at an address of the backup's cluster */
    STANDING_ALONE,    /* rule (3) */
    STANDING_JOINING,  /* alone, but it has given up its ID in a handshake */
    STANDING_DETACHED, /* restored at another address, and without a peer since */
};

struct cluster_guard {
    struct cluster_identity identity; /* its ID is 0 until recovery has ended, unless the journal has one */
    enum standing standing;
    bool is_owner;
    bool is_first_run;     /* of the data directory */
    bool is_name_recorded; /* the last members record has this node's name */
    uint64_t ids_made, logged_id;
    uint64_t first_member_ms;
};

static bool is_alone(const struct cluster_guard *g)
{
    return g->standing == STANDING_ALONE || g->standing == STANDING_JOINING;
}

static bool has_configured_peers(const struct node *n)
{
    for (uint32_t i = 0; i < n->members.contacts_count; i++) {
        if (contact_is_configured(&n->members.contacts[i]) && !n->members.contacts[i].reached_self) return true;
    }
    return false;
}

/* --- Claims --- */

static const struct contact *dialled_contact(struct node *n, const struct peer_link *l)
{
    if (l->is_probe) return membership_find_contact(&n->members, bytes_of_text(l->remote));
    return l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
}

static uint32_t own_flags(const struct node *n)
{
    const struct cluster_guard *g = n->cluster_guard;
    const uint64_t age_ms = n->now_ms - n->started_ms;
    const bool is_newcomer = g->is_first_run && age_ms < NEWCOMER_MS && !has_configured_peers(n);
    const bool yields = is_alone(g) || (is_newcomer && age_ms < membership_redial_ms(&n->members));
    const bool seeks = is_newcomer && (is_alone(g) || n->now_ms - g->first_member_ms < SEEKS_WITH_MEMBERS_MS);
    return (g->is_owner && yields ? CLAIM_YIELDS : 0) | (g->is_owner && seeks ? CLAIM_SEEKS : 0) |
           (is_newcomer ? CLAIM_NEWCOMER : 0) | (keyspace_count(n->keyspace) == 0 ? CLAIM_EMPTY : 0) |
           (g->standing == STANDING_DETACHED ? CLAIM_DETACHED : 0) | (is_alone(g) ? CLAIM_ALONE : 0);
}

static uint32_t peer_flags(struct node *n, const struct peer_link *l, struct bytes name, const struct id128 *replica)
{
    const struct contact *dialled = dialled_contact(n, l), *named = membership_find_contact(&n->members, name);
    uint32_t flags = 0;
    if ((dialled && contact_is_configured(dialled)) || (named && contact_is_configured(named))) flags |= CLAIM_LISTS;
    if (dialled && n->now_ms < dialled->join_until_ms) flags |= CLAIM_JOINS;
    if (dialled && dialled->is_discovered) flags |= CLAIM_DISCOVERED;
    FOR_EACH_MEMBER (n, m) {
        if (bytes_equal(name, bytes_of_text(m->name)))
            flags |= CLAIM_KNOWS_NAME | (member_is_active(m) ? CLAIM_HAS_MEMBER : 0);
        if (member_is_active(m) && id128_equal(&m->replica, replica)) flags |= CLAIM_KNOWS_REPLICA;
    }
    return flags;
}

/* If the process that has answered there still runs, the address was not merely passed on to another node. */
static bool leads_to_own_cluster(const struct node *n, const struct contact *c)
{
    FOR_EACH_PEER (n, l) {
        if (l->incarnation_id == c->incarnation_id) return true;
    }
    return c->reached_self;
}

static struct cluster_claim own_claim(struct node *n, const struct peer_link *l, struct bytes peer,
                                      const struct id128 *peer_replica)
{
    const struct contact *dialled = dialled_contact(n, l);
    struct cluster_claim claim = { .identity = n->cluster_guard->identity,
                                   .node = bytes_of_text(n->name),
                                   .replica = *replicas_id(n->replicas, n->own),
                                   .flags = own_flags(n) | peer_flags(n, l, peer, peer_replica) };
    for (uint32_t i = 0; i < n->members.contacts_count && l->stage == LINK_OPENING; i++) {
        const struct contact *c = &n->members.contacts[i];
        if (l->dialled && (c != dialled || !leads_to_own_cluster(n, c))) continue;
        if (claim.aliases_count < CLUSTER_ALIASES_MAX && membership_is_alias(&n->members, c))
            claim.aliases[claim.aliases_count++] = member_name_hash(c->address);
    }
    return claim;
}

static void send_claim(struct node *n, struct peer_link *l, struct bytes peer, const struct id128 *peer_replica)
{
    const struct cluster_claim claim = own_claim(n, l, peer, peer_replica);
    struct buffer body = { 0 };
    cluster_claim_write(&body, &claim);
    node_send_body(n, l, FRAME_CLUSTER, &body);
    l->cluster.has_claimed = true;
}

void cluster_guard_send(struct node *n, struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    if (l->cluster.peer_has_ids) send_claim(n, l, bytes_of_text(m->name), &m->replica);
}

/* --- Changes --- */

/* Rule (2). */
static void note_change(struct node *n)
{
    staging_request(n, RECORD_MEMBERS);
    n->view_version++;
    FOR_EACH_PEER (n, l) cluster_guard_send(n, l);
}

/* The incarnation ID is random. */
static void take_new_id(struct node *n, uint64_t created_ms)
{
    struct cluster_guard *g = n->cluster_guard;
    const uint64_t id = XXH3_64bits_withSeed(&n->incarnation_id, sizeof n->incarnation_id, g->ids_made++);
    g->identity = (struct cluster_identity){ .id = greater(id, 1), .created_ms = created_ms };
}

static void unite(struct node *n, const struct cluster_identity *other, bool yields)
{
    struct cluster_guard *g = n->cluster_guard;
    const uint64_t id = g->identity.id;
    const bool has_changed = cluster_identity_unite(&g->identity, other);
    if (yields || g->identity.id != id) g->is_owner = false;
    if (is_alone(g) && !g->is_owner && !cluster_identity_is_proposal(&g->identity)) g->standing = STANDING_JOINING;
    if (has_changed) note_change(n);
}

void cluster_guard_note_member(struct node *n, const struct peer_link *l)
{
    struct cluster_guard *g = n->cluster_guard;
    struct contact *c = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
    if (c) c->incarnation_id = l->incarnation_id;
    if (c) c->join_until_ms = 0;
    foreign_nodes_remove(n, link_name(n, l));
    if (is_alone(g)) g->first_member_ms = n->now_ms;
    const bool is_first_old_release = !l->cluster.peer_has_ids && !g->identity.is_upgraded;
    if (g->standing == STANDING_MEMBER && !is_first_old_release) return;
    g->standing = STANDING_MEMBER;
    g->identity.is_upgraded |= is_first_old_release;
    g->is_owner &= !is_first_old_release;
    note_change(n);
}

static bool is_negotiating(const struct node *n)
{
    FOR_EACH_LINK (n, l) {
        if (l->stage == LINK_OPENING && l->cluster.has_claimed) return true;
    }
    return false;
}

/* An empty node takes a new proposal, because its data directory may be part of a machine image. */
static void review_identity(struct node *n)
{
    struct cluster_guard *g = n->cluster_guard;
    const bool awaits_peers = !bootstrap_knows_cluster(n) && (!is_alone(g) || has_configured_peers(n));
    if (g->standing == STANDING_JOINING && is_negotiating(n)) return;
    const bool has_lost_id = g->standing == STANDING_JOINING;
    if (!has_lost_id && awaits_peers == cluster_identity_is_proposal(&g->identity)) return;
    if (awaits_peers && !is_alone(g)) return;
    if (has_lost_id || (awaits_peers && keyspace_count(n->keyspace) == 0)) take_new_id(n, CLUSTER_PROPOSAL);
    if (has_lost_id) g->standing = STANDING_ALONE;
    g->identity.created_ms = awaits_peers ? CLUSTER_PROPOSAL : n->clock_ms;
    g->is_owner = is_alone(g) && !awaits_peers;
    note_change(n);
}

void cluster_guard_step(struct node *n)
{
    struct cluster_guard *g = n->cluster_guard;
    if (is_alone(g) || cluster_identity_is_proposal(&g->identity)) review_identity(n);
    if (g->logged_id == g->identity.id || cluster_identity_is_proposal(&g->identity)) return;
    struct buffer text = { 0 };
    buffer_printf(&text, CLUSTER_ID_FORMAT "%c", g->identity.id, '\0');
    if (buffer_end(&text) == ERR_OK) node_notice(n, NOTICE_CLUSTER_ID, n->name, 0, (const char *)text.ptr);
    n->failed |= text.failed;
    buffer_release(&text);
    g->logged_id = g->identity.id;
}

void cluster_guard_show(const struct node *n, struct view *v)
{
    const struct cluster_identity *identity = &n->cluster_guard->identity;
    v->cluster_id = cluster_identity_is_proposal(identity) ? 0 : identity->id;
}

/* --- The handshake --- */

/* A receiver of release 0.9.0 refuses a HELLO with a hint, unless it recognizes the hint or the replica ID. So a node
 * that may enter such a cluster sends none, and a member is given its own name. */
void cluster_guard_prepare_hello(struct node *n, const struct peer_link *l, struct hello *hello)
{
    const struct cluster_guard *g = n->cluster_guard;
    const struct contact *c = dialled_contact(n, l);
    const bool answers_old_release = !l->dialled && !l->cluster.peer_has_ids;
    hello->features = answers_old_release                   ? FEATURES_FORMAT_3
                      : keyspace_uses_format_8(n->keyspace) ? FEATURES_FORMAT_8
                                                            : FEATURES_CLUSTER_ID;
    const bool may_enter =
        is_alone(g) || cluster_identity_is_proposal(&g->identity) || (c && n->now_ms < c->join_until_ms);
    if (!l->dialled || (may_enter && !l->cluster.has_claimed)) return;
    hello->cluster_id = g->identity.id;
    const char *member = link_is_tunnel(l)                ? n->members.members[l->tunnel.peer].name
                         : c && c->kind == CONTACT_MEMBER ? c->address
                                                          : n->name;
    hello->hint = XXH3_64bits(member, strlen(member));
}

const char *cluster_guard_old_release_refusal(struct node *n, const struct peer_link *l, const struct hello *hello)
{
    const struct cluster_guard *g = n->cluster_guard;
    if (hello_has_cluster_ids(hello)) return NULL;
    if (keyspace_uses_format_8(n->keyspace)) return FORMAT_8_REFUSAL;
    const uint32_t flags = peer_flags(n, l, hello->node, &hello->replica);
    const bool is_open = g->standing == STANDING_ALONE || cluster_identity_is_proposal(&g->identity) ||
                         (g->identity.is_upgraded && hello->hint == 0);
    return is_open || flags & (CLAIM_KNOWS_NAME | CLAIM_KNOWS_REPLICA | CLAIM_JOINS) ? NULL : OLD_RELEASE_REFUSAL;
}

/* The side that dials has no need to check the reply: the first frame on the link is the peer's identity. */
bool cluster_guard_admits(struct node *n, struct peer_link *l, const struct hello *hello)
{
    l->cluster.peer_has_ids = hello_has_cluster_ids(hello);
    if (l->dialled || !l->cluster.peer_has_ids) return true;
    if (cluster_identity_has(&n->cluster_guard->identity, hello->cluster_id)) return true;
    if (node_may_answer(l)) send_claim(n, l, hello->node, &hello->replica);
    return false;
}

/* A backup that is being inspected may serve, although the members that it remembers refuse it. */
static void refuse(struct node *n, struct peer_link *l, const struct cluster_claim *own,
                   const struct cluster_claim *peer)
{
    char why[LINK_ERROR_BYTES];
    const uint32_t either = own->flags | peer->flags;
    enum foreign_cause cause = FOREIGN_BY_MISTAKE;
    if (either & CLAIM_DISCOVERED && !(either & (CLAIM_LISTS | CLAIM_HAS_MEMBER))) cause = FOREIGN_BY_DISCOVERY;
    if (either & CLAIM_DETACHED && !(either & CLAIM_LISTS)) cause = FOREIGN_BY_RESTORE;
    foreign_nodes_add(n, peer->node, peer->identity.id, own->identity.id, cause, why);
    l->cluster.is_foreign = true;
    l->was_refused = !(own->flags & CLAIM_DETACHED) || own->flags & CLAIM_LISTS;
    link_close(n, l, why);
}

/* Returns whether the link stays open. During the handshake, a reply precedes the close, so that the peer can tell. */
static bool take_claim(struct node *n, struct peer_link *l, struct bytes body)
{
    struct cluster_claim peer;
    if (cluster_claim_read(body, &peer) != ERR_OK) {
        link_broken(n, l, "malformed cluster ID");
        return false;
    }
    const struct cluster_claim own = own_claim(n, l, peer.node, &peer.replica);
    const enum meeting meeting = cluster_meet(&own, &peer);
    const bool is_refused = meeting == MEETING_FOREIGN || meeting == MEETING_UNDECIDED;
    if (meeting == MEETING_SAME || meeting == MEETING_YIELD) unite(n, &peer.identity, meeting == MEETING_YIELD);
    if (l->stage == LINK_OPENING && (l->dialled || is_refused)) send_claim(n, l, peer.node, &peer.replica);
    l->cluster.is_undecided = meeting == MEETING_UNDECIDED;
    if (meeting == MEETING_UNDECIDED) link_close(n, l, "one of the two nodes does not know its cluster yet");
    if (meeting == MEETING_FOREIGN) refuse(n, l, &own, &peer);
    return !is_refused;
}

bool cluster_guard_negotiate(struct node *n, struct peer_link *l, struct bytes body)
{
    if ((!l->dialled && !l->cluster.has_claimed) || !node_may_answer(l)) {
        link_broken(n, l, "malformed handshake");
        return false;
    }
    return take_claim(n, l, body) && l->dialled;
}

void cluster_guard_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    (void)take_claim(n, l, body);
}

/* --- The journal --- */

void cluster_guard_put_items(const struct node *n, struct buffer *members)
{
    struct buffer state = { 0 };
    buffer_u64(&state, n->cluster_guard->standing);
    cluster_identity_write(&state, &n->cluster_guard->identity);
    members->failed |= state.failed;
    for (size_t at = 0; at < state.len && !state.failed; at += sizeof(uint64_t)) {
        struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
        memcpy(item.replica.bytes, ITEM_TAG, TAG_BYTES);
        memcpy(item.replica.bytes + TAG_BYTES, state.ptr + at, sizeof(uint64_t));
        member_put(members, &item);
    }
    buffer_release(&state);
}

/* The item's name does not matter: the node may have been renamed. */
bool cluster_guard_is_item(const struct member_item *item)
{
    return memcmp(item->replica.bytes, ITEM_TAG, TAG_BYTES) == 0;
}

enum err cluster_guard_recover_items(struct node *n, struct bytes members)
{
    struct cluster_guard *g = n->cluster_guard;
    struct buffer state = { 0 };
    struct member_item item;
    g->is_name_recorded = false;
    for (struct reader items = reader_of(members); member_next(&items, &item) == ERR_OK;) {
        g->is_name_recorded |= bytes_equal(item.node, bytes_of_text(n->name));
        if (cluster_guard_is_item(&item))
            buffer_bytes(&state, bytes_of(item.replica.bytes + TAG_BYTES, sizeof(uint64_t)));
    }
    enum err err = buffer_end(&state);
    g->identity = (struct cluster_identity){ 0 };
    if (err == ERR_OK && state.len > 0) {
        struct reader r = reader_of(buffer_view(&state));
        const uint64_t standing = reader_u64(&r);
        const struct cluster_identity identity = cluster_identity_read(&r);
        err = standing <= STANDING_DETACHED ? reader_end(&r) : ERR_CORRUPT;
        if (err == ERR_OK) g->identity = identity;
        if (err == ERR_OK) g->standing = (enum standing)standing;
    }
    buffer_release(&state);
    return err;
}

static uint64_t backup_hash(const struct node *n, struct restore_point point)
{
    if (point.replica == REPLICA_NONE) return 0;
    return greater(XXH3_64bits_withSeed(replicas_id(n->replicas, point.replica), sizeof(struct id128), point.seq), 1);
}

/* A restored node changes its replica ID as soon as it has a member. If a crash kept only that change, the identity
 * still shows that it is the backup's. */
void cluster_guard_finish_recovery(struct node *n)
{
    struct cluster_guard *g = n->cluster_guard;
    const struct restore_point point = rotation_restore_point(n);
    const uint64_t now_ms = keyspace_clock_ms(n->keyspace), backup = backup_hash(n, point);
    const bool has_id = g->identity.id != 0;
    g->is_first_run = n->own == REPLICA_NONE;
    if (backup != 0 && (point.replica == n->own || (has_id && g->identity.backup != backup))) { /* rule (4) */
        const bool was_detached = g->identity.backup == backup && g->standing == STANDING_DETACHED;
        g->standing = g->is_name_recorded && !was_detached ? STANDING_MEMBER : STANDING_DETACHED;
        take_new_id(n, now_ms);
        g->identity.backup = backup;
        keyspace_use_format_8(n->keyspace);
    } else if (!has_id && n->members.members_count > 0) { /* from release 0.9.0 or earlier */
        g->standing = STANDING_MEMBER;
        take_new_id(n, bootstrap_was_unfinished(n) ? CLUSTER_PROPOSAL : now_ms);
        g->identity.backup = backup;
        g->identity.is_upgraded = true;
    } else if (!has_id || (is_alone(g) && rotation_is_copy(n))) {
        g->standing = backup != 0 ? STANDING_MEMBER : STANDING_ALONE;
        take_new_id(n, backup != 0 ? now_ms : CLUSTER_PROPOSAL);
        g->identity.backup = backup;
    }
    g->is_owner = g->standing == STANDING_ALONE && !cluster_identity_is_proposal(&g->identity);
}

static const char *check(const struct node *n)
{
    const struct cluster_guard *g = n->cluster_guard;
    const bool is_proposal = cluster_identity_is_proposal(&g->identity);
    if (is_proposal && bootstrap_knows_cluster(n)) return "cluster_id.h (2): a node that knows its cluster has an ID";
    if (is_proposal && g->is_owner) return "cluster_id.h (3): a proposal has no owner";
    FOR_EACH_PEER (n, l) {
        if (g->standing != STANDING_MEMBER) return "cluster_guard.h (3): a node with a peer is not alone";
    }
    return NULL;
}

const struct node_part cluster_guard_part = { .size = sizeof(struct cluster_guard), .check = check };
