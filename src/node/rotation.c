/* SPDX-License-Identifier: Apache-2.0 */
#include "node/rotation.h"

#include "base/force.h"
#include "base/little_endian.h"
#include "keyspace/ops/handover_table.h"
#include "keyspace/replica.h"
#include "node/boot_marker.h"
#include "node/context.h"

_Static_assert(OPEN_END == OWN_SEQ_MAX, "no entry follows an open end");

struct rotation {
    struct id128 offered; /* random: the node's next ID is made from it */
    struct restore_point restored;
    bool is_copy;
};

static void init(struct node *n, const struct node_options *options)
{
    n->rotation->offered = options->replica;
}

void node_was_restored(struct node *n, const struct id128 *replica, uint64_t seq)
{
    n->rotation->restored.replica = replicas_find(n->replicas, replica);
    n->rotation->restored.seq = seq;
}

void node_was_copied(struct node *n)
{
    n->rotation->is_copy = true;
}

struct restore_point rotation_restore_point(const struct node *n)
{
    return n->rotation->restored;
}

bool rotation_is_copy(const struct node *n)
{
    return n->rotation->is_copy || n->rotation->restored.replica == n->own;
}

enum err rotation_take_new_id(struct node *n)
{
    if (replicas_find(n->replicas, &n->rotation->offered) != REPLICA_NONE) return ERR_INVALID;
    const enum err err = replicas_intern(n->replicas, &n->rotation->offered, &n->own);
    if (err == ERR_OK) keyspace_set_own(n->keyspace, n->own);
    return err;
}

static uint64_t last_seq(const struct node *n, uint32_t replica)
{
    return version_highest_seq(replicas_version(n->replicas, replica));
}

/* Whether a clone may drain the replica too: a member writes under its ID, or it has a second successor. */
static bool is_contested(const struct node *n, uint32_t former)
{
    const struct id128 *id = replicas_id(n->replicas, former);
    uint32_t successors = 0;
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && id128_equal(&m->replica, id)) return true;
    }
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++)
        successors += rotation_succeeds(replicas_id(n->replicas, i), id, last_seq(n, former));
    return successors > 1;
}

void rotation_end_chain(struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        replicas_set_former_to(n->replicas, i, 0);
        replicas_set_inherited(n->replicas, i, false);
    }
}

bool rotation_has_handed_over(const struct node *n)
{
    return handover_table_has(n->keyspace, replicas_id(n->replicas, n->own));
}

void rotation_step(struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (replicas_former_to(n->replicas, i) == OPEN_END && is_contested(n, i)) rotation_end_chain(n);
    }
}

/* Marks and returns the replica's predecessor, or REPLICA_NONE. */
static uint32_t mark_predecessor(struct node *n, uint32_t replica)
{
    const struct id128 *id = replicas_id(n->replicas, replica);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (!rotation_succeeds(id, replicas_id(n->replicas, i), last_seq(n, i))) continue;
        const bool is_open = has_predecessor(id, replicas_id(n->replicas, i), OPEN_END);
        if (is_open && is_contested(n, i)) return REPLICA_NONE;
        replicas_set_former_to(n->replicas, i, is_open ? OPEN_END : last_seq(n, i));
        return i;
    }
    return REPLICA_NONE;
}

/* An incarnation that wrote nothing is not counted: the next one takes its slot. */
static bool is_due(const struct node *n)
{
    const struct incarnation_history *history = replicas_history(n->replicas, n->own);
    uint32_t incarnations = 0, provisional = 0;
    for (; incarnations < history->count && history->incarnations[incarnations].start < last_seq(n, n->own);
         incarnations++)
        provisional += history->incarnations[incarnations].start >= history->finalized;
    return incarnations >= ROTATION_INCARNATIONS_MAX || provisional >= ROTATION_PROVISIONAL_MAX ||
           (incarnations > 0 && FORCE(NEW_REPLICA_ID));
}

/* A node without members finalizes by itself, so it must not write under an id that the original may still use. A
 * backup with configured peers is reassigned when it meets one (divergence_restored). */
static bool is_lone_copy(const struct node *n)
{
    if (n->config.grace_ms == 0 || n->has_new_id || membership_has_members(&n->members)) return false;
    return n->rotation->restored.replica == n->own ? membership_is_alone(&n->members) : n->rotation->is_copy;
}

/* `to`: the last sequence number of the current ID, or OPEN_END. */
static enum err rotate(struct node *n, uint64_t to)
{
    const uint32_t former = n->own;
    /* A cluster member's backup must not drain its old counts: the original may have drained them since. */
    const bool is_backup = former == n->rotation->restored.replica &&
                           last_seq(n, former) == n->rotation->restored.seq && n->members.members_count > 0;
    const bool has_handed_over = rotation_has_handed_over(n);
    const struct id128 id = is_backup || has_handed_over
                                ? n->rotation->offered
                                : successor_id(replicas_id(n->replicas, former), to, n->rotation->offered);
    if (has_handed_over) rotation_end_chain(n);
    const enum err err = replicas_intern(n->replicas, &id, &n->own);
    if (err != ERR_OK) return err;
    incarnations_truncate(replicas_history(n->replicas, former), last_seq(n, former));
    n->has_new_id = true;
    return ERR_OK;
}

enum err rotation_start(struct node *n)
{
    n->has_new_id = id128_equal(replicas_id(n->replicas, n->own), &n->rotation->offered);
    const bool is_open = (boot_marker_is_stale(n) || acceptor_has_own_writes(n)) && !n->has_new_id;
    const bool rotates =
        rotation_has_handed_over(n) || (!n->config.keeps_id && (is_open || is_due(n) || is_lone_copy(n)));
    const enum err err = rotates ? rotate(n, is_open ? OPEN_END : last_seq(n, n->own)) : ERR_OK;
    keyspace_set_own(n->keyspace, n->own);
    for (uint32_t replica = n->own; replica != REPLICA_NONE;) replica = mark_predecessor(n, replica);
    return err;
}

enum err rotation_switch(struct node *n, bool is_open)
{
    const uint32_t former = n->own;
    little_endian_store(n->rotation->offered.bytes, random_u64(&n->random), sizeof(uint64_t));
    enum err err = rotate(n, is_open ? OPEN_END : last_seq(n, former));
    if (err == ERR_OK) err = keyspace_disown(n->keyspace, n->own_seq);
    if (err != ERR_OK) return err;
    keyspace_set_own(n->keyspace, n->own);
    mark_predecessor(n, n->own);
    return ERR_OK;
}

const struct node_part rotation_part = { .size = sizeof(struct rotation), .init = init };
