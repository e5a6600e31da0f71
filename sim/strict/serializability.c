/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/serializability.h"

#include "base/err.h"

#include <stdlib.h>
#include <string.h>

#define VISITED_SLOTS_MIN 256u

/* --- The sequential model --- */

static bool assign(struct model_key *key, int32_t value, uint32_t ttl)
{
    *key = (struct model_key){ value, value == 0 ? 0 : ttl };
    return true;
}

bool model_apply(struct model_key keys[HISTORY_KEYS], const struct strict_op *op)
{
    struct model_key *key = &keys[op->key], *to = &keys[op->to];
    switch (op->kind) {
    case OP_ADD:
        return key->value + op->amount <= op->limit &&
               assign(key, key->value + op->amount, key->ttl > 0 ? key->ttl : op->ttl);
    case OP_CREATE:
        return key->value == 0 && assign(key, op->amount, op->ttl);
    case OP_SWAP:
        return key->value == op->limit && assign(key, op->amount, op->ttl);
    case OP_DELETE:
        return key->value != 0 && assign(key, 0, 0);
    case OP_POP:
        return key->value > 0 && assign(key, key->value - 1, op->ttl);
    case OP_TRANSFER:
        REQUIRE(key != to);
        if (key->value < op->amount || to->value + op->amount > op->limit) return false;
        return assign(key, key->value - op->amount, op->ttl) && assign(to, to->value + op->amount, op->ttl);
    default:
        return false;
    }
}

/* --- The search --- */

/* Sets of operations have a bit for each index. */
struct search_state {
    uint64_t done;    /* ordered, or left out for good */
    uint64_t counted; /* their id has been counted */
    struct model_key keys[HISTORY_KEYS];
};

struct search {
    const struct strict_history *history;
    uint64_t acknowledged;
    uint64_t after[HISTORY_OPS_MAX];    /* rule (1): these precede it */
    uint64_t same_id[HISTORY_OPS_MAX];  /* including itself, if it has an id */
    uint64_t resolves[HISTORY_OPS_MAX]; /* rule (3) */
    uint64_t on_key[HISTORY_KEYS];
    struct search_state *visited; /* open addressing; `done` is 0 in a free slot */
    size_t slots, used;
    uint64_t furthest; /* the most acknowledged operations that an order has had */
};

static uint64_t bit(uint32_t index)
{
    return UINT64_C(1) << index;
}

static void find_constraints(struct search *s)
{
    const struct strict_history *h = s->history;
    for (uint32_t i = 0; i < h->count; i++) {
        const struct strict_op *op = &h->ops[i];
        REQUIRE(op->sent < op->ended && op->key < HISTORY_KEYS && op->to < HISTORY_KEYS);
        if (op->is_acknowledged) s->acknowledged |= bit(i);
        s->on_key[op->key] |= bit(i);
        for (uint32_t k = 0; k < h->count; k++) {
            const struct strict_op *other = &h->ops[k];
            const bool is_earlier = other->ended < op->sent, has_same_id = op->id != 0 && op->id == other->id;
            if (is_earlier && other->is_acknowledged) s->after[i] |= bit(k);
            if (is_earlier && has_same_id && op->is_acknowledged) s->resolves[i] |= bit(k);
            if (has_same_id) s->same_id[i] |= bit(k);
        }
    }
}

static struct search_state *slot_of(const struct search *s, const struct search_state *state)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t hash = (state->done * odd + state->counted) * odd;
    for (uint32_t i = 0; i < HISTORY_KEYS; i++)
        hash = (hash + (uint32_t)state->keys[i].value + ((uint64_t)state->keys[i].ttl << 8)) * odd;
    for (size_t at = hash >> 32;; at++) {
        struct search_state *slot = &s->visited[at & (s->slots - 1)];
        if (slot->done == 0 || memcmp(slot, state, sizeof *slot) == 0) return slot;
    }
}

static void grow_visited(struct search *s)
{
    struct search_state *old = s->visited;
    const size_t old_slots = s->slots;
    s->slots = old ? 4 * old_slots : VISITED_SLOTS_MIN;
    s->visited = calloc(s->slots, sizeof *s->visited);
    REQUIRE(s->visited);
    for (size_t i = 0; old && i < old_slots; i++) {
        if (old[i].done != 0) *slot_of(s, &old[i]) = old[i];
    }
    free(old);
}

static bool is_first_visit(struct search *s, const struct search_state *state)
{
    if (2 * s->used >= s->slots) grow_visited(s);
    struct search_state *slot = slot_of(s, state);
    if (slot->done != 0) return false;
    *slot = *state;
    s->used++;
    return true;
}

/* False if the operation cannot come next, or has an unknown outcome and might as well be left out. */
static bool order_next(const struct search *s, struct search_state *state, uint32_t index)
{
    const struct strict_op *op = &s->history->ops[index];
    if (s->after[index] & ~state->done) return false;
    if (op->is_acknowledged && memcmp(op->seen, state->keys, sizeof op->seen) != 0) return false;
    enum strict_effect effect = EFFECT_REPLAYED;
    if (!(state->counted & bit(index))) effect = model_apply(state->keys, op) ? EFFECT_APPLIED : EFFECT_NONE;
    if (effect == EFFECT_APPLIED) state->counted |= s->same_id[index];
    if (s->history->deletion_forgets_ids && state->keys[op->key].value == 0) state->counted &= ~s->on_key[op->key];
    state->done |= bit(index) | s->resolves[index];
    return effect == (op->is_acknowledged ? op->effect : EFFECT_APPLIED);
}

/* A state, and the next choice in it: first the acknowledged operations by index, then the others. */
struct search_frame {
    struct search_state state;
    uint32_t choice;
};

static bool finds_order(struct search *s)
{
    struct search_frame path[HISTORY_OPS_MAX + 1] = { 0 };
    const uint32_t count = s->history->count;
    for (uint32_t depth = 1; depth > 0;) {
        struct search_frame *top = &path[depth - 1];
        const uint64_t ordered = top->state.done & s->acknowledged;
        if (ordered == s->acknowledged) return true;
        if (__builtin_popcountll(ordered) > __builtin_popcountll(s->furthest)) s->furthest = ordered;
        if (top->choice == 2 * count) {
            depth--;
            continue;
        }
        const bool wants_acknowledged = top->choice < count;
        const uint32_t index = top->choice++ - (wants_acknowledged ? 0 : count);
        if (top->state.done & bit(index) || s->history->ops[index].is_acknowledged != wants_acknowledged) continue;
        struct search_state next = top->state;
        if (order_next(s, &next, index) && is_first_visit(s, &next)) path[depth++] = (struct search_frame){ next, 0 };
    }
    return false;
}

bool history_is_serializable(const struct strict_history *h, uint32_t *ret_stuck)
{
    REQUIRE(h->count <= HISTORY_OPS_MAX);
    struct search s = { .history = h };
    find_constraints(&s);
    const bool is_found = finds_order(&s);
    free(s.visited);
    if (!is_found) *ret_stuck = (uint32_t)__builtin_ctzll(s.acknowledged & ~s.furthest);
    return is_found;
}

void history_print(const struct strict_history *h, FILE *out)
{
    static const char *const kinds[OP_KINDS] = { "read", "add", "create", "swap", "delete", "pop", "transfer" };
    static const char *const effects[] = { "no effect", "applied", "replayed" };
    for (uint32_t i = 0; i < h->count; i++) {
        const struct strict_op *op = &h->ops[i];
        fprintf(out, "%2u: %llu-%llu n%u %s", i, (unsigned long long)op->sent, (unsigned long long)op->ended, op->node,
                kinds[op->kind]);
        if (op->kind != OP_READ)
            fprintf(out, " key %u to %u amount %d limit %d ttl %u id %u", op->key, op->to, op->amount, op->limit,
                    op->ttl, op->id);
        fprintf(out, ": %s", op->is_acknowledged ? effects[op->effect] : "unknown");
        for (uint32_t k = 0; op->is_acknowledged && k < HISTORY_KEYS; k++)
            fprintf(out, "%s%d/%u", k == 0 ? "; value/ttl before " : " ", op->seen[k].value, op->seen[k].ttl);
        fputc('\n', out);
    }
}
