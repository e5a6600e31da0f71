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

static struct cell_run *run_at(const struct cell_set *set, uint32_t index)
{
    return set->runs_count > 1 ? set->runs[index] : set->only;
}

/* The first run that reaches `number`; otherwise the last. */
static uint32_t run_find(const struct cell_set *set, uint32_t number)
{
    uint32_t low = 0;
    for (uint32_t high = set->runs_count - 1; low < high;) {
        const uint32_t middle = (low + high) / 2;
        const struct cell_run *run = set->runs[middle];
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
    struct cell_run **runs = NULL;
    if (low && high) runs = mem_resize(set->runs_count > 1 ? set->runs : NULL, (set->runs_count + 1) * each);
    if (!runs) {
        mem_free(low);
        mem_free(high);
        return ERR_NOMEM;
    }
    memmove(runs + index + 2, runs + index + 1, (set->runs_count - index - 1) * each);
    runs[index] = low;
    runs[index + 1] = high;
    set->runs = runs;
    set->runs_count++;
    mem_free(old);
    return ERR_OK;
}

static enum err run_make_room(struct cell_set *set, uint32_t index)
{
    struct cell_run **run = set->runs_count > 1 ? &set->runs[index] : &set->only;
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
    if (set->count == 0) {
        *set = (struct cell_set){ .single = number, .count = 1 };
        return ERR_OK;
    }
    if (set->count == 1) {
        struct cell_run *first = run_new(&set->single, 1); /* with room for more, so nothing below fails */
        if (!first) return ERR_NOMEM;
        *set = (struct cell_set){ .only = first, .runs_count = 1, .count = 1 };
    }
    const enum err err = run_make_room(set, run_find(set, number));
    if (err != ERR_OK) return err;
    struct cell_run *run = run_at(set, run_find(set, number));
    const uint32_t at = run_rank(run, number);
    memmove(run->cells + at + 1, run->cells + at, (run->count - at) * sizeof number);
    run->cells[at] = number;
    run->count++;
    set->count++;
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
    set->count--;
    memmove(run->cells + at, run->cells + at + 1, (run->count - at) * sizeof number);
    if (run->count > 0) return;
    mem_free(run);
    set->runs_count--;
    struct cell_run **runs = set->runs;
    memmove(runs + index, runs + index + 1, (set->runs_count - index) * sizeof(struct cell_run *));
    if (set->runs_count > 1) return;
    set->only = runs[0];
    mem_free(runs);
}

void cell_set_remove(struct cell_set *set, uint32_t number)
{
    if (set->count == 1) {
        REQUIRE(set->single == number);
        *set = (struct cell_set){ 0 };
        return;
    }
    remove_from_run(set, number);
    if (set->count > 1) return;
    struct cell_run *last = set->only;
    *set = (struct cell_set){ .single = last->cells[0], .count = 1 };
    mem_free(last);
}

uint32_t cell_set_next(const struct cell_set *set, uint32_t after)
{
    if (set->count == 1) return set->single > after ? set->single : 0;
    if (set->count == 0 || after == UINT32_MAX) return 0;
    if (after == 0) return run_at(set, 0)->cells[0];
    const struct cell_run *run = run_at(set, run_find(set, after + 1));
    const uint32_t at = run_rank(run, after + 1);
    return at < run->count ? run->cells[at] : 0;
}

uint32_t cell_set_at(const struct cell_set *set, uint32_t rank)
{
    REQUIRE(rank < set->count);
    if (set->count == 1) return set->single;
    uint32_t index = 0;
    for (; rank >= run_at(set, index)->count; index++) rank -= run_at(set, index)->count;
    return run_at(set, index)->cells[rank];
}

void cell_set_release(struct cell_set *set)
{
    for (uint32_t i = 0; i < set->runs_count; i++) mem_free(run_at(set, i));
    if (set->runs_count > 1) mem_free(set->runs);
    *set = (struct cell_set){ 0 };
}
