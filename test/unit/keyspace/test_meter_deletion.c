/* SPDX-License-Identifier: Apache-2.0 */
/* One node deletes a meter while another, which has not received that yet, writes to it in the background. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/meter/handover.h"
#include "keyspace/meter/meter.h"
#include "keyspace/meter/sweep.h"
#include "keyspace/receipts/retention.h"

#define OLD_TTL_MS (10 * HOUR_MS)

enum background_write { WRITES_ANCHOR, WRITES_BLOCK, WRITES_FLOOR, BACKGROUND_WRITES };

static const struct meter_times retention = { { 100 * DAY_MS, 100 * DAY_MS, 100 * DAY_MS } };
static const uint64_t all_seqs[] = { 0, UINT64_MAX, UINT64_MAX };
static const struct settled_seqs all_settled = { all_seqs, 3 };

/* The first node records, hands over and sweeps. The second deletes. */
static struct cluster cluster;
static struct node *const corrector = &cluster.nodes[0], *const deleter = &cluster.nodes[1];
static uint64_t event_ms;

static void pass_time(uint64_t ms)
{
    cluster.now_us += ms * 1000;
    for (uint32_t i = 0; i < cluster.count; i++) (void)cluster_advance_clock(&cluster, &cluster.nodes[i]);
}

static void synchronize(void)
{
    cluster_sync(&cluster);
    cluster_check(&cluster);
    pass_time(1);
}

static void begin(void)
{
    cluster_start_all(&cluster, 2);
    event_ms = cluster.now_us / 1000 - DAY_MS;
    synchronize();
}

static struct key_ref key_on(const struct node *n)
{
    return (struct key_ref){ bytes_of_text("m"), keyspace_hash(n->keyspace, bytes_of_text("m")), 0 };
}

static struct changed change_on(const struct node *n, struct change change)
{
    const struct key_ref key = key_on(n);
    struct changed changed;
    change.any_type = true;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &change, &changed));
    return changed;
}

static struct read_result read_on(const struct node *n)
{
    return change_on(n, (struct change){ .kind = CHANGE_NOTHING }).before;
}

static void expire_on(const struct node *n, uint64_t ttl_ms)
{
    assert_true(change_on(n, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms }).done);
}

static enum record_outcome record(void)
{
    const struct key_ref key = key_on(corrector);
    const struct meter_event event = { DECIMAL_ONE, event_ms, true, true, .id = request_id_of(bytes_of_text("e")) };
    struct recorded recorded;
    assert_ok(keyspace_meter_record(corrector->keyspace, &key, &retention, &event, &recorded));
    return recorded.outcome;
}

/* The first pass creates the anchor, and the second stores the ids. */
static void hand_over(void)
{
    static uint32_t number;
    struct handover h = { .settled = all_settled, .polled_ms = cluster.now_us / 1000, .number = ++number };
    while (!handover_step(corrector->keyspace, &h)) continue;
    handover_release(&h);
}

static void sweep(uint64_t minutes_from_ms)
{
    struct meter_sweep pass = { .limits = { { minutes_from_ms } }, .settled = all_settled };
    while (!meter_sweep_step(corrector->keyspace, &pass)) continue;
}

static void drop_receipts(void)
{
    struct receipts *r = keyspace_receipts(corrector->keyspace);
    receipts_raise_horizon(r, cluster.now_us / 1000);
    pass_time(HOUR_MS);
    while (receipts_expire(r, cluster.now_us / 1000)) continue;
    assert_int_equal(r->trailers, 0);
}

/* The members that hold something, whether or not the meter exists. */
static uint32_t count_members(const struct node *n)
{
    const struct key_ref key = key_on(n);
    const struct open_key o = key_lock(n->keyspace, &key);
    struct key_member m;
    uint32_t count = 0;
    for (uint32_t cursor = 0; key_member_next(&o, &cursor, &m);) count += stripe_holds(o.s, m.cell);
    key_unlock(&o);
    return count;
}

/* A TTL of 0 stands for none. */
static void delete_during(enum background_write write, uint64_t ttl_ms)
{
    begin();
    assert_int_equal(record(), RECORD_APPLIED);
    if (ttl_ms > 0) expire_on(corrector, ttl_ms);
    synchronize();
    if (write == WRITES_BLOCK) hand_over();
    synchronize();
    if (write == WRITES_FLOOR)
        sweep(cluster.now_us / 1000);
    else
        hand_over();
    pass_time(1);
    assert_true(change_on(deleter, (struct change){ .kind = CHANGE_DELETE }).done);
    synchronize();
    assert_int_equal(count_members(deleter), 1);
}

static void expect_no_member(void *context, const struct visit *visit)
{
    (void)context;
    assert_false(name_kind_is_member(name_decode(visit->name).kind));
}

static void deleted_meter_stays_absent(void **state)
{
    (void)state;
    for (enum background_write write = 0; write < BACKGROUND_WRITES; write++) {
        delete_during(write, OLD_TTL_MS);
        struct node restarted;
        cluster_restart(&cluster, deleter, &restarted);
        const struct node *const nodes[] = { corrector, deleter, &restarted };
        for (size_t i = 0; i < sizeof nodes / sizeof *nodes; i++) {
            assert_false(read_on(nodes[i]).exists);
            assert_int_equal(keyspace_count(nodes[i]->keyspace), 0);
        }
        const struct change set = { .kind = CHANGE_SET };
        struct changed changed;
        struct walk walk = { 0 };
        const struct bytes other = bytes_of_text("other");
        assert_ok(keyspace_change(deleter->keyspace, keyspace_hash(deleter->keyspace, other), other, &set, &changed));
        for (uint32_t i = 0; i < 8; i++)
            assert_true(keyspace_visit_any(deleter->keyspace, &walk, 8, expect_no_member, NULL));
        keyspace_free(restarted.keyspace);
        replicas_free(restarted.replicas);
        cluster_release(&cluster);
    }
}

static void recreated_meter_has_neither_the_old_ttl_nor_the_old_ids(void **state)
{
    (void)state;
    for (enum background_write write = 0; write < BACKGROUND_WRITES; write++) {
        delete_during(write, OLD_TTL_MS);
        assert_int_equal(record(), RECORD_APPLIED);
        synchronize();
        assert_true(read_on(deleter).exists);
        assert_int_equal(read_on(deleter).expires_ms, 0);
        expire_on(deleter, MINUTE_MS);
        assert_int_equal(read_on(deleter).expires_ms, cluster.now_us / 1000 + MINUTE_MS);
        synchronize();
        pass_time(MINUTE_MS);
        assert_false(read_on(corrector).exists);
        cluster_release(&cluster);
    }
}

static void recreated_meter_keeps_its_ids_beyond_the_old_ttl(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2 * BACKGROUND_WRITES; i++) {
        delete_during((enum background_write)(i / 2), i % 2 == 0 ? OLD_TTL_MS : 0);
        assert_int_equal(record(), RECORD_APPLIED);
        for (uint32_t pass = 0; pass < 2; pass++) {
            synchronize();
            hand_over();
        }
        synchronize();
        drop_receipts();
        pass_time(OLD_TTL_MS);
        assert_int_equal(record(), RECORD_REPLAYED);
        cluster_release(&cluster);
    }
}

static void sweeper_frees_what_the_deletion_has_missed(void **state)
{
    (void)state;
    for (enum background_write write = 0; write < BACKGROUND_WRITES; write++) {
        delete_during(write, 0);
        pass_time(HOUR_MS);
        sweep(0);
        synchronize();
        assert_int_equal(count_members(deleter), 0);
        cluster_release(&cluster);
    }
}

static void add_id(void)
{
    const struct key_ref key = key_on(corrector);
    const uint64_t hash = event_hash_of(request_id_of(bytes_of_text("e")), event_ms - event_ms % MINUTE_MS);
    const struct id_import import = { .period = bucket_at(RESOLUTION_DAY, event_ms), .count = 1, .hashes = { hash } };
    uint64_t added, commit;
    assert_ok(keyspace_meter_add_ids(corrector->keyspace, &key, &retention, &import, &added, &commit));
    assert_int_equal(added, 1);
}

static void ids_without_buckets_apply_until_a_deletion(void **state)
{
    (void)state;
    begin();
    add_id();
    assert_int_equal(record(), RECORD_REPLAYED);
    (void)change_on(corrector, (struct change){ .kind = CHANGE_DELETE });
    pass_time(1);
    add_id();
    (void)change_on(corrector, (struct change){ .kind = CHANGE_DELETE });
    assert_int_equal(record(), RECORD_APPLIED);
    synchronize();
    cluster_release(&cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deleted_meter_stays_absent),
        cmocka_unit_test(recreated_meter_has_neither_the_old_ttl_nor_the_old_ids),
        cmocka_unit_test(recreated_meter_keeps_its_ids_beyond_the_old_ttl),
        cmocka_unit_test(sweeper_frees_what_the_deletion_has_missed),
        cmocka_unit_test(ids_without_buckets_apply_until_a_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
