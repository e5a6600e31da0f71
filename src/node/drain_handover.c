/* SPDX-License-Identifier: Apache-2.0 */
#include "node/drain_handover.h"

#include "keyspace/ops/handover_table.h"
#include "node/context.h"
#include "node/peers/admin_requests.h"

#define ID_BYTES sizeof(struct id128)
#define LISTED_BYTES (ID_BYTES + sizeof(uint64_t))

/* Of a replica that a handover lists. */
struct bequest {
    uint32_t heir;    /* REPLICA_NONE: no handover lists it */
    bool is_complete; /* rule (3) */
};

struct drain_handover {
    struct bequest *bequests; /* by replica */
    uint32_t count, cap;
    uint64_t table_length; /* when the table was last read */
    uint32_t own;          /* likewise */
    bool has_incomplete;
    uint64_t expected_until_ms;
};

/* Writing */

static void list_replica(const struct node *n, uint32_t replica, struct buffer *out)
{
    buffer_id(out, replicas_id(n->replicas, replica));
    buffer_u64(out, replica == n->own ? n->own_seq : version_highest_seq(replicas_version(n->replicas, replica)));
}

void drain_handover_write(struct node *n, const struct id128 *heir)
{
    struct buffer value = { 0 };
    buffer_id(&value, heir);
    list_replica(n, n->own, &value);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const uint64_t former_to = replicas_former_to(n->replicas, i);
        /* Later entries would be those of a clone, which drains the replica itself. */
        if (former_to > 0 && version_highest_seq(replicas_version(n->replicas, i)) <= former_to)
            list_replica(n, i, &value);
    }
    enum err err = buffer_end(&value);
    if (err == ERR_OK) err = handover_table_add(n->keyspace, replicas_id(n->replicas, n->own), buffer_view(&value));
    node_fail(n, err);
    buffer_release(&value);
}

/* Reading */

/* An ID that has no entries may be new to this node. REPLICA_NONE if it is invalid, or finds no room. */
static uint32_t read_replica(struct node *n, struct reader *r)
{
    const struct id128 id = reader_id(r);
    uint32_t replica = REPLICA_NONE;
    if (replicas_intern(n->replicas, &id, &replica) == ERR_NOMEM) n->failed = true;
    return replica;
}

static bool has_listed_entries(struct node *n, struct reader list)
{
    bool has_all = true;
    while (reader_left(&list) > 0) {
        const uint32_t replica = read_replica(n, &list);
        const uint64_t seq = reader_u64(&list);
        has_all &= replica != REPLICA_NONE && replicas_version(n->replicas, replica)->known >= seq;
    }
    return has_all;
}

static void set_bequest(struct node *n, uint32_t replica, struct bequest bequest)
{
    struct drain_handover *d = n->drain_handover;
    node_fail(n, mem_reserve(&d->bequests, &d->cap, replica + 1, sizeof *d->bequests));
    if (n->failed) return;
    while (d->count <= replica) d->bequests[d->count++] = (struct bequest){ 0 };
    d->bequests[replica] = bequest;
}

static void read_handover(struct node *n, struct bytes value)
{
    if (value.len < ID_BYTES || (value.len - ID_BYTES) % LISTED_BYTES != 0) return; /* its replicas stay a remainder */
    struct reader r = reader_of(value);
    const uint32_t heir = read_replica(n, &r);
    const struct bequest bequest = { heir, has_listed_entries(n, r) };
    n->drain_handover->has_incomplete |= !bequest.is_complete;
    while (reader_left(&r) > 0) {
        const uint32_t replica = read_replica(n, &r);
        (void)reader_u64(&r);
        if (replica != REPLICA_NONE) set_bequest(n, replica, bequest);
    }
}

static void read_table(struct node *n)
{
    struct member_page page = { 0 };
    n->drain_handover->count = 0;
    n->drain_handover->has_incomplete = false;
    do {
        node_fail(n, handover_table_scan(n->keyspace, &page));
        for (struct member_value field; !n->failed && member_page_next(&page, &field);) read_handover(n, field.text);
    } while (page.cursor != 0 && !n->failed);
    buffer_release(&page.bytes);
}

static struct bequest bequest_of(const struct node *n, uint32_t replica)
{
    const struct drain_handover *d = n->drain_handover;
    return replica < d->count ? d->bequests[replica] : (struct bequest){ 0 };
}

/* Follows the heirs to the last one. Only damaged data could make them a cycle. */
static bool is_inherited(const struct node *n, uint32_t replica)
{
    for (uint32_t steps = 0; steps <= n->drain_handover->count; steps++) {
        const struct bequest bequest = bequest_of(n, replica);
        if (bequest.heir == REPLICA_NONE)
            return steps > 0 && (replica == n->own || replicas_former_to(n->replicas, replica) > 0);
        if (!bequest.is_complete) return false;
        replica = bequest.heir;
    }
    return false;
}

void drain_handover_expect(struct node *n)
{
    n->drain_handover->expected_until_ms = n->now_ms + 2 * (uint64_t)LEAVE_WITHIN_MS;
}

void drain_handover_step(struct node *n, bool timed)
{
    struct drain_handover *d = n->drain_handover;
    if (!timed && n->now_ms >= d->expected_until_ms && d->own == n->own) return;
    const uint64_t length = handover_table_length(n->keyspace);
    const bool has_changed = length != d->table_length || d->own != n->own;
    if (!has_changed && !d->has_incomplete) return;
    d->table_length = length;
    d->own = n->own;
    read_table(n);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++)
        replicas_set_inherited(n->replicas, i, is_inherited(n, i));
    n->view_version += has_changed && length > 0;
}

uint32_t drain_handover_heir(const struct node *n, uint32_t replica)
{
    return bequest_of(n, replica).heir;
}

static void release(struct node *n)
{
    mem_free(n->drain_handover->bequests);
}

const struct node_part drain_handover_part = { .size = sizeof(struct drain_handover), .release = release };
