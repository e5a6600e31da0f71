/* SPDX-License-Identifier: Apache-2.0 */
/* Random histories of one replica, checked against a model that keeps every version of every entry. There are three
 * keyspaces: the owner's, a peer's that receives blocks repeatedly and in any order, and a copy built from a snapshot
 * and the later blocks. Then incarnations are reassigned: no value may change, and every entry must match the model. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/random.h"
#include "keyspace/change.h"
#include "keyspace/ops/snapshot_blocks.h"
#include "sim/shorthands.h"

#include <stdio.h>

#define NAMES 12u
#define VERSIONS_MAX 400u
#define BLOCKS_MAX 400u
#define RUN_INCARNATIONS_MAX INCARNATIONS_PROVISIONAL_MAX
#define FLIGHTS 3u
#define FOREIGN 2u /* index of a foreign replica with entries of its own */

struct version {
    uint64_t seq;
    int128 net;
};

struct run {
    struct fixture owner, peer, copy;
    struct random random;
    struct version versions[NAMES][VERSIONS_MAX];
    uint32_t versions_count[NAMES];
    int64_t values[NAMES];
    struct buffer blocks[BLOCKS_MAX];
    uint32_t blocks_count, blocks_in_snapshot;
    struct commit flights[FLIGHTS];
    uint32_t flights_count;
    struct incarnation incarnations[RUN_INCARNATIONS_MAX]; /* finalized ones (at first one), then provisional ones */
    uint32_t incarnation_count, finalized_count;
    struct replicas *fingerprints; /* for computing expected fingerprints */
};

static const char *name_of(uint32_t number)
{
    static char text[4][16];
    static uint32_t next_buffer;
    char *name = text[next_buffer++ % 4];
    snprintf(name, 16, number % 3 ? "c%u" : "long counter %u", number);
    return name;
}

static uint32_t number_of(struct bytes name)
{
    for (uint32_t i = 0; i < NAMES; i++) {
        if (bytes_equal(name, bytes_of_text(name_of(i)))) return i;
    }
    fail();
    return 0;
}

static enum err merge_block(struct fixture *f, struct bytes block)
{
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    uint32_t replica;
    enum err err = block_open(&r, block);
    if (err == ERR_OK) err = replicas_intern(f->replicas, &r.header.replica, &replica);
    while (err == ERR_OK && (err = block_next(&r, f->replicas, &name, &entry)) == ERR_OK) {
        struct entry images[BEFORE_IMAGES_MAX];
        uint32_t count = 0;
        cell_ref cell = CELL_REF_NONE;
        err = block_before_images(&r, f->replicas, images, &count);
        if (err == ERR_OK)
            err =
                keyspace_merge_with_images(f->keyspace, replica, hash_of(f, name), name, &entry, images, count, &cell);
        if (err == ERR_OK) continue;
        extras_free(entry.extras);
        for (uint32_t i = 0; i < count; i++) extras_free(images[i].extras);
    }
    return err == ERR_STALE ? ERR_OK : err;
}

/* Records a block that the owner published in the model. */
static void note_block(struct run *l, struct bytes block)
{
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&r, block));
    while (block_next(&r, l->owner.replicas, &name, &entry) == ERR_OK) {
        uint32_t number = number_of(name);
        assert_true(l->versions_count[number] < VERSIONS_MAX);
        l->versions[number][l->versions_count[number]++] = (struct version){ entry.seq, entry.net };
    }
    assert_true(l->blocks_count < BLOCKS_MAX);
    buffer_bytes(&l->blocks[l->blocks_count++], block);
}

static void step_take(struct run *l)
{
    if (l->flights_count == FLIGHTS) return;
    struct commit *c = &l->flights[l->flights_count++];
    const struct incarnation_history *history = replicas_history(l->owner.replicas, OWN);
    *c = (struct commit){ .number = l->owner.commit + 1, .seq_first = l->owner.seq + 1 };
    struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(OWN), .from = l->owner.seq };
    header.incarnation_id = incarnations_writer_at(history, l->owner.seq + 1);
    header.prev_incarnation_id = incarnations_writer_at(history, l->owner.seq);
    header.finalized = header.voted = history->finalized;
    block_begin(&c->block, &c->out, &header);
    assert_ok(commit_take_again(&l->owner, c));
}

static void step_publish(struct run *l)
{
    if (l->flights_count == 0) return;
    struct commit c = l->flights[0];
    memmove(l->flights, l->flights + 1, --l->flights_count * sizeof *l->flights);
    note_block(l, buffer_view(&c.out));
    commit_publish(&l->owner, &c);
}

static void drain(struct run *l)
{
    step_publish(l);
    step_take(l);
    while (l->flights_count > 0) step_publish(l);
}

static void begin_incarnation(struct run *l)
{
    drain(l);
    uint64_t incarnation_id = random_u64(&l->random) | 1;
    struct fixture *all[] = { &l->owner, &l->peer, &l->copy };
    if (l->incarnation_count > 0 && l->incarnations[l->incarnation_count - 1].start == l->owner.seq)
        l->incarnation_count--; /* it wrote nothing */
    for (int i = 0; i < 3; i++) {
        struct incarnation_history *history = replicas_history(all[i]->replicas, OWN);
        assert_ok(incarnations_extend(history, l->owner.seq, incarnation_id));
        if (l->incarnation_count == 0) incarnations_set_finalized(history, l->owner.seq + 1);
    }
    l->incarnations[l->incarnation_count++] = (struct incarnation){ l->owner.seq, incarnation_id };
}

static void step_add(struct run *l)
{
    uint32_t number = (uint32_t)random_below(&l->random, NAMES);
    int64_t delta = (int64_t)random_below(&l->random, 2000) - 1000;
    if (random_below(&l->random, 40) == 0) delta = INT64_MAX / 5;
    struct read_result reading;
    if (try_add(&l->owner, name_of(number), delta, &reading) == ERR_OK) l->values[number] += delta;
    /* Add a foreign entry, so that some counters are not inline. */
    if (l->versions_count[number] > 0 && number % 2) merge(&l->owner, FOREIGN, name_of(number), 1 + l->blocks_count, 0);
    assert_int_equal(get(&l->owner, name_of(number)).value, l->values[number]);
}

static enum err into_copy(void *context, uint32_t replica, struct bytes block)
{
    (void)replica;
    return merge_block(context, block);
}

/* Snapshots the owner's keyspace into the copy, possibly with writes pending. */
static void snapshot(struct run *l)
{
    struct snapshot_blocks *c;
    bool done = false;
    l->blocks_in_snapshot = l->blocks_count;
    assert_ok(snapshot_blocks_new(l->owner.keyspace, l->owner.replicas, 300, &c));
    while (!done) assert_ok(snapshot_blocks_step(c, 5, into_copy, &l->copy, &done));
    snapshot_blocks_free(c);
}

static void run_history(struct run *l, uint64_t seed)
{
    random_init(&l->random, seed);
    assert_ok(fixture_new(1u << random_below(&l->random, 3), &l->owner));
    assert_ok(fixture_new(2, &l->peer));
    assert_ok(fixture_new(1, &l->copy));
    keyspace_set_own(l->peer.keyspace, 3);
    keyspace_set_own(l->copy.keyspace, 4);
    uint32_t steps = 50 + (uint32_t)random_below(&l->random, 300);
    uint32_t incarnations = 1 + (uint32_t)random_below(&l->random, 8);
    uint32_t snapshot_at = (uint32_t)random_below(&l->random, steps);
    begin_incarnation(l);
    l->finalized_count = 1;
    for (uint32_t i = 0; i < steps; i++) {
        if (i == snapshot_at) snapshot(l);
        uint64_t dice = random_below(&l->random, 100);
        if (dice < 70)
            step_add(l);
        else if (dice < 83)
            step_take(l);
        else if (dice < 96)
            step_publish(l);
        else if (l->incarnation_count < incarnations && l->incarnation_count < RUN_INCARNATIONS_MAX)
            begin_incarnation(l);
    }
    drain(l);
}

/* Delivers the blocks starting at index `from` in random order, some of them repeatedly. */
static void deliver(struct run *l, struct fixture *to, uint32_t from)
{
    uint32_t order[BLOCKS_MAX];
    for (uint32_t i = from; i < l->blocks_count; i++) {
        uint32_t at = from + (uint32_t)random_below(&l->random, i - from + 1);
        order[i] = order[at];
        order[at] = i;
    }
    for (uint32_t i = from; i < l->blocks_count; i++) {
        assert_ok(merge_block(to, buffer_view(&l->blocks[order[i]])));
        assert_ok(merge_block(to, buffer_view(&l->blocks[order[from + random_below(&l->random, i - from + 1)]])));
    }
}

/* --- Expected entries --- */

/* The last version at or below seq; seq 0: none. */
static struct version version_at(const struct run *l, uint32_t number, uint64_t seq)
{
    struct version found = { 0, 0 };
    for (uint32_t i = 0; i < l->versions_count[number] && l->versions[number][i].seq <= seq; i++)
        found = l->versions[number][i];
    return found;
}

struct found {
    const char *name;
    uint32_t replica;
    struct entry entry;
    struct version images[BEFORE_IMAGES_MAX];
    uint32_t image_count, entry_count;
};

static void find_visit(void *context, const struct visit *visit)
{
    struct found *f = context;
    if (!bytes_equal(visit->name, bytes_of_text(f->name))) return;
    f->entry_count = visit->count;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (visit->entries[i].replica != f->replica) continue;
        struct entry images[BEFORE_IMAGES_MAX];
        f->entry = visit->entries[i].entry;
        f->image_count = visit_before_images(visit, &visit->entries[i], images);
        for (uint32_t k = 0; k < f->image_count; k++) f->images[k] = (struct version){ images[k].seq, images[k].net };
    }
}

static struct found find(struct fixture *f, const char *name, uint32_t replica)
{
    struct found found = { .name = name, .replica = replica };
    struct walk walk = { 0 };
    while (keyspace_walk(f->keyspace, &walk, 100, find_visit, &found)) continue;
    return found;
}

/* Checks the replica's entry as of `end`, and its before-images at the starts of earlier provisional incarnations. */
static void check_entry(const struct run *l, struct fixture *f, uint32_t number, uint64_t end, uint32_t incarnations)
{
    struct found found = find(f, name_of(number), OWN);
    struct version entry = version_at(l, number, end), last = entry;
    uint32_t count = 0;
    assert_true(found.entry.seq == entry.seq && found.entry.net == entry.net);
    for (uint32_t i = incarnations; i-- > l->finalized_count;) {
        if (l->incarnations[i].start >= last.seq) continue;
        last = version_at(l, number, l->incarnations[i].start);
        if (last.seq == 0) break;
        assert_true(count < found.image_count);
        assert_true(found.images[count].seq == last.seq && found.images[count].net == last.net);
        count++;
    }
    assert_int_equal(found.image_count, count);
}

static uint32_t reassigned_index(struct fixture *f, uint64_t incarnation_id)
{
    struct id128 own = fixture_id(OWN), id = incarnations_reassigned_id(&own, incarnation_id);
    uint32_t index;
    assert_ok(replicas_intern(f->replicas, &id, &index));
    return index;
}

/* Checks the reassigned entry of incarnation i, whose net counts from the incarnation's start. */
static void check_reassigned(const struct run *l, struct fixture *f, uint32_t number, uint32_t i)
{
    uint64_t start = l->incarnations[i].start,
             end = i + 1 < l->incarnation_count ? l->incarnations[i + 1].start : UINT64_MAX;
    struct found found = find(f, name_of(number), reassigned_index(f, l->incarnations[i].id));
    struct version before = version_at(l, number, start), last = version_at(l, number, end);
    bool wrote = last.seq > start;
    assert_true(found.entry.seq == (wrote ? last.seq : 0));
    assert_true(found.entry.net == (wrote ? last.net - before.net : 0));
    assert_int_equal(found.image_count, 0);
}

/* Toggles in the fingerprint each version that was current at `end` and is newer than `start`. */
static void note_all(const struct run *l, uint64_t start, uint64_t end)
{
    for (uint32_t number = 0; number < NAMES; number++) {
        struct version last = version_at(l, number, end);
        if (last.seq > start) replicas_note_entry(l->fingerprints, 1, 0, last.seq);
    }
}

/* Nodes with the same entries must have the same fingerprints. */
static void check_fingerprints(const struct run *l, struct fixture *f, uint32_t from)
{
    for (uint32_t i = from; i <= l->incarnation_count; i++) {
        bool is_reassigned = i < l->incarnation_count; /* the last round checks the original ID */
        uint32_t next = is_reassigned ? i + 1 : from,
                 replica = is_reassigned ? reassigned_index(f, l->incarnations[i].id) : OWN;
        uint64_t start = is_reassigned ? l->incarnations[i].start : 0;
        uint64_t end = next < l->incarnation_count ? l->incarnations[next].start : UINT64_MAX;
        note_all(l, start, end);
        assert_true(replicas_version(f->replicas, replica)->fingerprint ==
                    replicas_version(l->fingerprints, 1)->fingerprint);
        note_all(l, start, end); /* toggling again restores it */
    }
}

/* Expects the incarnations starting at index `from` to have been reassigned. */
static void check_all(const struct run *l, struct fixture *f, uint32_t from)
{
    uint64_t end = from < l->incarnation_count ? l->incarnations[from].start : UINT64_MAX;
    for (uint32_t number = 0; number < NAMES; number++) {
        assert_int_equal(get(f, name_of(number)).value, l->values[number]);
        check_entry(l, f, number, end, from);
        for (uint32_t i = from; i < l->incarnation_count; i++) check_reassigned(l, f, number, i);
    }
    assert_int_equal(keyspace_count(f->keyspace), keyspace_count(l->owner.keyspace));
    check_fingerprints(l, f, from);
}

static void reassign_from(struct run *l, struct fixture *f, uint32_t from)
{
    for (uint32_t i = l->incarnation_count; i-- > from;) {
        uint32_t to = reassigned_index(f, l->incarnations[i].id);
        assert_ok(keyspace_reassign(f->keyspace, OWN, l->incarnations[i].start, to));
        assert_ok(replicas_reassign_last(f->replicas, OWN, to));
    }
}

static void release(struct run *l)
{
    for (uint32_t i = 0; i < l->blocks_count; i++) buffer_release(&l->blocks[i]);
    fixture_release(&l->owner);
    fixture_release(&l->peer);
    fixture_release(&l->copy);
    replicas_free(l->fingerprints);
    free(l);
}

static struct run *run_new(uint64_t seed)
{
    struct run *l = calloc(1, sizeof *l);
    assert_non_null(l);
    struct id128 id = { { 1 } };
    uint32_t index;
    assert_ok(replicas_new(&l->fingerprints));
    assert_ok(replicas_intern(l->fingerprints, &id, &index));
    run_history(l, seed);
    return l;
}

static void test_any_node_can_reassign_any_provisional_incarnation_without_changing_values(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 250; seed++) {
        struct run *l = run_new(seed);
        deliver(l, &l->peer, 0);
        deliver(l, &l->copy, l->blocks_in_snapshot);
        struct fixture *all[] = { &l->owner, &l->peer, &l->copy };
        for (int i = 0; i < 3; i++) check_all(l, all[i], l->incarnation_count);
        uint32_t from = l->incarnation_count > 1 ? 1 + (uint32_t)random_below(&l->random, l->incarnation_count - 1) : 1;
        for (int i = 0; i < 3; i++) {
            reassign_from(l, all[i], from);
            check_all(l, all[i], from);
            reassign_from(l, all[i], l->incarnation_count); /* nothing is left to do */
        }
        release(l);
    }
}

/* A node receives reassigned entries in a snapshot, with or without having received the original blocks. */
static void test_reassigned_entries_and_blocks_may_arrive_in_any_order(void **state)
{
    (void)state;
    for (uint64_t seed = 1001; seed <= 1100; seed++) {
        struct run *l = run_new(seed);
        uint32_t from = 1;
        deliver(l, &l->copy, 0);
        reassign_from(l, &l->copy, from);
        /* The snapshot comes from a node that has reassigned, before or after the peer does so itself. */
        bool snapshot_first = seed % 2;
        if (!snapshot_first) {
            deliver(l, &l->peer, 0);
            reassign_from(l, &l->peer, from);
        }
        struct snapshot_blocks *c;
        bool done = false;
        assert_ok(snapshot_blocks_new(l->copy.keyspace, l->copy.replicas, 300, &c));
        while (!done) assert_ok(snapshot_blocks_step(c, 100, into_copy, &l->peer, &done));
        snapshot_blocks_free(c);
        if (!snapshot_first || l->incarnation_count == 1) check_all(l, &l->peer, l->incarnation_count == 1 ? 1 : from);
        release(l);
    }
}

static void test_the_owner_continues_under_the_new_id(void **state)
{
    (void)state;
    uint32_t moved = 0;
    for (uint64_t seed = 2001; seed <= 2100; seed++) {
        struct run *l = run_new(seed);
        struct fixture *f = &l->owner;
        if (l->incarnation_count > 1) {
            uint32_t own = reassigned_index(f, l->incarnations[l->incarnation_count - 1].id);
            keyspace_refuse_writes(f->keyspace, ERR_FENCED);
            reassign_from(l, f, 1);
            keyspace_set_own(f->keyspace, own);
            keyspace_refuse_writes(f->keyspace, ERR_OK);
            check_all(l, f, 1);
            for (uint32_t i = 0; i < 3 * NAMES; i++) {
                int64_t delta = 1 + i;
                struct found before = find(f, name_of(i % NAMES), OWN);
                add(f, name_of(i % NAMES), delta);
                l->values[i % NAMES] += delta;
                if (i % 5 == 4) commit_all(f);
                assert_int_equal(get(f, name_of(i % NAMES)).value, l->values[i % NAMES]);
                struct found after = find(f, name_of(i % NAMES), OWN);
                assert_true(before.entry.seq == after.entry.seq && before.entry.net == after.entry.net);
            }
            commit_all(f);
            assert_true(find(f, name_of(0), own).entry.seq > l->incarnations[l->incarnation_count - 1].start);
            moved++;
        }
        release(l);
    }
    assert_true(moved > 30);
}

/* An increment that overflows is refused, but has already reserved an own entry. That entry must not remain after the
 * node changes its replica ID. */
static void test_a_refused_increment_leaves_no_entry_under_the_former_id(void **state)
{
    (void)state;
    struct fixture f;
    struct read_result reading;
    assert_ok(fixture_new(1, &f));
    assert_ok(incarnations_extend(replicas_history(f.replicas, OWN), 0, 1));
    merge(&f, FOREIGN, "n", 1, INT64_MAX);
    assert_int_equal(try_add(&f, "n", 1, &reading), ERR_RANGE);
    uint32_t own = reassigned_index(&f, 1);
    assert_ok(keyspace_reassign(f.keyspace, OWN, 0, own));
    keyspace_set_own(f.keyspace, own);
    assert_int_equal(add(&f, "n", -1).value, INT64_MAX - 1);
    struct found found = find(&f, "n", OWN);
    assert_int_equal(found.entry_count, 1);
    commit_all(&f);
    found = find(&f, "n", OWN);
    assert_int_equal(found.entry_count, 2);
    fixture_release(&f);
}

/* The former own entry had a TTL, and increments to it took the path that does not check the clock. */
static void test_increments_under_the_new_id_expire_with_the_key(void **state)
{
    (void)state;
    struct fixture fixture, *f = &fixture;
    assert_ok(fixture_new(1, f));
    const struct bytes name = bytes_of_text("a");
    const struct change set = { .kind = CHANGE_SET, .amount = 5, .ttl = TTL_CHANGE_AT, .at_ms = 2000 };
    struct changed changed;
    keyspace_set_clock(f->keyspace, 1000000);
    assert_ok(keyspace_change(f->keyspace, hash_of(f, name), name, &set, &changed));
    add(f, "a", 1);
    commit_all(f);
    assert_ok(keyspace_reassign(f->keyspace, OWN, f->seq, REPLICAS));
    keyspace_set_own(f->keyspace, REPLICAS);
    assert_int_equal(add(f, "a", 1).value, 7);
    keyspace_set_clock(f->keyspace, 2000000);
    assert_false(get(f, "a").exists);
    fixture_release(f);
}

/* The TTL was set after the divergence, but some increments precede it. */
static void test_reassignment_revives_no_expired_increments(void **state)
{
    (void)state;
    const struct bytes name = bytes_of_text("a");
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 2000 };
    for (uint32_t expires_first = 0; expires_first < 2; expires_first++) {
        struct fixture f;
        struct changed changed;
        assert_ok(fixture_new(1, &f));
        keyspace_set_clock(f.keyspace, 1000000);
        assert_ok(incarnations_extend(replicas_history(f.replicas, OWN), 0, 1));
        add(&f, "a", 5);
        commit_all(&f);
        assert_ok(incarnations_extend(replicas_history(f.replicas, OWN), f.seq, 2));
        add(&f, "a", 2);
        assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &expire, &changed));
        commit_all(&f);
        if (expires_first) keyspace_set_clock(f.keyspace, 2000000);
        const uint32_t own = reassigned_index(&f, 2);
        assert_ok(keyspace_reassign(f.keyspace, OWN, 1, own));
        keyspace_set_own(f.keyspace, own);
        assert_int_equal(get(&f, "a").value, expires_first ? 0 : 7);
        keyspace_set_clock(f.keyspace, 2000000);
        assert_false(get(&f, "a").exists);
        assert_int_equal(add(&f, "a", 1).value, 1);
        fixture_release(&f);
    }
}

static void test_reassigning_a_foreign_replica_keeps_own_pending_writes(void **state)
{
    (void)state;
    struct run *l = run_new(7);
    assert_true(l->incarnation_count > 1);
    keyspace_set_own(l->peer.keyspace, FOREIGN);
    deliver(l, &l->peer, 0);
    struct commit c;
    for (uint32_t i = 0; i < NAMES; i++) add(&l->peer, name_of(i), 5);
    c = (struct commit){ .number = 1, .seq_first = 1 };
    struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(FOREIGN), .incarnation_id = 5 };
    block_begin(&c.block, &c.out, &header);
    assert_ok(commit_take_again(&l->peer, &c)); /* in flight */
    for (uint32_t i = 0; i < NAMES; i++) add(&l->peer, name_of(i), 7);
    reassign_from(l, &l->peer, 1);
    for (uint32_t i = 0; i < NAMES; i++) assert_int_equal(get(&l->peer, name_of(i)).value, l->values[i] + 12);
    commit_publish(&l->peer, &c);
    commit_all(&l->peer);
    for (uint32_t i = 0; i < NAMES; i++) {
        struct found found = find(&l->peer, name_of(i), FOREIGN);
        assert_true(found.entry.net == 12);
        assert_int_equal(get(&l->peer, name_of(i)).value, l->values[i] + 12);
    }
    release(l);
}

static void test_finalization_frees_the_before_images(void **state)
{
    (void)state;
    struct run *l = run_new(3);
    struct fixture *all[] = { &l->owner, &l->peer, &l->copy };
    deliver(l, &l->peer, 0);
    deliver(l, &l->copy, l->blocks_in_snapshot);
    uint32_t kept = 0;
    for (int i = 0; i < 3; i++) {
        uint64_t bytes = keyspace_bytes(all[i]->keyspace);
        for (uint32_t number = 0; number < NAMES; number++) kept += find(all[i], name_of(number), OWN).image_count;
        incarnations_set_finalized(replicas_history(all[i]->replicas, OWN), UINT64_MAX);
        keyspace_prune_before_images(all[i]->keyspace, OWN);
        assert_true(keyspace_bytes(all[i]->keyspace) < bytes);
        for (uint32_t number = 0; number < NAMES; number++)
            assert_int_equal(find(all[i], name_of(number), OWN).image_count, 0);
    }
    assert_true(kept > 0);
    release(l);
}

/* Otherwise it would be sent to nodes that have already collected the counter. */
static void test_only_before_images_of_provisional_incarnations_are_kept(void **state)
{
    (void)state;
    uint32_t some = 0;
    for (uint64_t seed = 3001; seed <= 3100; seed++) {
        struct run *l = run_new(seed);
        struct fixture *all[] = { &l->owner, &l->peer, &l->copy };
        deliver(l, &l->peer, 0);
        deliver(l, &l->copy, l->blocks_in_snapshot);
        l->finalized_count = 1 + (uint32_t)random_below(&l->random, l->incarnation_count);
        some += l->finalized_count > 1 && l->finalized_count < l->incarnation_count;
        for (int i = 0; i < 3; i++) {
            incarnations_set_finalized(replicas_history(all[i]->replicas, OWN),
                                       l->incarnations[l->finalized_count - 1].start + 1);
            keyspace_prune_before_images(all[i]->keyspace, OWN);
            check_all(l, all[i], l->incarnation_count);
            reassign_from(l, all[i], l->finalized_count);
            check_all(l, all[i], l->finalized_count);
        }
        release(l);
    }
    assert_true(some > 30);
}

/* --- extras --- */

struct entry_list {
    struct replica_entry items[REPLICAS + 8];
    uint32_t count;
};

static void copy_entries(void *context, const struct visit *visit)
{
    struct entry_list *s = context;
    s->count = visit->count;
    memcpy(s->items, visit->entries, visit->count * sizeof *visit->entries);
    static struct extras *copies[REPLICAS + 8]; /* the visit's extras are valid only during the call */
    for (uint32_t i = 0; i < s->count; i++) {
        extras_free(copies[i]);
        assert_ok(extras_copy(s->items[i].entry.extras, &copies[i]));
        s->items[i].entry.extras = copies[i];
    }
}

static struct extras *extras_of(uint64_t add_seq, uint64_t baseline_seq, int128 baseline_net)
{
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    x->add_seq = add_seq;
    x->self_baseline = (struct baseline){ baseline_seq, baseline_net };
    x->after = baseline_seq > 0 && add_seq > baseline_seq;
    x->assigned = (struct assignment){ { 1000, OWN }, true, .value = 3, GENERATION_FIRST, 0 };
    x->baselines = (struct baseline_list){ .items = mem_alloc(sizeof(struct replica_baseline)), .count = 1 };
    assert_non_null(x->baselines.items);
    x->baselines.items[0] = (struct replica_baseline){ .replica = FOREIGN, .baseline = { 1, 4 } };
    return x;
}

/* The entry had seq 8 and net 10 when the incarnation began at 10, and then reached seq 12 and net 15. The arguments
 * give its last reset. With `early`, the owner knew of that reset before the incarnation began. */
static struct entry_list reassign_with_reset(uint64_t reset_seq, int128 reset_net, bool early, int64_t *ret_value)
{
    static struct fixture f;
    struct bytes name = bytes_of_text("n");
    if (f.keyspace) fixture_release(&f);
    assert_ok(fixture_new(1, &f));
    keyspace_set_own(f.keyspace, 3);
    assert_ok(incarnations_extend(replicas_history(f.replicas, OWN), 0, 1));
    assert_ok(incarnations_extend(replicas_history(f.replicas, OWN), 10, 2));
    merge(&f, FOREIGN, "n", 2, 9);
    bool is_before = reset_seq <= 8 && early;
    struct entry images = { .seq = 8, .net = 10, .extras = is_before ? extras_of(8, reset_seq, reset_net) : NULL };
    struct entry entry = { .seq = 12, .net = 15, .extras = extras_of(12, reset_seq, reset_net) };
    cell_ref cell = CELL_REF_NONE;
    assert_ok(keyspace_merge_with_images(f.keyspace, OWN, hash_of(&f, name), name, &entry, &images, 1, &cell));
    *ret_value = get(&f, "n").value;
    uint32_t to = reassigned_index(&f, 2);
    assert_ok(keyspace_reassign(f.keyspace, OWN, 10, to));
    assert_int_equal(get(&f, "n").value, *ret_value);
    struct entry_list entry_list = { .count = 0 };
    struct walk walk = { 0 };
    while (keyspace_walk(f.keyspace, &walk, 10, copy_entries, &entry_list)) continue;
    assert_int_equal(entry_list.count, 3);
    return entry_list;
}

static void test_reassignment_preserves_resets_before_and_after_the_divergence(void **state)
{
    (void)state;
    int64_t value;
    struct entry_list s = reassign_with_reset(0, 0, true, &value); /* no reset: 15, foreign 9 - 4, assigned 3 */
    assert_int_equal(value, 15 + 5 + 3);
    s = reassign_with_reset(5, 4, true, &value);
    assert_int_equal(value, 11 + 5 + 3);
    for (uint32_t i = 0; i < s.count; i++) {
        const struct extras *x = s.items[i].entry.extras;
        if (s.items[i].replica <= REPLICAS) continue;
        assert_true(s.items[i].entry.net == 5 && x->self_baseline.seq == 0 && !x->after);
        assert_int_equal(x->baselines.count, 1);
    }
    s = reassign_with_reset(5, 4, false, &value); /* adopted after the divergence, so the new entry carries it */
    assert_int_equal(value, 11 + 5 + 3);
    s = reassign_with_reset(11, 13, true, &value);
    assert_int_equal(value, 2 + 5 + 3);
    for (uint32_t i = 0; i < s.count; i++) {
        const struct extras *x = s.items[i].entry.extras;
        if (s.items[i].replica <= REPLICAS) continue;
        assert_true(s.items[i].entry.net == 5 && x->self_baseline.seq == 11 && x->self_baseline.net == 3 && x->after);
        const struct replica_baseline *baseline = baseline_list_find(&x->baselines, OWN);
        assert_non_null(baseline);
        assert_true(baseline->baseline.seq == 8 && baseline->baseline.net == 10);
    }
}

/* --- memory --- */

struct nomem_context {
    struct run *l;
    bool has_failed;
};

/* Retries each failed call, which must resume where it stopped. */
static enum err merge_and_reassign(void *context)
{
    struct nomem_context *m = context;
    struct run *l = m->l;
    struct fixture f;
    enum err err = fixture_new(2, &f), failed = err;
    if (err != ERR_OK) return err;
    keyspace_set_own(f.keyspace, 3);
    for (uint32_t i = 0; i < l->incarnation_count; i++) {
        while ((err = incarnations_extend(replicas_history(f.replicas, OWN), l->incarnations[i].start,
                                          l->incarnations[i].id)) != ERR_OK)
            failed = err;
        if (i == 0) incarnations_set_finalized(replicas_history(f.replicas, OWN), l->incarnations[0].start + 1);
    }
    for (uint32_t i = 0; i < l->blocks_count; i++) {
        while ((err = merge_block(&f, buffer_view(&l->blocks[i]))) != ERR_OK) failed = err;
    }
    for (uint32_t i = l->incarnation_count; i-- > 1;) {
        struct id128 own = fixture_id(OWN), id = incarnations_reassigned_id(&own, l->incarnations[i].id);
        uint32_t to;
        while ((err = replicas_intern(f.replicas, &id, &to)) != ERR_OK) failed = err;
        while ((err = keyspace_reassign(f.keyspace, OWN, l->incarnations[i].start, to)) != ERR_OK) {
            failed = err;
            m->has_failed = true;
        }
        while ((err = replicas_reassign_last(f.replicas, OWN, to)) != ERR_OK) failed = err;
    }
    check_all(l, &f, 1);
    fixture_release(&f);
    return failed;
}

static void test_reassignment_resumes_after_a_failed_allocation(void **state)
{
    (void)state;
    struct nomem_context m = { .l = run_new(5) };
    assert_true(m.l->incarnation_count > 2);
    assert_true(each_allocation_fails(merge_and_reassign, &m) > 50);
    assert_true(m.has_failed);
    release(m.l);
}

/* A take that runs out of memory neither loses nor duplicates an entry or before-image. Some before-images come from an
 * earlier incarnation and exceed 64 bits, so that keeping them allocates. */
static enum err commit_provisionally(void *context)
{
    (void)context;
    struct fixture f;
    struct commit c = { 0 };
    enum err err = fixture_new(2, &f), failed = ERR_OK;
    if (err != ERR_OK) return err;
    const int128 wide = -((int128)1 << 70);
    struct incarnation_history *history = replicas_history(f.replicas, OWN);
    while (incarnations_extend(history, 0, 9) != ERR_OK) failed = ERR_NOMEM;
    for (uint32_t i = 6; i < 9; i++) {
        while (try_merge(&f, OWN, name_of(i), ++f.seq, wide, NULL) != ERR_OK) failed = ERR_NOMEM;
    }
    for (uint32_t incarnation = 0; incarnation < 4; incarnation++) {
        while (incarnations_extend(history, f.seq, incarnation + 1) != ERR_OK) failed = ERR_NOMEM;
        struct read_result reading;
        for (uint32_t i = 0; i < 9; i++) {
            while (try_add(&f, name_of(i), 1 + incarnation, &reading) != ERR_OK) failed = ERR_NOMEM;
        }
        while (commit_take(&f, &c) != ERR_OK) {
            failed = ERR_NOMEM;
            if (!c.out.failed && c.out.len > 0) {
                assert_ok(commit_take_again(&f, &c));
                break;
            }
            commit_release(&c);
        }
        assert_int_equal(c.batch.count, 9);
        assert_ok(block_check(buffer_view(&c.out)));
        commit_publish(&f, &c);
    }
    for (uint32_t i = 0; i < 9; i++) {
        struct found found = find(&f, name_of(i), OWN);
        const int128 before = i < 6 ? 0 : wide;
        assert_int_equal(found.image_count, i < 6 ? 3 : 4);
        assert_true(found.images[0].net == before + 6 && found.images[1].net == before + 3);
        assert_true(found.images[2].net == before + 1 && (i < 6 || found.images[3].net == wide));
    }
    fixture_release(&f);
    return failed;
}

static void test_a_provisional_commit_keeps_every_image_when_allocations_fail(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(commit_provisionally, NULL) > 20);
}

/* An entry that is encoded with its before-image needs room for its extras twice. */
static enum err commit_with_large_image(void *context)
{
    (void)context;
    struct fixture f;
    struct commit c = { 0 };
    struct read_result reading;
    enum err err = fixture_new(1, &f), failed = ERR_OK;
    if (err != ERR_OK) return err;
    struct extras *x = calloc(1, sizeof *x);
    x->baselines = (struct baseline_list){ .items = calloc(60, sizeof *x->baselines.items), .count = 60 };
    for (uint32_t i = 0; i < x->baselines.count; i++) {
        struct id128 id = { { 0, (uint8_t)(i + 1) } };
        x->baselines.items[i].baseline.seq = 1;
        while (replicas_intern(f.replicas, &id, &x->baselines.items[i].replica) != ERR_OK) failed = ERR_NOMEM;
    }
    struct bytes name = bytes_of_text("n");
    struct entry entry = { .seq = ++f.seq, .net = 7, .extras = x };
    cell_ref cell = CELL_REF_NONE;
    while (keyspace_merge(f.keyspace, OWN, hash_of(&f, name), name, &entry, &cell) != ERR_OK) failed = ERR_NOMEM;
    while (incarnations_extend(replicas_history(f.replicas, OWN), f.seq, 2) != ERR_OK) failed = ERR_NOMEM;
    while (try_add(&f, "n", 1, &reading) != ERR_OK) failed = ERR_NOMEM;
    if (commit_take(&f, &c) != ERR_OK) {
        failed = ERR_NOMEM;
        bool has_begun = !c.out.failed;
        if (has_begun) assert_ok(commit_take_again(&f, &c));
    }
    if (!c.out.failed) {
        assert_int_equal(c.batch.count, 1);
        assert_ok(block_check(buffer_view(&c.out)));
    }
    commit_release(&c);
    fixture_release(&f);
    return failed;
}

static void test_a_provisional_commit_has_room_for_the_extras_of_images(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(commit_with_large_image, NULL) > 10);
}

static void check_two_images(void *context, const struct visit *visit)
{
    uint32_t *counters = context;
    struct entry images[BEFORE_IMAGES_MAX];
    const uint64_t seq = visit->entries[0].entry.seq;
    assert_int_equal(visit_before_images(visit, &visit->entries[0], images), 2);
    assert_true(images[0].seq == seq - 1 && images[0].net == -(int128)seq);
    assert_true(images[1].seq == seq - 2 && images[1].net == (int128)seq);
    ++*counters;
}

static void test_many_new_counters_may_arrive_with_before_images(void **state)
{
    (void)state;
    struct fixture f;
    struct walk walk = { 0 };
    uint32_t counters = 0;
    assert_ok(fixture_new(1, &f));
    for (uint64_t seq = 3; seq < 3 * 1000; seq += 3) {
        char name[16];
        snprintf(name, sizeof name, "%u", (unsigned)seq);
        struct entry entry = { .seq = seq, .net = 1 };
        struct entry images[] = { { .seq = seq - 1, .net = -(int128)seq }, { .seq = seq - 2, .net = (int128)seq } };
        const struct bytes bytes = bytes_of_text(name);
        cell_ref cell = CELL_REF_NONE;
        assert_ok(keyspace_merge_with_images(f.keyspace, FOREIGN, hash_of(&f, bytes), bytes, &entry, images, 2, &cell));
    }
    while (keyspace_walk(f.keyspace, &walk, 100, check_two_images, &counters)) continue;
    assert_int_equal(counters, 999);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_node_can_reassign_any_provisional_incarnation_without_changing_values),
        cmocka_unit_test(test_reassigned_entries_and_blocks_may_arrive_in_any_order),
        cmocka_unit_test(test_the_owner_continues_under_the_new_id),
        cmocka_unit_test(test_a_refused_increment_leaves_no_entry_under_the_former_id),
        cmocka_unit_test(test_increments_under_the_new_id_expire_with_the_key),
        cmocka_unit_test(test_reassignment_revives_no_expired_increments),
        cmocka_unit_test(test_reassigning_a_foreign_replica_keeps_own_pending_writes),
        cmocka_unit_test(test_finalization_frees_the_before_images),
        cmocka_unit_test(test_only_before_images_of_provisional_incarnations_are_kept),
        cmocka_unit_test(test_reassignment_preserves_resets_before_and_after_the_divergence),
        cmocka_unit_test(test_reassignment_resumes_after_a_failed_allocation),
        cmocka_unit_test(test_a_provisional_commit_keeps_every_image_when_allocations_fail),
        cmocka_unit_test(test_a_provisional_commit_has_room_for_the_extras_of_images),
        cmocka_unit_test(test_many_new_counters_may_arrive_with_before_images),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
