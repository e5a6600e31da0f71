/* SPDX-License-Identifier: Apache-2.0 */
#include "node/identity.h"

#include "keyspace/replica.h"
#include "node/boot_marker.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/gc/discards.h"
#include "node/gc/ownerless.h"
#include "node/ids/removal_sync.h"
#include "node/journal.h"
#include "node/meters/lost_members.h"
#include "node/peers/bootstrap.h"
#include "node/peers/format.h"
#include "node/peers/region.h"
#include "node/replication/apply.h"
#include "node/replication/divergence.h"
#include "node/replication/salvage.h"
#include "node/rotation.h"
#include "node/snapshots.h"
#include "node/strict/electorate.h"
#include "node/strict/recovered_vote.h"
#include "node/strict/voters_record.h"
#include "node/strict_gate.h"

struct recovery {
    bool has_identity, has_older_format;    /* of the last identity record */
    uint64_t own_to;                        /* the highest sequence number in a block of this node's entries */
    uint64_t snapshot_bytes, snapshot_read; /* the size of the snapshot, and how much of it has been read */
};

static enum err recover_identity(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    uint8_t version = reader_u8(&r);
    if (!r.failed && version > FORMAT_LATEST) return ERR_NEWER;
    struct id128 id = reader_id(&r);
    struct bytes cluster = reader_string(&r, CLUSTER_BYTES_MAX);
    if (reader_end(&r) != ERR_OK || version < FORMAT_1 || id128_is_zero(&id)) return ERR_CORRUPT;
    if (!bytes_equal(cluster, bytes_of_text(n->cluster))) return ERR_INVALID;
    /* Every start repeats the identity. A different one must be new. Only a snapshot that was running when the node
     * took it (divergence_abandon_replica) may have mentioned it, and then without a version. */
    uint32_t found = replicas_find(n->replicas, &id);
    bool is_own = n->recovery->has_identity && found == n->own;
    const bool is_new =
        found == REPLICA_NONE || (!is_own && version >= FORMAT_5 && replicas_version(n->replicas, found)->known == 0);
    if (!is_new && !is_own && !salvage_is_corrupt(n)) return ERR_CORRUPT;
    if (is_new) n->recovery->own_to = 0;
    enum err err = replicas_intern(n->replicas, &id, &n->own);
    if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
    keyspace_set_own(n->keyspace, n->own);
    n->recovery->has_identity = true;
    n->recovery->has_older_format = version < FORMAT_BASE;
    format_recover(n, version);
    return salvage_note_own(n, n->own);
}

static enum err recover_incarnation(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    struct id128 replica = reader_id(&r);
    uint64_t incarnation_id = reader_u64(&r);
    uint64_t seq = reader_u64(&r);
    if (reader_end(&r) != ERR_OK || incarnation_id == 0) return ERR_CORRUPT;
    salvage_note_incarnation(n, &replica, seq);
    return ERR_OK;
}

/* Whether the item is no member, but state that another part keeps in the members record. */
static bool recover_marker(struct node *n, const struct member_item *item)
{
    return cluster_guard_is_item(item) || voters_record_is_item(item) || removal_sync_is_item(item) ||
           boot_marker_recover(n, item) || bootstrap_recover(n, item) || recovered_vote_recover_marker(n, item) ||
           lost_members_recover(n, item) || ownerless_recover(n, item);
}

static enum err recover_members(struct node *n, struct bytes record)
{
    struct member_item item;
    enum err err;
    struct reader items = reader_of(record);
    outage_discard(n);
    ownerless_discard(n);
    region_discard(n);
    boot_marker_discard(n);
    bootstrap_discard(n);
    removal_sync_recover_items(n, record);
    recovered_vote_discard_marker(n);
    while ((err = member_next(&items, &item)) == ERR_OK) {
        uint32_t member;
        enum membership_change change;
        struct membership_status status = { item.epoch, item.left };
        if (recover_marker(n, &item)) continue;
        if (bytes_equal(item.node, bytes_of_text(n->name))) { /* may be a peer's item, if this node was renamed */
            if (item.epoch > n->epoch) n->epoch = item.epoch;
            continue;
        }
        err = membership_merge(&n->members, item.node, status, 0, &member, &change);
        if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
        struct member *m = &n->members.members[member];
        outage_recover(m, &item.replica);
        region_recover(n, m, &item.replica);
        m->replica = item.replica;
    }
    if (err == ERR_STALE) err = cluster_guard_recover_items(n, record);
    return err == ERR_OK ? voters_record_recover_items(n, record) : err;
}

static enum err recover_vector(struct node *n, struct bytes record)
{
    struct vector_item item;
    if (record.len % VECTOR_ITEM_BYTES != 0) return ERR_CORRUPT;
    struct reader items = reader_of(record);
    while (vector_item_next(&items, &item)) {
        uint32_t replica;
        enum err err = replicas_intern(n->replicas, &item.replica, &replica);
        if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
        replicas_raise_gc_horizon(n->replicas, replica, item.gc_horizon);
        if (item.kind == VECTOR_GC_STATE) initial_sync_recover(n, item.gc.is_initial_sync_unfinished);
        /* If the snapshot is corrupt, the vector may cover entries that were lost. */
        if (item.kind == VECTOR_VERSION && !salvage_is_corrupt(n))
            replicas_raise_known(n->replicas, replica, item.version.known, item.version.incarnation_id);
        checkpoint_recover(n, replica, &item);
        if (item.kind == VECTOR_VERSION) salvage_note_vector(n);
    }
    return ERR_OK;
}

/* Replaces the history built from blocks if this one reaches further, if there is none yet, or after corruption. */
static enum err recover_history(struct node *n, const struct history_item *item, struct incarnation_history *history)
{
    uint32_t replica;
    enum err err = replicas_intern(n->replicas, &item->replica, &replica);
    if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
    if (salvage_is_corrupt(n)) err = salvage_prepare_replica(n, replica);
    if (err != ERR_OK) return err;
    const bool is_more = item->known > version_highest_seq(replicas_version(n->replicas, replica));
    if (!is_more && !salvage_is_corrupt(n) && replicas_history(n->replicas, replica)->count > 0) return ERR_OK;
    if (is_more) replicas_set_unclaimed(n->replicas, replica, item->known);
    incarnations_release(replicas_history(n->replicas, replica));
    *replicas_history(n->replicas, replica) = *history;
    *history = (struct incarnation_history){ 0 };
    return ERR_OK;
}

static enum err recover_histories(struct node *n, struct bytes record)
{
    enum err err = ERR_OK;
    struct reader items = reader_of(record);
    while (err == ERR_OK && reader_left(&items) > 0) {
        struct history_item item;
        struct incarnation_history history = { 0 };
        err = history_item_next(&items, &item, &history);
        if (err == ERR_OK) err = recover_history(n, &item, &history);
        incarnations_release(&history);
    }
    return err;
}

static enum err recover_votes(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    while (reader_left(&r) > 0) {
        uint32_t replica;
        struct id128 id = reader_id(&r);
        uint64_t voted = reader_u64(&r), finalized = reader_u64(&r);
        enum err err = r.failed ? ERR_CORRUPT : replicas_intern(n->replicas, &id, &replica);
        if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
        incarnations_set_voted(replicas_history(n->replicas, replica), voted);
        /* The corrupt range may hold a reassignment, and finalizing is irreversible. Peers resend the vote. */
        if (salvage_is_intact(n, replica)) history_finalize(n, replica, finalized);
    }
    return ERR_OK;
}

/* An incarnation is reassigned as a whole (divergence.c), and the own one only if the version covers all its entries.
 * After corruption the incarnations are unknown. */
static bool can_reassign(const struct node *n, uint32_t replica, uint64_t divergence, bool is_own)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    if (salvage_is_corrupt(n)) return true;
    if (is_own && (version->unclaimed > version->known || n->recovery->own_to > version->known)) return false;
    return divergence >= version_highest_seq(version) ||
           incarnations_find_start(replicas_history(n->replicas, replica), divergence);
}

/* An incarnation that had written nothing when the history was recorded was replaced by the one that reassigned. On a
 * later copy of this disk it may have written. */
static enum err replace_idle_incarnation(struct node *n, uint32_t replica, uint64_t incarnation_id)
{
    struct incarnation_history *history = replicas_history(n->replicas, replica);
    const uint64_t reach = version_highest_seq(replicas_version(n->replicas, replica));
    return history->count > 0 && history->incarnations[history->count - 1].start == reach
               ? incarnations_extend(history, reach, incarnation_id)
               : ERR_OK;
}

static enum err recover_reassignment(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    struct id128 id = reader_id(&r);
    uint64_t divergence = reader_u64(&r), incarnation_id = reader_u64(&r);
    uint32_t replica;
    if (reader_end(&r) != ERR_OK) return ERR_CORRUPT;
    enum err err = replicas_intern(n->replicas, &id, &replica);
    uint32_t own = n->own;
    if (err == ERR_OK && !can_reassign(n, replica, divergence, incarnation_id != 0)) return ERR_CORRUPT;
    if (err == ERR_OK && incarnation_id != 0) err = replace_idle_incarnation(n, replica, incarnation_id);
    if (err == ERR_OK) err = divergence_reassign(n, replica, divergence, incarnation_id);
    if (n->own != own) n->recovery->own_to = 0; /* the new replica's version covers the moved entries */
    if (err == ERR_OK && incarnation_id != 0) err = salvage_note_own(n, n->own);
    return err == ERR_OK || err == ERR_NOMEM ? err : ERR_CORRUPT;
}

static enum err recover_block(struct node *n, uint8_t kind, struct bytes record)
{
    struct block_reader reader;
    struct incoming item = { 0 };
    enum err err = block_open(&reader, record);
    bool is_first = !n->recovery->has_identity && !salvage_is_corrupt(n); /* the identity must be the first record */
    if (err == ERR_OK && is_first) err = ERR_CORRUPT;
    if (err == ERR_OK) err = replicas_intern(n->replicas, &reader.header.replica, &item.replica);
    if (err != ERR_OK) return err == ERR_NOMEM ? err : ERR_CORRUPT;
    if (item.replica == n->own && reader.header.to > n->recovery->own_to) n->recovery->own_to = reader.header.to;
    item.header = reader.header;
    if (kind == RECORD_OWN) err = salvage_note_own(n, item.replica);
    item.bytes = err == ERR_OK ? shared_copy(record) : NULL;
    if (!item.bytes) return ERR_NOMEM;
    err = salvage_is_corrupt(n) ? salvage_block(n, kind, &item) : apply_block(n, &item);
    shared_drop(item.bytes);
    n->recovery->snapshot_read += record.len;
    keyspace_size_hint(n->keyspace, n->recovery->snapshot_read, n->recovery->snapshot_bytes);
    return err;
}

static enum err recover_size_hint(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    n->recovery->snapshot_bytes = reader_u64(&r);
    return reader_end(&r);
}

static enum err recover_acceptor(struct node *n, struct bytes record)
{
    struct reader r = reader_of(record);
    return acceptor_recover(n, &r, NULL);
}

enum err node_recover(void *node, uint8_t kind, struct bytes record)
{
    struct node *n = node;
    REQUIRE(!n->started);
    switch (kind) {
    case JOURNAL_CORRUPT_RANGE:
        salvage_corrupt_range(n, record);
        return ERR_OK;
    case JOURNAL_SIZE_HINT:
        return recover_size_hint(n, record);
    case RECORD_IDENTITY:
        return recover_identity(n, record);
    case RECORD_INCARNATION:
        return recover_incarnation(n, record);
    case RECORD_OWN:
    case RECORD_PEER:
    case RECORD_ENTRIES:
        return recover_block(n, kind, record);
    case RECORD_MEMBERS:
        return recover_members(n, record);
    case RECORD_VECTOR:
        return recover_vector(n, record);
    case RECORD_HISTORIES:
        return recover_histories(n, record);
    case RECORD_VOTES:
        return recover_votes(n, record);
    case RECORD_RECEIPTS:
        return receipt_sync_recover(n, record);
    case RECORD_ACCEPTOR:
        return recover_acceptor(n, record);
    case RECORD_VOTERS:
        return voters_record_recover(n, record);
    case RECORD_DISCARDS:
        return discards_remove(n, record);
    case RECORD_REASSIGNMENT:
        return recover_reassignment(n, record);
    default:
        return ERR_CORRUPT;
    }
}

/* Releases before format 4 may have ended an append with such a block. */
bool node_record_is_continued(void *node, uint8_t kind, size_t record_bytes)
{
    const struct node *n = node;
    return kind == RECORD_OWN && record_bytes >= COMMIT_BLOCK_BYTES_MAX && !n->recovery->has_older_format;
}

static enum err take_identity(struct node *n)
{
    if (n->recovery->has_identity) return ERR_OK;
    /* This program never writes a journal with entries but no identity. */
    if (replicas_count(n->replicas) > 1) return ERR_CORRUPT;
    return rotation_take_new_id(n);
}

/* Own entries must have no gap, or a seq would be assigned twice. There must also be room for another seq. */
static enum err check_own(const struct node *n)
{
    const struct replica_version *own = replicas_version(n->replicas, n->own);
    const struct incarnation_history *history = replicas_history(n->replicas, n->own);
    if (n->recovery->own_to > own->known && !salvage_is_corrupt(n)) return ERR_CORRUPT;
    if (own->unclaimed > own->known || own->known > OWN_SEQ_MAX) return ERR_CORRUPT;
    return history->count > 0 && history->incarnations[history->count - 1].start > own->known ? ERR_CORRUPT : ERR_OK;
}

/* The journal has synced all recovered records before it opened. */
static enum err mark_recovered_durable(struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        struct replica_sync *sync = sync_of(n, i);
        if (!sync) return ERR_NOMEM;
        uint64_t known = replicas_version(n->replicas, i)->known;
        replicas_raise_durable(n->replicas, i, known);
        sync->accepted = known;
        backlog_init(&sync->backlog, i == n->own ? BACKLOG_OWN_BASE : BACKLOG_PEER_MAX, known);
        keyspace_prune_before_images(n->keyspace, i);
        incarnations_set_durable(replicas_history(n->replicas, i), replicas_history(n->replicas, i)->finalized,
                                 replicas_history(n->replicas, i)->voted);
    }
    n->own_seq = n->incarnation_start = replicas_version(n->replicas, n->own)->known;
    keyspace_set_own(n->keyspace, n->own); /* again, with its recovered version */
    keyspace_size_hint(n->keyspace, 0, 0); /* ends the size hint */
    history_start(n);
    divergence_restored(n);
    return n->failed ? ERR_NOMEM : ERR_OK;
}

enum err identity_finish_recovery(struct node *n)
{
    const bool may_be_outdated = rotation_is_copy(n) || salvage_is_corrupt(n);
    if (may_be_outdated || n->config.grace_ms == 0) outage_discard(n);
    enum directory_state directory = bootstrap_was_unfinished(n) ? DIRECTORY_NEW : DIRECTORY_INTACT;
    if (may_be_outdated) directory = DIRECTORY_MAY_BE_OUTDATED;
    if (n->own != REPLICA_NONE && rotation_restore_point(n).replica == n->own) directory = DIRECTORY_RESTORED;
    cluster_guard_finish_recovery(n);
    enum err err = salvage_is_corrupt(n) ? salvage_finish(n) : take_identity(n);
    if (err == ERR_OK) err = check_own(n);
    if (err == ERR_OK) checkpoint_finish_recovery(n, salvage_is_corrupt(n));
    if (err == ERR_OK) err = rotation_start(n);
    electorate_finish_recovery(n, directory);
    if (salvage_is_corrupt(n)) acceptor_clear_value(n);
    if (err == ERR_OK) err = recovered_vote_start(n, &node_strict_gate(n)->undecided, directory == DIRECTORY_RESTORED);
    if (err == ERR_OK) err = mark_recovered_durable(n);
    return err;
}

void identity_announce(struct node *n)
{
    char id[33];
    id128_hex(replicas_id(n->replicas, n->own), id);
    node_notice(n, NOTICE_STARTED, n->name, keyspace_count(n->keyspace), id);
    if (n->recovery->has_older_format) node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, FORMAT_BASE, "");
    salvage_notice(n);
    if (salvage_is_corrupt(n)) snapshots_request_repair(n);
}

const struct node_part recovery_part = { .size = sizeof(struct recovery) };
