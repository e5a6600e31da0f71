/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/hold_sums.h"

#define SHORT_RANGE_MAX 256u /* holds that are simply read */
#define RANGES_MAX 6u        /* as many as one read of a budget needs */

enum { KIND_TOTAL, KIND_VALID_TOTAL };

/* Zeroes are an empty memo. */
struct memo {
    struct known_range {
        struct hold_sums sums;
        uint64_t kind;
        uint32_t first, end;
    } ranges[RANGES_MAX];
    uint32_t added;
};
_Static_assert(sizeof(struct memo) <= SET_MEMO_BYTES, "a set's memo holds the ranges");

/* Adds the holds from one rank up to another, or subtracts them if the second is lower. */
static void add_range(const struct hold_summer *s, uint32_t from, uint32_t to, struct hold_sums *sums)
{
    if (from == to) return;
    const struct sorted_range holds = { RANGE_BY_RANK, .low.rank = (int64_t)lesser(from, to),
                                        .high.rank = (int64_t)greater(from, to) - 1 };
    const struct hold_sums part = s->sum(s, &holds);
    for (uint32_t i = 0; i < HOLD_SUMS_MAX; i++) sums->items[i] += from < to ? part.items[i] : -part.items[i];
}

static uint64_t distance(const struct known_range *r, uint32_t first, uint32_t end)
{
    return greater(r->first, first) - lesser(r->first, first) + greater(r->end, end) - lesser(r->end, end);
}

/* Returns a range that differs by a small part of this one, or else an empty one in place of the oldest. */
static struct known_range *find_range(struct memo *memo, uint64_t kind, uint32_t first, uint32_t end)
{
    struct known_range *best = NULL;
    for (struct known_range *r = memo->ranges; r < memo->ranges + RANGES_MAX; r++) {
        if (r->kind == kind && distance(r, first, end) < (best ? distance(best, first, end) : (end - first) / 4))
            best = r;
    }
    if (best) return best;
    best = &memo->ranges[memo->added++ % RANGES_MAX];
    *best = (struct known_range){ .kind = kind, .first = first, .end = first };
    return best;
}

struct hold_sums hold_sums_of(const struct hold_summer *summer, uint32_t first, uint32_t count)
{
    struct budget_run *r = summer->run;
    const uint32_t end = first + count;
    if (count <= SHORT_RANGE_MAX || r->err != ERR_OK) {
        struct hold_sums sums = { 0 };
        add_range(summer, first, end, &sums);
        return sums;
    }
    struct keyspace *k = r->context->service->keyspace;
    struct key_room room;
    const struct bytes name = name_join(summer->name, part_suffixes[PART_ENTRIES], &room);
    const struct key_ref key = command_key_ref(r->context, command_key(r->context, name));
    struct memo memo;
    keyspace_memo_read(k, &key, &memo, sizeof memo);
    struct known_range *range = find_range(&memo, summer->kind, first, end);
    add_range(summer, first, range->first, &range->sums);
    add_range(summer, range->end, end, &range->sums);
    range->first = first;
    range->end = end;
    if (r->err == ERR_OK) keyspace_memo_write(k, &key, &memo, sizeof memo);
    return range->sums;
}

/* --- Amounts --- */

struct totalling {
    const struct hold_summer *summer;
    decimal sum;
};

static void add_amount(void *context, struct member_value hold)
{
    struct totalling *t = context;
    struct bytes words = hold.name;
    decimal amount;
    if (word_take_amount(&words, &amount))
        t->sum += amount;
    else if (t->summer->kind == KIND_TOTAL)
        run_refuse_stored(t->summer->run, t->summer->name, PART_ENTRIES, hold.name, "an amount");
}

static struct hold_sums sum_amounts(const struct hold_summer *s, const struct sorted_range *holds)
{
    struct totalling t = { s, 0 };
    run_visit(s->run, run_key(s->run, s->name, PART_ENTRIES), holds, add_amount, &t);
    return (struct hold_sums){ { t.sum } };
}

decimal hold_sums_total(struct budget_run *r, struct bytes name, uint32_t first, uint32_t count)
{
    return hold_sums_of(&(struct hold_summer){ r, name, KIND_TOTAL, sum_amounts, NULL }, first, count).items[0];
}

decimal hold_sums_valid_total(struct budget_run *r, struct bytes name, uint32_t first, uint32_t count)
{
    return hold_sums_of(&(struct hold_summer){ r, name, KIND_VALID_TOTAL, sum_amounts, NULL }, first, count).items[0];
}
