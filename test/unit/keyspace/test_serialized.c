/* SPDX-License-Identifier: Apache-2.0 */
/* Serialized counters: nothing is lost, and counters with a TTL stay small. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/store/counter.h"

#include <stdio.h>

static struct random generator;

static bool coin(void)
{
    return random_below(&generator, 2);
}

/* A random number of any length and sign, often 0. */
static uint64_t number(void)
{
    if (coin()) return 0;
    const uint64_t bits = random_u64(&generator), value = bits >> random_below(&generator, 64);
    return coin() ? value : ~value;
}

static struct baseline_list random_list(uint32_t count)
{
    struct baseline_list list = { mem_alloc(count * sizeof *list.items), count, coin(), coin() };
    for (uint32_t i = 0; i < count; i++)
        list.items[i] = (struct replica_baseline){
            (uint32_t)number(), (uint32_t)number(), number(), { number(), (int64_t)number() }
        };
    return list;
}

static generation_id generation(void)
{
    return number() & GENERATION_MAX;
}

static struct ttl random_ttl(void)
{
    return coin() ? (struct ttl){ generation(), number() | 1, number() } : (struct ttl){ 0 };
}

static struct part_list random_parts(uint32_t count)
{
    const struct part_list parts = { count > 0 ? mem_alloc(count * sizeof *parts.items) : NULL, count };
    for (uint32_t i = 0; i < count; i++)
        parts.items[i] = (struct part){ generation(), number(), (int64_t)number(), coin() };
    return parts;
}

static struct extras *random_extras(void)
{
    struct extras *x = mem_alloc(sizeof *x);
    *x = (struct extras){ .add_seq = number(), .after = coin() };
    x->self_baseline = (struct baseline){ number(), (int64_t)number() };
    if (coin()) x->assigned = (struct assignment){ { 0 }, true, .value = (int64_t)number(), generation(), number() };
    if (coin()) x->assigned.timestamp = (struct timestamp){ number() | 1, (uint32_t)number() };
    x->ttls = (struct ttl_record){ random_ttl(), random_ttl() };
    x->parts = random_parts(2u * coin());
    x->baselines = random_list(coin());
    if (coin()) x->legacy = (struct legacy_ttl){ { number() | 1, (uint32_t)number() }, coin(), number(), { 0 } };
    if (x->legacy.set.time > 0 && coin()) x->legacy.observed = random_list(2);
    return x;
}

static struct expanded *random_counter(uint32_t count)
{
    struct expanded *f = expanded_new(count);
    *f = (struct expanded){
        .cap = f->cap, .value = (int64_t)number(), .since_ms = number(), .until_ms = number(), .expires_ms = number()
    };
    if (coin()) f->until_ms = f->expires_ms = f->since_ms + number() * (coin() ? 1000 : 1);
    while (f->count < count)
        f->entries[f->count++] = (struct replica_entry){ (uint32_t)number() | 1,
                                                         { number() | 1, coin() ? random_extras() : NULL,
                                                           (int64_t)number(), generation(), (uint32_t)number() } };
    return f;
}

#define SAME(field) assert_true(a->field == b->field)

static void assert_same_list(const struct baseline_list *a, const struct baseline_list *b)
{
    SAME(count);
    if (a->count > 0) SAME(has_provenance), SAME(has_divergent);
    for (uint32_t i = 0; i < a->count; i++) {
        SAME(items[i].replica), SAME(items[i].resolved), SAME(items[i].incarnation_id);
        SAME(items[i].baseline.seq), SAME(items[i].baseline.net);
    }
}

static void assert_same_extras(const struct extras *a, const struct extras *b)
{
    assert_true(!a == !b);
    if (!a || !b) return;
    SAME(add_seq), SAME(after), SAME(self_baseline.seq), SAME(self_baseline.net);
    SAME(assigned.timestamp.time), SAME(assigned.timestamp.replica), SAME(assigned.has_value), SAME(assigned.value);
    SAME(assigned.generation), SAME(assigned.created), SAME(parts.count);
    for (uint32_t i = 0; i < a->parts.count; i++)
        SAME(parts.items[i].generation), SAME(parts.items[i].seq), SAME(parts.items[i].net);
    assert_memory_equal(&a->ttls, &b->ttls, sizeof a->ttls);
    SAME(legacy.set.time), SAME(legacy.set.replica), SAME(legacy.at_ms), SAME(legacy.is_exempt);
    assert_same_list(&a->baselines, &b->baselines);
    assert_same_list(&a->legacy.observed, &b->legacy.observed);
}

/* Frees the counter. */
static enum err round_trip(struct expanded *a)
{
    struct serialized_draft draft;
    struct decoded_entries decoded, *b = &decoded;
    const generation_id base = coin() ? a->entries[0].entry.generation : generation();
    const enum err err = serialized_write(a, base, &draft);
    if (err == ERR_OK) {
        const struct serialized z = { draft.bytes, draft.len, draft.is_timed, base };
        const struct counter_times times = serialized_times(z);
        assert_true(times.since_ms == a->since_ms && times.until_ms == a->until_ms &&
                    times.expires_ms == a->expires_ms);
        serialized_read(z, b);
        SAME(count);
        for (uint32_t i = 0; i < a->count; i++) {
            SAME(entries[i].replica), SAME(entries[i].entry.seq), SAME(entries[i].entry.net),
                SAME(entries[i].entry.generation), SAME(entries[i].entry.position);
            assert_same_extras(a->entries[i].entry.extras, b->entries[i].entry.extras);
        }
    }
    expanded_free(a);
    return err;
}

static void test_every_field_survives(void **state)
{
    (void)state;
    for (uint32_t run = 0; run < 3000; run++) assert_ok(round_trip(random_counter(1 + run % 8)));
}

static struct expanded *counter_with_baselines(uint32_t count)
{
    struct expanded *f = expanded_new(1);
    f->entries[f->count++] =
        (struct replica_entry){ 1, { .seq = 1, .extras = mem_alloc_zero(1, sizeof(struct extras)) } };
    f->entries[0].entry.extras->baselines = random_list(1);
    f->entries[0].entry.extras->legacy = (struct legacy_ttl){ .set = { 1, 1 }, .observed = random_list(count - 1) };
    return f;
}

static void test_a_list_whose_baselines_were_collected_is_not_stored(void **state)
{
    (void)state;
    struct expanded *f = counter_with_baselines(2);
    struct extras *x = f->entries[0].entry.extras;
    struct serialized_draft draft;
    struct entry_room room;
    struct entry_place place;
    x->baselines.count = x->legacy.observed.count = 0;
    x->baselines.has_provenance = true;
    assert_ok(serialized_write(f, GENERATION_FIRST, &draft));
    assert_false(draft.has_baselines);
    const struct serialized data = { draft.bytes, draft.len, draft.is_timed, GENERATION_FIRST };
    assert_true(serialized_find(data, f->entries[0].replica, &room, &place).seq == f->entries[0].entry.seq);
    expanded_free(f);
}

static void test_oversized_counters_are_refused(void **state)
{
    (void)state;
    assert_int_equal(round_trip(random_counter(SERIALIZED_ENTRIES_MAX + 1)), ERR_TOO_LONG);
    assert_ok(round_trip(counter_with_baselines(SERIALIZED_BASELINES_MAX)));
    assert_int_equal(round_trip(counter_with_baselines(SERIALIZED_BASELINES_MAX + 1)), ERR_TOO_LONG);
    for (uint32_t count = SERIALIZED_PARTS_MAX; count <= SERIALIZED_PARTS_MAX + 1; count++) {
        struct expanded *f = counter_with_baselines(2);
        f->entries[0].entry.extras->parts = random_parts(count);
        assert_err(round_trip(f), count > SERIALIZED_PARTS_MAX ? ERR_TOO_LONG : ERR_OK);
    }
    for (uint32_t i = 0; i < 6; i++) {
        struct expanded *f = counter_with_baselines(2);
        struct extras *x = f->entries[0].entry.extras;
        x->parts = random_parts(1);
        int128 *nets[] = { &f->value, &f->entries[0].entry.net, &x->parts.items->net };
        struct baseline *baselines[] = { &x->self_baseline, &x->baselines.items->baseline,
                                         &x->legacy.observed.items->baseline };
        if (i < 3)
            *nets[i] = (int128)INT64_MAX + 1;
        else
            baselines[i - 3]->net = (int128)INT64_MAX + 1;
        assert_int_equal(round_trip(f), ERR_TOO_LONG);
    }
}

static void test_a_counter_with_a_ttl_is_small_and_expires_without_memory(void **state)
{
    (void)state;
    const uint64_t now_ms = UINT64_C(1800000000000), hour_ms = 3600000;
    const struct bytes name = bytes_of_text("hits");
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = hour_ms };
    struct fixture f;
    struct changed changed;
    assert_ok(fixture_new(1, &f));
    keyspace_set_clock(f.keyspace, now_ms * 1000);
    for (int64_t hits = 1; hits <= 3; hits++) {
        (void)add(&f, "hits", 1);
        assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &expire, &changed));
        commit_all(&f);
        assert_int_equal(get(&f, "hits").value, hits);
        assert_int_equal(get(&f, "hits").expires_ms, now_ms + hour_ms);
        assert_in_range(f.keyspace->stripes->heap_bytes, 1, 14);
    }
    keyspace_set_clock(f.keyspace, (now_ms + hour_ms) * 1000);
    for (uint64_t nth = 1; nth <= 2; nth++) {
        mem_fail_at(nth);
        assert_false(get(&f, "hits").exists);
        assert_true(mem_failure_was_tolerated());
    }
    mem_fail_at(0);
    assert_false(get(&f, "hits").exists);
    assert_int_equal(f.keyspace->stripes->existing, 0);
    assert_true(cell_is_serialized(stripe_cell(f.keyspace->stripes, 1)));
    fixture_release(&f);
}

/* Entries change their length while commits are in flight, for which the padding is reserved. */
static void test_increments_and_merges_need_no_working_copy(void **state)
{
    (void)state;
    struct fixture f;
    int64_t own = 0, other = 1;
    assert_ok(fixture_new(1, &f));
    for (uint64_t run = 1; run < 2000; run++) {
        struct commit commits[2];
        char name[32];
        assert_true(snprintf(name, sizeof name, "hits %d", (int)(run / 4)) > 0);
        if (run % 4 == 0) own = 0;
        merge(&f, 2, name, 3 * run, other);
        for (uint32_t i = 0; i < 2; i++) {
            const int64_t next = (int64_t)number() / 64;
            (void)add(&f, name, next - own);
            own = next;
            assert_ok(commit_take(&f, &commits[i]));
            other = (int64_t)number() / 64;
            merge(&f, 2, name, 3 * run + 1 + i, other);
        }
        assert_true(cell_is_serialized(stripe_cell(f.keyspace->stripes, f.keyspace->stripes->cells.used)));
        for (uint32_t i = 0; i < 2; i++) commit_publish(&f, &commits[i]);
        assert_int_equal(get(&f, name).value, own + other);
    }
    assert_null(keyspace_check(f.keyspace));
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_field_survives),
        cmocka_unit_test(test_increments_and_merges_need_no_working_copy),
        cmocka_unit_test(test_a_list_whose_baselines_were_collected_is_not_stored),
        cmocka_unit_test(test_oversized_counters_are_refused),
        cmocka_unit_test(test_a_counter_with_a_ttl_is_small_and_expires_without_memory),
    };
    random_init(&generator, 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
