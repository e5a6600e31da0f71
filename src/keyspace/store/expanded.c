/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/expanded.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

_Static_assert(REPLICAS_MAX <= UINT16_MAX, "shares are counted by 16 bits");

struct expanded *expanded_new(uint32_t cap)
{
    struct expanded *f = mem_alloc(sizeof *f + cap * sizeof f->entries[0]);
    if (f) *f = (struct expanded){ .cap = (uint16_t)cap, .own = EXPANDED_OWN_UNKNOWN, .until_ms = EXPIRY_NEVER };
    return f;
}

void expanded_free(struct expanded *f)
{
    if (!f) return;
    for (uint32_t i = 0; i < f->count; i++) extras_free(f->entries[i].entry.extras);
    extras_free(f->durable.extras);
    mem_free(f);
}

size_t expanded_bytes(const struct expanded *f)
{
    size_t bytes = sizeof *f + f->cap * sizeof f->entries[0] + extras_bytes(f->durable.extras);
    for (uint32_t i = 0; f->has_extras && i < f->count; i++) bytes += extras_bytes(f->entries[i].entry.extras);
    return bytes;
}

enum err expanded_reserve(struct expanded **f)
{
    struct expanded *old = *f;
    if (old->count < old->cap) return ERR_OK;
    uint32_t cap = old->cap < 4 ? old->cap + 1u : old->cap + old->cap / 2u; /* three nodes are the common cluster */
    if (cap > REPLICAS_MAX) cap = REPLICAS_MAX;
    REQUIRE(old->count < cap);
    struct expanded *grown = mem_resize(old, sizeof *old + cap * sizeof old->entries[0]);
    if (!grown) return ERR_NOMEM;
    grown->cap = (uint16_t)cap;
    *f = grown;
    return ERR_OK;
}

struct entry expanded_durable(const struct expanded *f, uint32_t at)
{
    return f->is_pending && f->own == at ? f->durable : f->entries[at].entry;
}

uint32_t expanded_swap_durable(struct expanded *f)
{
    if (f->own == EXPANDED_OWN_UNKNOWN) return f->count;
    struct entry *own = expanded_own(f);
    if (f->is_pending) {
        const struct entry other = *own;
        *own = f->durable;
        f->durable = other;
    }
    return own->seq > 0 ? f->count : f->count - 1u;
}

/* Appends an entry. The caller has reserved room. */
static struct replica_entry *expanded_append(struct expanded *f, uint32_t replica)
{
    REQUIRE(f->count < f->cap);
    struct replica_entry *re = &f->entries[f->count++];
    *re = (struct replica_entry){ .replica = replica };
    return re;
}

generation_id expanded_refresh(struct expanded *f, enum cell_role role, struct reader_view by)
{
    const struct counter_view view = { f->entries, role == ROLE_HEAD ? 0 : f->count };
    const struct lifetime lifetime =
        role == ROLE_COUNTER ? counter_lifetime(by.replicas, view, view_ms(by)) : (struct lifetime){ 0 };
    const struct evaluation e = counter_evaluate_for(by.replicas, view, &lifetime, f->own);
    bool has_legacy_ttl = false, has_non_integer = false;
    f->has_extras = false;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct extras *x = f->entries[i].entry.extras;
        if (!x) continue;
        f->has_extras = true;
        has_legacy_ttl |= x->legacy.set.time > 0;
        has_non_integer |= extras_have_non_integer(x);
    }
    f->value = e.value;
    f->form = (uint8_t)e.form;
    f->exists = survey_has_live(&e.survey);
    f->has_ended = e.survey.has_ended;
    const bool only_adds =
        e.open_end_ms > 0 &&
        (role == ROLE_MEMBER || survey_allows_write(&e.survey, entry_open_generation(view, f->own), e.open_end_ms)) &&
        (f->entries[f->own].entry.generation != GENERATION_UNRECORDED || !has_legacy_ttl);
    const struct extras *own = only_adds ? f->entries[f->own].entry.extras : NULL;
    f->is_steady = only_adds && !has_non_integer;
    f->is_steady_decimal = own && own->is_decimal && e.form != VALUE_TEXT && net_is_narrow(e.value);
    f->fraction = e.fraction;
    f->until_ms = role == ROLE_COUNTER ? survey_until_ms(&e.survey) : EXPIRY_NEVER;
    f->expires_ms = role == ROLE_COUNTER ? survey_expires_ms(&e.survey) : 0;
    f->since_ms = f->has_ended || f->until_ms < EXPIRY_NEVER ? view_ms(by) : 0;
    return e.survey.longest;
}

void expanded_merge(struct expanded *f, uint32_t replica, const struct entry *entry)
{
    struct replica_entry *re = view_find(expanded_view(f), replica);
    if (!re) re = expanded_append(f, replica);
    REQUIRE(entry->seq > re->entry.seq);
    extras_free(re->entry.extras);
    re->entry = *entry;
}

static void expanded_remove(struct expanded *f, struct replica_entry *re)
{
    uint32_t at = (uint32_t)(re - f->entries);
    memmove(re, re + 1, (f->count - at - 1) * sizeof *re);
    f->count--;
    if (f->own == at)
        f->own = EXPANDED_OWN_UNKNOWN;
    else if (f->own != EXPANDED_OWN_UNKNOWN && f->own > at)
        f->own--;
}

enum err expanded_reassign(struct expanded **f, uint32_t from, struct entry *before, uint32_t to, struct entry *after)
{
    const struct replica_entry *existing = view_find(expanded_view(*f), to);
    enum err err = existing ? ERR_OK : expanded_reserve(f);
    if (err != ERR_OK) return err;
    struct replica_entry *re = view_find(expanded_view(*f), from);
    REQUIRE(re && (!(*f)->is_pending || (*f)->own != (uint32_t)(re - (*f)->entries)));
    extras_free(re->entry.extras);
    re->entry = *before;
    before->extras = NULL;
    if (before->seq == 0) expanded_remove(*f, re);
    existing = view_find(expanded_view(*f), to);
    if (!existing || existing->entry.seq < after->seq) {
        expanded_merge(*f, to, after);
        after->extras = NULL;
    }
    return ERR_OK;
}

struct entry expanded_take_out(struct expanded *f, uint32_t replica)
{
    struct replica_entry *re = view_find(expanded_view(f), replica);
    REQUIRE(re && re->entry.seq > 0);
    REQUIRE(!f->is_pending || f->own != (uint32_t)(re - f->entries));
    const struct entry entry = re->entry;
    expanded_remove(f, re);
    return entry;
}

/* The own entry */

/* Appends the own entry. */
static enum err expanded_create_own(struct expanded **f, uint32_t own, uint64_t dropped_seq)
{
    struct extras *extras = dropped_seq > 0 ? mem_alloc_zero(1, sizeof *extras) : NULL;
    if (dropped_seq > 0 && !extras) return ERR_NOMEM;
    enum err err = expanded_reserve(f);
    if (err != ERR_OK) {
        mem_free(extras);
        return err;
    }
    if (extras) extras->self_baseline.seq = dropped_seq;
    (*f)->own = (*f)->count;
    expanded_append(*f, own)->entry.extras = extras;
    (*f)->has_extras |= extras != NULL;
    return ERR_OK;
}

static enum err expanded_make_own(struct expanded **f, uint32_t own, uint64_t dropped_seq)
{
    if ((*f)->own != EXPANDED_OWN_UNKNOWN) return ERR_OK;
    struct replica_entry *re = view_find(expanded_view(*f), own);
    if (!re) return expanded_create_own(f, own, dropped_seq);
    (*f)->own = (uint16_t)(re - (*f)->entries);
    return ERR_OK;
}

enum err expanded_begin_pending(struct expanded **f, uint32_t own, uint64_t dropped_seq)
{
    enum err err = expanded_make_own(f, own, dropped_seq);
    if (err != ERR_OK || (*f)->is_pending) return err;
    struct entry durable = (*f)->entries[(*f)->own].entry;
    err = extras_copy(durable.extras, &durable.extras);
    if (err != ERR_OK) return err;
    (*f)->durable = durable;
    (*f)->is_pending = true;
    return ERR_OK;
}

void expanded_disown(struct expanded *f)
{
    REQUIRE(!f->is_pending);
    f->is_steady = f->is_steady_decimal = false;
    if (f->own == EXPANDED_OWN_UNKNOWN) return;
    if (expanded_own(f)->seq == 0) extras_free(f->entries[--f->count].entry.extras); /* its first change was refused */
    f->own = EXPANDED_OWN_UNKNOWN;
}

struct entry *expanded_own(struct expanded *f)
{
    REQUIRE(f->own < f->count);
    const uint16_t last = f->count - 1;
    if (f->own != last) {
        const struct replica_entry own = f->entries[f->own];
        memmove(&f->entries[f->own], &f->entries[f->own + 1], (size_t)(last - f->own) * sizeof own);
        f->entries[last] = own;
        f->own = last;
    }
    return &f->entries[last].entry;
}

enum err expanded_add(struct expanded *f, uint64_t pending_seq, int64_t delta)
{
    REQUIRE(f->is_steady);
    const int128 sum = f->value + delta;
    /* Concurrent increments can push the value out of range, so allow those that move it back. */
    if ((sum > INT64_MAX && delta > 0) || (sum < INT64_MIN && delta < 0)) return ERR_RANGE;
    const enum err err = entry_add(&f->entries[f->own].entry, pending_seq, delta);
    if (err == ERR_OK) f->value = sum;
    return err;
}

enum err expanded_seal(struct expanded *f, uint64_t seq, struct entry *ret_sealed)
{
    struct entry *own = expanded_own(f);
    const uint64_t pending_seq = own->seq;
    /* An entry that is written after its owner learned of a reset records that reset itself. The value does not
     * change. */
    enum err err = ERR_OK;
    if (f->has_extras && f->count > 1)
        err = entry_adopt_foreign_baseline(own, pending_seq, f->entries[f->own].replica, f->entries, f->count - 1u);
    struct entry sealed = *own;
    if (err == ERR_OK) err = extras_copy(own->extras, &sealed.extras);
    if (err != ERR_OK) return err;
    entry_seal(&sealed, pending_seq, seq);
    entry_seal(own, pending_seq, seq);
    if (f->is_quiet) f->quiet_seq = seq;
    *ret_sealed = sealed;
    return ERR_OK;
}

void expanded_publish(struct expanded *f, const struct entry *sealed)
{
    REQUIRE(f->is_pending && sealed->seq > f->durable.seq);
    extras_free(f->durable.extras);
    f->durable = *sealed;
}

void expanded_end_pending(struct expanded *f)
{
    REQUIRE(f->is_pending && f->entries[f->own].entry.seq == f->durable.seq);
    extras_free(f->durable.extras);
    f->durable = (struct entry){ 0 };
    f->is_pending = false;
}
