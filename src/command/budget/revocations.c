/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/revocations.h"

#include "base/alloc.h"

#define SLOTS_MIN 16u

struct revocation revocation_of_call(const struct budget_call *call, struct bytes topup_request)
{
    const decimal asked = call->arguments[ARGUMENT_AMOUNT].ptr ? call->amount : REVOKE_ALL;
    return (struct revocation){ request_key_hash(topup_request), asked, call->arguments[ARGUMENT_REVOKE_ID] };
}

/* A number takes the place of the budget's name, so the history shows the top-up's id. */
struct bytes revocation_request(const struct revocation *revocation, struct bytes topup_request, struct key_room *room)
{
    if (revocation->id.len == 0) return topup_request;
    char digits[INT128_TEXT_BYTES];
    const uint64_t number = request_id_derive(request_id_of(revocation->id), (uint64_t)revocation->topup).low;
    const struct bytes prefix = name_join(bytes_of_text(int128_text(number, digits)), REQUEST_INFIX, room);
    const struct bytes id = request_key_id(topup_request);
    REQUIRE(prefix.len + id.len <= sizeof room->bytes);
    memcpy(room->bytes + prefix.len, id.ptr, id.len);
    return bytes_of(room->bytes, prefix.len + id.len);
}

/* Its value is "TOPUP ASKED ID". */
static struct bytes link_field(int64_t hash, struct key_room *room)
{
    char digits[INT128_TEXT_BYTES];
    return name_join(bytes_of_text("revocation "), int128_text(hash, digits), room);
}

struct revocation revocation_load(struct budget_run *r, struct bytes name, int64_t hash, struct buffer *room)
{
    struct key_room field_room;
    struct field field = { .name = link_field(hash, &field_room) };
    struct revocation linked;
    (void)run_read_fields(r, run_key(r, name, PART_SUMS), &field, 1, room);
    if (!word_take_integer(&field.text, &linked.topup) || !word_take_amount(&field.text, &linked.asked))
        return (struct revocation){ hash, .asked = REVOKE_ALL };
    linked.id = field.text;
    return linked;
}

void revocation_store(struct budget_run *r, struct bytes name, int64_t hash, const struct revocation *revocation)
{
    struct key_room room;
    if (revocation->id.len == 0) return;
    word_add_integer(run_text(r), revocation->topup);
    word_add_amount(&r->text, revocation->asked);
    word_add(&r->text, revocation->id);
    run_write_field(r, run_key(r, name, PART_SUMS), link_field(hash, &room), 0);
}

/* --- Sums, in a hash table with linear probing that is at most half full --- */

struct revoked_sum {
    int64_t hash; /* 0: the slot is free */
    decimal amount;
};

static struct revoked_sum *find_slot(const struct revoked_sums *sums, int64_t hash)
{
    size_t at = (size_t)hash % sums->cap;
    while (sums->slots[at].hash != 0 && sums->slots[at].hash != hash) at = (at + 1) % sums->cap;
    return &sums->slots[at];
}

static enum err grow(struct revoked_sums *sums)
{
    struct revoked_sums grown = { .count = sums->count, .cap = greater(SLOTS_MIN, 2 * sums->cap) };
    grown.slots = mem_alloc_zero(grown.cap, sizeof *grown.slots);
    if (!grown.slots) return ERR_NOMEM;
    for (size_t i = 0; i < sums->cap; i++) {
        if (sums->slots[i].hash != 0) *find_slot(&grown, sums->slots[i].hash) = sums->slots[i];
    }
    mem_free(sums->slots);
    *sums = grown;
    return ERR_OK;
}

void revoked_sums_add(struct revoked_sums *sums, struct budget_run *r, int64_t hash, decimal amount)
{
    if (2 * sums->count >= sums->cap && !run_note(r, grow(sums))) return;
    struct revoked_sum *slot = find_slot(sums, hash);
    sums->count += slot->hash == 0;
    *slot = (struct revoked_sum){ hash, slot->amount + amount };
}

void revoked_sums_add_revocation(struct revoked_sums *sums, struct budget_run *r, struct bytes name, int64_t hash)
{
    if (revoked_sums_get(sums, hash) >= REVOKE_ALL) return;
    struct buffer room = { 0 };
    const struct revocation revocation = revocation_load(r, name, hash, &room);
    revoked_sums_add(sums, r, revocation.topup, revocation.asked);
    if (revocation.topup != hash) revoked_sums_add(sums, r, hash, REVOKE_ALL); /* marks it as counted */
    buffer_release(&room);
}

decimal revoked_sums_get(const struct revoked_sums *sums, int64_t hash)
{
    return sums->count > 0 ? find_slot(sums, hash)->amount : 0;
}

void revoked_sums_release(struct revoked_sums *sums)
{
    mem_free(sums->slots);
    *sums = (struct revoked_sums){ 0 };
}
