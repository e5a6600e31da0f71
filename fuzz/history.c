/* SPDX-License-Identifier: Apache-2.0 */
#include "fuzz/history.h"

#include "base/alloc.h"

#ifdef __clang__ /* the fuzzer is to look for new ways through the core, not through this */
#pragma clang attribute push(__attribute__((no_sanitize("coverage"))), apply_to = function)
#endif

void history_init(struct history *h)
{
    *h = (struct history){ .writes = mem_alloc(HISTORY_WRITES_MAX * sizeof *h->writes) };
    REQUIRE(h->writes);
}

static void history_cut(struct history *h, uint64_t seq)
{
    while (h->writes_count > 0 && h->writes[h->writes_count - 1].entry.seq > seq)
        extras_free(h->writes[--h->writes_count].entry.extras);
    if (h->seq > seq) h->seq = seq;
}

void history_release(struct history *h)
{
    history_cut(h, 0);
    mem_free(h->writes);
}

struct entry entry_copy(const struct entry *entry)
{
    struct entry copy = *entry;
    REQUIRE(extras_copy(entry->extras, &copy.extras) == ERR_OK);
    return copy;
}

void history_append(struct history *h, uint32_t which, struct entry entry)
{
    REQUIRE(h->writes_count < HISTORY_WRITES_MAX && entry.seq > h->seq);
    h->writes[h->writes_count++] = (struct write){ which, h->firm, entry };
    h->seq = entry.seq;
}

bool history_boot(struct history *h, uint64_t nonce)
{
    if (h->boots_count == HISTORY_BOOTS_MAX) return false;
    if (h->boots_count >= TRAIL_LOOSE_MAX) {
        uint64_t firm = h->boots[h->boots_count - TRAIL_LOOSE_MAX].start + 1;
        if (h->firm < firm) h->firm = firm;
    }
    if (h->boots_count > 0 && h->boots[h->boots_count - 1].start == h->seq) h->boots_count--; /* it wrote nothing */
    h->boots[h->boots_count++] = (struct boot){ h->seq, nonce };
    if (h->firm > h->seq) h->firm = h->seq;
    return true;
}

static bool is_same_value(const struct assignment *a, const struct assignment *b)
{
    if (!a->has_value || !b->has_value || a->created != b->created) return false;
    return a->created > 0 || stamp_equal(a->stamp, b->stamp);
}

static void keep_parts_since(struct part_list *parts, uint64_t start, int128 net_at_start)
{
    while (parts->count > 0 && parts->items[0].seq <= start)
        memmove(parts->items, parts->items + 1, --parts->count * sizeof *parts->items);
    for (uint32_t i = 0; i < parts->count; i++) parts->items[i].net -= net_at_start;
}

/* The boot's share goes on from nothing. What a reset had cleared of the share before is another's now, and takes a
 * base like any other's, unless that says so itself. */
static struct entry entry_since(const struct entry *entry, const struct write *before, uint32_t replica, uint64_t start)
{
    static const struct extras nothing;
    struct entry since = entry_copy(entry);
    struct extras *x = since.extras;
    if (before) since.net -= before->entry.net;
    if (!x) return since;
    const struct extras *said = before && before->entry.extras ? before->entry.extras : &nothing;
    struct base seen = { 0 };
    const bool was_open = entry_has_open_part(entry) && x->add_seq > start;
    if (is_same_value(&said->assigned, &x->assigned)) x->assigned = (struct assignment){ 0 }; /* `before` has it */
    keep_parts_since(&x->parts, start, before ? before->entry.net : 0);
    if (x->add_seq <= start) x->add_seq = 0;
    if (x->self_base.seq <= start) {
        if (x->self_base.seq > said->self_base.seq) seen = x->self_base;
        x->self_base = (struct base){ 0 };
    } else if (before) {
        seen = (struct base){ before->entry.seq, before->entry.net };
        x->self_base.net -= before->entry.net;
    }
    x->after = was_open && extras_have_boundary(x);
    const struct replica_base item = { .replica = replica, .base = seen };
    REQUIRE(seen.seq == 0 || base_list_add(&x->bases, &item, 1) == ERR_OK);
    return since;
}

void history_found(struct history *part, uint64_t nonce)
{
    if (part->boots_count > 0) return;
    part->boots[part->boots_count++] = (struct boot){ 0, nonce };
    part->firm = 1; /* nobody but that boot can begin it */
}

void history_copy_last(const struct history *h, uint32_t replica, struct history *ret_part)
{
    const struct boot last = h->boots[h->boots_count - 1];
    history_init(ret_part);
    history_found(ret_part, last.nonce);
    for (uint32_t i = 0; i < h->writes_count; i++) {
        const struct write *it = &h->writes[i];
        if (it->entry.seq <= last.start) continue;
        const struct write *before = history_at(h, it->which, last.start);
        history_append(ret_part, it->which, entry_since(&it->entry, before, replica, last.start));
    }
}

void history_cut_last(struct history *h)
{
    history_cut(h, h->boots[--h->boots_count].start);
}

const struct write *history_at(const struct history *h, uint32_t which, uint64_t seq)
{
    for (uint32_t i = h->writes_count; i-- > 0;) {
        if (h->writes[i].which == which && h->writes[i].entry.seq <= seq) return &h->writes[i];
    }
    return NULL;
}

bool history_is_loose(const struct history *h, uint64_t from, uint64_t to)
{
    for (uint32_t i = 0; i < h->boots_count; i++) {
        uint64_t start = h->boots[i].start;
        if (start >= h->firm && start >= from && start < to) return true;
    }
    return false;
}

uint32_t history_older(const struct history *h, uint32_t which, uint64_t seq, uint64_t firm,
                       uint64_t ret_seqs[BLOCK_OLDER_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = h->boots_count; i-- > 0;) {
        if (h->boots[i].start >= seq || h->boots[i].start < firm) continue;
        const struct write *stood = history_at(h, which, h->boots[i].start);
        if (!stood || (count > 0 && stood->entry.seq == ret_seqs[count - 1])) continue;
        REQUIRE(count < BLOCK_OLDER_MAX);
        ret_seqs[count++] = stood->entry.seq;
    }
    return count;
}

bool history_is_live(const struct history *h, uint32_t at)
{
    const struct write *it = &h->writes[at];
    for (uint32_t i = at + 1; i < h->writes_count; i++) {
        if (h->writes[i].which == it->which) return history_is_loose(h, it->entry.seq, h->writes[i].entry.seq);
    }
    return true;
}

#ifdef __clang__
#pragma clang attribute pop
#endif
