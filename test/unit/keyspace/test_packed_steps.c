/* SPDX-License-Identifier: Apache-2.0 */
/* What the keyspace stores of a budget step: its packed record, and its receipts. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/hash/ended.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/section.h"

#define WINDOW_MS 600000u

static enum err begin(struct fixture *f, uint64_t incarnation_id, uint64_t id_bytes_max)
{
    const enum err err = fixture_new(4, f);
    if (err != ERR_OK) return err;
    struct receipts *r = keyspace_receipts(f->keyspace);
    r->own_writer = fixture_id(OWN);
    r->own_incarnation_id = incarnation_id;
    keyspace_limit_ids(f->keyspace, WINDOW_MS, id_bytes_max);
    keyspace_set_clock(f->keyspace, 1000000);
    keyspace_use_packed_steps(f->keyspace);
    return ERR_OK;
}

/* Records */

static struct key_ref ended_key(struct fixture *f)
{
    const struct bytes name = bytes_of_text("a" ENDED_INFIX "0");
    return (struct key_ref){ name, hash_of(f, name), 0 };
}

static enum err add_record(struct fixture *f, struct request_id id, struct bytes fields)
{
    const struct key_ref key = ended_key(f);
    const struct ended_record record = { ENDED_STRICT_COST, fields };
    keyspace_begin_section(f->keyspace, LOCKS_ALL);
    const enum err err = keyspace_ended_add(f->keyspace, &key, id, record, &(uint64_t){ 0 });
    keyspace_end_section(f->keyspace, LOCKS_ALL);
    return err;
}

static bool count_record(void *count, struct ended_record record)
{
    ++*(uint32_t *)count;
    return record.flags == ENDED_STRICT_COST;
}

static uint32_t count_records(struct fixture *f, struct request_id id)
{
    const struct key_ref key = ended_key(f);
    uint32_t count = 0;
    assert_ok(keyspace_ended_find(f->keyspace, &key, &(struct ended_lookup){ id, count_record, .context = &count }));
    return count;
}

static void record_has_the_documented_bytes_and_72_bits_of_its_id(void **state)
{
    (void)state;
    const struct request_id id = { UINT64_C(0x0807060504030201), 0x09000000 };
    struct fixture f;
    struct buffer text = { 0 };
    struct member_value root = { .name = bytes_of_text("#") };
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    assert_ok(add_record(&f, id, bytes_of_text("xy")));
    const struct key_ref key = ended_key(&f);
    assert_ok(keyspace_members_read(f.keyspace, &key, KEY_HASH, &root, 1, &text, &(struct read_result){ 0 }));
    assert_true(bytes_equal(root.text, bytes_of_text("\x84\1\2\3\4\5\6\7\x08\x09\2xy")));
    assert_int_equal(count_records(&f, id), 1);
    for (uint32_t bit = 0; bit < 64; bit++)
        assert_int_equal(count_records(&f, (struct request_id){ id.low ^ UINT64_C(1) << bit, id.high }), 0);
    for (uint32_t bit = 24; bit < 32; bit++)
        assert_int_equal(count_records(&f, (struct request_id){ id.low, id.high ^ 1u << bit }), 0);
    buffer_release(&text);
    fixture_release(&f);
}

/* The published chance of a false match depends on these numbers. */
static void path_holds_13_blocks_of_42_records_and_needs_no_root(void **state)
{
    (void)state;
    struct fixture f;
    struct request_id id = { 0 };
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    for (; id.low < UINT64_C(13) * 42; id.low++) assert_ok(add_record(&f, id, bytes_of_text("x")));
    assert_err(add_record(&f, id, bytes_of_text("x")), ERR_TOO_LONG);
    commit_all(&f);
    const struct key_ref key = ended_key(&f);
    struct member_value root = { .name = bytes_of_text("#") };
    assert_ok(keyspace_members_write(f.keyspace, &key, KEY_HASH, &(struct member_write){ .kind = CHANGE_DELETE }, &root,
                                     1, &(struct read_result){ 0 }));
    while (id.low-- > 0) assert_int_equal(count_records(&f, id), id.low >= 42);
    fixture_release(&f);
}

/* Receipts */

enum writer { CLIENT, STRICT_STEP, WEAK_STEP };

/* ERR_EXISTS for a replay. */
static enum err add_cost(struct fixture *f, uint64_t number, enum writer writer)
{
    const struct bytes name = bytes_of_text("a" SPENT_SUFFIX);
    const struct budget_step_ref step = { writer == STRICT_STEP, { number, 1 }, name, hash_of(f, name) };
    const struct change change = { CHANGE_ADD, 1, INT64_MIN, INT64_MAX, .step = writer == CLIENT ? NULL : &step };
    struct changed changed;
    const enum err err = keyspace_add_once(f->keyspace, step.spent_hash, name, &change, step.id, &changed);
    return changed.is_replay ? ERR_EXISTS : err;
}

static void outage_keeps_the_earliest_steps_and_refuses_no_id(void **state)
{
    (void)state;
    const uint64_t limit = 200000;
    struct fixture f;
    assert_ok(begin(&f, 5, limit));
    for (uint64_t number = 0; number < 20000; number++) {
        keyspace_set_clock(f.keyspace, 1000000 + number * 10000);
        assert_ok(add_cost(&f, number, number % 50 == 0 ? CLIENT : STRICT_STEP));
        if (number % 50 == 0) commit_all(&f);
    }
    assert_true(keyspace_id_stats(f.keyspace).bytes < limit * 9 / 8);
    for (uint64_t number = 0; number < 2000; number++) assert_err(add_cost(&f, number, STRICT_STEP), ERR_EXISTS);
    const struct time_range abandoned = keyspace_receipts(f.keyspace)->own[LOG_STEPS]->steps.abandoned;
    assert_in_range(abandoned.from_ms, 21000, 50000);
    assert_in_range(abandoned.to_ms, 185000, 196000);
    fixture_release(&f);
}

static enum err add_and_recover(void *batches)
{
    struct fixture f;
    enum err err = begin(&f, 6, ID_MEMORY_DEFAULT);
    if (err != ERR_OK) return err;
    const struct receipts *r = keyspace_receipts(f.keyspace);
    err = add_cost(&f, 100, WEAK_STEP);
    assert_int_equal(r->steps.record_refs, err == ERR_OK);
    for (struct reader in = reader_of(buffer_view(batches)); err == ERR_OK && reader_left(&in) > 0;)
        err = receipt_batch_merge(f.keyspace, reader_string(&in, SIZE_MAX), 0, &(struct batch_extent){ 0 });
    if (err == ERR_OK) assert_true(r->steps.record_refs == 6 && keyspace_id_stats(f.keyspace).count == 11);
    fixture_release(&f);
    return err;
}

static void receipts_of_steps_survive_a_snapshot_and_are_freed(void **state)
{
    (void)state;
    struct fixture f;
    struct buffer batch = { 0 }, batches = { 0 };
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    struct receipts *r = keyspace_receipts(f.keyspace);
    for (uint64_t number = 0; number < 10; number++)
        assert_ok(add_cost(&f, number, number % 2 ? WEAK_STEP : STRICT_STEP));
    commit_all(&f);
    for (struct receipt_scan scan = { 0 }; receipt_batch_scan(r, &scan, &batch); buffer_clear(&batch))
        buffer_string(&batches, buffer_view(&batch));
    assert_true(each_allocation_fails(add_and_recover, &batches) > 10);

    r->own[LOG_STEPS]->steps.obsolete_end = 5;
    while (receipts_expire(r, 1000)) continue;
    assert_int_equal(keyspace_id_stats(f.keyspace).count, 5);
    receipts_raise_horizon(r, 1000);
    while (receipts_expire(r, 1000 + WINDOW_MS)) continue;
    assert_int_equal(r->stats.bytes + r->steps.bytes + r->steps.record_refs, 0);
    buffer_release(&batch);
    buffer_release(&batches);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(record_has_the_documented_bytes_and_72_bits_of_its_id),
        cmocka_unit_test(path_holds_13_blocks_of_42_records_and_needs_no_root),
        cmocka_unit_test(outage_keeps_the_earliest_steps_and_refuses_no_id),
        cmocka_unit_test(receipts_of_steps_survive_a_snapshot_and_are_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
