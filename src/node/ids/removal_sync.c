/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/removal_sync.h"

#include "base/little_endian.h"
#include "keyspace/receipts/retention.h"
#include "node/context.h"
#include "node/staging.h"

#define TAG "removals"
#define TAG_BYTES (sizeof TAG - 1)
#define NUMBERS_MAX (1 + 2 * REMOVALS_MAX)
#define DORMANT_STEPS_PER_WINDOW 8u /* each step writes the member record */

/* dormant_ms, and then the floor and the writer of each removal. It is empty if there has never been one. */
struct number_list {
    uint32_t count;
    uint64_t numbers[NUMBERS_MAX];
};

static void list_append(struct number_list *list, uint64_t number)
{
    if (list->count < NUMBERS_MAX) list->numbers[list->count++] = number;
}

static void list_fill(struct number_list *list, struct receipts *r)
{
    spinlock_take(&r->lock);
    list->count = 0;
    if (r->removals.count > 0 || r->removals.dormant_ms > 0) list_append(list, r->removals.dormant_ms);
    for (uint32_t i = 0; i < r->removals.count; i++) {
        list_append(list, r->removals.items[i].floor_ms);
        list_append(list, r->removals.items[i].writer);
    }
    spinlock_give(&r->lock);
}

/* Returns whether the state has changed. */
static bool list_merge(const struct number_list *list, struct receipts *r)
{
    spinlock_take(&r->lock);
    bool has_changed = list->count > 0 && removals_raise_dormant(r, list->numbers[0]);
    for (uint32_t i = 1; i + 1 < list->count; i += 2)
        has_changed |= removals_add(r, (struct removal){ list->numbers[i], list->numbers[i + 1] });
    spinlock_give(&r->lock);
    return has_changed;
}

/* Changes */

/* The former name of a renamed node has missed nothing. */
static bool runs_under_another_name(const struct node *n, const struct member *former)
{
    FOR_EACH_MEMBER (n, m) {
        if (m != former && member_is_connected(m) && id128_equal(&m->replica, &former->replica)) return true;
    }
    return id128_equal(replicas_id(n->replicas, n->own), &former->replica);
}

static uint64_t last_contact_ms(const struct node *n, const struct member *m)
{
    const uint64_t heard_ms = n->clock_ms - lesser(n->clock_ms, n->now_ms - m->heard_ms);
    return m->absence.state == ABSENCE_NONE ? heard_ms : lesser(heard_ms, m->absence.contact_ms);
}

bool removal_sync_note_forgotten(struct node *n, const struct member *m)
{
    struct receipts *r = n->receipts;
    if (!member_is_active(m) || runs_under_another_name(n, m)) return false;
    spinlock_take(&r->lock);
    const struct removal removal = { removals_choose_floor(r, last_contact_ms(n, m)), removal_writer(&m->replica) };
    const bool is_new = removals_add(r, removal);
    spinlock_give(&r->lock);
    if (is_new) staging_request(n, RECORD_MEMBERS);
    return is_new;
}

void removal_sync_raise_horizon(struct node *n, uint64_t horizon_ms)
{
    struct receipts *r = n->receipts;
    spinlock_take(&r->lock);
    receipts_raise_horizon(r, removals_limit_horizon(r, horizon_ms));
    const uint64_t due_ms = receipts_settled_ms(r) + r->window_ms / DORMANT_STEPS_PER_WINDOW;
    const bool has_changed = horizon_ms > due_ms && removals_raise_dormant(r, horizon_ms);
    spinlock_give(&r->lock);
    if (has_changed) staging_request(n, RECORD_MEMBERS);
}

/* Links */

void removal_sync_write_report(const struct node *n, struct buffer *out)
{
    struct number_list list;
    list_fill(&list, n->receipts);
    buffer_u32(out, list.count > 0 ? 1 + list.count : 0);
    if (list.count > 0) buffer_bytes(out, bytes_of_text(TAG));
    for (uint32_t i = 0; i < list.count; i++) buffer_u64(out, list.numbers[i]);
}

/* Release 0.7.0 sends another list, without the tag. */
void removal_sync_receive(struct node *n, struct bytes list)
{
    if (!bytes_starts_with(list, TAG)) return;
    struct number_list received = { 0 };
    struct reader in = reader_of(bytes_of(list.ptr + TAG_BYTES, list.len - TAG_BYTES));
    while (reader_left(&in) >= sizeof(uint64_t)) list_append(&received, reader_u64(&in));
    if (list_merge(&received, n->receipts)) staging_request(n, RECORD_MEMBERS);
}

bool removal_sync_is_outdated(const struct node *n, struct bytes list)
{
    if (!bytes_starts_with(list, TAG)) return false;
    struct reader in = reader_of(bytes_after(list, TAG_BYTES));
    return reader_u64(&in) < n->receipts->removals.dormant_ms;
}

/* The journal */

void removal_sync_put_items(const struct node *n, struct buffer *members)
{
    struct number_list list;
    list_fill(&list, n->receipts);
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, TAG, TAG_BYTES);
    for (uint32_t i = 0; i < list.count; i++) {
        little_endian_store(item.replica.bytes + TAG_BYTES, list.numbers[i], sizeof(uint64_t));
        member_put(members, &item);
    }
}

/* The item's name does not matter: the node may have been renamed. */
bool removal_sync_is_item(const struct member_item *item)
{
    return memcmp(item->replica.bytes, TAG, TAG_BYTES) == 0;
}

void removal_sync_recover_items(struct node *n, struct bytes members)
{
    struct number_list list = { 0 };
    struct member_item item;
    for (struct reader in = reader_of(members); member_next(&in, &item) == ERR_OK;) {
        if (removal_sync_is_item(&item))
            list_append(&list, little_endian_load(item.replica.bytes + TAG_BYTES, sizeof(uint64_t)));
    }
    (void)list_merge(&list, n->receipts);
}
