/* SPDX-License-Identifier: Apache-2.0 */
/* The table of before-images, checked against a plain list. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "keyspace/store/before_image.h"

#include <stdio.h>

#define ROWS 400u

struct model_row {
    uint32_t cell, replica;
    uint64_t seq;
    int128 net;
    bool wide, is_live;
};

struct model {
    struct random random;
    struct before_images table;
    struct model_row rows[ROWS];
};

static struct entry version_of(uint64_t seq, int128 net, bool wide)
{
    struct entry version = { .seq = seq, .net = net };
    if (!wide) return version;
    version.extras = mem_alloc_zero(1, sizeof *version.extras);
    assert_non_null(version.extras);
    version.extras->add_seq = seq - 1;
    return version;
}

static void add(struct before_images *o, uint32_t cell, uint32_t replica, struct entry version)
{
    struct before_image row;
    assert_ok(before_image_make(cell, replica, &version, &row));
    assert_ok(before_images_reserve(o, cell, 1));
    before_images_add(o, &row);
}

static uint64_t entry_seq(const void *seq, uint32_t cell, uint32_t replica)
{
    (void)cell;
    (void)replica;
    return *(const uint64_t *)seq;
}

/* Prunes as if every durable entry had this seq. */
static void prune(struct before_images *o, uint32_t replica, const struct incarnation_history *history, uint64_t seq)
{
    uint32_t bucket = 0;
    while (before_images_prune(o, &bucket, replica, history, entry_seq, &seq)) continue;
}

static const struct model_row *model_find(const struct model *m, uint32_t cell, uint32_t replica, uint64_t seq)
{
    for (uint32_t i = 0; i < ROWS; i++) {
        const struct model_row *row = &m->rows[i];
        if (row->is_live && row->cell == cell && row->replica == replica && row->seq == seq) return row;
    }
    return NULL;
}

static uint32_t model_count(const struct model *m, uint32_t cell, uint32_t replica, uint64_t below)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < ROWS; i++) {
        const struct model_row *row = &m->rows[i];
        count += row->is_live && row->cell == cell && row->replica == replica && row->seq < below;
    }
    return count;
}

static void check_cell(const struct model *m, uint32_t cell, uint32_t replica, uint64_t below)
{
    struct entry found[BEFORE_IMAGES_MAX];
    uint32_t count = before_images_find(&m->table, cell, replica, below, found);
    assert_int_equal(count, model_count(m, cell, replica, below));
    for (uint32_t i = 0; i < count; i++) {
        const struct model_row *row = model_find(m, cell, replica, found[i].seq);
        assert_true(found[i].seq < (i > 0 ? found[i - 1].seq : below));
        assert_non_null(row);
        assert_true(row->net == found[i].net && row->wide == (found[i].extras != NULL));
        if (row->wide) assert_true(found[i].extras->add_seq == row->seq - 1);
    }
}

static void step_add(struct model *m)
{
    uint32_t cell = 1 + (uint32_t)random_below(&m->random, 20), replica = 1 + (uint32_t)random_below(&m->random, 3);
    uint64_t seq = 2 + random_below(&m->random, 60);
    if (model_find(m, cell, replica, seq) || model_count(m, cell, replica, UINT64_MAX) == BEFORE_IMAGES_MAX) return;
    for (uint32_t i = 0; i < ROWS; i++) {
        struct model_row *row = &m->rows[i];
        if (row->is_live) continue;
        int128 net = random_below(&m->random, 4) == 0 ? (int128)random_u64(&m->random) << 30 : -(int128)seq;
        *row = (struct model_row){ cell, replica, seq, net, random_below(&m->random, 4) == 0, true };
        add(&m->table, cell, replica, version_of(seq, net, row->wide));
        return;
    }
}

static void step_retain(struct model *m)
{
    uint32_t cell = 1 + (uint32_t)random_below(&m->random, 20), replica = 1 + (uint32_t)random_below(&m->random, 3);
    struct entry kept[BEFORE_IMAGES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < ROWS; i++) {
        struct model_row *row = &m->rows[i];
        if (!row->is_live || row->cell != cell || row->replica != replica) continue;
        row->is_live = random_below(&m->random, 2) == 0;
        if (row->is_live) kept[count++] = (struct entry){ .seq = row->seq };
    }
    before_images_retain(&m->table, cell, replica, kept, count);
}

/* A before-image is needed if a provisional incarnation began while it was current. `seq` is that of the entry. */
static bool model_is_needed(const struct model *m, const struct model_row *row,
                            const struct incarnation_history *history, uint64_t seq)
{
    uint64_t newer = seq;
    for (uint32_t i = 0; i < ROWS; i++) {
        const struct model_row *other = &m->rows[i];
        const bool is_newer = other->cell == row->cell && other->replica == row->replica && other->seq > row->seq;
        if (other->is_live && is_newer && other->seq < newer) newer = other->seq;
    }
    return incarnations_have_provisional(history, row->seq, newer);
}

static void step_prune(struct model *m)
{
    uint32_t replica = 1 + (uint32_t)random_below(&m->random, 3);
    struct incarnation_history history = { 0 };
    uint64_t last = random_below(&m->random, 70), seq = 62 + random_below(&m->random, 10);
    bool is_kept[ROWS];
    assert_ok(incarnations_extend(&history, last / 2, 1));
    assert_ok(incarnations_extend(&history, last + 1, 2));
    /* finalizes none, the first, or all */
    incarnations_set_finalized(&history, random_below(&m->random, 3) * (last / 2 + 1));
    for (uint32_t i = 0; i < ROWS; i++)
        is_kept[i] = m->rows[i].replica != replica || model_is_needed(m, &m->rows[i], &history, seq);
    for (uint32_t i = 0; i < ROWS; i++) m->rows[i].is_live &= is_kept[i];
    prune(&m->table, replica, &history, seq);
    incarnations_release(&history);
}

static void test_rows_match_a_plain_list(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        static struct model m;
        memset(&m, 0, sizeof m);
        random_init(&m.random, seed);
        for (int step = 0; step < 1500; step++) {
            uint64_t dice = random_below(&m.random, 100);
            if (dice < 80)
                step_add(&m);
            else if (dice < 99)
                step_retain(&m);
            else
                step_prune(&m);
            check_cell(&m, 1 + (uint32_t)random_below(&m.random, 20), 1 + (uint32_t)random_below(&m.random, 3),
                       random_below(&m.random, 70));
        }
        uint32_t live_count = 0;
        for (uint32_t i = 0; i < ROWS; i++) live_count += m.rows[i].is_live;
        assert_int_equal(m.table.live, live_count);
        assert_true(m.table.live <= m.table.cap);
        before_images_release(&m.table);
        assert_int_equal(before_images_bytes(&m.table), 0);
    }
}

static void test_an_empty_table_uses_no_memory(void **state)
{
    (void)state;
    struct before_images o = { 0 };
    struct entry found[BEFORE_IMAGES_MAX];
    struct incarnation_history history = { 0 };
    assert_int_equal(before_images_find(&o, 1, 1, 99, found), 0);
    assert_int_equal(before_images_bytes(&o), 0);
    before_images_retain(&o, 1, 1, NULL, 0);
    prune(&o, 1, &history, 9);
    add(&o, 1, 1, version_of(5, 7, true));
    assert_true(before_images_bytes(&o) > sizeof(struct before_image));
    prune(&o, 2, &history, 9);
    assert_int_equal(o.live, 1); /* it belongs to another replica */
    prune(&o, 1, &history, 9);
    assert_int_equal(before_images_bytes(&o), 0);
}

/* The durable entry is also kept as a before-image until the commit that supersedes it is published. */
static void test_image_superseded_by_a_commit_in_flight_is_kept(void **state)
{
    (void)state;
    struct before_images o = { 0 };
    struct entry found[BEFORE_IMAGES_MAX];
    struct incarnation_history history = { 0 };
    assert_ok(incarnations_extend(&history, 3, 1));
    assert_ok(incarnations_extend(&history, 5, 2));
    incarnations_set_finalized(&history, 4);
    add(&o, 1, 1, version_of(3, 7, false));
    add(&o, 1, 1, version_of(5, 8, false));
    prune(&o, 1, &history, 5);
    assert_int_equal(before_images_find(&o, 1, 1, UINT64_MAX, found), 1);
    assert_int_equal(found[0].seq, 5);
    before_images_release(&o);
    incarnations_release(&history);
}

/* Growing the table blocks the stripe's clients, so each step must be small. */
static void test_table_grows_in_small_steps_and_stays_searchable(void **state)
{
    (void)state;
    enum { CELLS = 50000, STEP = 7919 }; /* coprime, so each cell is visited once */
    struct before_images o = { 0 };
    struct entry found[BEFORE_IMAGES_MAX];
    for (uint32_t i = 0, cell = 0; i < CELLS; i++, cell = (cell + STEP) % CELLS) {
        const size_t before = before_images_bytes(&o);
        add(&o, 1 + cell, 1 + i % 3, version_of(1 + i, i, false));
        assert_true(before_images_bytes(&o) - before < 16384);
        for (uint32_t k = 0; k < 20 && k <= i; k++) {
            const uint32_t earlier = k < 10 ? i - k : (uint32_t)((uint64_t)k * 104729 * i % (i + 1));
            const uint32_t earlier_cell = (uint32_t)((uint64_t)earlier * STEP % CELLS);
            assert_int_equal(before_images_find(&o, 1 + earlier_cell, 1 + earlier % 3, UINT64_MAX, found), 1);
            assert_int_equal(found[0].seq, 1 + earlier);
        }
    }
    assert_int_equal(o.live, CELLS);
    before_images_release(&o);
}

/* Selects among the before-images 30, 20, 15 and 5 of an entry with seq 40. */
static const char *selected(const struct incarnation_history *history)
{
    struct entry versions[] = { { .seq = 30 }, { .seq = 20 }, { .seq = 15 }, { .seq = 5 } };
    static char text[32];
    size_t at = 0;
    uint32_t count = before_images_select(versions, 4, 40, history);
    text[0] = '\0';
    for (uint32_t i = 0; i < count; i++)
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%u", i ? " " : "", (unsigned)versions[i].seq);
    return text;
}

static void test_versions_current_at_a_provisional_start_are_kept(void **state)
{
    (void)state;
    struct incarnation_history t = { 0 };
    assert_string_equal(selected(&t), "");
    assert_ok(incarnations_extend(&t, 0, 1));
    assert_string_equal(selected(&t), ""); /* no version existed yet */
    assert_ok(incarnations_extend(&t, 17, 2));
    assert_string_equal(selected(&t), "15");
    assert_ok(incarnations_extend(&t, 20, 3));
    assert_string_equal(selected(&t), "20 15");
    assert_ok(incarnations_extend(&t, 39, 4));
    assert_ok(incarnations_extend(&t, 40, 5)); /* after the entry */
    assert_string_equal(selected(&t), "30 20 15");
    incarnations_set_finalized(&t, 18);
    assert_string_equal(selected(&t), "30 20");
    incarnations_set_finalized(&t, 40);
    assert_string_equal(selected(&t), "");
    incarnations_release(&t);
}

static void test_block_size_estimate_includes_wide_images(void **state)
{
    (void)state;
    struct before_images o = { 0 };
    struct entry narrow = { .seq = 1 }, wide = version_of(9, 1, true);
    add(&o, 1, 1, version_of(3, 1, false));
    assert_int_equal(before_images_block_bytes(&o), block_version_bytes(&narrow));
    size_t wide_bytes = block_version_bytes(&wide);
    add(&o, 1, 1, wide);
    assert_int_equal(before_images_block_bytes(&o), block_version_bytes(&narrow) + wide_bytes);
    before_images_retain(&o, 1, 1, &(struct entry){ .seq = 3 }, 1);
    assert_int_equal(before_images_block_bytes(&o), block_version_bytes(&narrow));
    before_images_release(&o);
}

static enum err add_rows(void *context)
{
    (void)context;
    struct before_images o = { 0 };
    enum err err = ERR_OK;
    for (uint64_t i = 1; i <= 40 && err == ERR_OK; i++) {
        struct entry version = { .seq = i, .net = i % 5 ? (int128)i : (int128)1 << 80 };
        struct before_image row;
        err = before_images_reserve(&o, (uint32_t)i, 1);
        if (err == ERR_OK) err = before_image_make((uint32_t)i, 1, &version, &row);
        if (err == ERR_OK) before_images_add(&o, &row);
        struct entry found[BEFORE_IMAGES_MAX];
        for (uint32_t before = 1; before < i; before++)
            assert_int_equal(before_images_find(&o, before, 1, UINT64_MAX, found), 1);
    }
    before_images_release(&o);
    return err;
}

static void test_any_allocation_may_fail(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(add_rows, NULL) > 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_match_a_plain_list),
        cmocka_unit_test(test_an_empty_table_uses_no_memory),
        cmocka_unit_test(test_image_superseded_by_a_commit_in_flight_is_kept),
        cmocka_unit_test(test_table_grows_in_small_steps_and_stays_searchable),
        cmocka_unit_test(test_versions_current_at_a_provisional_start_are_kept),
        cmocka_unit_test(test_block_size_estimate_includes_wide_images),
        cmocka_unit_test(test_any_allocation_may_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
