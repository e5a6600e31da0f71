/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/keys/open_key.h"
#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/receipts/retention.h"

#include <pthread.h>

#define WINDOW_MS 1000u
#define THREAD_IDS 5000u

static enum err begin(struct fixture *f, uint64_t incarnation_id, uint64_t bytes_max)
{
    const enum err err = fixture_new(4, f);
    if (err != ERR_OK) return err;
    struct receipts *r = keyspace_receipts(f->keyspace);
    r->own_writer = fixture_id(OWN);
    r->own_incarnation_id = incarnation_id;
    keyspace_limit_ids(f->keyspace, WINDOW_MS, bytes_max);
    keyspace_set_clock(f->keyspace, 1000000);
    return ERR_OK;
}

/* Adds 1 to one of the counters a to h. Returns ERR_EXISTS for a replay. */
static enum err add_once(struct fixture *f, uint64_t id)
{
    static const struct change change = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct bytes name = bytes_of(&"abcdefgh"[id % 8], 1);
    struct changed changed;
    const enum err err =
        keyspace_add_once(f->keyspace, hash_of(f, name), name, &change, (struct request_id){ id, 7 }, &changed);
    return changed.is_replay ? ERR_EXISTS : err;
}

static void batch_has_the_documented_bytes(void **state)
{
    (void)state;
    static const char expected[] = "\0\0\0\0\0\0\0\0"
                                   "\1\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
                                   "\5\0\0\0\0\0\0\0\0"
                                   "\1a\x10\0\0\0\0\0\0\0\7\0\0\0\2\2\xd0\x0f\0"
                                   "\0\x08\0\0\0\0\0\0\0\7\0\0\0\2\0\0\0";
    struct fixture f;
    struct buffer out = { 0 };
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    assert_ok(add_once(&f, 8));
    assert_ok(add_once(&f, 16));
    commit_all(&f);
    assert_true(receipt_batch_scan(keyspace_receipts(f.keyspace), &(struct receipt_scan){ 0 }, &out));
    assert_true(bytes_equal(buffer_view(&out), bytes_of(expected, sizeof expected - 1)));
    buffer_release(&out);
    fixture_release(&f);
}

/* Without a horizon, as in an outage. 64 bytes for each id in the window must be enough. */
static void steady_stream_fits_a_fixed_limit(void **state)
{
    (void)state;
    struct fixture f;
    const uint64_t per_window = 4 * WINDOW_MS;
    uint64_t id = 0;
    assert_ok(begin(&f, 5, 64 * per_window));
    for (; id < 8 * per_window; id++) {
        keyspace_set_clock(f.keyspace, 1000000 + id * 250);
        assert_ok(add_once(&f, id));
        if (id >= per_window) assert_err(add_once(&f, id - per_window + 4), ERR_EXISTS);
        if (id % 50 == 0) commit_all(&f);
    }
    while (add_once(&f, id) == ERR_OK && ++id < 9 * per_window) commit_all(&f);
    assert_err(add_once(&f, id), ERR_IDS_FULL);
    assert_err(add_once(&f, id - 1), ERR_EXISTS);
    assert_int_equal(get(&f, "h").value, id / 8);

    struct receipts *r = keyspace_receipts(f.keyspace);
    assert_false(receipts_expire(r, 100000));
    receipts_raise_horizon(r, 100000);
    while (receipts_expire(r, 100000)) continue;
    assert_int_equal(r->stats.bytes + r->by_id.cap + r->chunks.cap + r->counters.cap, 0);
    fixture_release(&f);
}

static enum err add_and_merge(void *batch)
{
    struct fixture f;
    struct batch_extent extent;
    enum err err = begin(&f, 6, ID_MEMORY_DEFAULT);
    if (err != ERR_OK) return err;
    err = add_once(&f, 8);
    assert_int_equal(get(&f, "a").value, err == ERR_OK);
    assert_int_equal(keyspace_id_stats(f.keyspace).count, err == ERR_OK);
    for (int i = 0; i < 2 && err == ERR_OK; i++)
        err = receipt_batch_merge(f.keyspace, buffer_view(batch), 1000, &extent);
    if (err == ERR_OK) assert_int_equal(keyspace_id_stats(f.keyspace).count, 21);
    fixture_release(&f);
    return err;
}

static void failed_allocation_leaves_the_id_unused(void **state)
{
    (void)state;
    struct fixture f;
    struct buffer batch = { 0 };
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    for (uint64_t id = 0; id < 20; id++) assert_ok(add_once(&f, id));
    commit_all(&f);
    assert_true(receipt_batch_scan(keyspace_receipts(f.keyspace), &(struct receipt_scan){ 0 }, &batch));
    assert_true(each_allocation_fails(add_and_merge, &batch) > 20);
    buffer_release(&batch);
    fixture_release(&f);
}

static void *add_all(void *f)
{
    for (uint64_t id = 0; id < THREAD_IDS; id++) {
        const enum err err = add_once(f, id);
        REQUIRE(err == ERR_OK || err == ERR_EXISTS);
    }
    return NULL;
}

static void concurrent_attempts_count_once(void **state)
{
    (void)state;
    struct fixture f;
    pthread_t threads[2];
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    for (int i = 0; i < 2; i++) assert_int_equal(pthread_create(&threads[i], NULL, add_all, &f), 0);
    while (keyspace_id_stats(f.keyspace).count < THREAD_IDS) commit_all(&f);
    for (int i = 0; i < 2; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
    commit_all(&f);
    assert_int_equal(keyspace_receipts(f.keyspace)->own[LOG_ORDINARY]->end, THREAD_IDS);
    assert_int_equal(get(&f, "a").value, THREAD_IDS / 8);
    fixture_release(&f);
}

/* Adds to the field f of the hash h. */
static enum err add_to_field(struct fixture *f, uint64_t id, decimal amount)
{
    struct name_buffer room;
    const struct name_parts parts = { NAME_FIELD, 0, bytes_of_text("h"), bytes_of_text("f") };
    const struct bytes stored = name_encode(&parts, room.bytes);
    const struct counter_name name = { hash_of(f, stored), stored };
    struct open_key o = key_lock(f->keyspace, &(struct key_ref){ parts.key, hash_of(f, parts.key), 0 });
    struct key_member field = key_member_find(&o, KEY_HASH, parts.field);
    uint32_t ref;
    const enum err err = receipt_reserve(o.k, o.s, name, (struct request_id){ id, 7 }, amount, &ref);
    if (err == ERR_OK) {
        assert_ok(key_member_add_decimal(&o, &field, amount, &(struct read_result){ 0 }));
        receipt_conclude(o.k, o.s, name, ref, true);
    }
    key_unlock(&o);
    return err;
}

static void decimal_amounts_survive_a_batch(void **state)
{
    (void)state;
    static const decimal amounts[] = { DECIMAL_ONE, -1, DECIMAL_MAX - DECIMAL_ONE, -5 * DECIMAL_ONE / 2 };
    struct fixture f, peer;
    struct buffer out = { 0 };
    struct batch_extent extent;
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    assert_ok(begin(&peer, 6, ID_MEMORY_DEFAULT));
    for (uint32_t i = 0; i < 4; i++) {
        assert_ok(add_to_field(&f, i, amounts[i]));
        commit_all(&f);
        assert_err(add_to_field(&f, i, amounts[i]), ERR_EXISTS);
        assert_err(add_to_field(&f, i, amounts[i] + 1), ERR_ID_REUSED);
    }
    assert_true(receipt_batch_scan(keyspace_receipts(f.keyspace), &(struct receipt_scan){ 0 }, &out));
    assert_ok(receipt_batch_merge(peer.keyspace, buffer_view(&out), 1000, &extent));
    const struct receipts *r = keyspace_receipts(peer.keyspace);
    for (uint32_t i = 0; i < 4; i++) assert_true(receipt_amount(r, log_seek(r, extent.log, i)) == amounts[i]);
    out.ptr[out.len - 6] ^= 1; /* the sign of the last fraction */
    assert_err(receipt_batch_merge(peer.keyspace, buffer_view(&out), 1000, &extent), ERR_CORRUPT);
    buffer_release(&out);
    fixture_release(&peer);
    fixture_release(&f);
}

/* A node that has missed a collection may hold any older version of the entry, or none. */
static void older_tombstone_counts_as_a_collected_entry(void **state)
{
    (void)state;
    struct fixture f, peer;
    struct buffer batch = { 0 };
    struct batch_extent extent;
    assert_ok(begin(&f, 5, ID_MEMORY_DEFAULT));
    assert_ok(begin(&peer, 6, ID_MEMORY_DEFAULT));
    for (uint64_t id = 0; id < 2; id++) {
        assert_ok(add_once(&f, id));
        commit_all(&f);
    }
    assert_true(receipt_batch_scan(keyspace_receipts(f.keyspace), &(struct receipt_scan){ 0 }, &batch));
    assert_ok(receipt_batch_merge(peer.keyspace, buffer_view(&batch), 1000, &extent));
    const struct receipts *r = keyspace_receipts(peer.keyspace);
    const uint32_t ref = log_find(r, extent.log, 1);
    const uint64_t seq = receipt_read(r, ref).seq;
    struct extras reset = { .self_baseline = { .seq = seq - 1 } };
    const struct entry live = { .seq = seq - 1, .net = 1 }, tombstone = { .seq = seq - 1, .extras = &reset };
    assert_true(live.seq > 0 && entry_is_tombstone(&tombstone));
    extent.log->seq_max = UINT64_MAX;
    for (extent.log->collected = seq - 1; extent.log->collected <= seq; extent.log->collected++) {
        assert_int_equal(receipt_is_in_force(r, ref, NULL), extent.log->collected == seq);
        assert_int_equal(receipt_is_in_force(r, ref, &tombstone), extent.log->collected == seq);
        assert_false(receipt_is_in_force(r, ref, &live));
    }
    buffer_release(&batch);
    fixture_release(&peer);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(batch_has_the_documented_bytes),
        cmocka_unit_test(decimal_amounts_survive_a_batch),
        cmocka_unit_test(steady_stream_fits_a_fixed_limit),
        cmocka_unit_test(failed_allocation_leaves_the_id_unused),
        cmocka_unit_test(concurrent_attempts_count_once),
        cmocka_unit_test(older_tombstone_counts_as_a_collected_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
