/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/cell_set.h"

#include "base/alloc.h"

#include <string.h>

#define RUN_CELLS_MAX 512u
#define RUN_GROWTH 4u

/* Never empty. */
struct cell_run {
    uint16_t count, cap;
    uint32_t cells[];
};

/* At least two runs. */
struct run_list {
    uint16_t zero; /* where a run has its count, which tells the two apart */
    uint32_t runs_count, count;
    struct cell_run *runs[];
};

static struct cell_set set_of_one(uint32_t number)
{
    return (struct cell_set){ .word = (uint64_t)number << 1 | 1 };
}

uint32_t cell_set_runs(const struct cell_set *set)
{
    if (set->word == 0 || cell_set_single(set) > 0) return 0;
    return *(const uint16_t *)set->only > 0 ? 1 : set->list->runs_count;
}

uint32_t cell_set_count(const struct cell_set *set)
{
    const uint32_t runs = cell_set_runs(set);
    if (runs == 0) return set->word != 0;
    return runs == 1 ? set->only->count : set->list->count;
}

size_t cell_set_bytes(const struct cell_set *set)
{
    const size_t count = cell_set_count(set);
    return count > 1 ? 20 + count * 5 : 0;
}

static struct cell_run *run_at(const struct cell_set *set, uint32_t index)
{
    return cell_set_runs(set) > 1 ? set->list->runs[index] : set->only;
}

/* The first run that reaches `number`; otherwise the last. */
static uint32_t run_find(const struct cell_set *set, uint32_t number)
{
    uint32_t low = 0;
    for (uint32_t high = cell_set_runs(set) - 1; low < high;) {
        const uint32_t middle = (low + high) / 2;
        const struct cell_run *run = set->list->runs[middle];
        if (run->cells[run->count - 1] < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* How many of its cells are below `number`. */
static uint32_t run_rank(const struct cell_run *run, uint32_t number)
{
    uint32_t low = 0;
    for (uint32_t high = run->count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (run->cells[middle] < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* NULL without memory. */
static struct cell_run *run_new(const uint32_t *cells, uint32_t count)
{
    const uint32_t cap = count + RUN_GROWTH + count / 8;
    struct cell_run *run = mem_alloc(sizeof *run + cap * sizeof *cells);
    if (!run) return NULL;
    run->count = (uint16_t)count;
    run->cap = (uint16_t)cap;
    memcpy(run->cells, cells, count * sizeof *cells);
    return run;
}

static enum err run_split(struct cell_set *set, uint32_t index)
{
    struct cell_run *old = run_at(set, index);
    const uint32_t half = old->count / 2u;
    struct cell_run *low = run_new(old->cells, half), *high = run_new(old->cells + half, old->count - half);
    const size_t each = sizeof(struct cell_run *);
    const uint32_t runs = cell_set_runs(set), count = cell_set_count(set);
    struct run_list *list = NULL;
    if (low && high) list = mem_resize(runs > 1 ? set->list : NULL, sizeof *list + (runs + 1) * each);
    if (!list) {
        mem_free(low);
        mem_free(high);
        return ERR_NOMEM;
    }
    *list = (struct run_list){ .runs_count = runs + 1, .count = count };
    memmove(list->runs + index + 2, list->runs + index + 1, (runs - index - 1) * each);
    list->runs[index] = low;
    list->runs[index + 1] = high;
    set->list = list;
    mem_free(old);
    return ERR_OK;
}

static enum err run_make_room(struct cell_set *set, uint32_t index)
{
    struct cell_run **run = cell_set_runs(set) > 1 ? &set->list->runs[index] : &set->only;
    if ((*run)->count < (*run)->cap) return ERR_OK;
    if ((*run)->count >= RUN_CELLS_MAX) return run_split(set, index);
    struct cell_run *grown = run_new((*run)->cells, (*run)->count);
    if (!grown) return ERR_NOMEM;
    mem_free(*run);
    *run = grown;
    return ERR_OK;
}

enum err cell_set_add(struct cell_set *set, uint32_t number)
{
    if (set->word == 0) {
        *set = set_of_one(number);
        return ERR_OK;
    }
    const uint32_t single = cell_set_single(set);
    if (single > 0) {
        struct cell_run *first = run_new(&single, 1); /* with room for more, so nothing below fails */
        if (!first) return ERR_NOMEM;
        set->only = first;
    }
    const enum err err = run_make_room(set, run_find(set, number));
    if (err != ERR_OK) return err;
    struct cell_run *run = run_at(set, run_find(set, number));
    const uint32_t at = run_rank(run, number);
    memmove(run->cells + at + 1, run->cells + at, (run->count - at) * sizeof number);
    run->cells[at] = number;
    run->count++;
    if (run != set->only) set->list->count++;
    return ERR_OK;
}

/* The set has at least two numbers. */
static void remove_from_run(struct cell_set *set, uint32_t number)
{
    const uint32_t index = run_find(set, number);
    struct cell_run *run = run_at(set, index);
    const uint32_t at = run_rank(run, number);
    REQUIRE(at < run->count && run->cells[at] == number);
    run->count--;
    memmove(run->cells + at, run->cells + at + 1, (run->count - at) * sizeof number);
    if (run == set->only) return;
    struct run_list *list = set->list;
    list->count--;
    if (run->count > 0) return;
    mem_free(run);
    list->runs_count--;
    memmove(list->runs + index, list->runs + index + 1, (list->runs_count - index) * sizeof(struct cell_run *));
    if (list->runs_count > 1) return;
    set->only = list->runs[0];
    mem_free(list);
}

void cell_set_remove(struct cell_set *set, uint32_t number)
{
    if (cell_set_runs(set) == 0) {
        REQUIRE(cell_set_single(set) == number);
        *set = (struct cell_set){ 0 };
        return;
    }
    remove_from_run(set, cell_set_is_hidden(set, number) ? number | CELL_SET_HIDDEN : number);
    if (cell_set_count(set) > 1) return;
    struct cell_run *last = set->only;
    *set = set_of_one(last->cells[0] & ~CELL_SET_HIDDEN);
    mem_free(last);
}

/* In the stored order, and with the bit of a hidden number. */
static inline uint32_t next_stored(const struct cell_set *set, uint32_t after)
{
    if (cell_set_runs(set) == 0) return cell_set_single(set) > after ? cell_set_single(set) : 0;
    if (after == UINT32_MAX) return 0;
    if (after == 0) return run_at(set, 0)->cells[0];
    const struct cell_run *run = run_at(set, run_find(set, after + 1));
    const uint32_t at = run_rank(run, after + 1);
    return at < run->count ? run->cells[at] : 0;
}

static inline bool has_hidden(const struct cell_set *set)
{
    const uint32_t runs = cell_set_runs(set);
    if (runs == 0) return false;
    const struct cell_run *last = run_at(set, runs - 1);
    return last->cells[last->count - 1] & CELL_SET_HIDDEN;
}

uint32_t cell_set_next_visible(const struct cell_set *set, uint32_t after)
{
    const uint32_t next = next_stored(set, after);
    return next & CELL_SET_HIDDEN ? 0 : next;
}

uint32_t cell_set_copy_visible(const struct cell_set *set, uint32_t after, uint32_t count_max, uint32_t *ret_numbers)
{
    if (cell_set_runs(set) == 0 || after >= CELL_SET_HIDDEN) {
        *ret_numbers = cell_set_next_visible(set, after);
        return *ret_numbers > 0;
    }
    const struct cell_run *run = run_at(set, run_find(set, after + 1));
    uint32_t count = 0;
    for (uint32_t at = run_rank(run, after + 1); at < run->count && count < count_max; at++) {
        if (run->cells[at] & CELL_SET_HIDDEN) break;
        ret_numbers[count++] = run->cells[at];
    }
    return count;
}

uint32_t cell_set_next(const struct cell_set *set, uint32_t after)
{
    const uint32_t visible = cell_set_next_visible(set, after);
    if (!has_hidden(set) || after >= CELL_SET_HIDDEN) return visible;
    const uint32_t hidden = next_stored(set, after | CELL_SET_HIDDEN) & ~CELL_SET_HIDDEN;
    return hidden == 0 || (visible > 0 && visible < hidden) ? visible : hidden;
}

bool cell_set_is_hidden(const struct cell_set *set, uint32_t number)
{
    return has_hidden(set) && next_stored(set, (number - 1) | CELL_SET_HIDDEN) == (number | CELL_SET_HIDDEN);
}

static enum err toggle_hidden(struct cell_set *set, uint32_t stored)
{
    const enum err err = cell_set_add(set, stored ^ CELL_SET_HIDDEN);
    if (err == ERR_OK) remove_from_run(set, stored);
    return err;
}

enum err cell_set_hide(struct cell_set *set, uint32_t number)
{
    return cell_set_runs(set) > 0 ? toggle_hidden(set, number) : ERR_OK;
}

enum err cell_set_show(struct cell_set *set, uint32_t number)
{
    return cell_set_is_hidden(set, number) ? toggle_hidden(set, number | CELL_SET_HIDDEN) : ERR_OK;
}

uint32_t cell_set_at(const struct cell_set *set, uint32_t rank)
{
    REQUIRE(rank < cell_set_count(set));
    if (cell_set_runs(set) == 0) return cell_set_single(set);
    uint32_t index = 0;
    for (; rank >= run_at(set, index)->count; index++) rank -= run_at(set, index)->count;
    return run_at(set, index)->cells[rank] & ~CELL_SET_HIDDEN;
}

void cell_set_release(struct cell_set *set)
{
    const uint32_t runs = cell_set_runs(set);
    for (uint32_t i = 0; i < runs; i++) mem_free(run_at(set, i));
    if (runs > 1) mem_free(set->list);
    *set = (struct cell_set){ 0 };
}
