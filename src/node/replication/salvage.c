/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/salvage.h"

#include "keyspace/gc/discard.h"
#include "node/context.h"
#include "node/replication/apply.h"
#include "node/replication/divergence.h"
#include "node/rotation.h"

/* The state of recovery from a corrupt journal. */
struct salvage {
    bool is_corrupt;
    uint64_t corrupt_ranges; /* reported so far */
    uint32_t guessed;        /* replicas under rule (6) */
    char where[104];         /* the first corrupt range */
    bool own_is_intact;      /* nothing of the last own replica can be missing */
    uint32_t replica_before;
    uint32_t *former; /* replicas that were this node's own */
    uint32_t former_count, former_cap;
};

bool salvage_is_corrupt(const struct node *n)
{
    return n->salvage->is_corrupt;
}

bool salvage_is_intact(const struct node *n, uint32_t replica)
{
    return !n->salvage->is_corrupt || (replica == n->own && n->salvage->own_is_intact);
}

void salvage_note_vector(struct node *n)
{
    n->salvage->own_is_intact = false;
}

void salvage_corrupt_range(struct node *n, struct bytes where)
{
    struct salvage *s = n->salvage;
    if (where.len > 0 && s->corrupt_ranges++ == 0) {
        size_t len = where.len < sizeof s->where ? where.len : sizeof s->where - 1;
        memcpy(s->where, where.ptr, len);
        s->where[len] = '\0';
    }
    s->is_corrupt = true;
    s->own_is_intact = false;
}

static bool was_own(const struct node *n, uint32_t replica)
{
    for (uint32_t i = 0; i < n->salvage->former_count; i++) {
        if (n->salvage->former[i] == replica) return true;
    }
    return false;
}

enum err salvage_note_own(struct node *n, uint32_t replica)
{
    struct salvage *s = n->salvage;
    if (was_own(n, replica)) return ERR_OK;
    uint32_t *former = node_grow(n, s->former, s->former_count, &s->former_cap, sizeof *former);
    if (!former) return ERR_NOMEM;
    s->former = former;
    s->former[s->former_count++] = replica;
    return ERR_OK;
}

void salvage_note_incarnation(struct node *n, const struct id128 *replica, uint64_t seq)
{
    if (n->own == REPLICA_NONE || !id128_equal(replica, replicas_id(n->replicas, n->own))) return;
    if (seq <= replicas_version(n->replicas, n->own)->known) n->salvage->own_is_intact = true;
}

/* --- While the journal is read --- */

/* If the replica comes from a reassignment that was not replayed, that record was lost, so reassign now. */
enum err salvage_prepare_replica(struct node *n, uint32_t replica)
{
    const struct incarnation *incarnation;
    if (version_highest_seq(replicas_version(n->replicas, replica)) > 0) return ERR_OK;
    const uint32_t origin = divergence_origin_of(n, replica, &incarnation);
    if (origin == REPLICA_NONE) return ERR_OK;
    if (origin == n->own) n->salvage->own_is_intact = false;
    const enum err err = divergence_reassign(n, origin, incarnation->start, 0);
    return err == ERR_OK || err == ERR_NOMEM ? err : ERR_CORRUPT;
}

/* Whether the history covers everything up to the block's start, and matches the block. */
static bool is_traced(const struct incarnation_history *history, uint64_t reach, const struct block_header *header)
{
    if (header->from <= reach) return block_matches_history(header, history, lesser(header->to, reach));
    const struct incarnation *last = history->count > 0 ? &history->incarnations[history->count - 1] : NULL;
    return last && last->start < header->from && last->id == header->prev_incarnation_id;
}

/* Rule (6), unless a history record follows: the writer of the entries after `reach` is unknown. */
static enum err guess_history(struct incarnation_history *history, uint64_t reach)
{
    history->is_guessed = true;
    return history->count > 0 && history->incarnations[history->count - 1].start > reach
               ? ERR_CORRUPT
               : incarnations_extend(history, reach, 0);
}

enum err salvage_block(struct node *n, uint8_t kind, struct incoming *item)
{
    const struct block_header *header = &item->header;
    if (header->kind != BLOCK_DELTA) return apply_block(n, item);
    enum err err = salvage_prepare_replica(n, item->replica);
    if (err != ERR_OK) return err;
    struct incarnation_history *history = replicas_history(n->replicas, item->replica);
    const uint64_t reach = version_highest_seq(replicas_version(n->replicas, item->replica));
    if (!is_traced(history, reach, header)) {
        if (kind != RECORD_OWN || header->from <= reach) /* a peer has it */
            return block_check(bytes_of(item->bytes->ptr, item->bytes->len));
        err = guess_history(history, reach);
    }
    return err == ERR_OK ? apply_salvaged(n, item) : err;
}

/* --- After the last record --- */

/* Rule (2), by the latest member list, since the owner may have left. */
static bool is_another_members(const struct node *n, uint32_t replica)
{
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && id128_equal(&m->replica, replicas_id(n->replicas, replica)))
            return !was_own(n, replica);
    }
    return false;
}

/* A snapshot can hold entries that are newer than its histories. Own entries stay, since the incarnation that took the
 * snapshot wrote them. Others are dropped, since a peer has them. But a replica without any history may be a former own
 * one whose records were destroyed; that takes several corrupt ranges, or one that included the member list. */
static bool stays(void *context, uint32_t replica, uint64_t seq)
{
    struct node *n = context;
    if (seq <= version_highest_seq(replicas_version(n->replicas, replica))) return true;
    const bool may_be_lost = n->salvage->corrupt_ranges > 1 || !membership_has_members(&n->members);
    const bool is_untraced = may_be_lost && replicas_history(n->replicas, replica)->count == 0;
    if (!was_own(n, replica) && (!is_untraced || is_another_members(n, replica))) return false;
    replicas_set_unclaimed(n->replicas, replica, seq);
    return true;
}

/* Rule (6): finalizes the unknown incarnation and the next, whose start is unknown, so that neither is reassigned. */
static enum err finalize_guessed(struct node *n, uint32_t replica)
{
    struct incarnation_history *history = replicas_history(n->replicas, replica);
    const bool is_missing = history->count == 0 && replicas_version(n->replicas, replica)->unclaimed > 0;
    const enum err err = is_missing ? guess_history(history, 0) : ERR_OK;
    if (err != ERR_OK || !history->is_guessed) return err;
    n->salvage->guessed++;
    for (uint32_t i = 0; i < history->count; i++) {
        const bool is_unsure = history->incarnations[i].id == 0 || (i > 0 && history->incarnations[i - 1].id == 0);
        if (is_unsure) incarnations_set_finalized(history, history->incarnations[i].start + 1);
    }
    return ERR_OK;
}

/* Rule (3). */
static enum err choose_own(struct node *n)
{
    const struct replica_version *version = n->own != REPLICA_NONE ? replicas_version(n->replicas, n->own) : NULL;
    n->salvage->replica_before = n->own;
    if (version && n->salvage->own_is_intact && version->unclaimed <= version->known) return ERR_OK;
    return rotation_take_new_id(n);
}

enum err salvage_finish(struct node *n)
{
    REQUIRE(n->salvage->is_corrupt);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (!is_another_members(n, i)) continue;
        replicas_set_unclaimed(n->replicas, i, 0);
        incarnations_truncate(replicas_history(n->replicas, i), replicas_version(n->replicas, i)->known);
    }
    enum err err = keyspace_drop(n->keyspace, stays, n);
    for (uint32_t i = 1; i < replicas_count(n->replicas) && err == ERR_OK; i++) err = finalize_guessed(n, i);
    return err == ERR_OK ? choose_own(n) : err;
}

void salvage_notice(struct node *n)
{
    const struct salvage *s = n->salvage;
    if (!s->is_corrupt) return;
    char before[33] = "lost", now[33];
    if (s->replica_before != REPLICA_NONE) id128_hex(replicas_id(n->replicas, s->replica_before), before);
    id128_hex(replicas_id(n->replicas, n->own), now);
    struct buffer text = { 0 };
    buffer_printf(&text, "%s; replica ID changed from %s to %s", s->where, before, now);
    buffer_u8(&text, 0);
    if (buffer_end(&text) == ERR_OK)
        node_notice(n, NOTICE_DAMAGED, n->name, s->corrupt_ranges, (const char *)text.ptr);
    else
        n->failed = true;
    buffer_release(&text);
    if (s->guessed > 0) node_notice(n, NOTICE_GUESSED, n->name, s->guessed, "");
    stats_add(n->stats, STAT_journal_holes, s->corrupt_ranges);
}

/* --- After the peers have answered --- */

/* One delta per incarnation, as a peer would send them. */
void salvage_claim(struct node *n, uint32_t replica)
{
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    const uint64_t unclaimed = replicas_version(n->replicas, replica)->unclaimed;
    struct replica_sync *sync = &n->syncs[replica];
    while (sync->accepted < unclaimed && !n->failed) {
        const uint64_t end = incarnations_end_after(history, sync->accepted);
        struct incoming item = { .replica = replica, .header = delta_header(n->replicas, replica, sync->accepted) };
        item.header.to = lesser(end, unclaimed);
        item.header.finalized = item.header.voted = 0;
        struct buffer out = { 0 };
        struct block_writer block;
        block_begin(&block, &out, &item.header);
        block_end(&block, item.header.to);
        item.bytes = buffer_end(&out) == ERR_OK ? shared_copy(buffer_view(&out)) : NULL;
        staging_add_block(n, &item);
        buffer_release(&out);
        sync->accepted = item.header.to;
    }
}

static void release(struct node *n)
{
    mem_free(n->salvage->former);
}

const struct node_part salvage_part = { .size = sizeof(struct salvage), .release = release };
