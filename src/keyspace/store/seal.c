/* SPDX-License-Identifier: Apache-2.0 */
/* seal: how a pending own entry gets its sequence number and becomes durable, in each encoding. */
#include "base/alloc.h"
#include "keyspace/store/keyspace_form.h"

size_t cell_sealed_bytes(const struct cell *c)
{
    static struct extras some;
    struct entry entry = { 0 };
    if (cell_is_full(c)) entry.extras = c->full->shares[c->full->own].entry.extras;
    if ((cell_is_packed(c) || (cell_is_full(c) && c->full->has_extras)) && !entry.extras) entry.extras = &some;
    return block_put_bytes(cell_name(c), &entry);
}

/* A packed cell's. Room for the numbers is made now, since publishing cannot fail. ERR_TOO_LONG: it has to be a full
 * one.
 */
static enum err packed_seal(struct shard *s, uint32_t number, uint64_t seq, struct entry *ret_entry,
                            struct entry **ret_wide)
{
    struct cell *c = shard_cell(s, number);
    struct extras extras;
    struct entry own;
    (void)packed_find(cell_packed(c), c->replica, &extras, &own);
    own.net += c->net - packed_value(cell_packed(c));
    own.seq = seq;
    if (!net_is_narrow(own.net)) return ERR_TOO_LONG;
    struct packed_draft draft;
    packed_copy(cell_packed(c), &draft);
    enum err err = packed_widen(&draft, c->replica, own.seq, (int64_t)own.net);
    if (err == ERR_OK) err = slab_pack(&s->cells, number, packed_of(&draft));
    if (err != ERR_OK) return err;
    *ret_entry = own;
    ret_entry->extras = NULL;
    if (!own.extras) return ERR_OK;
    extras.add_seq = own.seq;
    extras.after = extras.self_base.seq > 0;
    struct entry *wide = mem_alloc(sizeof *wide);
    if (!wide) return ERR_NOMEM;
    err = extras_copy(&extras, &ret_entry->extras);
    if (err != ERR_OK) {
        mem_free(wide);
        return err;
    }
    *wide = *ret_entry;
    *ret_wide = wide;
    return ERR_OK;
}

enum err cell_seal(const struct keyspace *k, struct shard *s, uint32_t number, uint64_t seq, struct entry *ret_entry,
                   struct entry **ret_wide)
{
    struct cell *c = shard_cell(s, number);
    if (cell_is_compact(c)) {
        *ret_entry = (struct entry){ .seq = seq, .net = c->net };
        return ERR_OK;
    }
    if (cell_is_packed(c)) {
        enum err err = packed_seal(s, number, seq, ret_entry, ret_wide);
        if (err == ERR_TOO_LONG) err = shard_spill(k, s, c);
        if (err != ERR_OK || cell_is_packed(c)) return err;
    }
    const bool is_wide = c->full->has_extras || !net_is_narrow(c->full->shares[c->full->own].entry.net);
    struct entry *wide = is_wide ? mem_alloc(sizeof *wide) : NULL;
    if (is_wide && !wide) return ERR_NOMEM;
    const struct weight before = full_weight(c->full);
    enum err err = full_seal(c->full, seq, ret_entry);
    shard_resized(s, c->full, before);
    if (err != ERR_OK) {
        mem_free(wide);
        return err;
    }
    if (wide) *wide = *ret_entry;
    *ret_wide = wide;
    return ERR_OK;
}

bool cell_seal_plain(const struct cell *c, uint64_t seq, int64_t *ret_net, uint64_t *ret_durable)
{
    struct plain_share own;
    if (!cell_find_plain(c, c->replica, &own)) return false;
    int64_t net = c->net;
    if (cell_is_packed(c) && (__builtin_add_overflow(c->net - packed_value(cell_packed(c)), own.net, &net) ||
                              !packed_plain_fits(&own, seq, net)))
        return false;
    *ret_net = net;
    *ret_durable = own.seq;
    return true;
}

void cell_publish(struct shard *s, struct cell *c, struct open_record *record, const struct entry *entry)
{
    if (cell_is_full(c)) {
        const struct weight before = full_weight(c->full);
        full_publish(c->full, entry);
        shard_resized(s, c->full, before);
    } else if (cell_is_packed(c)) {
        packed_count(cell_packed(c), c->replica, entry->seq, (int64_t)entry->net);
        extras_free(entry->extras);
    } else {
        REQUIRE(entry->seq > c->seq);
        c->seq = entry->seq;
        record->net_durable = (int64_t)entry->net;
    }
}

bool cell_publish_plain(struct cell *c, struct open_record *record, uint64_t seq, int64_t net, uint64_t *ret_superseded)
{
    struct plain_share own;
    if (!cell_find_plain(c, c->replica, &own)) return false;
    REQUIRE(seq > own.seq);
    *ret_superseded = own.seq;
    if (cell_is_packed(c)) {
        packed_put_plain(cell_packed(c), &own, seq, net);
    } else {
        c->seq = seq;
        record->net_durable = net;
    }
    return true;
}
