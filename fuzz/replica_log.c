/* SPDX-License-Identifier: Apache-2.0 */
#include "fuzz/replica_log.h"

#include "base/alloc.h"

#ifdef __clang__ /* the fuzzer should explore the core, not this model */
#pragma clang attribute push(__attribute__((no_sanitize("coverage"))), apply_to = function)
#endif

void replica_log_init(struct history *h)
{
    *h = (struct history){ .writes = mem_alloc(REPLICA_LOG_WRITES_MAX * sizeof *h->writes) };
    REQUIRE(h->writes);
}

static void truncate_log(struct history *h, uint64_t seq)
{
    while (h->writes_count > 0 && h->writes[h->writes_count - 1].entry.seq > seq)
        extras_free(h->writes[--h->writes_count].entry.extras);
    if (h->seq > seq) h->seq = seq;
}

void replica_log_release(struct history *h)
{
    truncate_log(h, 0);
    mem_free(h->writes);
}

struct entry entry_copy(const struct entry *entry)
{
    struct entry copy = *entry;
    REQUIRE(extras_copy(entry->extras, &copy.extras) == ERR_OK);
    return copy;
}

void replica_log_append(struct history *h, uint32_t which, struct entry entry)
{
    REQUIRE(h->writes_count < REPLICA_LOG_WRITES_MAX && entry.seq > h->seq);
    h->writes[h->writes_count++] = (struct write){ which, h->finalized, entry };
    h->seq = entry.seq;
}

bool replica_log_add_incarnation(struct history *h, uint64_t incarnation_id)
{
    if (h->incarnations_count == REPLICA_LOG_INCARNATIONS_MAX) return false;
    if (h->incarnations_count >= INCARNATIONS_PROVISIONAL_MAX) {
        uint64_t finalized = h->incarnations[h->incarnations_count - INCARNATIONS_PROVISIONAL_MAX].start + 1;
        if (h->finalized < finalized) h->finalized = finalized;
    }
    if (h->incarnations_count > 0 && h->incarnations[h->incarnations_count - 1].start == h->seq)
        h->incarnations_count--; /* it wrote nothing */
    h->incarnations[h->incarnations_count++] = (struct incarnation){ h->seq, incarnation_id };
    if (h->finalized > h->seq) h->finalized = h->seq;
    return true;
}

static bool is_same_value(const struct assignment *a, const struct assignment *b)
{
    if (!a->has_value || !b->has_value || a->created != b->created) return false;
    return a->created > 0 || timestamp_equal(a->timestamp, b->timestamp);
}

static void keep_parts_since(struct part_list *parts, uint64_t start, int128 net_at_start)
{
    while (parts->count > 0 && parts->items[0].seq <= start)
        memmove(parts->items, parts->items + 1, --parts->count * sizeof *parts->items);
    for (uint32_t i = 0; i < parts->count; i++) parts->items[i].net -= net_at_start;
}

/* Rebases an entry to the incarnation's start. What a reset had cleared before then belongs to another replica now, and
 * gets an ordinary baseline unless that replica's entry records it. */
static struct entry entry_since(const struct entry *entry, const struct write *before, uint32_t replica, uint64_t start)
{
    static const struct extras nothing;
    struct entry since = entry_copy(entry);
    struct extras *x = since.extras;
    if (before) since.net -= before->entry.net;
    if (!x) return since;
    const struct extras *earlier = before && before->entry.extras ? before->entry.extras : &nothing;
    struct baseline observed = { 0 };
    const bool was_open = entry_has_open_part(entry) && x->add_seq > start;
    if (is_same_value(&earlier->assigned, &x->assigned)) x->assigned = (struct assignment){ 0 }; /* `before` has it */
    keep_parts_since(&x->parts, start, before ? before->entry.net : 0);
    if (x->add_seq <= start) x->add_seq = 0;
    if (x->self_baseline.seq <= start) {
        if (x->self_baseline.seq > earlier->self_baseline.seq) observed = x->self_baseline;
        x->self_baseline = (struct baseline){ 0 };
    } else if (before) {
        observed = (struct baseline){ before->entry.seq, before->entry.net };
        x->self_baseline.net -= before->entry.net;
    }
    x->after = was_open && extras_have_boundary(x);
    const struct replica_baseline item = { .replica = replica, .baseline = observed };
    REQUIRE(observed.seq == 0 || baseline_list_add(&x->baselines, &item, 1) == ERR_OK);
    return since;
}

void replica_log_ensure_first(struct history *part, uint64_t incarnation_id)
{
    if (part->incarnations_count > 0) return;
    part->incarnations[part->incarnations_count++] = (struct incarnation){ 0, incarnation_id };
    part->finalized = 1; /* only that incarnation can start this replica */
}

void replica_log_copy_last(const struct history *h, uint32_t replica, struct history *ret_part)
{
    const struct incarnation last = h->incarnations[h->incarnations_count - 1];
    replica_log_init(ret_part);
    replica_log_ensure_first(ret_part, last.id);
    for (uint32_t i = 0; i < h->writes_count; i++) {
        const struct write *it = &h->writes[i];
        if (it->entry.seq <= last.start) continue;
        const struct write *before = replica_log_at(h, it->which, last.start);
        replica_log_append(ret_part, it->which, entry_since(&it->entry, before, replica, last.start));
    }
}

void replica_log_remove_last(struct history *h)
{
    truncate_log(h, h->incarnations[--h->incarnations_count].start);
}

const struct write *replica_log_at(const struct history *h, uint32_t which, uint64_t seq)
{
    for (uint32_t i = h->writes_count; i-- > 0;) {
        if (h->writes[i].which == which && h->writes[i].entry.seq <= seq) return &h->writes[i];
    }
    return NULL;
}

bool replica_log_is_provisional(const struct history *h, uint64_t from, uint64_t to)
{
    for (uint32_t i = 0; i < h->incarnations_count; i++) {
        uint64_t start = h->incarnations[i].start;
        if (start >= h->finalized && start >= from && start < to) return true;
    }
    return false;
}

uint32_t replica_log_before_images(const struct history *h, uint32_t which, uint64_t seq, uint64_t finalized,
                                   uint64_t ret_seqs[BEFORE_IMAGES_MAX])
{
    uint32_t count = 0;
    for (uint32_t i = h->incarnations_count; i-- > 0;) {
        if (h->incarnations[i].start >= seq || h->incarnations[i].start < finalized) continue;
        const struct write *previous = replica_log_at(h, which, h->incarnations[i].start);
        if (!previous || (count > 0 && previous->entry.seq == ret_seqs[count - 1])) continue;
        REQUIRE(count < BEFORE_IMAGES_MAX);
        ret_seqs[count++] = previous->entry.seq;
    }
    return count;
}

bool replica_log_is_live(const struct history *h, uint32_t at)
{
    const struct write *it = &h->writes[at];
    for (uint32_t i = at + 1; i < h->writes_count; i++) {
        if (h->writes[i].which == it->which)
            return replica_log_is_provisional(h, it->entry.seq, h->writes[i].entry.seq);
    }
    return true;
}

#ifdef __clang__
#pragma clang attribute pop
#endif
