/* SPDX-License-Identifier: Apache-2.0 */
#include "node/records.h"

#include "node/boot_marker.h"
#include "node/context.h"
#include "node/gc/ownerless.h"
#include "node/ids/removal_sync.h"
#include "node/meters/lost_members.h"
#include "node/peers/bootstrap.h"
#include "node/peers/format.h"
#include "node/peers/region.h"
#include "node/strict/recovered_vote.h"
#include "node/strict/voters_record.h"

void records_add(struct node *n, struct record_list *list, struct record record)
{
    if (record.bytes && mem_reserve(&list->items, &list->cap, greater(list->count + 1, 8), sizeof record) == ERR_OK) {
        list->items[list->count++] = record;
    } else {
        shared_drop(record.bytes);
        n->failed = true;
    }
}

void records_release(struct record_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) shared_drop(list->items[i].bytes);
    mem_free(list->items);
}

static struct record record_from(struct node *n, uint8_t kind, struct buffer *body)
{
    struct shared *bytes = buffer_end(body) == ERR_OK ? shared_copy(buffer_view(body)) : NULL;
    if (!bytes) n->failed = true;
    buffer_release(body);
    return (struct record){ .kind = kind, .bytes = bytes };
}

static struct vector_item gc_state_of(const struct node *n, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    return (struct vector_item){ VECTOR_GC_STATE, *replicas_id(n->replicas, replica), version->gc_horizon,
                                 .gc = { .complete = version->complete,
                                         .state = version->is_tracked ? COMPLETE_TRACKED : COMPLETE_UNTRACKED,
                                         .is_partial = version_is_partial(version),
                                         .is_initial_sync_unfinished = initial_sync_is_unfinished(n) } };
}

struct record records_horizons(struct node *n)
{
    struct buffer out = { 0 };
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct vector_item item = gc_state_of(n, i);
        const bool carries_marker = i != n->own && initial_sync_take_marker(n); /* one item is enough */
        if (item.gc_horizon > 0 || item.gc.complete > 0 || item.gc.state == COMPLETE_TRACKED || carries_marker)
            vector_item_put(&out, &item);
    }
    return record_from(n, RECORD_VECTOR, &out);
}

struct record records_acceptor(struct node *n)
{
    struct buffer out = { 0 };
    voters_record_write(n, &out);
    return record_from(n, RECORD_VOTERS, &out);
}

static void write_identity(const struct node *n, struct buffer *out)
{
    buffer_u8(out, (uint8_t)greater(format_in_use(n), acceptor_format(n)));
    buffer_id(out, replicas_id(n->replicas, n->own));
    buffer_string(out, bytes_of_text(n->cluster));
}

static void write_incarnation(const struct node *n, struct buffer *out)
{
    buffer_id(out, replicas_id(n->replicas, n->own));
    buffer_u64(out, n->incarnation_id);
    buffer_u64(out, n->commits.seq_before);
}

static void write_members(const struct node *n, struct buffer *out)
{
    cluster_guard_put_items(n, out);
    ownerless_put_items(n, out);
    if (n->members.members_count == 0) return; /* the other markers matter only with members */
    FOR_EACH_MEMBER (n, m) {
        struct member_item item = { bytes_of_text(m->name), outage_marker(m), m->epoch, !member_is_active(m) };
        if (m->absence.state != ABSENCE_NONE) member_put(out, &item);
        item.replica = region_foreign_marker(n);
        if (m->coordination.is_foreign) member_put(out, &item);
        item.replica = m->replica;
        member_put(out, &item);
    }
    /* An item under the node's own name records its epoch. */
    const struct member_item self = { bytes_of_text(n->name), *replicas_id(n->replicas, n->own), n->epoch, false };
    if (n->epoch > 0) member_put(out, &self);
    voters_record_put_items(n, out);
    boot_marker_write(n, out);
    bootstrap_write(n, out);
    removal_sync_put_items(n, out);
    lost_members_put_items(n, out);
    recovered_vote_write_marker(n, out);
}

static void write_vector(const struct node *n, struct buffer *out)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct vector_item state = gc_state_of(n, i);
        const struct vector_item item = { VECTOR_VERSION, state.replica, state.gc_horizon,
                                          .version = digest_item_of(n->replicas, i) };
        const bool has_entries = item.version.known > 0; /* else only a digest or baseline named it */
        if (has_entries) vector_item_put(out, &item);
        const bool is_former = replicas_former_to(n->replicas, i) > 0; /* a link in the chain of IDs, even if empty */
        const bool has_state = has_entries || state.gc_horizon > 0 || state.gc.state == COMPLETE_TRACKED || is_former;
        if ((has_state && i != n->own) || state.gc.is_initial_sync_unfinished) vector_item_put(out, &state);
    }
}

static void write_histories(const struct node *n, struct buffer *out)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        struct history_item item = { *replicas_id(n->replicas, i),
                                     version_highest_seq(replicas_version(n->replicas, i)), 0, false };
        struct incarnation_history history = *replicas_history(n->replicas, i);
        /* The blocks of a peer's later incarnations are not in the journal yet, and may never be. */
        while (i != n->own && history.count > 0 && history.incarnations[history.count - 1].start >= item.known)
            history.count--;
        if (item.known > 0 || i == n->own) history_item_put(out, &item, &history);
    }
}

struct record records_history(struct node *n)
{
    const struct history_item item = { *replicas_id(n->replicas, n->own), n->own_seq, 0, false };
    const struct incarnation_history history =
        history_own_with_vote(n); /* or it would undo a vote earlier in the journal */
    struct buffer out = { 0 };
    history_item_put(&out, &item, &history);
    return record_from(n, RECORD_HISTORIES, &out);
}

/* The pending votes, which become durable with that append. */
struct record records_votes(struct node *n, uint64_t append)
{
    struct buffer out = { 0 };
    history_write_votes(n, append, &out);
    return record_from(n, RECORD_VOTES, &out);
}

struct record records_reassignment(struct node *n, uint32_t replica, uint64_t divergence, uint64_t incarnation_id)
{
    struct buffer out = { 0 };
    buffer_id(&out, replicas_id(n->replicas, replica));
    buffer_u64(&out, divergence);
    buffer_u64(&out, incarnation_id);
    return record_from(n, RECORD_REASSIGNMENT, &out);
}

void records_identity(struct node *n, struct record *records, uint32_t *count, bool with_vector)
{
    struct buffer out = { 0 };
    *count = 0;
    write_identity(n, &out);
    records[(*count)++] = record_from(n, RECORD_IDENTITY, &out);
    write_incarnation(n, &out);
    records[(*count)++] = record_from(n, RECORD_INCARNATION, &out);
    write_members(n, &out);
    records[(*count)++] = record_from(n, RECORD_MEMBERS, &out);
    if (with_vector) {
        write_vector(n, &out);
        records[(*count)++] = record_from(n, RECORD_VECTOR, &out);
        write_histories(n, &out);
        records[(*count)++] = record_from(n, RECORD_HISTORIES, &out);
        if (acceptor_format(n) > FORMAT_BASE) records[(*count)++] = records_acceptor(n);
    }
}
