/* SPDX-License-Identifier: Apache-2.0 */
/* The invariant checker accepts a valid stripe and names each kind of corruption. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"

static void expect_violation(const struct keyspace *k, const char *words)
{
    const char *violation = keyspace_check(k);
    if (!violation || !strstr(violation, words)) fail_msg("expected '%s', got '%s'", words, violation ? violation : "");
}

/* Flips bits of a field, checks the report, and flips them back. */
#define EXPECT_CAUGHT(k, field, bits, words)                                                                           \
    ((void)((field) ^= (bits)), expect_violation(k, words), (void)((field) ^= (bits)), assert_null(keyspace_check(k)))

static struct cell *cell_named(struct fixture *f, const char *text)
{
    const struct bytes name = bytes_of_text(text);
    return stripe_cell(f->keyspace->stripes, table_find(f->keyspace->stripes, hash_of(f, name), name));
}

static void test_each_kind_of_corruption_is_reported(void **state)
{
    (void)state;
    struct fixture f;
    struct changed changed;
    const struct bytes name = bytes_of_text("expiring");
    const struct change set = { .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 };
    assert_ok(fixture_new(1, &f));
    struct keyspace *k = f.keyspace;
    merge(&f, 2, "shared", 1, 10);
    merge(&f, 3, "shared", 1, 20);
    merge(&f, 2, "expiring", 2, 1);
    assert_ok(keyspace_change(k, hash_of(&f, name), name, &set, &changed));
    commit_all(&f);
    (void)add(&f, "pending", 1);
    assert_null(keyspace_check(k));

    struct stripe *s = k->stripes;
    struct cell *shared = cell_named(&f, "shared"), *pending = cell_named(&f, "pending");
    struct cell *timed = cell_named(&f, "expiring");
    assert_true(cell_is_serialized(timed));
    EXPECT_CAUGHT(k, k->expiry_indexes->times[0], 1 << 20, "expiry index");
    assert_ok(stripe_expand(s, table_find(s, hash_of(&f, name), name)));
    struct expanded *expanded = timed->expanded;
    const uint32_t to_same_replica = expanded->entries[0].replica ^ expanded->entries[1].replica;
    EXPECT_CAUGHT(k, shared->name[0], 1, "by its name");
    EXPECT_CAUGHT(k, shared->net, 1, "cached value");
    EXPECT_CAUGHT(k, shared->kind, CELL_DIRTY_ODD, "on no dirty list");
    EXPECT_CAUGHT(k, shared->kind, CELL_LISTED_ODD, "no pending-write record");
    EXPECT_CAUGHT(k, pending->replica, 0x4000, "unknown replica");
    EXPECT_CAUGHT(k, pending->kind, CELL_DIRTY_EVEN | CELL_LISTED_EVEN, "leaked");
    EXPECT_CAUGHT(k, stripe_pending_record(s, pending->pending)->cell, 1, "another counter");
    EXPECT_CAUGHT(k, stripe_pending_record(s, pending->pending)->next[0], pending->pending, "dirty list is broken");
    EXPECT_CAUGHT(k, expanded->value, 1, "cached value");
    EXPECT_CAUGHT(k, expanded->entries[0].replica, to_same_replica, "two entries");
    EXPECT_CAUGHT(k, timed->has_increments, 1, "pending writes");
    EXPECT_CAUGHT(k, stripe_pending_record(s, pending->pending)->state, 1, "version of an own entry");
    EXPECT_CAUGHT(k, k->expiry_indexes->count, 1, "number of expiring");
    EXPECT_CAUGHT(k, expanded->until_ms, 8, "expiry index");
    EXPECT_CAUGHT(k, timed->queue_next, 2, "GC queue");
    EXPECT_CAUGHT(k, s->existing, 1, "number of counters");
    EXPECT_CAUGHT(k, s->heap_bytes, 8, "memory accounting");
    EXPECT_CAUGHT(k, s->cells_free, 1, "free list");
    EXPECT_CAUGHT(k, k->marks[0], 1, "skip a dirty stripe");
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_kind_of_corruption_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
