/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/expanded.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

_Static_assert(REPLICAS_MAX <= UINT16_MAX, "shares are counted by 16 bits");

struct full *full_new(uint32_t cap)
{
    struct full *f = mem_alloc(sizeof *f + cap * sizeof f->shares[0]);
    if (f) *f = (struct full){ .cap = (uint16_t)cap, .own = FULL_OWN_UNKNOWN, .until_ms = EXPIRY_NEVER };
    return f;
}

void full_free(struct full *f)
{
    if (!f) return;
    for (uint32_t i = 0; i < f->count; i++) extras_free(f->shares[i].entry.extras);
    extras_free(f->durable.extras);
    mem_free(f);
}

size_t full_bytes(const struct full *f)
{
    size_t bytes = sizeof *f + f->cap * sizeof f->shares[0] + extras_bytes(f->durable.extras);
    for (uint32_t i = 0; f->has_extras && i < f->count; i++) bytes += extras_bytes(f->shares[i].entry.extras);
    return bytes;
}

enum err full_reserve(struct full **f)
{
    struct full *old = *f;
    if (old->count < old->cap) return ERR_OK;
    uint32_t cap = old->cap < 4 ? old->cap + 1u : old->cap + old->cap / 2u; /* three nodes are the common cluster */
    if (cap > REPLICAS_MAX) cap = REPLICAS_MAX;
    REQUIRE(old->count < cap);
    struct full *grown = mem_resize(old, sizeof *old + cap * sizeof old->shares[0]);
    if (!grown) return ERR_NOMEM;
    grown->cap = (uint16_t)cap;
    *f = grown;
    return ERR_OK;
}

struct share *full_find(struct full *f, uint32_t replica)
{
    for (uint32_t i = 0; i < f->count; i++) {
        if (f->shares[i].replica == replica) return &f->shares[i];
    }
    return NULL;
}

struct entry full_durable(const struct full *f, uint32_t at)
{
    return f->open && f->own == at ? f->durable : f->shares[at].entry;
}

uint32_t full_turn(struct full *f)
{
    if (f->own == FULL_OWN_UNKNOWN) return f->count;
    struct entry *own = full_own(f);
    if (f->open) {
        const struct entry other = *own;
        *own = f->durable;
        f->durable = other;
    }
    return own->seq > 0 ? f->count : f->count - 1u;
}

/* A new last share, for which there is room. */
static struct share *full_append(struct full *f, uint32_t replica)
{
    REQUIRE(f->count < f->cap);
    struct share *share = &f->shares[f->count++];
    *share = (struct share){ .replica = replica };
    return share;
}

static bool full_has_extras(const struct full *f)
{
    for (uint32_t i = 0; i < f->count; i++) {
        if (f->shares[i].entry.extras) return true;
    }
    return false;
}

static bool has_legacy_ttl(struct counter_view view)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.shares[i].entry.extras && view.shares[i].entry.extras->legacy.set.time > 0) return true;
    }
    return false;
}

static bool is_rich(struct counter_view view)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (extras_are_rich(view.shares[i].entry.extras)) return true;
    }
    return false;
}

generation_id full_refresh(struct full *f, enum cell_role role, struct reader_view by)
{
    const struct counter_view view = { f->shares, role == ROLE_HEAD ? 0 : f->count };
    const struct lifetime lifetime =
        role == ROLE_COUNTER ? counter_lifetime(by.replicas, view, view_ms(by)) : (struct lifetime){ 0 };
    const struct evaluation e = counter_evaluate_for(by.replicas, view, &lifetime, f->own);
    f->has_extras = full_has_extras(f);
    f->shown = e.value;
    f->form = (uint8_t)e.form;
    f->exists = survey_has_live(&e.survey);
    f->has_ended = e.survey.has_ended;
    const bool only_adds =
        e.open_end_ms > 0 &&
        (role == ROLE_MEMBER || survey_allows_write(&e.survey, share_open_generation(view, f->own), e.open_end_ms)) &&
        (f->shares[f->own].entry.generation != GENERATION_UNRECORDED || !has_legacy_ttl(view));
    const struct extras *own = only_adds ? f->shares[f->own].entry.extras : NULL;
    f->is_steady = only_adds && !is_rich(view);
    f->is_steady_decimal = own && own->is_decimal && e.form != VALUE_TEXT && net_is_narrow(e.value);
    f->fraction = e.fraction;
    f->until_ms = role == ROLE_COUNTER ? survey_until_ms(&e.survey) : EXPIRY_NEVER;
    f->expires_ms = role == ROLE_COUNTER ? survey_expires_ms(&e.survey) : 0;
    f->since_ms = f->has_ended || f->until_ms < EXPIRY_NEVER ? view_ms(by) : 0;
    return e.survey.longest;
}

void full_join(struct full *f, uint32_t replica, const struct entry *entry)
{
    struct share *share = full_find(f, replica);
    if (!share) share = full_append(f, replica);
    REQUIRE(entry->seq > share->entry.seq);
    extras_free(share->entry.extras);
    share->entry = *entry;
}

static void full_remove(struct full *f, struct share *share)
{
    uint32_t at = (uint32_t)(share - f->shares);
    memmove(share, share + 1, (f->count - at - 1) * sizeof *share);
    f->count--;
    if (f->own == at)
        f->own = FULL_OWN_UNKNOWN;
    else if (f->own != FULL_OWN_UNKNOWN && f->own > at)
        f->own--;
}

enum err full_split(struct full **f, uint32_t from, struct entry *before, uint32_t to, struct entry *after)
{
    const struct share *there = full_find(*f, to);
    enum err err = there ? ERR_OK : full_reserve(f);
    if (err != ERR_OK) return err;
    struct share *share = full_find(*f, from);
    REQUIRE(share && (!(*f)->open || (*f)->own != (uint32_t)(share - (*f)->shares)));
    extras_free(share->entry.extras);
    share->entry = *before;
    before->extras = NULL;
    if (before->seq == 0) full_remove(*f, share);
    there = full_find(*f, to);
    if (!there || there->entry.seq < after->seq) {
        full_join(*f, to, after);
        after->extras = NULL;
    }
    return ERR_OK;
}

struct entry full_take_out(struct full *f, uint32_t replica)
{
    struct share *share = full_find(f, replica);
    REQUIRE(share && share->entry.seq > 0);
    REQUIRE(!f->open || f->own != (uint32_t)(share - f->shares));
    const struct entry entry = share->entry;
    full_remove(f, share);
    return entry;
}

/* The own share */

static enum err full_begin_own(struct full **f, uint32_t own, uint64_t gone, struct share **ret_share)
{
    struct extras *extras = gone > 0 ? mem_alloc_zero(1, sizeof *extras) : NULL;
    if (gone > 0 && !extras) return ERR_NOMEM;
    enum err err = full_reserve(f);
    if (err != ERR_OK) {
        mem_free(extras);
        return err;
    }
    if (extras) extras->self_base.seq = gone;
    *ret_share = full_append(*f, own);
    (*ret_share)->entry.extras = extras;
    (*f)->has_extras |= extras != NULL;
    return ERR_OK;
}

static enum err full_make_own(struct full **f, uint32_t own, uint64_t gone)
{
    if ((*f)->own != FULL_OWN_UNKNOWN) return ERR_OK;
    struct share *share = full_find(*f, own);
    enum err err = share ? ERR_OK : full_begin_own(f, own, gone, &share);
    if (err != ERR_OK) return err;
    (*f)->own = (uint16_t)(share - (*f)->shares);
    return ERR_OK;
}

enum err full_open(struct full **f, uint32_t own, uint64_t gone)
{
    enum err err = full_make_own(f, own, gone);
    if (err != ERR_OK || (*f)->open) return err;
    const struct entry *entry = &(*f)->shares[(*f)->own].entry;
    err = extras_copy(entry->extras, &(*f)->durable.extras);
    if (err != ERR_OK) return err;
    (*f)->durable.seq = entry->seq;
    (*f)->durable.net = entry->net;
    (*f)->durable.generation = entry->generation;
    (*f)->durable.position = entry->position;
    (*f)->open = true;
    return ERR_OK;
}

void full_disown(struct full *f)
{
    REQUIRE(!f->open);
    f->is_steady = f->is_steady_decimal = false;
    if (f->own == FULL_OWN_UNKNOWN) return;
    if (full_own(f)->seq == 0) extras_free(f->shares[--f->count].entry.extras); /* its first change was refused */
    f->own = FULL_OWN_UNKNOWN;
}

struct entry *full_own(struct full *f)
{
    REQUIRE(f->own < f->count);
    const uint16_t last = f->count - 1;
    if (f->own != last) {
        const struct share own = f->shares[f->own];
        memmove(&f->shares[f->own], &f->shares[f->own + 1], (size_t)(last - f->own) * sizeof own);
        f->shares[last] = own;
        f->own = last;
    }
    return &f->shares[last].entry;
}

enum err full_add(struct full *f, uint64_t seq_open, int64_t delta)
{
    REQUIRE(f->is_steady);
    const int128 shown = f->shown + delta;
    /* Several nodes together can leave the range; steps back towards it are taken. */
    if ((shown > INT64_MAX && delta > 0) || (shown < INT64_MIN && delta < 0)) return ERR_RANGE;
    const enum err err = entry_add(&f->shares[f->own].entry, seq_open, delta);
    if (err == ERR_OK) f->shown = shown;
    return err;
}

enum err full_seal(struct full *f, uint64_t seq, struct entry *ret_sealed)
{
    struct entry *own = full_own(f);
    const uint64_t seq_open = own->seq;
    /* What is written after its owner knew of a reset says so itself. Nobody sees a difference. */
    enum err err = ERR_OK;
    if (f->has_extras && f->count > 1)
        err = entry_take_over(own, seq_open, f->shares[f->own].replica, f->shares, full_others(f));
    struct entry sealed = *own;
    if (err == ERR_OK) err = extras_copy(own->extras, &sealed.extras);
    if (err != ERR_OK) return err;
    entry_seal(&sealed, seq_open, seq);
    entry_seal(own, seq_open, seq);
    if (f->is_quiet) f->quiet_seq = seq;
    *ret_sealed = sealed;
    return ERR_OK;
}

void full_publish(struct full *f, const struct entry *sealed)
{
    REQUIRE(f->open && sealed->seq > f->durable.seq);
    extras_free(f->durable.extras);
    f->durable = *sealed;
}

void full_close(struct full *f)
{
    REQUIRE(f->open && f->shares[f->own].entry.seq == f->durable.seq);
    extras_free(f->durable.extras);
    f->durable = (struct entry){ 0 };
    f->open = false;
}
