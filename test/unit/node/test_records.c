/* SPDX-License-Identifier: Apache-2.0 */
/* The node's metadata records, written and recovered. docs/internals/FORMATS.md specifies the bytes. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "cluster/message.h"
#include "crdt/replicas.h"
#include "node/context.h"
#include "node/records.h"
#include "node/replication/divergence.h"

static struct stats stats;

static struct id128 example_id(uint8_t first)
{
    struct id128 id;
    for (uint8_t i = 0; i < 16; i++) id.bytes[i] = (uint8_t)(first + i);
    return id;
}

static struct node *node_make(const char *cluster)
{
    struct node_options options = { .name = "a:1",
                                    .cluster = cluster,
                                    .heartbeat_ms = 500,
                                    .peer_timeout_ms = 3000,
                                    .backoff_ms_min = 500,
                                    .backoff_ms_max = 30000,
                                    .stripes = 1,
                                    .incarnation_id = 0x0102030405060708,
                                    .replica = example_id(0xa0),
                                    .stats = &stats };
    struct node *n;
    assert_ok(node_new(&options, &n));
    return n;
}

static const uint8_t identity[] = {
    0x04, 0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa,
    0xab, 0xac, 0xad, 0xae, 0xaf, 0x05, 0x71, 0x75, 0x69, 0x70, 0x75,
};
static const uint8_t incarnation[] = {
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf,
    0x08, 0x07, 0x06, 0x05, 0x04, 0x03, 0x02, 0x01, 0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
};
static const uint8_t members[] = {
    0x03, 0x62, 0x3a, 0x32, 0xb0, 0xb1, 0xb2, 0xb3, 0xb4, 0xb5, 0xb6, 0xb7, 0xb8, 0xb9, 0xba, 0xbb, 0xbc,
    0xbd, 0xbe, 0xbf, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0x63, 0x3a, 0x33, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x01,
};
static const uint8_t vector[] = {
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf,
    0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x09, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
    0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
};
/* Includes the incarnation that is about to start. */
static const uint8_t histories[] = {
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf, 0x28,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x09, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x28, 0x00,
    0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05, 0x04, 0x03, 0x02, 0x01,
};
#define HISTORIES_AT_COUNT 49
#define HISTORIES_BEFORE_BYTES (sizeof histories - 16)
static const uint8_t reassignment[] = {
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf,
    0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x08, 0x07, 0x06, 0x05, 0x04, 0x03, 0x02, 0x01,
};

static const uint8_t votes[] = {
    0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae, 0xaf,
    0x29, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x28, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
};

static enum err recover(struct node *n, uint8_t kind, const uint8_t *bytes, size_t len)
{
    struct fenced f = fenced_copy(bytes_of(bytes, len));
    enum err err = node_recover(n, kind, f.bytes);
    fenced_release(&f);
    return err;
}

/* Recovers the example history before this incarnation: one incarnation, which wrote all 40 seqs. */
static enum err recover_histories(struct node *n)
{
    uint8_t before[HISTORIES_BEFORE_BYTES];
    memcpy(before, histories, sizeof before);
    before[HISTORIES_AT_COUNT] = 1;
    return recover(n, RECORD_HISTORIES, before, sizeof before);
}

/* A node that has recovered the example records, in journal order. */
static struct node *node_recovered(void)
{
    struct node *n = node_make("quipu");
    assert_ok(recover(n, RECORD_IDENTITY, identity, sizeof identity));
    assert_ok(recover(n, RECORD_INCARNATION, incarnation, sizeof incarnation));
    assert_ok(recover(n, RECORD_MEMBERS, members, sizeof members));
    assert_ok(recover(n, RECORD_VECTOR, vector, sizeof vector));
    assert_ok(recover_histories(n));
    return n;
}

static void check_record(const struct record *r, uint8_t kind, const uint8_t *expected, size_t len)
{
    assert_int_equal(r->kind, kind);
    assert_int_equal(r->bytes->len - r->skip, len);
    assert_memory_equal(r->bytes->ptr + r->skip, expected, len);
}

static void test_the_examples_of_the_formats_page(void **state)
{
    (void)state;
    struct node *n = node_recovered();
    struct id128 mentioned = { { 7 } };
    uint32_t index;
    assert_ok(replicas_intern(n->replicas, &mentioned, &index)); /* at seq 0, so not in the vector */
    struct actions actions = { 0 };
    assert_ok(node_start(n, 1000, 1700000000000u, &actions));
    const struct action *append = NULL;
    for (uint32_t i = 0; i < actions.count && !append; i++) {
        if (actions.items[i].kind == ACTION_APPEND) append = &actions.items[i];
    }
    assert_non_null(append);
    assert_int_equal(append->as.append.number, 1);
    assert_int_equal(append->as.append.count, 4);
    check_record(&append->as.append.records[0], RECORD_IDENTITY, identity, sizeof identity);
    check_record(&append->as.append.records[1], RECORD_INCARNATION, incarnation, sizeof incarnation);
    struct record member_items = append->as.append.records[2];
    member_items.skip += 5 * (1 + strlen(n->name) + 21); /* the items of the cluster ID */
    check_record(&member_items, RECORD_MEMBERS, members, sizeof members);
    check_record(&append->as.append.records[3], RECORD_HISTORIES, histories, sizeof histories);
    actions_release(&actions);
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    records_identity(n, records, &count, true); /* as at the start of a snapshot */
    assert_int_equal(count, 5);
    check_record(&records[3], RECORD_VECTOR, vector, sizeof vector);
    check_record(&records[4], RECORD_HISTORIES, histories, sizeof histories);
    for (uint32_t i = 0; i < count; i++) shared_drop(records[i].bytes);
    struct record record = records_reassignment(n, n->own, 40, n->incarnation_id);
    check_record(&record, RECORD_REASSIGNMENT, reassignment, sizeof reassignment);
    shared_drop(record.bytes);
    history_vote(n, n->own, 41, 40);
    record = records_votes(n, 2);
    check_record(&record, RECORD_VOTES, votes, sizeof votes);
    shared_drop(record.bytes);
    node_free(n);
}

static void test_recovery_restores_identity_and_members(void **state)
{
    (void)state;
    struct node *n = node_recovered();
    struct actions actions = { 0 };
    assert_ok(node_start(n, 1000, 1700000000000u, &actions));
    actions_release(&actions);
    struct id128 own = example_id(0xa0), peer = example_id(0xb0);
    assert_true(id128_equal(replicas_id(n->replicas, n->own), &own));
    assert_int_equal(n->own_seq, 40); /* the next seq is 41 */
    assert_int_equal(n->members.members_count, 2);
    assert_string_equal(n->members.members[0].name, "b:2");
    assert_true(id128_equal(&n->members.members[0].replica, &peer));
    assert_true(member_is_active(&n->members.members[0]));
    assert_int_equal(n->members.members[1].epoch, 1);
    assert_false(member_is_active(&n->members.members[1])); /* a departed member stays departed */
    node_free(n);
}

static void test_truncated_record_is_corruption(void **state)
{
    (void)state;
    const struct {
        uint8_t kind;
        const uint8_t *bytes;
        size_t len;
    } records[] = { { RECORD_IDENTITY, identity, sizeof identity },
                    { RECORD_INCARNATION, incarnation, sizeof incarnation },
                    { RECORD_MEMBERS, members, sizeof members },
                    { RECORD_VECTOR, vector, sizeof vector },
                    { RECORD_HISTORIES, histories, sizeof histories },
                    { RECORD_REASSIGNMENT, reassignment, sizeof reassignment },
                    { RECORD_VOTES, votes, sizeof votes } };
    for (size_t i = 0; i < sizeof records / sizeof *records; i++) {
        for (size_t len = 0; len < records[i].len; len++) {
            const uint8_t kind = records[i].kind;
            bool list =
                kind == RECORD_MEMBERS || kind == RECORD_VECTOR || kind == RECORD_HISTORIES || kind == RECORD_VOTES;
            bool at_boundary = list && (len == 0 || (records[i].kind == RECORD_MEMBERS && len == 25));
            struct node *n = node_make("quipu");
            assert_err(recover(n, records[i].kind, records[i].bytes, len), at_boundary ? ERR_OK : ERR_CORRUPT);
            node_free(n);
        }
    }
}

static enum err recover_mutated(uint8_t kind, const uint8_t *bytes, size_t len, size_t at, uint8_t value)
{
    uint8_t copy[96];
    assert_true(len <= sizeof copy && at < len);
    memcpy(copy, bytes, len);
    copy[at] = value;
    struct node *n = node_make("quipu");
    enum err err = recover(n, kind, copy, len);
    node_free(n);
    return err;
}

static void test_invalid_records_are_rejected(void **state)
{
    (void)state;
    struct node *n = node_make("another");
    assert_err(recover(n, RECORD_IDENTITY, identity, sizeof identity),
               ERR_INVALID); /* the journal of another cluster */
    assert_err(recover(n, RECORD_VOTES + 1, identity, sizeof identity), ERR_CORRUPT);
    assert_err(recover(n, RECORD_OWN, identity, sizeof identity), ERR_CORRUPT);
    node_free(n);
    assert_err(recover_mutated(RECORD_IDENTITY, identity, sizeof identity, 0, 9), ERR_NEWER);
    assert_err(recover_mutated(RECORD_IDENTITY, identity, sizeof identity, 0, 0), ERR_CORRUPT);
    assert_err(recover_mutated(RECORD_IDENTITY, identity, sizeof identity, 17, 4), ERR_CORRUPT); /* a byte too many */
    assert_err(recover_mutated(RECORD_MEMBERS, members, sizeof members, 3, 'x'), ERR_CORRUPT);   /* no port */
    assert_ok(recover_mutated(RECORD_MEMBERS, members, sizeof members, 3, '9'));
    /* duplicate start */
    assert_err(recover_mutated(RECORD_HISTORIES, histories, sizeof histories, 66, 0), ERR_CORRUPT);
    /* one too many */
    assert_err(recover_mutated(RECORD_HISTORIES, histories, sizeof histories, HISTORIES_AT_COUNT, 1), ERR_CORRUPT);
    /* `left` is not a boolean */
    assert_err(recover_mutated(RECORD_MEMBERS, members, sizeof members, 49, 2), ERR_CORRUPT);
}

/* 0.1.0 wrote a fingerprint in the field that now holds the GC horizon. */
static void test_legacy_fingerprint_is_not_read_as_a_gc_horizon(void **state)
{
    (void)state;
    struct node *n = node_recovered();
    const struct digest_item item = {
        .replica = { { 9 } }, .known = 40, .incarnation_id = 1, .fingerprint = 0xfedcba9876543210u
    };
    const struct digest_item now = { .replica = { { 9 } }, .known = 41, .incarnation_id = 1, .fingerprint = 30 };
    struct buffer out = { 0 };
    digest_put(&out, &item);
    assert_ok(recover(n, RECORD_VECTOR, out.ptr, out.len));
    const uint32_t replica = replicas_find(n->replicas, &item.replica);
    assert_int_equal(replicas_version(n->replicas, replica)->gc_horizon, 0);
    buffer_clear(&out);
    digest_put(&out, &now);
    assert_ok(recover(n, RECORD_VECTOR, out.ptr, out.len));
    assert_int_equal(replicas_version(n->replicas, replica)->gc_horizon, 30);
    buffer_release(&out);
    node_free(n);
}

static void recover_block(struct node *n, uint8_t kind, const struct block_header *header, struct entry entry,
                          uint64_t before_seq)
{
    const struct entry before = { .seq = before_seq, .net = (int128)before_seq };
    struct buffer block = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block, header);
    block_put_with_images(&writer, n->replicas, bytes_of_text("theirs"), &entry, &before, before_seq > 0);
    block_end(&writer, entry.seq);
    assert_ok(recover(n, kind, block.ptr, block.len));
    buffer_release(&block);
}

static void expect_reassigned(void *replica, const struct visit *visit)
{
    function_called();
    assert_int_equal(visit->count, 2);
    for (uint32_t i = 0; i < 2; i++) {
        const struct replica_entry *found = &visit->entries[i];
        assert_int_equal(found->entry.net, found->replica == *(const uint32_t *)replica ? 2 : 9 - 2);
    }
}

/* The snapshot already has seq 4, of incarnation 8, which the rest of the journal replays and then reassigns. In
 * between, incarnation 7 is known to be finalized while its successor is still unknown. */
static void test_before_image_in_a_snapshot_survives_until_the_reassignment(void **state)
{
    (void)state;
    struct node *n = node_recovered();
    const struct block_header snapshot = { .kind = BLOCK_SNAPSHOT, .replica = example_id(0xb0) };
    struct block_header header = {
        .kind = BLOCK_DELTA, .replica = snapshot.replica, .incarnation_id = 7, .finalized = 1
    };
    recover_block(n, RECORD_ENTRIES, &snapshot, (struct entry){ .seq = 4, .net = 9 }, 2);
    recover_block(n, RECORD_PEER, &header, (struct entry){ .seq = 2, .net = 2 }, 0);
    header.from = 2;
    header.prev_incarnation_id = 7;
    header.incarnation_id = 8;
    recover_block(n, RECORD_PEER, &header, (struct entry){ .seq = 4, .net = 9 }, 2);
    const uint32_t replica = replicas_find(n->replicas, &header.replica);
    const struct record record = records_reassignment(n, replica, 2, 0);
    assert_ok(recover(n, record.kind, record.bytes->ptr + record.skip, record.bytes->len - record.skip));
    shared_drop(record.bytes);
    struct walk walk = { 0 };
    expect_function_call(expect_reassigned);
    while (keyspace_walk(n->keyspace, &walk, 10, expect_reassigned, &(uint32_t){ replica })) continue;
    node_free(n);
}

static void test_journal_without_an_identity_is_corrupt(void **state)
{
    (void)state;
    struct node *n = node_make("quipu");
    struct actions actions = { 0 };
    assert_ok(recover(n, RECORD_VECTOR, vector, sizeof vector));
    assert_err(node_start(n, 1000, 1700000000000u, &actions), ERR_CORRUPT); /* no identity record */
    actions_release(&actions);
    node_free(n);
}

static void test_random_records_do_not_crash_recovery(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 5);
    struct node *n = node_make("quipu");
    uint32_t taken = 0;
    for (int i = 0; i < 20000; i++) {
        uint8_t bytes[96];
        size_t len = (size_t)random_below(&random, sizeof bytes);
        for (size_t k = 0; k < len; k++) bytes[k] = (uint8_t)random_u64(&random);
        if (len > 0 && i % 2) bytes[0] = (uint8_t)random_below(&random, 4);
        taken += recover(n, (uint8_t)random_below(&random, RECORD_VOTES + 2), bytes, len) == ERR_OK;
    }
    assert_true(taken > 0);
    node_free(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_examples_of_the_formats_page),
        cmocka_unit_test(test_recovery_restores_identity_and_members),
        cmocka_unit_test(test_truncated_record_is_corruption),
        cmocka_unit_test(test_invalid_records_are_rejected),
        cmocka_unit_test(test_legacy_fingerprint_is_not_read_as_a_gc_horizon),
        cmocka_unit_test(test_before_image_in_a_snapshot_survives_until_the_reassignment),
        cmocka_unit_test(test_journal_without_an_identity_is_corrupt),
        cmocka_unit_test(test_random_records_do_not_crash_recovery),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
