/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/copy_cutoff.h"

#include "crdt/replicas.h"

/* Between the timestamps of two attempts. A node with a slow clock adds 1 to a copy's timestamp for each write. */
#define ATTEMPT_STEP_US UINT64_C(256)

static struct cutoff_seq *find_seq(const struct copy_cutoff *cutoff, const struct id128 *replica)
{
    struct cutoff_seq *seqs = (void *)cutoff->seqs.ptr;
    for (size_t i = 0; i < cutoff->seqs.len / sizeof *seqs; i++) {
        if (id128_equal(&seqs[i].replica, replica)) return &seqs[i];
    }
    return NULL;
}

static uint64_t assigned_time(const struct entry *entry)
{
    return entry->extras ? greater(entry->extras->assigned.timestamp.time, entry->extras->assigned.created) : 0;
}

void cutoff_include(struct copy_cutoff *cutoff, const struct open_key *o, const struct key_member *m)
{
    struct counter_room room;
    const struct counter_view view = stripe_view(o->s, m->cell, &room);
    for (const struct replica_entry *e = view.entries; e < view.entries + view.count; e++) {
        const struct cutoff_seq seen = { *replicas_id(o->by.replicas, e->replica), e->entry.seq };
        struct cutoff_seq *known = find_seq(cutoff, &seen.replica);
        if (known)
            known->seq = greater(known->seq, seen.seq);
        else
            buffer_bytes(&cutoff->seqs, bytes_of(&seen, sizeof seen));
        cutoff->time = greater(cutoff->time, assigned_time(&e->entry));
    }
}

/* The cutoff lies so far back that a write at the present time follows every copy. One timestamp is left free before
 * it, for the deletions. */
void cutoff_seal(struct copy_cutoff *cutoff, const struct open_key *o)
{
    const uint64_t span = COPY_ATTEMPTS * ATTEMPT_STEP_US;
    cutoff->writer = *replicas_id(o->by.replicas, atomic_load(&o->k->own));
    cutoff->time = greater(lesser(cutoff->time, UINT64_MAX - span) + 2, greater(o->by.now_us, span) - span);
}

static bool is_later_part(const struct copy_cutoff *cutoff, const struct open_key *o, const struct key_member *m,
                          const struct replica_entry *writer, uint64_t seq, bool is_cleared_target)
{
    const struct id128 *replica = replicas_id(o->by.replicas, writer->replica);
    if (id128_equal(replica, &cutoff->writer)) return is_cleared_target;
    /* The seq of a pending write is only a placeholder. */
    const bool is_pending = stripe_is_pending(o->s, m->cell) && writer->replica == atomic_load(&o->k->own);
    const struct cutoff_seq *known = find_seq(cutoff, replica);
    return !known || seq > known->seq || (is_pending && seq == writer->entry.seq);
}

static enum assignment_age age_of_value(const struct copy_cutoff *cutoff, uint64_t time)
{
    if (time < cutoff->time) return ASSIGNED_EARLIER;
    const uint64_t after = time - cutoff->time;
    return after % ATTEMPT_STEP_US == 0 && after / ATTEMPT_STEP_US < COPY_ATTEMPTS ? ASSIGNED_BY_COPY : ASSIGNED_LATER;
}

struct member_age cutoff_age(const struct copy_cutoff *cutoff, const struct open_key *o, const struct key_member *m,
                             bool is_cleared_target)
{
    struct member_age age = { 0 };
    if (m->cell == 0) return age;
    struct counter_room room, head;
    const struct counter_view view = stripe_view(o->s, m->cell, &room);
    const struct lifetime l = collection_lifetime(o->s, key_collection(o), o->by, &head);
    for (uint32_t i = 0; i < view.count; i++) age.time = greater(age.time, assigned_time(&view.entries[i].entry));
    if (age.time >= cutoff->time) age.assigned = DELETED_LATER;
    struct contents contents = contents_of(o->by.replicas, view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (!lifetime_is_live(&l, h.generation)) continue;
        if (h.kind == HOLDING_VALUE) {
            age.assigned = age_of_value(cutoff, age.time);
            age.has_earlier |= age.assigned == ASSIGNED_EARLIER;
        } else if (is_later_part(cutoff, o, m, &view.entries[h.entry_index], h.seq, is_cleared_target)) {
            age.has_later = true;
            age.later += h.is_decimal ? h.amount : decimal_make(value_clamped(h.amount), 0);
        } else {
            age.has_earlier = true;
        }
    }
    return age;
}

uint64_t cutoff_copy_time(const struct copy_cutoff *cutoff, enum copy_attempt attempt, const struct member_age *age)
{
    const uint64_t time = cutoff->time + attempt * ATTEMPT_STEP_US;
    return time > age->time ? time : 0;
}

/* The first attempt also clears concurrent increments, because they may include earlier ones by rule (3). */
enum err cutoff_clear_member(const struct copy_cutoff *cutoff, enum copy_attempt attempt, struct open_key *o,
                             struct key_member *m)
{
    if (!stripe_holds(o->s, m->cell)) return ERR_OK;
    const struct member_age age = cutoff_age(cutoff, o, m, false);
    if (age.assigned == ASSIGNED_BY_COPY || age.assigned == ASSIGNED_LATER) return ERR_OK;
    if (age.has_later && attempt != ATTEMPT_FIRST) return ERR_OK;
    if (key_types[m->type].add_wins) return key_member_delete(o, m);
    return key_member_assign(o, m,
                             &(struct assign_request){ ASSIGN_DELETE, .time = greater(cutoff->time - 1, age.time) });
}

enum copy_verdict cutoff_verdict(const struct member_age *from, const struct member_age *to, enum copy_attempt attempt)
{
    const bool is_assigned = from->assigned == ASSIGNED_LATER;
    if (!is_assigned && !from->has_earlier) return COPY_ADDS;
    /* Either the source's deletion is still in transit, or it has been written again by rule (4). */
    if (!is_assigned && to->assigned == ASSIGNED_BY_COPY) return COPY_SKIPS;
    /* In the first attempt, a deletion is concurrent, and leaves what it has not observed. */
    const bool is_overwritten =
        to->assigned == ASSIGNED_LATER || (to->assigned == DELETED_LATER && attempt != ATTEMPT_FIRST);
    if (!is_overwritten || (is_assigned && from->time > to->time)) return COPY_REPLACES;
    return from->has_later ? COPY_ADDS : COPY_SUPERSEDED;
}
