/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_tell.h"

#include "keyspace/store/keyspace_ref.h"

static bool stamp_is_fresh(struct stamp stamp, struct stamp before, uint32_t writer)
{
    return stamp.time > 0 && stamp.replica == writer && !stamp_equal(stamp, before);
}

/* The seq of the commit with the last increment. */
static uint64_t add_seq(const struct entry *entry)
{
    return entry->extras ? entry->extras->add_seq : entry->seq;
}

uint32_t entry_events(const struct entry *before, const struct entry *after, uint32_t writer)
{
    static const struct extras nothing;
    const struct extras *old = before->extras ? before->extras : &nothing,
                        *x = after->extras ? after->extras : &nothing;
    const struct stamp assigned = x->assigned.stamp;
    uint32_t events = add_seq(after) > add_seq(before) ? FEED_INCRBY : 0;
    /* A share that starts anew after its deadline assigns "none" at the stamp of that. */
    const bool is_assigned =
        stamp_is_fresh(assigned, old->assigned.stamp, writer) && !stamp_equal(assigned, old->due.set);
    if (is_assigned) events |= x->assigned.has_value ? FEED_SET : FEED_DEL;
    /* SET with KEEPTTL writes the deadline once more. */
    const bool is_kept = is_assigned && x->due.at_ms == old->due.at_ms;
    if (stamp_is_fresh(x->due.set, old->due.set, writer) && !is_kept)
        events |= x->due.at_ms == DEADLINE_NEVER ? FEED_PERSIST : FEED_EXPIRE;
    const bool is_drained =
        events == 0 && stamp_equal(x->due.set, old->due.set) && x->self_base.seq > old->self_base.seq;
    return is_drained ? FEED_INCRBY : events;
}

static void shard_note(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t events)
{
    if (!feed_is_on(k->feed)) return;
    const struct feed_record record = {
        .cell = cell_ref_of(k, s, number),
        .hash = (uint32_t)keyspace_hash(k, cell_name(shard_cell(s, number))),
        .events = events,
    };
    feed_note(k->feed, &record);
}

void shard_tell_own(const struct keyspace *k, const struct shard *s, uint32_t number, const struct entry *entry)
{
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_full(c)) {
        if (!feed_is_on(k->feed)) return;
        const bool was_there = cell_is_packed(c) ? packed_is_durable(cell_packed(c)) : c->seq > 0;
        shard_note(k, s, number, was_there ? FEED_INCRBY : FEED_NEW | FEED_INCRBY);
        return;
    }
    /* What readers see may be the work of later changes: they are told with their own commits. */
    struct full *f = c->full;
    if (f->is_quiet) return;
    uint32_t events = entry_events(&f->durable, entry, f->shares[f->own].replica);
    const bool makes = events & (FEED_SET | FEED_INCRBY), ends = events & FEED_DEL;
    if (makes && !f->was_there) events |= FEED_NEW;
    if (makes || ends) f->was_there = makes && ends ? f->exists : makes;
    shard_note(k, s, number, events);
}

void shard_tell_joined(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                       const struct seen *before, uint32_t events)
{
    const struct cell *c = shard_cell(s, number);
    struct seen after;
    shard_see(k, s, number, by, &after);
    const bool begins = after.exists && !before->exists, ends = before->exists && !after.exists;
    if (begins) events |= FEED_NEW;
    if (ends) events |= FEED_DEL;
    if (cell_is_full(c) && (begins || ends)) c->full->was_there = begins;
    const bool is_same = after.value == before->value && after.expires_ms == before->expires_ms;
    if (begins || ends || !is_same) shard_note(k, s, number, events);
}

void shard_tell_nobody(const struct shard *s, uint32_t number)
{
    const struct cell *c = shard_cell(s, number);
    if (cell_is_full(c)) c->full->was_there = c->full->exists;
}

void shard_tell_passed(const struct keyspace *k, const struct shard *s, uint32_t number, bool existed)
{
    struct full *f = shard_cell(s, number)->full;
    const bool ends = existed && !f->exists;
    if (ends) f->was_there = false;
    shard_note(k, s, number, ends ? FEED_EXPIRED : 0);
}
