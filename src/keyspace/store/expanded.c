/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/expanded.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

_Static_assert(REPLICAS_MAX <= UINT16_MAX, "the count of entries has 16 bits");

struct expanded *expanded_new(uint32_t cap)
{
    struct expanded *copy = mem_alloc(sizeof *copy + cap * sizeof copy->entries[0]);
    if (copy) *copy = (struct expanded){ .cap = (uint16_t)cap, .own = EXPANDED_OWN_UNKNOWN, .until_ms = EXPIRY_NEVER };
    return copy;
}

void expanded_free(struct expanded *copy)
{
    if (!copy) return;
    for (uint32_t i = 0; i < copy->count; i++) extras_free(copy->entries[i].entry.extras);
    mem_free(copy);
}

struct expanded *expanded_copy_of(struct counter_view view)
{
    struct expanded *copy = expanded_new(view.count);
    for (; copy && copy->count < view.count; copy->count++) {
        struct replica_entry *writer = &copy->entries[copy->count];
        *writer = view.entries[copy->count];
        copy->has_extras |= writer->entry.extras != NULL;
        if (extras_copy(writer->entry.extras, &writer->entry.extras) == ERR_OK) continue;
        expanded_free(copy);
        return NULL;
    }
    return copy;
}

size_t expanded_bytes(const struct expanded *copy)
{
    size_t bytes = sizeof *copy + copy->cap * sizeof copy->entries[0];
    for (uint32_t i = 0; copy->has_extras && i < copy->count; i++) bytes += extras_bytes(copy->entries[i].entry.extras);
    return bytes;
}

enum err expanded_reserve(struct expanded **copy)
{
    struct expanded *old = *copy;
    if (old->count < old->cap) return ERR_OK;
    uint32_t cap = old->cap < 4 ? old->cap + 1u : old->cap + old->cap / 2u; /* three nodes are the common cluster */
    if (cap > REPLICAS_MAX) cap = REPLICAS_MAX;
    REQUIRE(old->count < cap);
    struct expanded *grown = mem_resize(old, sizeof *old + cap * sizeof old->entries[0]);
    if (!grown) return ERR_NOMEM;
    grown->cap = (uint16_t)cap;
    *copy = grown;
    return ERR_OK;
}

/* Appends an entry. The caller has reserved room. */
static struct replica_entry *expanded_append(struct expanded *copy, uint32_t replica)
{
    REQUIRE(copy->count < copy->cap);
    struct replica_entry *writer = &copy->entries[copy->count++];
    *writer = (struct replica_entry){ .replica = replica };
    return writer;
}

generation_id expanded_refresh(struct expanded *copy, enum cell_role role, struct reader_view by)
{
    const struct counter_view view = { copy->entries, role == ROLE_HEAD ? 0 : copy->count };
    const struct lifetime lifetime =
        role == ROLE_COUNTER ? counter_lifetime(by.replicas, view, view_ms(by)) : (struct lifetime){ 0 };
    const struct evaluation e = counter_evaluate_for(by.replicas, view, &lifetime, copy->own);
    bool has_legacy_ttl = false, has_non_integer = false;
    copy->has_extras = false;
    for (uint32_t i = 0; i < copy->count; i++) {
        const struct extras *x = copy->entries[i].entry.extras;
        if (!x) continue;
        copy->has_extras = true;
        has_legacy_ttl |= x->legacy.set.time > 0;
        has_non_integer |= extras_have_non_integer(x);
    }
    copy->value = e.value;
    copy->form = (uint8_t)e.form;
    copy->exists = survey_has_live(&e.survey);
    copy->has_ended = e.survey.has_ended;
    const bool only_adds = e.open_end_ms > 0 &&
                           (role == ROLE_MEMBER ||
                            survey_allows_write(&e.survey, entry_open_generation(view, copy->own), e.open_end_ms)) &&
                           (copy->entries[copy->own].entry.generation != GENERATION_UNRECORDED || !has_legacy_ttl);
    const struct extras *own = only_adds ? copy->entries[copy->own].entry.extras : NULL;
    copy->is_steady = only_adds && !has_non_integer;
    copy->is_steady_decimal = own && own->is_decimal && e.form != VALUE_TEXT && net_is_narrow(e.value);
    copy->fraction = e.fraction;
    copy->until_ms = role == ROLE_COUNTER ? survey_until_ms(&e.survey) : EXPIRY_NEVER;
    copy->expires_ms = role == ROLE_COUNTER ? survey_expires_ms(&e.survey) : 0;
    copy->since_ms = copy->has_ended || copy->until_ms < EXPIRY_NEVER ? view_ms(by) : 0;
    return e.survey.longest;
}

void expanded_merge(struct expanded *copy, uint32_t replica, const struct entry *entry)
{
    struct replica_entry *writer = view_find(expanded_view(copy), replica);
    if (!writer) writer = expanded_append(copy, replica);
    REQUIRE(entry->seq > writer->entry.seq);
    extras_free(writer->entry.extras);
    writer->entry = *entry;
}

static void expanded_remove(struct expanded *copy, struct replica_entry *writer)
{
    uint32_t at = (uint32_t)(writer - copy->entries);
    memmove(writer, writer + 1, (copy->count - at - 1) * sizeof *writer);
    copy->count--;
    if (copy->own == at)
        copy->own = EXPANDED_OWN_UNKNOWN;
    else if (copy->own != EXPANDED_OWN_UNKNOWN && copy->own > at)
        copy->own--;
}

enum err expanded_reassign(struct expanded **copy, uint32_t from, struct entry *before, uint32_t to,
                           struct entry *after)
{
    const struct replica_entry *existing = view_find(expanded_view(*copy), to);
    enum err err = existing ? ERR_OK : expanded_reserve(copy);
    if (err != ERR_OK) return err;
    struct replica_entry *writer = view_find(expanded_view(*copy), from);
    REQUIRE(writer);
    extras_free(writer->entry.extras);
    writer->entry = *before;
    before->extras = NULL;
    if (before->seq == 0) expanded_remove(*copy, writer);
    existing = view_find(expanded_view(*copy), to);
    if (!existing || existing->entry.seq < after->seq) {
        expanded_merge(*copy, to, after);
        after->extras = NULL;
    }
    return ERR_OK;
}

struct entry expanded_take_out(struct expanded *copy, uint32_t replica)
{
    struct replica_entry *writer = view_find(expanded_view(copy), replica);
    REQUIRE(writer && writer->entry.seq > 0);
    const struct entry entry = writer->entry;
    expanded_remove(copy, writer);
    return entry;
}

/* The own entry */

/* Appends the own entry. */
static enum err expanded_create_own(struct expanded **copy, uint32_t own, uint64_t dropped_seq)
{
    struct extras *extras = dropped_seq > 0 ? mem_alloc_zero(1, sizeof *extras) : NULL;
    if (dropped_seq > 0 && !extras) return ERR_NOMEM;
    enum err err = expanded_reserve(copy);
    if (err != ERR_OK) {
        mem_free(extras);
        return err;
    }
    if (extras) extras->self_baseline.seq = dropped_seq;
    (*copy)->own = (*copy)->count;
    expanded_append(*copy, own)->entry.extras = extras;
    (*copy)->has_extras |= extras != NULL;
    return ERR_OK;
}

enum err expanded_make_own(struct expanded **copy, uint32_t own, uint64_t dropped_seq)
{
    if ((*copy)->own != EXPANDED_OWN_UNKNOWN) return ERR_OK;
    struct replica_entry *writer = view_find(expanded_view(*copy), own);
    if (!writer) return expanded_create_own(copy, own, dropped_seq);
    (*copy)->own = (uint16_t)(writer - (*copy)->entries);
    return ERR_OK;
}

void expanded_disown(struct expanded *copy)
{
    copy->is_steady = copy->is_steady_decimal = false;
    if (copy->own == EXPANDED_OWN_UNKNOWN) return;
    if (expanded_own(copy)->seq == 0)
        extras_free(copy->entries[--copy->count].entry.extras); /* its first change was refused */
    copy->own = EXPANDED_OWN_UNKNOWN;
}

struct entry *expanded_own(struct expanded *copy)
{
    REQUIRE(copy->own < copy->count);
    const uint16_t last = copy->count - 1;
    if (copy->own != last) {
        const struct replica_entry own = copy->entries[copy->own];
        memmove(&copy->entries[copy->own], &copy->entries[copy->own + 1], (size_t)(last - copy->own) * sizeof own);
        copy->entries[last] = own;
        copy->own = last;
    }
    return &copy->entries[last].entry;
}

enum err expanded_add(struct expanded *copy, uint64_t pending_seq, int64_t delta)
{
    REQUIRE(copy->is_steady);
    const int128 sum = copy->value + delta;
    /* Concurrent increments can push the value out of range, so allow those that move it back. */
    if ((sum > INT64_MAX && delta > 0) || (sum < INT64_MIN && delta < 0)) return ERR_RANGE;
    const enum err err = entry_add(&copy->entries[copy->own].entry, pending_seq, delta);
    if (err == ERR_OK) copy->value = sum;
    return err;
}

enum err expanded_seal(struct expanded *copy, uint64_t seq)
{
    struct entry *own = expanded_own(copy);
    const uint64_t pending_seq = own->seq;
    /* An entry written after its owner learned of a reset records that reset itself. The value stays the same. */
    enum err err = ERR_OK;
    if (copy->has_extras && copy->count > 1)
        err = entry_adopt_foreign_baseline(own, pending_seq, copy->entries[copy->own].replica, copy->entries,
                                           copy->count - 1u);
    if (err == ERR_OK) entry_seal(own, pending_seq, seq);
    return err;
}
