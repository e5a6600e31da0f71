/* SPDX-License-Identifier: Apache-2.0 */
/* Small scenarios for the counter CRDT, then random histories of one counter checked against an oracle. The oracle has
 * no baselines: it records each increment, and which increments each reset observed. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "crdt/entry.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "test/unit/crdt/extras_equal.h"

#include <stdio.h>

#define HISTORIES 60000

/* --- Scenarios --- */

struct pair {
    struct replicas *replicas;
    uint32_t low, high; /* ordered by ID, not by index */
};

static struct pair pair_new(void)
{
    struct pair p;
    assert_ok(replicas_new(&p.replicas));
    assert_ok(replicas_intern(p.replicas, &(struct id128){ { 9 } }, &p.high));
    assert_ok(replicas_intern(p.replicas, &(struct id128){ { 3 } }, &p.low));
    return p;
}

static struct assignment assign(uint64_t time, uint32_t replica, bool has_value, int64_t value)
{
    return (struct assignment){ { time, replica }, has_value, .value = value };
}

/* No counter in this file has a TTL. */
static const struct lifetime persistent;

static struct evaluation evaluate(const struct replicas *replicas, struct replica_entry *entries, uint32_t count)
{
    return counter_evaluate(replicas, (struct counter_view){ entries, count }, &persistent);
}

static int128 value_of(const struct replicas *replicas, struct replica_entry *entries, uint32_t count)
{
    return evaluate(replicas, entries, count).value;
}

static bool counter_exists(const struct replicas *replicas, struct replica_entry *entries, uint32_t count)
{
    const struct evaluation e = evaluate(replicas, entries, count);
    return survey_has_live(&e.survey);
}

static int128 contribution_of(struct replica_entry *entries, uint32_t count, uint32_t which)
{
    return entry_contribution((struct counter_view){ entries, count }, which, &persistent).amount;
}

/* Returns whether the entry changed. */
static bool adopts_baseline(struct entry *own, uint64_t pending_seq, uint32_t replica,
                            const struct replica_entry *others, uint32_t count)
{
    const struct baseline before = own->extras ? own->extras->self_baseline : (struct baseline){ 0 };
    const uint64_t seq = own->seq;
    assert_ok(entry_adopt_foreign_baseline(own, pending_seq, replica, others, count));
    return own->seq != seq || (own->extras && own->extras->self_baseline.seq != before.seq);
}

static void test_untouched_counter_does_not_exist(void **state)
{
    (void)state;
    struct pair p = pair_new();
    assert_true(value_of(p.replicas, NULL, 0) == 0);
    assert_false(counter_exists(p.replicas, NULL, 0));
    assert_null(entries_latest_reset(p.replicas, NULL, 0));
    replicas_free(p.replicas);
}

static void test_value_is_the_sum_of_the_entries(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry entries[] = { { p.high, { .seq = 4, .net = 7 } }, { p.low, { .seq = 1, .net = -10 } } };
    assert_true(value_of(p.replicas, entries, 2) == -3);
    entries[1].entry.net = -7;
    assert_true(value_of(p.replicas, entries, 2) == 0);
    assert_true(counter_exists(p.replicas, entries, 2)); /* the sum is 0, but it exists */
    replicas_free(p.replicas);
}

/* low resets its own 5 and the 7 that it saw of high, before high adds 2 more. */
static void test_reset_clears_only_observed_increments(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry high = { p.high, { .seq = 4, .net = 7 } }, low = { p.low, { .seq = 1, .net = 5 } };
    struct assignment none = assign(1, p.low, false, 0);
    assert_ok(entry_observe_reset(&low.entry, low.replica, 2, &high, 1, &none));
    assert_true(value_of(p.replicas, (struct replica_entry[]){ high, low }, 2) == 0);
    assert_false(counter_exists(p.replicas, (struct replica_entry[]){ high, low }, 2));

    assert_ok(entry_add(&low.entry, 2, 3)); /* later in the same commit */
    entry_seal(&low.entry, 2, 40);
    assert_int_equal(low.entry.extras->add_seq, 40);
    assert_ok(entry_add(&high.entry, 5, 2));
    entry_seal(&high.entry, 5, 5);
    struct replica_entry both[] = { low, high };
    assert_true(value_of(p.replicas, both, 2) == 5);
    assert_true(contribution_of(both, 2, 0) == 3);
    assert_true(contribution_of(both, 2, 1) == 2);
    bool is_foreign = true;
    assert_int_equal(entries_baseline(both, 2, 0, &is_foreign).seq, 40);
    assert_false(is_foreign);
    assert_int_equal(entries_baseline(both, 2, 1, &is_foreign).seq, 4);
    assert_true(is_foreign);
    extras_free(low.entry.extras);
    replicas_free(p.replicas);
}

/* The reset observed seq 4; this reader still has seq 3. */
static void test_entry_older_than_its_baseline_contributes_nothing(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry newer = { p.high, { .seq = 4, .net = 9 } }, low = { p.low, { 0 } };
    struct assignment none = assign(1, p.low, false, 0);
    assert_ok(entry_observe_reset(&low.entry, low.replica, 1, &newer, 1, &none));
    struct replica_entry entries[] = { { p.high, { .seq = 3, .net = 4 } }, low };
    assert_true(value_of(p.replicas, entries, 2) == 0);
    assert_false(counter_exists(p.replicas, entries, 2));
    extras_free(low.entry.extras);
    replicas_free(p.replicas);
}

/* high resets and adds 3 in one commit; low saw that commit and reset it. */
static void test_foreign_baseline_wins_at_equal_seq(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry high = { p.high, { .seq = 1, .net = 5 } }, low = { p.low, { 0 } };
    struct assignment none = assign(1, p.high, false, 0);
    assert_ok(entry_observe_reset(&high.entry, high.replica, 2, NULL, 0, &none));
    assert_ok(entry_add(&high.entry, 2, 3));
    entry_seal(&high.entry, 2, 2);
    assert_true(value_of(p.replicas, &high, 1) == 3);
    none = assign(2, p.low, false, 0);
    assert_ok(entry_observe_reset(&low.entry, low.replica, 1, &high, 1, &none));
    struct replica_entry both[] = { high, low };
    assert_true(value_of(p.replicas, both, 2) == 0);
    assert_false(counter_exists(p.replicas, both, 2));
    extras_free(high.entry.extras);
    extras_free(low.entry.extras);
    replicas_free(p.replicas);
}

static void test_owner_adopts_a_baseline_once(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry high = { p.high, { .seq = 4, .net = 7 } }, low = { p.low, { 0 } };
    struct assignment none = assign(1, p.low, false, 0);
    assert_ok(entry_observe_reset(&low.entry, low.replica, 1, &high, 1, &none));
    assert_true(adopts_baseline(&high.entry, 5, p.high, &low, 1));
    entry_seal(&high.entry, 5, 6);
    assert_int_equal(high.entry.extras->add_seq, 4);
    assert_false(counter_exists(p.replicas, (struct replica_entry[]){ high, low }, 2));
    assert_false(counter_exists(p.replicas, &high, 1)); /* now without low's copy */
    assert_false(adopts_baseline(&high.entry, 7, p.high, &low, 1));
    assert_ok(entry_add(&high.entry, 7, 1));
    entry_seal(&high.entry, 7, 8);
    assert_false(adopts_baseline(&high.entry, 9, p.high, &low, 1));
    assert_int_equal(high.entry.seq, 8);
    assert_true(value_of(p.replicas, &high, 1) == 1);
    extras_free(high.entry.extras);
    extras_free(low.entry.extras);
    replicas_free(p.replicas);
}

/* Increments after the baseline survive once the foreign copy of the baseline is gone. */
static void test_adopted_baseline_keeps_later_increments(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_entry observed = { p.high, { .seq = 4, .net = 7 } }, high = { p.high, { .seq = 6, .net = 9 } };
    struct replica_entry low = { p.low, { 0 } };
    struct assignment none = assign(1, p.low, false, 0);
    assert_ok(entry_observe_reset(&low.entry, low.replica, 1, &observed, 1, &none));
    assert_true(adopts_baseline(&high.entry, 7, p.high, &low, 1));
    entry_seal(&high.entry, 7, 7);
    assert_true(value_of(p.replicas, &high, 1) == 2);
    assert_true(counter_exists(p.replicas, &high, 1));

    none.timestamp.time++;
    assert_ok(entry_observe_reset(&low.entry, low.replica, 2, &high, 1, &none)); /* a second reset clears them */
    assert_true(adopts_baseline(&high.entry, 8, p.high, &low, 1));
    assert_true(value_of(p.replicas, &high, 1) == 0);
    assert_false(counter_exists(p.replicas, &high, 1));
    extras_free(high.entry.extras);
    extras_free(low.entry.extras);
    replicas_free(p.replicas);
}

/* Only the self baseline applies to the entry that carries it. */
static void test_baseline_list_applies_only_to_other_replicas(void **state)
{
    (void)state;
    struct replica_baseline own = { .replica = 2, .baseline = { 5, 5 } };
    struct extras extras = { .add_seq = 5, .baselines = { .items = &own, .count = 1 } };
    struct replica_entry re = { 2, { .seq = 5, .net = 5, .extras = &extras } };
    assert_int_equal(entries_foreign_baseline(&re, 1, &(struct replica_entry){ .replica = 2 }).seq, 0);
    assert_true(contribution_of(&re, 1, 0) == 5);
}

static void test_baseline_ahead_of_the_entry_is_not_adopted(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct replica_baseline future = { .replica = p.high, .baseline = { .seq = 5, .net = 1 } };
    struct extras extras = { .add_seq = 1, .baselines = { .items = &future, .count = 1 } };
    struct replica_entry low = { p.low, { .seq = 1, .net = 1, .extras = &extras } };
    struct entry high = { .seq = 4, .net = 7 };
    assert_false(adopts_baseline(&high, 5, p.high, &low, 1));
    assert_null(high.extras);
    replicas_free(p.replicas);
}

static void test_later_assignment_wins_and_ties_go_by_id(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct extras a = { .assigned = assign(5, p.low, true, 10) }, b = { .assigned = assign(5, p.high, true, 20) };
    struct replica_entry entries[] = { { p.low, { .seq = 1, .extras = &a } }, { p.high, { .seq = 1, .extras = &b } } };
    struct replica_entry reversed[] = { entries[1], entries[0] };
    assert_true(value_of(p.replicas, entries, 2) == 20);
    assert_true(value_of(p.replicas, reversed, 2) == 20);
    a.assigned.timestamp.time = 6;
    assert_true(value_of(p.replicas, entries, 2) == 10);
    assert_true(value_of(p.replicas, reversed, 2) == 10);
    a.assigned.has_value = false; /* a DEL */
    assert_true(value_of(p.replicas, entries, 2) == 0);
    assert_false(counter_exists(p.replicas, entries, 2));
    replicas_free(p.replicas);
}

static void test_deletion_wins_at_equal_timestamps(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct extras a = { .assigned = assign(5, p.low, true, 10) }, b = { .assigned = assign(5, p.low, false, 0) };
    struct replica_entry entries[] = { { p.low, { .seq = 1, .extras = &a } }, { p.high, { .seq = 1, .extras = &b } } };
    struct replica_entry reversed[] = { entries[1], entries[0] };
    assert_null(evaluate(p.replicas, entries, 2).assigned);
    assert_null(evaluate(p.replicas, reversed, 2).assigned);
    replicas_free(p.replicas);
}

static void test_assigned_zero_exists(void **state)
{
    (void)state;
    struct pair p = pair_new();
    struct extras extras = { .assigned = assign(5, p.low, true, 0) };
    struct replica_entry re = { p.low, { .seq = 1, .extras = &extras } };
    assert_true(counter_exists(p.replicas, &re, 1));
    assert_true(value_of(p.replicas, &re, 1) == 0);
    replicas_free(p.replicas);
}

static void test_value_beyond_64_bits_is_clamped(void **state)
{
    (void)state;
    assert_true(value_clamped((int128)INT64_MAX + 1) == INT64_MAX);
    assert_true(value_clamped((int128)INT64_MIN - 1) == INT64_MIN);
    assert_true(value_clamped(-5) == -5);
}

/* The sum of the largest possible contributions fits in 128 bits. UBSan would report an overflow. */
static void test_largest_nets_of_all_replicas_sum_up(void **state)
{
    (void)state;
    int128 part = 2 * NET_MAX, sum = INT64_MAX;
    for (uint32_t i = 0; i < REPLICAS_MAX; i++) sum += part;
    assert_true(sum > 0 && (sum - INT64_MAX) / REPLICAS_MAX == part);
    struct entry own = { .seq = 1, .net = NET_MAX };
    assert_err(entry_add(&own, 2, 1), ERR_RANGE);
    assert_true(own.net == NET_MAX && own.seq == 1);
    own.net = -NET_MAX;
    assert_err(entry_add(&own, 2, -1), ERR_RANGE);
    assert_ok(entry_add(&own, 2, 1));
}

static struct extras *extras_with_everything(void)
{
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    *x = (struct extras){ .add_seq = 3, .after = true, .self_baseline = { 2, 20 } };
    x->assigned = (struct assignment){ { 5, 1 }, true, .value = 10, GENERATION_FIRST, 6 };
    x->ttls = (struct ttl_record){ { GENERATION_FIRST + 2, 8, 2000 }, { GENERATION_FIRST, 7, 1000 } };
    x->legacy = (struct legacy_ttl){ { 6, 2 }, .at_ms = 1000, .is_exempt = true };
    x->baselines = (struct baseline_list){ mem_alloc_zero(2, sizeof *x->baselines.items), .count = 2 };
    x->legacy.observed = (struct baseline_list){ mem_alloc_zero(1, sizeof *x->baselines.items), .count = 1 };
    x->parts = (struct part_list){ mem_alloc(sizeof *x->parts.items), 1 };
    assert_true(x->baselines.items && x->legacy.observed.items && x->parts.items);
    x->baselines.items[0] = (struct replica_baseline){ .replica = 1, .baseline = { 7, 70 } };
    x->baselines.items[1] = (struct replica_baseline){ .replica = 4, .baseline = { 8, 80 } };
    x->legacy.observed.items[0] = (struct replica_baseline){ .replica = 4, .baseline = { 9, 90 } };
    x->parts.items[0] = (struct part){ GENERATION_FIRST, 3, 25, false };
    return x;
}

static void test_copy_of_extras_is_equal_and_deep(void **state)
{
    (void)state;
    struct extras *x = extras_with_everything(), *copy = NULL;
    assert_ok(extras_copy(x, &copy));
    assert_true(extras_equal(x, copy));
    copy->baselines.items[1].baseline.net++;
    assert_false(extras_equal(x, copy));
    extras_free(x);
    extras_free(copy);
    assert_ok(extras_copy(NULL, &copy));
    assert_null(copy);
    assert_true(extras_equal(NULL, NULL));
    assert_false(extras_equal(NULL, &(struct extras){ 0 }));
    extras_free(NULL);
}

#define ASSERT_DIFFERS_IN(field, changed)                                                                              \
    do {                                                                                                               \
        struct extras *a = extras_with_everything(), *b = extras_with_everything();                                    \
        assert_true(extras_equal(a, b));                                                                               \
        b->field = (changed);                                                                                          \
        assert_false(extras_equal(a, b));                                                                              \
        assert_false(extras_equal(b, a));                                                                              \
        extras_free(a);                                                                                                \
        extras_free(b);                                                                                                \
    } while (0)

static void test_extras_differ_in_any_field(void **state)
{
    (void)state;
    ASSERT_DIFFERS_IN(add_seq, 4);
    ASSERT_DIFFERS_IN(after, false);
    ASSERT_DIFFERS_IN(self_baseline.seq, 1);
    ASSERT_DIFFERS_IN(self_baseline.net, 21);
    ASSERT_DIFFERS_IN(assigned.timestamp.time, 6);
    ASSERT_DIFFERS_IN(assigned.timestamp.replica, 2);
    ASSERT_DIFFERS_IN(assigned.has_value, false);
    ASSERT_DIFFERS_IN(assigned.value, 11);
    ASSERT_DIFFERS_IN(legacy.set.time, 7);
    ASSERT_DIFFERS_IN(legacy.set.replica, 1);
    ASSERT_DIFFERS_IN(legacy.at_ms, 1001);
    ASSERT_DIFFERS_IN(legacy.is_exempt, false);
    ASSERT_DIFFERS_IN(baselines.count, 1);
    ASSERT_DIFFERS_IN(baselines.items[0].replica, 2);
    ASSERT_DIFFERS_IN(baselines.items[0].baseline.seq, 1);
    ASSERT_DIFFERS_IN(legacy.observed.items[0].baseline.net, 1);
    ASSERT_DIFFERS_IN(assigned.generation, GENERATION_MAX);
    ASSERT_DIFFERS_IN(assigned.created, 0);
    ASSERT_DIFFERS_IN(parts.count, 0);
    ASSERT_DIFFERS_IN(parts.items[0].generation, GENERATION_DISCARDED);
    ASSERT_DIFFERS_IN(parts.items[0].seq, 2);
    ASSERT_DIFFERS_IN(parts.items[0].net, 26);
    ASSERT_DIFFERS_IN(ttls.current.since, GENERATION_FIRST);
    ASSERT_DIFFERS_IN(ttls.current.timestamp, 9);
    ASSERT_DIFFERS_IN(ttls.current.at_ms, 2001);
    ASSERT_DIFFERS_IN(ttls.ended.timestamp, 0);
}

static void test_comparison_ignores_unused_fields(void **state)
{
    (void)state;
    struct extras plain = { .add_seq = 3 };
    struct extras noisy = { .add_seq = 3, .after = true, .legacy.is_exempt = true, .self_baseline = { 0, 4 } };
    noisy.assigned.value = 8;
    noisy.legacy.at_ms = 9;
    assert_true(extras_equal(&plain, &noisy));
}

static enum err copy_and_free(void *context)
{
    struct extras *copy = NULL;
    enum err err = extras_copy(context, &copy);
    assert_int_equal(copy != NULL, err == ERR_OK);
    extras_free(copy);
    return err;
}

/* Resets an entry that uses every field. On failure the entry must be unchanged. */
static enum err reset_over(void *context)
{
    const struct replica_entry others[] = {
        { 6, { .seq = 60, .net = 600 } },
        { 4, { .seq = 30, .net = 300 } },
        { 1, { .seq = 6, .net = 60 } }, /* older than the last reset's baseline */
        { 5, { .seq = 0 } },            /* no write yet */
    };
    const struct assignment none = assign(9, 1, false, 0);
    struct entry own = { .seq = 3, .net = 30 };
    enum err err = extras_copy(context, &own.extras);
    if (err != ERR_OK) return err;
    struct extras *before = own.extras;
    err = entry_observe_reset(&own, 7, 10, others, 4, &none);
    if (err == ERR_OK) {
        assert_int_equal(own.seq, 10);
        assert_int_equal(own.extras->baselines.count, 3);
        assert_int_equal(own.extras->baselines.items[0].baseline.seq, 7);
        assert_int_equal(own.extras->baselines.items[1].baseline.seq, 30);
        assert_int_equal(own.extras->baselines.items[2].baseline.seq, 60);
        assert_int_equal(own.extras->parts.count, 0);
    } else {
        assert_ptr_equal(own.extras, before);
        assert_int_equal(own.seq, 3);
        assert_true(extras_equal(own.extras, context));
    }
    extras_free(own.extras);
    return err;
}

static enum err adopt_baseline(void *context)
{
    struct replica_entry other = { 5, { .seq = 3, .extras = context } };
    struct entry own = { .seq = 9, .net = 90 };
    enum err err = entry_adopt_foreign_baseline(&own, 10, 4, &other, 1);
    assert_int_equal(own.seq, err == ERR_OK ? 10 : 9);
    assert_int_equal(own.extras != NULL, err == ERR_OK);
    extras_free(own.extras);
    return err;
}

static void test_failed_allocation_changes_nothing(void **state)
{
    (void)state;
    struct extras *x = extras_with_everything();
    assert_int_equal(each_allocation_fails(copy_and_free, x), 4);
    assert_true(each_allocation_fails(reset_over, x) >= 6);
    assert_int_equal(each_allocation_fails(adopt_baseline, x), 1);
    extras_free(x);
}

/* --- Histories --- */

#define NODES_MAX 4
#define STEPS_MAX 60
#define PUBLISHED_MAX (STEPS_MAX + 16)

/* A published version of an entry, with the set of increments in its net. */
struct version {
    struct entry entry;
    uint64_t ids;
};

struct node {
    uint32_t replica;
    struct entry own;
    uint64_t ids, pending_seq;
    uint64_t clock;
    bool dirty;
    const struct version *received[NODES_MAX]; /* the others' entries; NULL: none received */
    struct version published[PUBLISHED_MAX];
    uint32_t published_count;
};

struct history {
    struct random random;
    struct replicas *replicas;
    struct node nodes[NODES_MAX];
    uint32_t count;
    bool adopts_baseline;
    /* the oracle */
    int deltas[STEPS_MAX];
    uint32_t increments;
    uint64_t observed;
    struct assignment assigned;
};

static uint32_t draw(struct history *h, uint32_t below)
{
    return (uint32_t)random_below(&h->random, below);
}

static void history_init(struct history *h, uint64_t seed)
{
    memset(h, 0, sizeof *h);
    random_init(&h->random, seed);
    assert_ok(replicas_new(&h->replicas));
    h->count = 2 + draw(h, NODES_MAX - 1);
    h->adopts_baseline = draw(h, 2) == 0;
    for (uint32_t i = 0; i < h->count; i++) {
        struct id128 id;
        for (size_t b = 0; b < sizeof id.bytes; b++) id.bytes[b] = (uint8_t)draw(h, 256);
        assert_ok(replicas_intern(h->replicas, &id, &h->nodes[i].replica));
        h->nodes[i].pending_seq = 1;
    }
}

static void history_release(struct history *h)
{
    for (uint32_t i = 0; i < h->count; i++) {
        struct node *n = &h->nodes[i];
        extras_free(n->own.extras);
        for (uint32_t v = 0; v < n->published_count; v++) extras_free(n->published[v].entry.extras);
    }
    replicas_free(h->replicas);
}

/* Copies n's versions of the other nodes' entries. Returns their number. */
static uint32_t node_others(const struct history *h, const struct node *n, struct replica_entry *ret_entries)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < h->count; i++) {
        if (n->received[i]) ret_entries[count++] = (struct replica_entry){ h->nodes[i].replica, n->received[i]->entry };
    }
    return count;
}

static void node_add(struct history *h, struct node *n)
{
    static const int deltas[] = { -3, -1, 1, 2, 5 };
    int delta = deltas[draw(h, 5)];
    struct replica_entry own = { n->replica, n->own };
    const generation_id g = generation_make(1 + draw(h, 3), ORIGIN_WITHOUT_TTL); /* parts must not change the sum */
    assert_ok(entry_enter((struct counter_view){ &own, 1 }, n->pending_seq, g, &persistent));
    n->own = own.entry;
    assert_ok(entry_add(&n->own, n->pending_seq, delta));
    n->ids |= (uint64_t)1 << h->increments;
    h->deltas[h->increments++] = delta;
    n->dirty = true;
}

static void node_reset(struct history *h, struct node *n, bool has_value)
{
    struct replica_entry others[NODES_MAX];
    uint32_t count = node_others(h, n, others);
    n->clock += draw(h, 4) == 0 ? 51 : 1;
    struct assignment assigned = assign(n->clock, n->replica, has_value, has_value ? (int64_t)draw(h, 41) - 20 : 0);
    assert_ok(entry_observe_reset(&n->own, n->replica, n->pending_seq, others, count, &assigned));
    n->dirty = true;
    h->observed |= n->ids;
    for (uint32_t i = 0; i < h->count; i++) h->observed |= n->received[i] ? n->received[i]->ids : 0;
    const struct id128 *id = replicas_id(h->replicas, n->replica);
    bool is_later = assigned.timestamp.time > h->assigned.timestamp.time ||
                    (assigned.timestamp.time == h->assigned.timestamp.time &&
                     memcmp(id, replicas_id(h->replicas, h->assigned.timestamp.replica), sizeof *id) > 0);
    if (is_later) h->assigned = assigned;
}

/* Other counters use seqs too, so a commit may skip some. */
static void node_commit(struct history *h, struct node *n)
{
    if (!n->dirty) return;
    uint64_t seq = n->pending_seq + (draw(h, 2) == 0 ? draw(h, 5) : 0);
    entry_seal(&n->own, n->pending_seq, seq);
    n->pending_seq = seq + 1;
    n->dirty = false;
    assert_true(n->published_count < PUBLISHED_MAX);
    struct version *v = &n->published[n->published_count++];
    *v = (struct version){ { .seq = n->own.seq, .net = n->own.net, .generation = n->own.generation }, n->ids };
    assert_ok(extras_copy(n->own.extras, &v->entry.extras));
}

static void node_receive(struct history *h, struct node *n, uint32_t owner, uint32_t which)
{
    const struct version *v = &h->nodes[owner].published[which];
    if (n->received[owner] && n->received[owner]->entry.seq >= v->entry.seq) return;
    n->received[owner] = v;
    uint64_t time = v->entry.extras ? v->entry.extras->assigned.timestamp.time : 0;
    if (time > n->clock) n->clock = time;
    if (!h->adopts_baseline) return;
    struct replica_entry others[NODES_MAX];
    uint32_t count = node_others(h, n, others);
    n->dirty |= adopts_baseline(&n->own, n->pending_seq, n->replica, others, count);
}

static void history_step(struct history *h)
{
    struct node *n = &h->nodes[draw(h, h->count)];
    uint32_t dice = draw(h, 100), owner = draw(h, h->count);
    if (dice < 40) {
        node_add(h, n);
    } else if (dice < 56) {
        node_reset(h, n, dice >= 50);
    } else if (dice < 75) {
        node_commit(h, n);
    } else if (&h->nodes[owner] != n && h->nodes[owner].published_count > 0) {
        node_receive(h, n, owner, draw(h, h->nodes[owner].published_count));
    }
}

static void history_run(struct history *h)
{
    for (uint32_t steps = 5 + draw(h, STEPS_MAX - 4); steps > 0; steps--) history_step(h);
    for (int round = 0; round < 3; round++) {
        for (uint32_t i = 0; i < h->count; i++) node_commit(h, &h->nodes[i]);
        for (uint32_t owner = 0; owner < h->count; owner++) {
            uint32_t versions = h->nodes[owner].published_count;
            for (uint32_t i = 0; i < h->count && versions > 0; i++) {
                if (i != owner) node_receive(h, &h->nodes[i], owner, versions - 1);
            }
        }
    }
}

/* Two deliberately wrong rules show that the histories can detect errors. */
enum rule { RULE_CORRECT, RULE_SELF_WINS_TIES, RULE_EXISTS_BY_SEQ };

static int128 value_by_rule(const struct history *h, struct replica_entry *entries, uint32_t count, enum rule rule)
{
    if (rule != RULE_SELF_WINS_TIES) return value_of(h->replicas, entries, count);
    const struct assignment *assigned = evaluate(h->replicas, entries, count).assigned;
    int128 value = assigned ? assigned->value : 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *e = &entries[i].entry;
        struct baseline baseline = entries_foreign_baseline(entries, count, &entries[i]);
        if (e->extras && e->extras->self_baseline.seq >= baseline.seq) baseline = e->extras->self_baseline;
        value += baseline.seq > e->seq ? 0 : e->net - baseline.net;
    }
    return value;
}

static bool exists_by_rule(const struct history *h, struct replica_entry *entries, uint32_t count, enum rule rule)
{
    if (rule != RULE_EXISTS_BY_SEQ) return counter_exists(h->replicas, entries, count);
    bool exists = evaluate(h->replicas, entries, count).assigned != NULL;
    for (uint32_t i = 0; i < count; i++) {
        bool is_foreign;
        exists |= entries[i].entry.seq > entries_baseline(entries, count, i, &is_foreign).seq;
    }
    return exists;
}

static bool history_matches(const struct history *h, enum rule rule)
{
    int128 value = h->assigned.has_value ? h->assigned.value : 0;
    bool exists = h->assigned.has_value;
    for (uint32_t i = 0; i < h->increments; i++) {
        if (h->observed >> i & 1) continue;
        value += h->deltas[i];
        exists = true;
    }
    for (uint32_t i = 0; i < h->count; i++) {
        const struct node *n = &h->nodes[i];
        struct replica_entry entries[NODES_MAX];
        uint32_t count = node_others(h, n, entries);
        if (n->own.seq > 0) entries[count++] = (struct replica_entry){ n->replica, n->own };
        if (value_by_rule(h, entries, count, rule) != value) return false;
        if (exists_by_rule(h, entries, count, rule) != exists) return false;
    }
    return true;
}

/* Counts the histories that a rule gets wrong. *ret_first is the first such seed. */
static uint32_t count_wrong(uint32_t histories, enum rule rule, uint64_t *ret_first)
{
    uint32_t wrong = 0;
    struct history *h = calloc(1, sizeof *h);
    assert_non_null(h);
    for (uint64_t seed = 0; seed < histories; seed++) {
        history_init(h, seed);
        history_run(h);
        if (!history_matches(h, rule) && wrong++ == 0) *ret_first = seed;
        history_release(h);
    }
    free(h);
    return wrong;
}

static void test_random_histories_agree_with_the_oracle(void **state)
{
    (void)state;
    uint64_t first = 0;
    uint32_t wrong = count_wrong(HISTORIES, RULE_CORRECT, &first);
    if (wrong > 0) print_error("%u histories wrong, the first with seed %llu\n", wrong, (unsigned long long)first);
    assert_int_equal(wrong, 0);
}

static void test_histories_catch_a_self_baseline_that_wins_ties(void **state)
{
    (void)state;
    uint64_t first = 0;
    assert_true(count_wrong(HISTORIES / 10, RULE_SELF_WINS_TIES, &first) > HISTORIES / 1000);
}

static void test_histories_catch_existence_by_seq_alone(void **state)
{
    (void)state;
    uint64_t first = 0;
    assert_true(count_wrong(HISTORIES / 10, RULE_EXISTS_BY_SEQ, &first) > HISTORIES / 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_untouched_counter_does_not_exist),
        cmocka_unit_test(test_value_is_the_sum_of_the_entries),
        cmocka_unit_test(test_reset_clears_only_observed_increments),
        cmocka_unit_test(test_entry_older_than_its_baseline_contributes_nothing),
        cmocka_unit_test(test_foreign_baseline_wins_at_equal_seq),
        cmocka_unit_test(test_owner_adopts_a_baseline_once),
        cmocka_unit_test(test_adopted_baseline_keeps_later_increments),
        cmocka_unit_test(test_baseline_list_applies_only_to_other_replicas),
        cmocka_unit_test(test_baseline_ahead_of_the_entry_is_not_adopted),
        cmocka_unit_test(test_later_assignment_wins_and_ties_go_by_id),
        cmocka_unit_test(test_deletion_wins_at_equal_timestamps),
        cmocka_unit_test(test_assigned_zero_exists),
        cmocka_unit_test(test_value_beyond_64_bits_is_clamped),
        cmocka_unit_test(test_largest_nets_of_all_replicas_sum_up),
        cmocka_unit_test(test_copy_of_extras_is_equal_and_deep),
        cmocka_unit_test(test_extras_differ_in_any_field),
        cmocka_unit_test(test_comparison_ignores_unused_fields),
        cmocka_unit_test(test_failed_allocation_changes_nothing),
        cmocka_unit_test(test_random_histories_agree_with_the_oracle),
        cmocka_unit_test(test_histories_catch_a_self_baseline_that_wins_ties),
        cmocka_unit_test(test_histories_catch_existence_by_seq_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
