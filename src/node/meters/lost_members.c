/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/lost_members.h"

#include "base/little_endian.h"
#include "keyspace/receipts/lost_usage.h"
#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/staging.h"
#include "node/succession.h"

#define TAG "writers" /* followed by the position of the number in its record */
#define TAG_BYTES (sizeof TAG - 1)
#define CONTACT_STEP_MS 1000u /* so that the nodes rarely have different times to exchange */

struct lost_members {
    uint32_t own;       /* the replica that this node has last reviewed as its own */
    uint64_t copied_ms; /* rule (4): when it started under that ID on a directory that may be outdated; 0: it did not */
    uint64_t next_run_ms; /* no new run before this, in case a peer has yet to learn that this node has rejoined */
    bool is_restart;      /* it has yet to begin the run of this process, which it does when it meets a peer */
    uint64_t recovered[WRITER_NUMBERS];
};

/* --- Records --- */

static struct writer_record record_of(const struct node *n, const struct id128 *replica, uint64_t name_hash)
{
    spinlock_take(&n->receipts->lock);
    const struct writer_record record = writers_get(&n->receipts->writers, removal_writer(replica), name_hash);
    spinlock_give(&n->receipts->lock);
    return record;
}

static void merge(struct node *n, struct writer_record record)
{
    spinlock_take(&n->receipts->lock);
    writers_merge(&n->receipts->writers, record);
    spinlock_give(&n->receipts->lock);
}

static void end_run(struct node *n, struct writer_record record, enum writer_state state)
{
    if (record.state > state) return;
    record.state = state;
    record.since_ms = lesser(n->clock_ms, RECEIPT_TIME_MAX);
    record.concerns_meters = state == WRITER_LOST && keyspace_has_had_meters(n->keyspace);
    merge(n, record);
}

static void end_member_run(struct node *n, const struct member *m, enum writer_state state)
{
    if (!id128_is_zero(&m->replica)) end_run(n, record_of(n, &m->replica, m->name_hash), state);
}

static void begin_run(struct node *n, struct writer_record ended, uint64_t name_hash)
{
    if (ended.run == UINT32_MAX) return;
    merge(n, (struct writer_record){ ended.writer, name_hash, .since_ms = lesser(n->clock_ms, RECEIPT_TIME_MAX),
                                     .run = ended.run + 1 });
}

/* --- Sending --- */

static void write_record(const struct writer_record *record, struct buffer *out)
{
    uint64_t numbers[WRITER_NUMBERS];
    writer_record_encode(record, numbers);
    for (uint32_t i = 0; i < WRITER_NUMBERS; i++) buffer_u64(out, numbers[i]);
}

static void send_records(struct node *n, struct peer_link *l, const struct buffer *records)
{
    if (records->len == 0 || !l->is_greeted || !(l->options & OPTION_READS_FORMAT_8) || n->failed) return;
    struct buffer body = { 0 };
    buffer_u8(&body, RECEIPTS_WRITERS);
    buffer_bytes(&body, buffer_view(records));
    node_send_body(n, l, FRAME_RECEIPTS, &body);
}

/* Rule (6). */
static void publish(struct node *n)
{
    struct writers *writers = &n->receipts->writers;
    struct buffer unsent = { 0 };
    spinlock_take(&n->receipts->lock);
    const bool is_unjournaled = writers->is_unjournaled;
    writers->is_unjournaled = false;
    for (uint32_t i = 0; i < writers->count; i++) {
        if (writers->items[i].is_unsent) write_record(&writers->items[i], &unsent);
        writers->items[i].is_unsent = false;
    }
    spinlock_give(&n->receipts->lock);
    if (is_unjournaled && !n->stopped) staging_request(n, RECORD_MEMBERS);
    n->failed |= unsent.failed;
    if (unsent.len > 0) {
        FOR_EACH_PEER (n, l) send_records(n, l, &unsent);
    }
    buffer_release(&unsent);
}

/* --- The node's own writer --- */

/* Rule (4). */
static void review_own(struct node *n)
{
    struct lost_members *s = n->lost_members;
    const uint64_t name_hash = member_name_hash(n->name);
    if (s->own != n->own) {
        if (s->own != REPLICA_NONE && s->copied_ms == 0 && n->members.members_count > 0)
            end_run(n, record_of(n, replicas_id(n->replicas, s->own), name_hash), WRITER_SETTLED);
        s->own = n->own;
        s->copied_ms = s->next_run_ms = 0;
    }
    const struct writer_record own = record_of(n, replicas_id(n->replicas, n->own), name_hash);
    if (own.state == WRITER_RUNNING || n->stopping || n->now_ms < s->next_run_ms) return;
    if (own.state == WRITER_LOST && own.since_ms < s->copied_ms) return;
    begin_run(n, own, name_hash);
    s->next_run_ms = n->now_ms + n->config.heartbeat_ms / 2;
}

void lost_members_start(struct node *n, uint32_t last_writer, bool is_restored, bool may_be_outdated)
{
    n->lost_members->own = last_writer;
    if (is_restored || may_be_outdated) n->lost_members->copied_ms = n->clock_ms;
    n->lost_members->is_restart = n->own == last_writer && n->lost_members->copied_ms == 0;
    FOR_EACH_MEMBER (n, m) {
        if (is_restored && member_is_active(m)) end_member_run(n, m, WRITER_SETTLED);
    }
    lost_members_tick(n);
}

void lost_members_tick(struct node *n)
{
    review_own(n);
    publish(n);
}

/* --- Stops --- */

/* The replicas whose owners are connected do not depend on this peer. */
static bool has_all_entries_of(const struct node *n, const struct peer_link *l)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct digest_entry peer = digest_lookup(&l->digest, i);
        const uint64_t held = i < n->syncs_count ? n->syncs[i].accepted : 0;
        if (i == n->own || peer.known <= held || peer.has_reassigned) continue;
        const struct peer_link *owner = link_of_owner(n, i);
        if (!owner || owner == l) return false;
    }
    return l->digest.received_full;
}

/* An event waits only for a peer of its own region. Release 0.9.0 waits for none. */
static bool has_replicated_events(const struct node *n, const struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    bool has_neighbour = !m->coordination.is_foreign;
    FOR_EACH_MEMBER (n, other) {
        has_neighbour |= other != m && member_is_active(other) && other->coordination.is_foreign &&
                         strcmp(other->status.region, m->status.region) == 0;
    }
    return has_neighbour && l->options & OPTION_READS_FORMAT_8 && !(l->options & OPTION_UNREPLICATED_EVENTS);
}

/* A member that is cut off acknowledges an event without a peer only after TIMEOUT_REPLY. An idle link is silent for
 * longer than that, but if it was read to its end, it has also delivered any such event. */
static bool has_worked_until_end(const struct node *n, const struct peer_link *l, uint64_t silence_ms)
{
    return silence_ms < timeout_ms(n, TIMEOUT_REPLY) + (l->was_read_to_end ? n->config.heartbeat_ms : 0);
}

void lost_members_note_unlinked(struct node *n, const struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    if (n->stopped || id128_is_zero(&m->replica)) return;
    const bool has_all = has_all_entries_of(n, l);
    const uint64_t silence_ms = n->now_ms - m->contact_ms;
    const uint64_t contact_ms = lesser(n->clock_ms - lesser(n->clock_ms, silence_ms), RECEIPT_TIME_MAX);
    struct writer_record record = record_of(n, &m->replica, m->name_hash);
    if (has_all) record.contact_ms = contact_ms - contact_ms % CONTACT_STEP_MS;
    if (has_all) merge(n, record);
    if (has_all && m->has_shut_down) end_run(n, record, WRITER_SETTLED);
    const bool may_be_stop = has_all && has_worked_until_end(n, l, silence_ms) && has_replicated_events(n, l);
    spinlock_take(&n->receipts->lock);
    struct writer_record *stored = writers_find(&n->receipts->writers, record.writer);
    if (stored) stored->stop_by_ms = may_be_stop ? n->now_ms + n->members.peer_timeout_ms : 0;
    spinlock_give(&n->receipts->lock);
    publish(n);
}

/* Rule (3). */
static bool is_seen_to_stop(const struct node *n, const struct member *m)
{
    return n->now_ms < record_of(n, &m->replica, m->name_hash).stop_by_ms;
}

void lost_members_note_port_closed(struct node *n, const struct member *m)
{
    if (!is_seen_to_stop(n, m)) return;
    end_member_run(n, m, WRITER_SETTLED);
    publish(n);
}

void lost_members_note_leave(struct node *n, const struct member *m)
{
    end_member_run(n, m, WRITER_SETTLED);
    publish(n);
}

/* --- Losses --- */

/* A renamed node keeps its replica ID. */
static bool has_other_name(const struct node *n, uint64_t writer, const struct member *former)
{
    FOR_EACH_MEMBER (n, m) {
        if (m != former && member_is_active(m) && removal_writer(&m->replica) == writer) return true;
    }
    return removal_writer(replicas_id(n->replicas, n->own)) == writer;
}

void lost_members_note_removed(struct node *n, const struct member *m)
{
    if (has_other_name(n, removal_writer(&m->replica), m)) return;
    end_member_run(n, m, WRITER_LOST);
    publish(n);
}

/* A member of release 0.9.0 does not settle its former ID, but the new one usually names it. */
static bool is_successor(const struct node *n, const struct id128 *id, const struct id128 *former)
{
    const uint32_t replica = replicas_find(n->replicas, former);
    return rotation_succeeds(id, former,
                             replica == REPLICA_NONE ? 0 : version_highest_seq(replicas_version(n->replicas, replica)));
}

void lost_members_note_replica(struct node *n, const struct member *m, const struct id128 *replica)
{
    if (id128_equal(replica, &m->replica) || has_other_name(n, removal_writer(&m->replica), m)) return;
    const struct peer_link *closing = link_find(n, m->link);
    if (closing) lost_members_note_unlinked(n, closing);
    end_member_run(n, m, is_seen_to_stop(n, m) || is_successor(n, replica, &m->replica) ? WRITER_SETTLED : WRITER_LOST);
    publish(n);
}

/* --- Links --- */

void lost_members_greet(struct node *n, struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    const struct writer_record peer = record_of(n, &m->replica, m->name_hash);
    if (!(l->options & OPTION_READS_FORMAT_8) && peer.state != WRITER_RUNNING) begin_run(n, peer, m->name_hash);
    const uint64_t name_hash = member_name_hash(n->name);
    if (n->lost_members->is_restart) begin_run(n, record_of(n, replicas_id(n->replicas, n->own), name_hash), name_hash);
    n->lost_members->is_restart = false;
    lost_members_tick(n);
    const struct writers *writers = &n->receipts->writers;
    struct buffer records = { 0 };
    spinlock_take(&n->receipts->lock);
    for (uint32_t i = 0; i < writers->count; i++) {
        const struct writer_record *record = &writers->items[i];
        if (record->run > 0 || record->state != WRITER_RUNNING) write_record(record, &records);
    }
    spinlock_give(&n->receipts->lock);
    n->failed |= records.failed;
    send_records(n, l, &records);
    buffer_release(&records);
}

/* Rule (1) also applies to a run of which this node learns after the removal. */
static void receive_record(struct node *n, struct writer_record record)
{
    merge(n, record);
    const struct member *m =
        record.state == WRITER_RUNNING ? membership_find_hash(&n->members, record.name_hash) : NULL;
    if (m && !member_is_active(m) && !has_other_name(n, record.writer, m)) end_run(n, record, WRITER_LOST);
}

enum err lost_members_receive(struct node *n, struct reader *in)
{
    if (reader_left(in) > WRITERS_MAX * WRITER_NUMBERS * sizeof(uint64_t)) return ERR_CORRUPT;
    while (reader_left(in) > 0) {
        uint64_t numbers[WRITER_NUMBERS];
        struct writer_record record;
        for (uint32_t i = 0; i < WRITER_NUMBERS; i++) numbers[i] = reader_u64(in);
        if (in->failed || !writer_record_decode(numbers, &record)) return ERR_CORRUPT;
        receive_record(n, record);
    }
    lost_members_tick(n);
    return ERR_OK;
}

/* --- The journal --- */

void lost_members_put_items(const struct node *n, struct buffer *members)
{
    const struct writers *writers = &n->receipts->writers;
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, TAG, TAG_BYTES);
    spinlock_take(&n->receipts->lock);
    for (uint32_t i = 0; i < writers->count; i++) {
        uint64_t numbers[WRITER_NUMBERS];
        writer_record_encode(&writers->items[i], numbers);
        for (uint8_t at = 0; at < WRITER_NUMBERS; at++) {
            item.replica.bytes[TAG_BYTES] = at;
            little_endian_store(item.replica.bytes + TAG_BYTES + 1, numbers[at], sizeof(uint64_t));
            member_put(members, &item);
        }
    }
    spinlock_give(&n->receipts->lock);
}

/* The item's name does not matter: the node may have been renamed. */
bool lost_members_recover(struct node *n, const struct member_item *item)
{
    const uint8_t at = item->replica.bytes[TAG_BYTES];
    if (memcmp(item->replica.bytes, TAG, TAG_BYTES) != 0 || at >= WRITER_NUMBERS) return false;
    uint64_t *numbers = n->lost_members->recovered;
    struct writer_record record;
    numbers[at] = little_endian_load(item->replica.bytes + TAG_BYTES + 1, sizeof(uint64_t));
    if (at + 1 == WRITER_NUMBERS && writer_record_decode(numbers, &record)) merge(n, record);
    return true;
}

const struct node_part lost_members_part = { .size = sizeof(struct lost_members) };
