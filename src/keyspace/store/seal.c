/* SPDX-License-Identifier: Apache-2.0 */
/* seal: how a pending own entry gets its sequence number and becomes durable, in each encoding. */
#include "crdt/reset.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/in_place.h"

#define BLOCK_BYTES_PER_STORED_BYTE 20u /* the worst case is the bound for a closed part */

size_t cell_sealed_bytes(const struct stripe *s, const struct cell *c)
{
    static struct extras some;
    struct entry entry = { 0 };
    if (cell_is_expanded(c)) entry.extras = c->expanded->entries[c->expanded->own].entry.extras;
    if (!cell_is_inline(c) && !entry.extras) entry.extras = &some;
    return cell_block_bytes(s, c, &entry) +
           (cell_is_serialized(c) ? BLOCK_BYTES_PER_STORED_BYTE * c->serialized_len : 0u);
}

/* ERR_TOO_LONG: the counter must be expanded. */
static enum err serialized_seal(struct stripe *s, uint32_t number, uint64_t seq, struct entry_room *room,
                                struct entry *ret_entry)
{
    struct cell *c = stripe_cell(s, number);
    struct pending_record *record = stripe_pending_record(s, c->pending);
    uint8_t bytes[SERIALIZED_ENTRY_BYTES_MAX + SERIALIZED_LISTS_BYTES_MAX];
    struct entry_place place;
    const struct serialized data = cell_serialized(s, c);
    struct replica_entry own = { stripe_own(s), serialized_find(data, stripe_own(s), room, &place) };
    if (record->state == OWN_COMMITTED && versions_save(s, record, &own.entry, data) != ERR_OK) return ERR_NOMEM;
    if (c->has_increments) cell_apply_increments(s, c, &own.entry);
    if (!net_is_narrow(own.entry.net)) return ERR_TOO_LONG;
    entry_assign_seq(&own.entry, own.entry.seq, seq);
    if (!entry_needs_extras(&own.entry)) own.entry.extras = NULL;
    const uint32_t len = serialized_write_entry(&place, &own, bytes);
    const bool is_longer = place.from + len > place.to;
    const enum err err = is_longer ? stripe_reserve_entry(s, number, &place, len) : ERR_OK;
    if (err != ERR_OK) return err;
    serialized_splice(is_longer ? cell_serialized(s, c) : data, &place, bytes_of(bytes, len));
    place.to = place.from + len;
    if (record->state == OWN_REWRITTEN) cell_trim(s, number, c, &place);
    record->net_stored = c->net;
    const bool has_text = own.entry.extras && own.entry.extras->assigned.text; /* which has moved */
    *ret_entry = has_text ? serialized_find(cell_serialized(s, c), own.replica, room, &place) : own.entry;
    return ERR_OK;
}

enum err cell_seal(struct stripe *s, uint32_t number, uint64_t seq, struct entry_room *room, struct entry *ret_entry)
{
    struct cell *c = stripe_cell(s, number);
    if (cell_seal_plain(c, seq, ret_entry, &(uint64_t){ 0 })) return ERR_OK;
    if (cell_is_serialized(c)) {
        enum err err = serialized_seal(s, number, seq, room, ret_entry);
        if (err == ERR_TOO_LONG) err = stripe_force_expand(s, c);
        if (err != ERR_OK || cell_is_serialized(c)) return err;
    }
    const enum err err = expanded_seal(c->expanded, seq);
    stripe_resized(s, c->expanded);
    *ret_entry = *expanded_own(c->expanded);
    return err;
}

bool cell_seal_plain(const struct cell *c, uint64_t seq, struct entry *ret_entry, uint64_t *ret_durable)
{
    if (!cell_is_inline(c)) return false;
    *ret_entry = inline_entry(c, seq, c->net);
    *ret_durable = c->seq;
    return true;
}

void cell_begin_flight(struct cell *c, struct pending_record *record, uint64_t commit, const struct entry *sealed,
                       struct batch_item *item)
{
    *item = (struct batch_item){ .net = sealed->net, .seq = sealed->seq };
    if (cell_is_inline(c)) {
        record->seq = (uint32_t)sealed->seq;
    } else {
        REQUIRE(record->state != OWN_COMMITTED);
        record->state = OWN_COMMITTED;
        item->is_tombstone = entry_is_tombstone(sealed);
        item->is_quiet = record->is_quiet && !c->has_increments;
    }
    record->is_in_flight = true;
    record->commit = commit & PENDING_COMMIT_MASK;
    c->has_increments = false;
}

static inline struct entry_mark inline_publish(struct cell *c, struct pending_record *record,
                                               const struct batch_item *item)
{
    const struct entry_mark old = { c->seq, false };
    REQUIRE(item->seq > old.seq);
    c->seq = item->seq;
    record->net_stored = (int64_t)item->net;
    return old;
}

/* Makes the item's version the durable one. The caller frees any *ret_dropped. */
static inline struct entry_mark replace_durable(struct cell *c, struct pending_record *record, uint64_t commit,
                                                const struct batch_item *item, struct own_version **ret_dropped)
{
    if (cell_is_inline(c)) return inline_publish(c, record, item);
    struct own_version *durable = record->versions;
    REQUIRE(durable && item->seq > durable->seq);
    const struct entry_mark old = { durable->seq, durable->is_tombstone };
    if (durable->has_inline_commits) {
        durable->has_inline_commits = durable->last_inline_commit != (commit & PENDING_COMMIT_MASK);
        durable->seq = durable->entry->seq = item->seq;
        durable->entry->net = item->net;
    } else {
        REQUIRE(!durable->next || durable->next->seq == item->seq);
        record->versions = durable->next;
        *ret_dropped = durable;
    }
    return old;
}

/* Not inlined, so that publishing without the feed needs no large stack frame. */
__attribute__((noinline)) static struct entry_mark replace_and_notify(struct stripe *s, struct cell *c, uint64_t commit,
                                                                      const struct batch_item *item,
                                                                      struct own_version **ret_dropped)
{
    struct entry_room rooms[2];
    const struct entry before = cell_durable(s, c, &rooms[0]);
    const struct entry_mark old = replace_durable(c, stripe_pending_record(s, c->pending), commit, item, ret_dropped);
    const struct entry after = cell_durable(s, c, &rooms[1]);
    stripe_notify_own(s, (uint32_t)item->cell, &before, &after);
    return old;
}

struct entry_mark cell_publish(struct stripe *s, struct cell *c, struct pending_record *record, uint64_t commit,
                               const struct batch_item *item)
{
    struct own_version *dropped = NULL;
    const bool notifies = feed_is_on(s->keyspace->feed) && !item->is_quiet;
    REQUIRE(record->is_in_flight);
    if (record->commit == (commit & PENDING_COMMIT_MASK)) record->is_in_flight = false;
    if (cell_is_inline(c) && !notifies) {
        const struct entry_mark old = inline_publish(c, record, item);
        stripe_end_pending(s, c);
        return old;
    }
    const struct entry_mark old = notifies ? replace_and_notify(s, c, commit, item, &dropped)
                                           : replace_durable(c, record, commit, item, &dropped);
    if (!notifies && !item->is_quiet) stripe_skip_notify(s, (uint32_t)item->cell);
    if (dropped) (void)version_free(s, dropped);
    stripe_end_pending(s, c);
    if (cell_is_expanded(c)) stripe_serialize(s, (uint32_t)item->cell);
    return old;
}

enum err stripe_restore_durable(struct stripe *s, uint32_t number, struct reader_view by)
{
    struct cell *c = stripe_cell(s, number);
    struct pending_record *record = stripe_pending_record(s, c->pending);
    REQUIRE(record->is_in_flight && commit_is_proposed(s->keyspace, stripe_commit_of(s, c)));
    REQUIRE(!(c->kind & CELL_LISTED));
    enum err err = cell_is_in_collection(c) ? ERR_OK : expiry_index_reserve(keyspace_expiry_index(s->keyspace, s));
    if (err == ERR_OK) err = stripe_force_expand(s, c);
    if (err != ERR_OK) return err;
    REQUIRE(!record->versions->next); /* earlier commits are published */
    struct entry_room room;
    struct entry durable = cell_durable(s, c, &room);
    if (extras_copy(durable.extras, &durable.extras) != ERR_OK) return ERR_NOMEM;
    const struct counter_summary before = expanded_summary(c->expanded);
    struct entry *own = expanded_own(c->expanded);
    extras_free(own->extras);
    *own = durable;
    record->is_in_flight = false;
    stripe_end_pending(s, c);
    stripe_disown(s, c); /* removes the entry if there was no durable one */
    stripe_changed(s, number, by, before);
    stripe_skip_notify(s, number);
    stripe_serialize(s, number);
    return ERR_OK;
}
