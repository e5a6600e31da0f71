/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "base/random.h"
#include "cluster/digest.h"
#include "cluster/message.h"

static struct id128 id_of(uint32_t number)
{
    struct id128 id = { { 0xab } };
    memcpy(id.bytes + 1, &number, sizeof number);
    return id;
}

static uint32_t intern(struct replicas *r, uint32_t number)
{
    struct id128 id = id_of(number);
    uint32_t index;
    assert_ok(replicas_intern(r, &id, &index));
    return index;
}

static void raise_to(struct replicas *r, uint32_t number, uint64_t known, uint64_t durable)
{
    uint32_t index = intern(r, number);
    replicas_raise_known(r, index, known, number);
    replicas_raise_durable(r, index, durable);
}

/* Two tables that number the replicas differently, and the two ends of their link. */
struct pair {
    struct replicas *local, *remote;
    struct digest sender, receiver;
};

static void pair_init(struct pair *p)
{
    *p = (struct pair){ 0 };
    assert_ok(replicas_new(&p->local));
    assert_ok(replicas_new(&p->remote));
    for (uint32_t i = 0; i < 5; i++) intern(p->remote, 4 - i);
}

static void pair_release(struct pair *p)
{
    digest_release(&p->sender);
    digest_release(&p->receiver);
    replicas_free(p->local);
    replicas_free(p->remote);
}

/* Sends a digest across the link. Returns the number of items. */
static uint32_t send_digest(struct pair *p, uint32_t only, bool *ret_is_full)
{
    struct buffer body = { 0 };
    struct reader items;
    uint32_t count;
    assert_ok(digest_write_changes(&p->sender, p->local, only, &body, &count));
    assert_ok(digest_read(buffer_view(&body), ret_is_full, &items));
    assert_int_equal(reader_left(&items), count * DIGEST_ITEM_BYTES);
    assert_ok(digest_receive(&p->receiver, p->remote, buffer_view(&body)));
    buffer_release(&body);
    return count;
}

static struct digest_entry received_entry(const struct pair *p, uint32_t number)
{
    struct id128 id = id_of(number);
    return digest_lookup(&p->receiver, replicas_find(p->remote, &id));
}

static void test_first_digest_is_full_and_later_ones_are_incremental(void **state)
{
    (void)state;
    struct pair p;
    bool is_full;
    pair_init(&p);
    raise_to(p.local, 0, 10, 5);
    raise_to(p.local, 1, 20, 20);
    intern(p.local, 2); /* interned at seq 0, so not sent */
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 2);
    assert_true(is_full);
    assert_int_equal(received_entry(&p, 0).known, 10);
    assert_int_equal(received_entry(&p, 0).durable, 5);
    assert_int_equal(received_entry(&p, 1).known, 20);
    assert_int_equal(received_entry(&p, 2).known, 0);
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 0);
    assert_false(is_full);
    raise_to(p.local, 0, 10, 10); /* a change of durable alone is sent too */
    raise_to(p.local, 2, 1, 0);
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 2);
    assert_int_equal(received_entry(&p, 0).durable, 10);
    assert_int_equal(received_entry(&p, 2).known, 1);
    assert_int_equal(received_entry(&p, 1).known, 20); /* omitted entries keep their value */
    pair_release(&p);
}

static void test_digest_can_cover_a_single_replica(void **state)
{
    (void)state;
    struct pair p;
    bool is_full;
    pair_init(&p);
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 0);
    raise_to(p.local, 0, 10, 5);
    raise_to(p.local, 1, 20, 20);
    assert_int_equal(send_digest(&p, intern(p.local, 1), &is_full), 1);
    assert_int_equal(received_entry(&p, 0).known, 0);
    assert_int_equal(send_digest(&p, intern(p.local, 1), &is_full), 0);
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 1);
    assert_int_equal(received_entry(&p, 0).known, 10);
    pair_release(&p);
}

static void test_receiver_converges_to_the_senders_version_vector(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct random random;
        struct pair p;
        bool is_full;
        random_init(&random, seed);
        pair_init(&p);
        send_digest(&p, REPLICA_NONE, &is_full);
        for (int step = 0; step < 50; step++) {
            uint32_t number = (uint32_t)random_below(&random, 20);
            const struct replica_version *known = replicas_version(p.local, intern(p.local, number));
            uint64_t to = known->known + random_below(&random, 10);
            raise_to(p.local, number, to, known->durable + random_below(&random, to - known->durable + 1));
            if (random_below(&random, 3) == 0)
                send_digest(&p, intern(p.local, (uint32_t)random_below(&random, 20)), &is_full);
        }
        send_digest(&p, REPLICA_NONE, &is_full);
        for (uint32_t number = 0; number < 20; number++) {
            const struct replica_version *known = replicas_version(p.local, intern(p.local, number));
            assert_int_equal(received_entry(&p, number).known, known->known);
            assert_int_equal(received_entry(&p, number).durable, known->durable);
        }
        pair_release(&p);
    }
}

static enum err receive_item(struct pair *p, bool is_full, struct id128 id, uint64_t known, uint64_t durable)
{
    struct buffer body = { 0 };
    struct digest_item item = {
        .replica = id, .known = known, .durable = durable, .incarnation_id = 1, .finalized = 1
    };
    digest_begin(&body, is_full);
    digest_put(&body, &item);
    struct fenced f = fenced_copy(buffer_view(&body));
    enum err err = digest_receive(&p->receiver, p->remote, f.bytes);
    fenced_release(&f);
    buffer_release(&body);
    return err;
}

static void test_invalid_digest_is_rejected(void **state)
{
    (void)state;
    struct pair p;
    pair_init(&p);
    assert_err(receive_item(&p, false, id_of(1), 5, 5), ERR_CORRUPT); /* incremental before any full digest */
    assert_false(p.receiver.received_full);
    assert_err(receive_item(&p, true, (struct id128){ 0 }, 5, 5), ERR_CORRUPT);
    uint32_t before = replicas_count(p.remote);
    assert_err(receive_item(&p, true, id_of(100), 5, 6), ERR_CORRUPT); /* durable above the version */
    assert_int_equal(replicas_count(p.remote), before);
    assert_err(digest_receive(&p.receiver, p.remote, bytes_of(NULL, 0)), ERR_CORRUPT);
    assert_false(p.receiver.received_full);
    assert_ok(receive_item(&p, true, id_of(1), UINT64_MAX, UINT64_MAX));
    assert_true(p.receiver.received_full);
    assert_ok(receive_item(&p, false, id_of(1), 3, 3)); /* a version may regress if the peer's disk did */
    assert_int_equal(received_entry(&p, 1).known, 3);
    pair_release(&p);
}

static void test_full_digest_clears_omitted_entries(void **state)
{
    (void)state;
    struct pair p;
    pair_init(&p);
    assert_ok(receive_item(&p, true, id_of(1), 5, 4));
    assert_ok(receive_item(&p, false, id_of(2), 7, 7));
    assert_ok(receive_item(&p, true, id_of(3), 9, 9));
    assert_int_equal(received_entry(&p, 1).known, 0);
    assert_int_equal(received_entry(&p, 1).durable, 0);
    assert_int_equal(received_entry(&p, 2).known, 0);
    assert_int_equal(received_entry(&p, 3).known, 9);
    pair_release(&p);
}

static void test_full_replica_table_returns_an_error(void **state)
{
    (void)state;
    struct pair p;
    pair_init(&p);
    for (uint32_t i = 0; replicas_count(p.remote) <= REPLICAS_MAX; i++) intern(p.remote, i);
    assert_ok(receive_item(&p, true, id_of(77), 5, 4));
    assert_err(receive_item(&p, false, id_of(1 << 20), 5, 4), ERR_TOO_LONG);
    assert_int_equal(received_entry(&p, 77).known, 5);
    pair_release(&p);
}

static void test_sent_and_received_state_are_independent(void **state)
{
    (void)state;
    struct pair p;
    bool is_full;
    pair_init(&p);
    raise_to(p.local, 1, 20, 20);
    send_digest(&p, REPLICA_NONE, &is_full);
    raise_to(p.remote, 1, 7, 7);
    struct buffer body = { 0 };
    uint32_t count;
    assert_ok(digest_write_changes(&p.receiver, p.remote, REPLICA_NONE, &body, &count));
    assert_int_equal(count, 1);
    assert_ok(digest_receive(&p.sender, p.local, buffer_view(&body)));
    buffer_release(&body);
    assert_int_equal(digest_lookup(&p.sender, intern(p.local, 1)).known, 7);
    assert_int_equal(received_entry(&p, 1).known, 20);
    assert_int_equal(send_digest(&p, REPLICA_NONE, &is_full), 0);
    pair_release(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_first_digest_is_full_and_later_ones_are_incremental),
        cmocka_unit_test(test_digest_can_cover_a_single_replica),
        cmocka_unit_test(test_receiver_converges_to_the_senders_version_vector),
        cmocka_unit_test(test_invalid_digest_is_rejected),
        cmocka_unit_test(test_full_digest_clears_omitted_entries),
        cmocka_unit_test(test_full_replica_table_returns_an_error),
        cmocka_unit_test(test_sent_and_received_state_are_independent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
