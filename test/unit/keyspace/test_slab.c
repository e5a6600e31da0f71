/* SPDX-License-Identifier: Apache-2.0 */
/* Cells that change their width, against an array that says what each should have. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/keyspace_change.h"
#include "keyspace/store/keyspace_shard.h"

#include <stdio.h>
#include <string.h>

#define CELLS (4 * SLAB_CHUNK_NARROW + 77)

struct model {
    struct slab slab;
    struct random random;
    uint8_t shares_len[CELLS + 1]; /* 0: not packed */
};

/* The slab looks at nothing but their length. */
static const struct packed *shares_of(uint32_t number, uint8_t len, struct packed_draft *draft)
{
    for (uint32_t i = 0; i < len; i++) packed_of(draft)->bytes[i] = (uint8_t)(number + 3 * i);
    packed_of(draft)->len = len;
    return packed_of(draft);
}

static void add_cell(struct model *m)
{
    if (m->slab.used == CELLS || slab_reserve(&m->slab) != ERR_OK) return;
    const uint32_t number = slab_take(&m->slab);
    struct cell *c = slab_at(&m->slab, number);
    *c = (struct cell){ .net = number, .name_len = NAME_INLINE_MAX, .kind = CELL_MARKED, .seq = ~(uint64_t)number };
    memset(c->name, (int)(number % 256), sizeof c->name);
}

/* len 0: it is packed no more. An odd one goes in by one step, an even one by two. */
static void set_shares(struct model *m, uint32_t number, uint8_t len)
{
    struct packed_draft draft;
    struct packed *copy;
    if (len == 0) {
        slab_unpack(&m->slab, slab_at(&m->slab, number));
        slab_at(&m->slab, number)->seq = ~(uint64_t)number;
    } else if (len % 2) {
        if (slab_pack(&m->slab, number, shares_of(number, len, &draft)) != ERR_OK) return;
    } else {
        if (shares_copy(shares_of(number, len, &draft), &copy) != ERR_OK) return;
        slab_adopt(&m->slab, number, copy);
    }
    m->shares_len[number] = len;
}

static void check_cell(const struct model *m, uint32_t number)
{
    const struct cell *c = slab_at(&m->slab, number);
    const uint8_t len = m->shares_len[number];
    const bool is_wide = number > m->slab.narrow, is_inside = len > 0 && is_wide && len < CELL_INSIDE_BYTES;
    struct packed_draft draft;
    assert_int_equal(c->net, number);
    assert_int_equal(c->kind, CELL_MARKED | (len > 0 ? CELL_PACKED : 0) | (is_inside ? CELL_INSIDE : 0));
    assert_true(c->name[0] == number % 256 && c->name[NAME_INLINE_MAX - 1] == number % 256);
    assert_true(!is_wide || (uintptr_t)c % CELL_WIDE_BYTES == 0);
    if (len == 0) assert_int_equal(c->seq, ~(uint64_t)number);
    if (len > 0) assert_memory_equal(cell_packed(c), shares_of(number, len, &draft), 1u + len);
}

static void check(const struct model *m)
{
    size_t bytes = 0;
    uint32_t packed = 0;
    for (uint32_t number = 1; number <= m->slab.used; number++) {
        check_cell(m, number);
        bytes += slab_cell_bytes(&m->slab, number);
        packed += m->shares_len[number] > 0;
    }
    assert_int_equal(m->slab.list->packed, packed);
    assert_in_range(slab_bytes(&m->slab) - bytes, 1, 200); /* the list */
}

static uint32_t chunks_held(const struct slab *slab)
{
    uint32_t held = 0;
    for (uint32_t i = 0; i < slab->list->cap; i++) held += slab->list->chunks[i] != NULL;
    return held;
}

static void model_release(struct model *m)
{
    for (uint32_t number = 1; number <= m->slab.used; number++) set_shares(m, number, 0);
    slab_release(&m->slab);
}

/* The first so many have shares, the others none. */
static void settle_with(struct model *m, uint32_t packed)
{
    for (uint32_t number = 1; number <= CELLS; number++) set_shares(m, number, number <= packed ? 21 : 0);
    for (uint32_t i = 0; i < CELLS; i++) (void)slab_arrange(&m->slab, true);
    check(m);
}

static void test_cells_are_wide_while_many_are_packed_and_give_the_memory_back(void **state)
{
    (void)state;
    static struct model m;
    while (m.slab.used < CELLS) add_cell(&m);
    const uint32_t narrow_chunks = chunks_held(&m.slab);
    settle_with(&m, CELLS / 4);
    assert_int_equal(m.slab.narrow, CELLS);
    settle_with(&m, CELLS / 4 + 1);
    assert_int_equal(m.slab.narrow, 0);
    assert_int_equal(m.slab.list->shares_bytes, 0);
    assert_int_equal(chunks_held(&m.slab), CELLS / SLAB_CHUNK_WIDE + 1);
    settle_with(&m, CELLS / 8 + 1);
    assert_int_equal(m.slab.narrow, 0);
    settle_with(&m, CELLS / 8);
    assert_int_equal(m.slab.narrow, CELLS);
    assert_int_equal(chunks_held(&m.slab), narrow_chunks);
    model_release(&m);
}

/* Steps are so rare that a move is often turned round halfway, and cells are added and changed in the middle of one. */
static void test_nothing_is_lost_while_cells_move_and_memory_runs_out(void **state)
{
    (void)state;
    uint32_t halfway = 0;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        static struct model m;
        memset(&m, 0, sizeof m);
        random_init(&m.random, seed);
        add_cell(&m);
        for (uint32_t step = 0; step < 40000; step++) {
            const bool packs = step / (500 * seed) % 3 == 0;
            const uint32_t number = 1 + (uint32_t)random_below(&m.random, m.slab.used);
            mem_fail_at(random_below(&m.random, 8));
            set_shares(&m, number, packs ? (uint8_t)(6 + random_below(&m.random, 60)) : 0);
            if (random_below(&m.random, 6) == 0) add_cell(&m);
            if (random_below(&m.random, 10 * seed) == 0) (void)slab_arrange(&m.slab, true);
            mem_fail_at(0);
            if (step % 200 == 0) check(&m);
            if (step % 200 == 0) halfway += m.slab.narrow > 0 && m.slab.narrow < m.slab.used;
        }
        model_release(&m);
    }
    assert_true(halfway > 200);
}

/* --- In a keyspace --- */

static const char *name_of(uint32_t number)
{
    static char text[40];
    assert_true(snprintf(text, sizeof text, number % 5 ? "%u" : "%u has a name that is long", number) > 0);
    return text;
}

static void expect_shares(void *context, const struct visit *visit)
{
    const int64_t own = 1 + 2 + 4;
    ++*(uint32_t *)context;
    assert_int_equal(visit->count, 2);
    for (uint32_t i = 0; i < visit->count; i++)
        assert_int_equal(visit->shares[i].entry.net, visit->shares[i].replica == OWN ? own : 1000);
    assert_int_equal(visit->value, own + 1000);
}

/* All but the first few counters are in a commit under way, and on the list of the next, when their cells move. */
static void test_increments_that_are_not_durable_yet_move_along(void **state)
{
    (void)state;
    struct fixture f;
    struct commit under_way;
    struct walk walk = { 0 };
    uint32_t visits = 0;
    assert_ok(fixture_new(1, &f));
    const struct slab *slab = &f.keyspace->shards[0].cells;
    for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), 1);
    commit_all(&f);
    for (uint32_t i = 0; i < CELLS / 4; i++) join(&f, 2, name_of(i), 1 + i, 1000);
    join(&f, 2, name_of(CELLS / 4), 1 + CELLS / 4, 1000); /* one too many: the move begins */
    for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), 2);
    assert_ok(commit_take(&f, &under_way));
    for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), 4);
    assert_true(slab->narrow > CELLS / 2);
    for (uint32_t i = CELLS / 4 + 1; i < CELLS; i++) join(&f, 2, name_of(i), 1 + i, 1000);
    assert_int_equal(slab->narrow, 0);
    commit_publish(&f, &under_way);
    commit_all(&f);
    while (keyspace_walk(f.keyspace, &walk, CELLS, expect_shares, &visits)) continue;
    assert_int_equal(visits, CELLS);
    fixture_release(&f);
}

static void test_cells_stay_narrow_where_wide_ones_would_break_the_limit(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    for (uint32_t i = 0; i < CELLS; i++) join(&f, 2, name_of(i), 1 + i, 1);
    const uint64_t limit = keyspace_bytes(f.keyspace) + CELLS / 2 * SHARES_ROOM_MIN;
    keyspace_limit_bytes(f.keyspace, limit);
    for (uint32_t i = 0; i < CELLS / 3; i++) join(&f, 3, name_of(i), 1 + i, 1);
    keyspace_begin_section(f.keyspace, LOCKS_ALL); /* a transaction is spared the limit; this is not */
    join(&f, 3, name_of(CELLS - 1), CELLS, 1);
    keyspace_end_section(f.keyspace, LOCKS_ALL);
    assert_true(keyspace_bytes(f.keyspace) < limit);
    assert_int_equal(f.keyspace->shards[0].cells.narrow, CELLS);
    keyspace_limit_bytes(f.keyspace, 0);
    for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), 1);
    commit_all(&f);
    assert_int_equal(f.keyspace->shards[0].cells.narrow, 0);
    fixture_release(&f);
}

static void test_many_counters_of_one_writer_make_cells_narrow_again(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    join(&f, 2, "shared", 1, 20);
    join(&f, 3, "shared", 1, 3);
    assert_int_equal(f.keyspace->shards[0].cells.narrow, 0);
    for (uint32_t i = 0; i < CELLS; i++) add(&f, name_of(i), i);
    commit_all(&f);
    assert_int_equal(f.keyspace->shards[0].cells.narrow, 1 + CELLS);
    assert_int_equal(get(&f, "shared").value, 23);
    for (uint32_t i = 0; i < CELLS; i++) assert_int_equal(get(&f, name_of(i)).value, i);
    fixture_release(&f);
}

static void test_a_wrong_guess_of_a_cell_does_no_harm(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("b");
    cell_ref right;
    assert_ok(fixture_new(1, &f));
    const uint64_t hash = hash_of(&f, name);
    keyspace_prefetch(f.keyspace, &hash, 1, &right);
    assert_int_equal(right, CELL_REF_NONE);
    join(&f, 2, "a", 1, 5);
    join(&f, 2, "b", 2, 5);
    keyspace_prefetch(f.keyspace, &hash, 1, &right);
    const cell_ref guesses[] = { CELL_REF_NONE, right - 1, right, right + 1, UINT64_MAX };
    for (uint32_t i = 0; i < sizeof guesses / sizeof *guesses; i++) {
        struct entry entry = { .seq = 3 + i, .net = 10 + i };
        cell_ref cell = guesses[i];
        assert_ok(keyspace_join_older(f.keyspace, 2, hash, name, &entry, NULL, 0, &cell));
        assert_int_equal(cell, right);
        assert_int_equal(get(&f, "b").value, 10 + i);
        assert_int_equal(get(&f, "a").value, 5);
    }
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cells_are_wide_while_many_are_packed_and_give_the_memory_back),
        cmocka_unit_test(test_nothing_is_lost_while_cells_move_and_memory_runs_out),
        cmocka_unit_test(test_increments_that_are_not_durable_yet_move_along),
        cmocka_unit_test(test_a_wrong_guess_of_a_cell_does_no_harm),
        cmocka_unit_test(test_cells_stay_narrow_where_wide_ones_would_break_the_limit),
        cmocka_unit_test(test_many_counters_of_one_writer_make_cells_narrow_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
