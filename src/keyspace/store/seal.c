/* SPDX-License-Identifier: Apache-2.0 */
/* seal: how a pending own entry gets its sequence number and becomes durable, in each encoding. */
#include "crdt/reset.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/in_place.h"

size_t cell_sealed_bytes(const struct shard *s, const struct cell *c)
{
    static struct extras some;
    struct entry entry = { 0 };
    if (cell_is_expanded(c)) entry.extras = c->expanded->entries[c->expanded->own].entry.extras;
    if ((cell_is_serialized(c) || (cell_is_expanded(c) && c->expanded->has_extras)) && !entry.extras)
        entry.extras = &some;
    return cell_block_bytes(s, c, &entry);
}

/* The own entry of a serialized counter, as a commit would write it. */
struct sealed_entry {
    struct replica_entry writer;
    struct extras extras;
    struct entry_place place;
    uint64_t seq_durable;
    uint32_t len;
};

/* False if the numbers need a working copy, or if is_plain is set and the entry has extras. */
static inline bool sealed_entry_init(struct sealed_entry *sealed, const struct shard *s, const struct cell *c,
                                     uint64_t seq, bool is_plain)
{
    uint8_t bytes[SERIALIZED_ENTRY_BYTES_MAX];
    struct entry *entry = &sealed->writer.entry;
    if (!value_is_small(c->net) || !value_is_small(shard_pending_record(s, c->pending)->net_durable)) return false;
    sealed->writer.replica = shard_own(s);
    *entry = serialized_find(cell_serialized(s, c), sealed->writer.replica, &sealed->extras, &sealed->place);
    if (is_plain && entry->extras) return false;
    sealed->seq_durable = entry->seq;
    if (entry_add(entry, seq, cell_pending(s, c)) != ERR_OK || !net_is_narrow(entry->net)) return false;
    sealed->len = serialized_write_entry(&sealed->place, &sealed->writer, bytes);
    return true;
}

/* Room for the entry is made now, since publishing cannot fail. ERR_TOO_LONG: the counter must be expanded. */
static enum err serialized_seal(struct shard *s, uint32_t number, uint64_t seq, struct entry *ret_entry)
{
    struct sealed_entry sealed;
    if (!sealed_entry_init(&sealed, s, shard_cell(s, number), seq, false)) return ERR_TOO_LONG;
    const enum err err = shard_reserve_entry(s, number, &sealed.place, sealed.len);
    if (err != ERR_OK) return err;
    *ret_entry = sealed.writer.entry;
    return extras_copy(sealed.writer.entry.extras, &ret_entry->extras);
}

enum err cell_seal(struct shard *s, uint32_t number, uint64_t seq, struct entry *ret_entry)
{
    struct cell *c = shard_cell(s, number);
    if (cell_is_inline(c)) {
        *ret_entry = inline_entry(c, seq, c->net);
        return ERR_OK;
    }
    if (cell_is_serialized(c)) {
        enum err err = serialized_seal(s, number, seq, ret_entry);
        if (err == ERR_TOO_LONG) err = shard_force_expand(s, c);
        if (err != ERR_OK || cell_is_serialized(c)) return err;
    }
    const struct counter_summary before = expanded_summary(c->expanded);
    const enum err err = expanded_seal(c->expanded, seq, ret_entry);
    shard_resized(s, c->expanded, before);
    return err;
}

bool cell_seal_plain(const struct shard *s, const struct cell *c, uint64_t seq, struct entry *ret_entry,
                     uint64_t *ret_durable)
{
    if (cell_is_inline(c)) {
        *ret_entry = inline_entry(c, seq, c->net);
        *ret_durable = c->seq;
        return true;
    }
    struct sealed_entry sealed;
    if (!cell_is_sum(c) || !sealed_entry_init(&sealed, s, c, seq, true)) return false;
    if (sealed.place.from + sealed.len > sealed.place.to) return false;
    *ret_entry = sealed.writer.entry;
    *ret_durable = sealed.seq_durable;
    return true;
}

static struct entry_mark serialized_publish(const struct shard *s, struct cell *c, struct pending_record *record,
                                            const struct entry *entry)
{
    uint8_t bytes[SERIALIZED_ENTRY_BYTES_MAX];
    struct extras room;
    struct entry_place place;
    const struct replica_entry own = { shard_own(s), *entry };
    const struct serialized data = cell_serialized(s, c);
    const struct entry old = serialized_find(data, own.replica, &room, &place);
    REQUIRE(entry->seq > old.seq);
    serialized_splice(data, &place, bytes_of(bytes, serialized_write_entry(&place, &own, bytes)));
    record->net_durable = (int64_t)(record->net_durable + entry->net - old.net);
    c->feed_exists = true;
    return entry_mark_of(&old);
}

/* Returns the sequence number of the entry that it replaces. */
static uint64_t inline_publish(struct cell *c, struct pending_record *record, uint64_t seq, int64_t net)
{
    const uint64_t old_seq = c->seq;
    REQUIRE(seq > old_seq);
    c->seq = seq;
    record->net_durable = net;
    return old_seq;
}

struct entry_mark cell_publish(struct shard *s, struct cell *c, struct pending_record *record,
                               const struct entry *entry)
{
    struct entry_mark old = { 0 };
    if (cell_is_expanded(c)) {
        old = entry_mark_of(&c->expanded->durable);
        s->heap_bytes += extras_bytes(entry->extras) - extras_bytes(c->expanded->durable.extras);
        expanded_publish(c->expanded, entry);
    } else if (cell_is_serialized(c)) {
        old = serialized_publish(s, c, record, entry);
        extras_free(entry->extras);
    } else {
        old.seq = inline_publish(c, record, entry->seq, (int64_t)entry->net);
    }
    return old;
}

bool cell_publish_plain(const struct shard *s, struct cell *c, struct pending_record *record, const struct entry *entry,
                        uint64_t *ret_superseded)
{
    if (cell_is_expanded(c)) return false;
    *ret_superseded = cell_is_serialized(c) ? serialized_publish(s, c, record, entry).seq
                                            : inline_publish(c, record, entry->seq, (int64_t)entry->net);
    return true;
}
