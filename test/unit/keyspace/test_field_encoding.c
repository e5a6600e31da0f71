/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of a small hash keep their positions in every encoding. Two clusters go through the same history, one of
 * them on the general path, and must give the same replies and commit the same bytes. */
#define QUIPU_FORCE
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/force.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/store/position.h"

#define HISTORIES 600u
#define STEPS 120u
#define FIELDS 5u

/* The third has MEMBER_INLINE_MAX bytes, which leaves no room for a position in its cell. */
static const char *const fields[FIELDS] = { "a", "input_tokens", "output_tokens", "a long name of a field", "" };
static bool takes_general_path;

static bool decide(enum force force)
{
    return takes_general_path && force == FORCE_EXPAND;
}

static struct key_ref key_on(const struct node *n)
{
    const struct bytes name = bytes_of_text("usage");
    return (struct key_ref){ name, keyspace_hash_key(n->keyspace, name), 0 };
}

static int64_t add(const struct node *n, const char *field)
{
    const struct key_ref key = key_on(n);
    struct read_result reading;
    assert_ok(keyspace_field_add(n->keyspace, &key, bytes_of_text(field), 3, &reading));
    return reading.value;
}

static int64_t write_field(const struct node *n, const char *field, struct member_write write)
{
    const struct key_ref key = key_on(n);
    struct member_value one = { .name = bytes_of_text(field), .value = 7 };
    struct read_result reading;
    assert_ok(keyspace_members_write(n->keyspace, &key, KEY_HASH, &write, &one, 1, &reading));
    return one.value;
}

/* A node's view of each field. */
struct state {
    uint32_t positions[FIELDS];
    int64_t values[FIELDS];
    uint32_t inline_count;
};

static struct state state_of(const struct node *n)
{
    struct state state = { 0 };
    struct stripe *s = &n->keyspace->stripes[0];
    const struct reader_view by = keyspace_view(n->keyspace, s);
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const struct cell *c = stripe_cell(s, number);
        struct read_result reading;
        stripe_read(n->keyspace, s, number, by, &reading);
        for (uint32_t i = 0; i < FIELDS && reading.exists && cell_is_field(c); i++) {
            if (!bytes_equal(cell_stored_bytes(c), bytes_of_text(fields[i]))) continue;
            state.positions[i] = position_of_field(s, c, by);
            state.values[i] = reading.value;
            state.inline_count += cell_is_inline(c);
        }
    }
    return state;
}

static void assert_same_state(const struct node *a, const struct node *b)
{
    const struct state one = state_of(a), other = state_of(b);
    assert_memory_equal(one.positions, other.positions, sizeof one.positions);
    assert_memory_equal(one.values, other.values, sizeof one.values);
}

static void test_incremented_fields_stay_in_their_cells(void **state)
{
    (void)state;
    static struct cluster c;
    cluster_start_all(&c, 2);
    for (int64_t round = 1; round <= 2; round++) {
        for (uint32_t i = 0; i < FIELDS; i++) assert_int_equal(add(&c.nodes[0], fields[i]), 3 * round);
        cluster_sync(&c);
        for (uint32_t node = 0; node < c.count; node++) {
            const struct state found = state_of(&c.nodes[node]);
            for (uint32_t i = 0; i < FIELDS; i++) assert_int_equal(found.positions[i], i);
            assert_int_equal(found.inline_count, FIELDS - 1);
        }
    }
    cluster_release(&c);
}

/* The third node learns of a field from the second node's increment, and lacks the write that created it. */
static void test_a_new_field_follows_one_that_is_known_only_from_an_increment(void **state)
{
    (void)state;
    static struct cluster c;
    force_decide_by(decide);
    for (uint32_t path = 0; path < 2; path++) {
        takes_general_path = path == 1;
        cluster_start_all(&c, 3);
        (void)add(&c.nodes[0], fields[0]);
        cluster_sync(&c);
        (void)add(&c.nodes[0], fields[1]);
        cluster_sync_pair(&c, &c.nodes[0], &c.nodes[1]);
        (void)add(&c.nodes[1], fields[1]);
        cluster_commit(&c, &c.nodes[1]);
        cluster_receive(&c.nodes[2], &c.nodes[1], UINT32_MAX);
        assert_int_equal(state_of(&c.nodes[2]).values[1], 3);
        (void)add(&c.nodes[2], fields[2]);
        cluster_sync(&c);
        for (uint32_t node = 0; node < c.count; node++) {
            const struct state found = state_of(&c.nodes[node]);
            for (uint32_t i = 0; i < 3; i++) assert_int_equal(found.positions[i], i);
        }
        cluster_release(&c);
    }
    takes_general_path = false;
    force_decide_by(NULL);
}

struct step {
    uint32_t number, node, other, dice, field;
};

/* Returns the reply. */
static int64_t run_step(struct cluster *c, const struct step *s, bool collects)
{
    struct node *n = &c->nodes[s->node], *other = &c->nodes[s->other];
    const char *field = fields[s->field];
    const uint64_t ttl_ms = c->count == 1 ? 20 : 60000;
    c->now_us += 1000;
    (void)cluster_advance_clock(c, n);
    if (s->dice < 30) return add(n, field);
    if (s->dice < 32) return write_field(n, field, (struct member_write){ .kind = CHANGE_ADD, .ttl_ms = ttl_ms });
    if (s->dice < 34) return write_field(n, field, (struct member_write){ .kind = CHANGE_SET });
    if (s->dice < 38) return write_field(n, field, (struct member_write){ .kind = CHANGE_DELETE });
    if (s->dice < 53)
        cluster_take(c, n, s->number);
    else if (s->dice < 68)
        cluster_publish(n);
    else if (s->dice < 85 && n != other)
        cluster_receive(n, other, s->number);
    else if (s->dice < 92 && n != other)
        cluster_poll(c, n, other);
    else if (collects)
        cluster_collect(c, n);
    return 0;
}

/* The next fields get positions on both sides of the largest that fits in a cell. */
static void use_up_positions(const struct node *n)
{
    (void)add(n, "first");
    for (uint32_t i = 0; i < UINT8_MAX - 2; i++) {
        (void)add(n, "churn");
        (void)write_field(n, "churn", (struct member_write){ .kind = CHANGE_DELETE });
    }
}

static void assert_same_last_block(const struct node *a, const struct node *b)
{
    const uint32_t count = a->published_count;
    assert_int_equal(count, b->published_count);
    if (count == 0) return;
    assert_true(
        bytes_equal(buffer_view(&a->published[count - 1]->bytes), buffer_view(&b->published[count - 1]->bytes)));
}

static void assert_survives_restart(struct cluster *c, struct node *n)
{
    struct node again;
    cluster_commit(c, n);
    cluster_restart(c, n, &again);
    assert_same_state(n, &again);
    keyspace_free(again.keyspace);
    replicas_free(again.replicas);
}

/* Garbage collection may rewrite entries in another order, so with it only client-visible state is compared. Clusters
 * of several nodes share one generation, because the two paths may choose differently among concurrent ones. */
static void run_history(uint32_t seed)
{
    static struct cluster twins[2];
    const uint32_t nodes = 1 + seed % 3;
    const bool collects = seed % 2;
    struct random random;
    random_init(&random, seed);
    for (uint32_t i = 0; i < 2; i++) {
        takes_general_path = i == 1;
        cluster_start_all(&twins[i], nodes);
        (void)cluster_advance_clock(&twins[i], &twins[i].nodes[0]);
        if (nodes > 1) (void)add(&twins[i].nodes[0], "first");
        if (seed % 7 == 0) use_up_positions(&twins[i].nodes[0]);
        cluster_sync(&twins[i]);
    }
    for (struct step s = { .number = 1 }; s.number <= STEPS; s.number++) {
        s.node = (uint32_t)random_below(&random, nodes);
        s.other = (uint32_t)random_below(&random, nodes);
        s.dice = (uint32_t)random_below(&random, 100);
        s.field = (uint32_t)random_below(&random, FIELDS);
        int64_t replies[2];
        for (uint32_t i = 0; i < 2; i++) {
            takes_general_path = i == 1;
            replies[i] = run_step(&twins[i], &s, collects);
        }
        assert_int_equal(replies[0], replies[1]);
        assert_same_state(&twins[0].nodes[s.node], &twins[1].nodes[s.node]);
        if (!collects) assert_same_last_block(&twins[0].nodes[s.node], &twins[1].nodes[s.node]);
    }
    takes_general_path = false;
    for (uint32_t i = 0; i < 2; i++) {
        cluster_check(&twins[i]);
        assert_survives_restart(&twins[i], &twins[i].nodes[0]);
        cluster_release(&twins[i]);
    }
}

static void test_fast_paths_equal_the_general_one(void **state)
{
    (void)state;
    force_decide_by(decide);
    for (uint32_t seed = 1; seed <= HISTORIES; seed++) run_history(seed);
    force_decide_by(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_incremented_fields_stay_in_their_cells),
        cmocka_unit_test(test_a_new_field_follows_one_that_is_known_only_from_an_increment),
        cmocka_unit_test(test_fast_paths_equal_the_general_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
