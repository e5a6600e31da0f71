/* SPDX-License-Identifier: Apache-2.0 */
/* Aborting a commit. The first node of a cluster proposes, and continues as replica NODES_MAX. */
#include "test/unit/keyspace/random_writes.h"

#include "keyspace/feed.h"
#include "keyspace/gc/discard.h"
#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/named_members.h"
#include "keyspace/proposal.h"
#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/duplicates.h"
#include "keyspace/sorted_set/sorted_set.h"
#include "sim/shorthands.h"

#define SEEDS 300u
#define NODES 3u
#define LARGE_MEMBERS (KEY_ATOMIC_MEMBERS_MAX + 500u)

struct world {
    struct cluster cluster;
    struct node *proposer;
    struct keyspace *k; /* the proposer's */
    struct random random;
    struct block *aborted;
    uint32_t failures; /* of allocations, in an abort */
};

static void world_start(struct world *w, uint64_t seed)
{
    *w = (struct world){ .proposer = w->cluster.nodes };
    cluster_start_all(&w->cluster, NODES);
    random_init(&w->random, seed);
    w->k = w->proposer->keyspace;
    for (struct node *n = w->cluster.nodes; n < w->cluster.nodes + NODES; n++) {
        keyspace_end_recovery(n->keyspace);
        (void)cluster_advance_clock(&w->cluster, n);
    }
}

static void world_release(struct world *w)
{
    cluster_check(&w->cluster);
    if (w->aborted) buffer_release(&w->aborted->bytes);
    free(w->aborted);
    cluster_release(&w->cluster);
}

static void wait_us(struct world *w, uint64_t us)
{
    w->cluster.now_us += us;
    for (uint32_t i = 0; i < NODES; i++) (void)cluster_advance_clock(&w->cluster, &w->cluster.nodes[i]);
}

/* What the node does for its receipt logs (node/ids/receipt_sync.h). */
static void locate_logs(const struct node *n)
{
    const struct receipts *r = keyspace_receipts(n->keyspace);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        r->logs[i]->replica = replicas_find(n->replicas, &r->logs[i]->writer);
        r->logs[i]->seq_max = UINT64_MAX;
        r->logs[i]->collected = replicas_version(n->replicas, r->logs[i]->replica)->gc_horizon;
    }
}

static void commit(struct world *w, struct node *n)
{
    cluster_commit(&w->cluster, n);
    locate_logs(n);
}

/* Its receipts, and then its published blocks. */
static void receive(struct node *n, const struct node *from)
{
    struct receipts *theirs = keyspace_receipts(from->keyspace);
    struct buffer batch = { 0 };
    for (uint64_t at = 0;
         theirs->own[LOG_ORDINARY] && receipt_batch_write(theirs, theirs->own[LOG_ORDINARY], &at, &batch);
         buffer_clear(&batch))
        assert_ok(receipt_batch_merge(n->keyspace, buffer_view(&batch), keyspace_clock_ms(n->keyspace),
                                      &(struct batch_extent){ 0 }));
    buffer_release(&batch);
    locate_logs(n);
    cluster_receive(n, from, UINT32_MAX);
}

static void take(struct world *w)
{
    cluster_take(&w->cluster, w->proposer, ++w->cluster.commits);
    locate_logs(w->proposer);
}

static void assert_images_are_older(void *context, const struct visit *visit)
{
    (void)context;
    for (const struct replica_entry *e = visit->entries; e < visit->entries + visit->count; e++) {
        struct entry images[BEFORE_IMAGES_MAX];
        if (visit_before_images(visit, &(struct replica_entry){ e->replica, { .seq = UINT64_MAX } }, images) > 0)
            assert_true(images[0].seq < e->entry.seq);
    }
}

/* With proposer->fail_at, that allocation fails in the first call, and later ones in the next calls. */
static void abort_proposal(struct world *w)
{
    struct node *n = w->proposer;
    assert_int_equal(n->flying--, 1);
    enum err err = ERR_NOMEM;
    for (uint64_t nth = n->fail_at; err == ERR_NOMEM; nth += nth > 0) {
        mem_fail_at(nth);
        err = keyspace_abort(w->k, &n->flights->batch);
        mem_fail_at(0);
        w->failures += err == ERR_NOMEM;
        cluster_check(&w->cluster);
    }
    assert_ok(err);
    for (struct walk walk = { 0 }; keyspace_walk(w->k, &walk, 100, assert_images_are_older, NULL);) continue;
    n->seq -= n->flights->batch.count;
    w->aborted = n->flights->block;
    batch_release(&n->flights->batch);
}

/* Takes the new replica ID, and ends the proposal. */
static void rotate(struct world *w)
{
    struct node *n = w->proposer;
    struct receipts *r = keyspace_receipts(w->k);
    assert_ok(keyspace_reassign(w->k, 1, n->seq, NODES_MAX));
    keyspace_set_own(w->k, NODES_MAX);
    n->index = NODES_MAX - 1;
    n->seq = 0;
    r->own_writer = *replicas_id(n->replicas, NODES_MAX);
    r->own_incarnation_id = NODES_MAX;
    r->own[LOG_ORDINARY] = NULL;
    mem_fail_at(n->fail_at);
    const enum err err = keyspace_end_proposal(w->k);
    mem_fail_at(0);
    assert_ok(err == ERR_NOMEM ? keyspace_end_proposal(w->k) : err);
    assert_false(keyspace_is_proposing(w->k));
}

static void merge_aborted(struct world *w)
{
    cluster_receive(w->proposer, &(struct node){ .published = { w->aborted }, .published_count = 1 }, UINT32_MAX);
    w->proposer->received[0] = 0; /* the cluster does not list that block */
}

/* Random turns */

enum ending { NEVER_RAN, ABORTED, PUBLISHED, ABORTED_AND_MERGED };

static uint32_t below(struct world *w, uint32_t end)
{
    return (uint32_t)random_below(&w->random, end);
}

static void tick(struct world *w)
{
    wait_us(w, 1 + below(w, below(w, 10) == 0 ? 100000 : 1000));
}

/* From here on, the proposer's commits keep before-images. */
static void begin_incarnation(struct world *w)
{
    cluster_publish_all(w->proposer);
    for (uint32_t i = 0; i < NODES; i++) {
        struct incarnation_history *history = replicas_history(w->cluster.nodes[i].replicas, 1);
        assert_ok(incarnations_extend(history, 0, 4));
        assert_ok(incarnations_extend(history, w->proposer->seq, 5));
    }
}

/* It may leave commits of the proposer in flight. */
static void run_history(struct world *w)
{
    const uint32_t steps = below(w, 200), restart = below(w, 400), writers = 1 + below(w, NODES);
    for (uint32_t step = 0; step < steps; step++) {
        struct node *n = &w->cluster.nodes[below(w, writers)], *other = &w->cluster.nodes[below(w, NODES)];
        const uint32_t kind = below(w, 20);
        tick(w);
        if (step == restart) begin_incarnation(w);
        if (kind < 14) (void)random_write(n->keyspace, random_u64(&w->random), false);
        if (kind == 14) cluster_collect(&w->cluster, n);
        if (kind > 14) commit(w, n);
        if (kind < 16 || other == n) continue;
        commit(w, other);
        receive(n, other);
        receive(other, n);
        cluster_poll(&w->cluster, n, other);
        cluster_poll(&w->cluster, other, n);
    }
    take(w);
}

static void run_turn(struct world *w, bool writes)
{
    keyspace_begin_proposal(w->k);
    const uint64_t notified = feed_last(keyspace_feed(w->k));
    for (uint32_t left = 1 + below(w, 25); left > 0; left--) {
        const uint64_t seed = random_u64(&w->random);
        if (writes) (void)random_write(w->k, seed, false);
        tick(w);
    }
    take(w);
    cluster_publish(w->proposer); /* the last commit of the history */
    for (uint32_t left = below(w, 12); left > 0; left--) {
        struct node *peer = &w->cluster.nodes[1 + below(w, NODES - 1)];
        (void)random_write(peer->keyspace, random_u64(&w->random), false);
        commit(w, peer);
        receive(w->proposer, peer);
        tick(w);
    }
    assert_false(keyspace_is_dirty(w->k));
    assert_int_equal(feed_last(keyspace_feed(w->k)), notified);
}

static void run_later_writes(struct world *w, struct description *d)
{
    for (uint32_t i = 0; i < 30; i++) {
        tick(w);
        commit(w, w->proposer);
        describe(d, "write %02u has outcome %u", i, random_write(w->k, random_u64(&w->random), true));
    }
    describe_reads(d, w->k);
}

/* Returns the number of allocations that failed in the abort. */
static uint32_t run(uint64_t seed, enum ending ending, struct description *ret_description)
{
    struct world world, *w = &world;
    struct description d = { .stage = "1 in flight" };
    world_start(w, seed);
    if (seed % 2 == 0) assert_ok(feed_start(keyspace_feed(w->k)));
    if (seed % 5 == 0) keyspace_receipts(w->k)->lease_end_ms = 0; /* replayed events get witnesses */
    run_history(w);
    run_turn(w, ending != NEVER_RAN);
    describe_snapshot(&d, w->proposer);
    w->proposer->fail_at = seed % 3 == 0 ? 1 + seed / 3 % 5 : 0;
    if (ending == ABORTED || ending == ABORTED_AND_MERGED)
        abort_proposal(w);
    else
        cluster_publish(w->proposer);
    rotate(w);
    w->proposer->fail_at = 0;
    if (ending == ABORTED_AND_MERGED) merge_aborted(w);
    cluster_check(&w->cluster);
    d.stage = "2 after the turn";
    describe_snapshot(&d, w->proposer);
    describe_reads(&d, w->k);
    d.stage = "3 after later writes";
    run_later_writes(w, &d);
    d.stage = "4 after all TTLs";
    wait_us(w, 10000000);
    describe_reads(&d, w->k);
    world_release(w);
    *ret_description = d;
    return w->failures;
}

static void assert_same_outcome(enum ending ending, enum ending twin)
{
    uint32_t failures = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct description actual, expected;
        failures += run(seed, ending, &actual);
        (void)run(seed, twin, &expected);
        descriptions_assert_equal(&actual, &expected, seed);
    }
    assert_true(failures > SEEDS);
}

static void aborted_turn_equals_one_that_never_ran(void **state)
{
    (void)state;
    assert_same_outcome(ABORTED, NEVER_RAN);
}

static void aborted_turn_that_is_merged_equals_a_published_one(void **state)
{
    (void)state;
    assert_same_outcome(ABORTED_AND_MERGED, PUBLISHED);
}

static void load_entries(void *keyspace, const struct visit *visit)
{
    for (const struct replica_entry *e = visit->entries; e < visit->entries + visit->count; e++) {
        struct entry entry = e->entry;
        assert_ok(extras_copy(e->entry.extras, &entry.extras));
        assert_ok(keyspace_merge(keyspace, e->replica, keyspace_hash(keyspace, visit->name), visit->name, &entry,
                                 &(cell_ref){ 0 }));
    }
}

static void load_receipts(const struct world *w, const struct node *recovered)
{
    struct buffer batch = { 0 };
    for (struct receipt_scan scan = { 0 }; receipt_batch_scan(keyspace_receipts(w->k), &scan, &batch);
         buffer_clear(&batch))
        assert_ok(receipt_batch_merge(recovered->keyspace, buffer_view(&batch), 0, &(struct batch_extent){ 0 }));
    buffer_release(&batch);
    for (uint32_t i = 1; i <= NODES_MAX; i++)
        replicas_raise_gc_horizon(recovered->replicas, i, replicas_version(w->proposer->replicas, i)->gc_horizon);
    locate_logs(recovered);
}

/* Recovery begins under the former ID, and then replays the blocks of the new one. */
static void snapshot_may_span_the_abort_and_the_new_id(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS / 5; seed++) {
        struct world w;
        struct node recovered;
        struct walk walk = { 0 };
        struct description actual = { .stage = "recovered" }, expected = actual, later = actual;
        world_start(&w, seed);
        cluster_start(&recovered, 0, 0);
        run_history(&w);
        run_turn(&w, true);
        recovered.received[NODES_MAX - 1] = w.proposer->published_count;
        (void)cluster_advance_clock(&w.cluster, &recovered);
        const bool has_more = keyspace_walk(w.k, &walk, 1 + below(&w, 30), load_entries, recovered.keyspace);
        abort_proposal(&w);
        rotate(&w);
        run_later_writes(&w, &later);
        commit(&w, w.proposer);
        while (has_more && keyspace_walk(w.k, &walk, 100, load_entries, recovered.keyspace)) continue;
        load_receipts(&w, &recovered);
        cluster_receive(&recovered, w.proposer, UINT32_MAX);
        keyspace_set_own(recovered.keyspace, NODES_MAX);
        (void)cluster_advance_clock(&w.cluster, &recovered);
        describe_reads(&actual, recovered.keyspace);
        describe_reads(&expected, w.k);
        descriptions_assert_equal(&actual, &expected, seed);
        assert_null(keyspace_check(recovered.keyspace));
        buffer_release(&later.lines);
        keyspace_free(recovered.keyspace);
        replicas_free(recovered.replicas);
        world_release(&w);
    }
}

static void aborted_keys_are_collected(void **state)
{
    (void)state;
    struct world w;
    world_start(&w, 1);
    keyspace_begin_proposal(w.k);
    for (uint64_t seed = 0; seed < 300; seed++) (void)random_write(w.k, seed, false);
    take(&w);
    assert_true(keyspace_count(w.k) > 0);
    abort_proposal(&w);
    rotate(&w);
    assert_int_equal(keyspace_count(w.k), 0);
    for (uint32_t i = 0; i < 3; i++) cluster_collect(&w.cluster, w.proposer);
    assert_int_equal(keyspace_bytes(w.k), w.cluster.empty_bytes);
    world_release(&w);
}

/* Single cases */

static struct key_ref key_of(const struct world *w, const char *name)
{
    return key_in_db(bytes_of_text(name), keyspace_hash_key(w->k, bytes_of_text(name)), 0);
}

static struct changed change(const struct node *n, struct key_ref key, struct change what)
{
    struct changed changed;
    what.any_type = what.leaves_job = true;
    assert_ok(keyspace_change(n->keyspace, key.hash, key.name, &what, &changed));
    return changed;
}

static struct read_result get(const struct world *w, struct key_ref key)
{
    return change(w->proposer, key, (struct change){ .kind = CHANGE_NOTHING }).before;
}

static void expire(const struct world *w, struct key_ref key, uint64_t ttl_ms)
{
    assert_true(change(w->proposer, key, (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms }).done);
}

/* To a counter, or to a field of a hash. */
static void add(const struct node *n, struct key_ref key, const char *field)
{
    struct read_result reading;
    assert_ok(field ? keyspace_field_add(n->keyspace, &key, bytes_of_text(field), 1, &reading)
                    : keyspace_add(n->keyspace, key.hash, key.name, 1, &reading));
}

/* The events since *after, which it advances. *ret_count is the number of records. */
static uint32_t read_events(const struct world *w, uint64_t *after, uint32_t *ret_count)
{
    struct feed_record records[16];
    uint32_t events = 0;
    assert_ok(feed_read(keyspace_feed(w->k), *after, 16, records, ret_count));
    for (uint32_t i = 0; i < *ret_count; i++) events |= records[i].events;
    *after += *ret_count;
    return events;
}

static bool is_replay(const struct world *w, struct key_ref key)
{
    const struct change add = { CHANGE_ADD, 5, .lower = INT64_MIN, .upper = INT64_MAX };
    struct changed changed;
    assert_ok(keyspace_add_once(w->k, key.hash, key.name, &add, (struct request_id){ 1, 1 }, &changed));
    return changed.is_replay;
}

static bool is_replicated(const void *context, uint32_t replica, uint64_t seq)
{
    (void)context, (void)replica, (void)seq;
    return true;
}

static void correct_duplicates(struct world *w)
{
    struct duplicate_pass pass = { .corrects = true, .is_replicated = is_replicated };
    assert_true(duplicate_pass_step(w->k, &pass, UINT32_MAX));
    commit(w, w->proposer);
}

static void resent_request_counts_once_whenever_the_block_arrives(void **state)
{
    (void)state;
    enum arrival { NEVER, BEFORE_RESEND, AFTER_RESEND };
    for (enum arrival arrival = NEVER; arrival <= AFTER_RESEND; arrival++) {
        struct world w;
        world_start(&w, 1);
        const struct key_ref key = key_of(&w, "k");
        keyspace_begin_proposal(w.k);
        assert_false(is_replay(&w, key));
        take(&w);
        abort_proposal(&w);
        assert_false(keyspace_has_id(w.k, key.hash, key.name, (struct request_id){ 1, 1 }));
        rotate(&w);
        wait_us(&w, 1000);
        if (arrival == BEFORE_RESEND) merge_aborted(&w);
        assert_int_equal(is_replay(&w, key), arrival == BEFORE_RESEND);
        commit(&w, w.proposer);
        correct_duplicates(&w);
        if (arrival == AFTER_RESEND) merge_aborted(&w);
        correct_duplicates(&w);
        assert_int_equal(get(&w, key).value, 5);
        world_release(&w);
    }
}

struct expiry_case {
    uint64_t ttl_ms, proposed_ttl_ms; /* the proposal lasts 100 ms */
    bool is_aborted, expires;
};

static void check_expiry(struct expiry_case c, const char *field)
{
    struct world w;
    uint64_t after = 0, expired;
    uint32_t count;
    world_start(&w, 1);
    const struct key_ref key = key_of(&w, "k");
    add(w.proposer, key, field);
    expire(&w, key, c.ttl_ms);
    commit(&w, w.proposer);
    assert_ok(feed_start(keyspace_feed(w.k)));
    keyspace_begin_proposal(w.k);
    add(w.proposer, key, field);
    expire(&w, key, c.proposed_ttl_ms);
    take(&w);
    wait_us(&w, 100000);
    (void)read_events(&w, &after, &count);
    assert_int_equal(count, 0);
    if (c.is_aborted) abort_proposal(&w);
    cluster_publish_all(w.proposer);
    rotate(&w);
    assert_int_equal(get(&w, key).exists, !c.expires);
    const uint32_t events = read_events(&w, &after, &count);
    assert_int_equal(c.is_aborted ? events : events & (FEED_EXPIRED | FEED_TENTATIVE), c.expires ? FEED_EXPIRED : 0);
    expired = keyspace_count_keys(w.k, ALL_DATABASES).expired;
    assert_int_equal(expired, c.expires);
    if (!c.expires) {
        add(w.proposer, key, field);
        commit(&w, w.proposer);
        assert_int_equal(read_events(&w, &after, &count), field ? FEED_HINCRBY : FEED_INCRBY);
    }
    world_release(&w);
}

static void only_the_ttl_that_holds_is_reported_and_counted(void **state)
{
    (void)state;
    static const struct expiry_case cases[] = { { 5000, 10, true, false },
                                                { 10, 5000, true, true },
                                                { 10, 20, true, true },
                                                { 5000, 10, false, true },
                                                { 10, 5000, false, false } };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        check_expiry(cases[i], NULL);
        check_expiry(cases[i], "f");
    }
}

static void aborted_deletion_does_not_make_a_key_new(void **state)
{
    (void)state;
    for (uint32_t is_hash = 0; is_hash < 2; is_hash++) {
        struct world w;
        uint64_t after = 0;
        uint32_t count;
        world_start(&w, 1);
        const struct key_ref key = key_of(&w, "k");
        add(w.proposer, key, is_hash ? "f" : NULL);
        commit(&w, w.proposer);
        assert_ok(feed_start(keyspace_feed(w.k)));
        keyspace_begin_proposal(w.k);
        (void)change(w.proposer, key, (struct change){ .kind = CHANGE_DELETE });
        take(&w);
        abort_proposal(&w);
        rotate(&w);
        add(w.proposer, key, is_hash ? "f" : NULL);
        commit(&w, w.proposer);
        assert_int_equal(read_events(&w, &after, &count), is_hash ? FEED_HINCRBY : FEED_INCRBY);
        world_release(&w);
    }
}

static void peers_write_that_the_proposal_hid_is_reported(void **state)
{
    (void)state;
    struct world w;
    uint32_t count;
    world_start(&w, 1);
    struct node *peer = &w.cluster.nodes[1];
    const struct key_ref key = key_of(&w, "k");
    assert_ok(feed_start(keyspace_feed(w.k)));
    (void)change(peer, key, (struct change){ CHANGE_SET, .amount = 5 });
    commit(&w, peer);
    wait_us(&w, 1000);
    keyspace_begin_proposal(w.k);
    (void)change(w.proposer, key, (struct change){ CHANGE_SET, .amount = 9 });
    take(&w);
    receive(w.proposer, peer);
    abort_proposal(&w);
    assert_int_equal(read_events(&w, &(uint64_t){ 0 }, &count), 0);
    assert_int_equal(count, 1);
    assert_int_equal(get(&w, key).value, 5);
    world_release(&w);
}

static void new_field_is_last_after_an_aborted_expiry(void **state)
{
    (void)state;
    struct world w;
    struct member_page page = { 0 };
    struct member_value field;
    world_start(&w, 1);
    const struct key_ref key = key_of(&w, "k");
    for (const char *names = "x\0y\0z\0"; *names; names += 2) add(w.proposer, key, names);
    commit(&w, w.proposer);
    keyspace_begin_proposal(w.k);
    expire(&w, key, 1);
    wait_us(&w, 2000);
    add(w.proposer, key, "b");
    take(&w);
    abort_proposal(&w);
    rotate(&w);
    add(w.proposer, key, "a");
    assert_ok(keyspace_scan_members(w.k, &key, KEY_HASH, 10, &page, &(struct read_result){ 0 }));
    for (const char *name = "xyza"; *name; name++)
        assert_true(member_page_next(&page, &field) && field.name.ptr[0] == (uint8_t)*name);
    buffer_release(&page.bytes);
    world_release(&w);
}

/* The proposal's own SET hides the value, so the reset is needed only after the abort. */
static void reset_that_is_collected_meanwhile_is_copied_afterwards(void **state)
{
    (void)state;
    for (uint64_t fail_at = 0; fail_at < 12; fail_at++) {
        struct world w;
        world_start(&w, 1);
        struct node *writer = &w.cluster.nodes[1], *deleter = &w.cluster.nodes[2];
        const struct key_ref key = key_of(&w, "k");
        (void)change(writer, key, (struct change){ CHANGE_SET, .amount = 5 });
        cluster_sync(&w.cluster);
        (void)change(deleter, key, (struct change){ .kind = CHANGE_DELETE });
        cluster_sync(&w.cluster);
        keyspace_begin_proposal(w.k);
        (void)change(w.proposer, key, (struct change){ CHANGE_SET, .amount = 9 });
        take(&w);
        assert_ok(keyspace_discard(w.k, &(struct counter_versions){ key.name, 1, { { 3, deleter->seq } } }));
        abort_proposal(&w);
        w.proposer->fail_at = fail_at;
        rotate(&w);
        assert_false(get(&w, key).exists);
        world_release(&w);
    }
}

static void add_elements(const struct node *n, struct key_ref key, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes element = bytes_of(&i, sizeof i);
        assert_ok(keyspace_hll_write(n->keyspace, &key, &(struct hll_write){ &element, .count = 1 }, &(bool){ false },
                                     &(struct read_result){ 0 }));
    }
}

static void deletion_of_a_hyperloglog_is_completed_afterwards(void **state)
{
    (void)state;
    struct world w;
    world_start(&w, 1);
    struct node *peer = &w.cluster.nodes[1];
    const struct key_ref key = key_of(&w, "k");
    add_elements(peer, key, 1);
    cluster_sync(&w.cluster);
    add_elements(w.proposer, key, 1000);
    commit(&w, w.proposer);
    wait_us(&w, 1000);
    (void)change(peer, key, (struct change){ .kind = CHANGE_DELETE });
    commit(&w, peer);
    keyspace_begin_proposal(w.k);
    receive(w.proposer, peer);
    assert_false(keyspace_is_dirty(w.k));
    assert_ok(keyspace_end_proposal(w.k));
    assert_false(get(&w, key).exists);
    world_release(&w);
}

static void fill_sorted_set(struct world *w, struct key_ref key)
{
    for (uint32_t i = 0; i < LARGE_MEMBERS; i++) {
        struct member_value member = { bytes_of(&i, sizeof i), .score = i % 100 };
        assert_ok(keyspace_members_write(w->k, &key, KEY_SORTED_SET, &(struct member_write){ .kind = CHANGE_SET },
                                         &member, 1, &(struct read_result){ 0 }));
    }
}

static void job_of_the_turn_is_undone_and_an_earlier_one_continues(void **state)
{
    (void)state;
    struct world w;
    struct key_job *earlier;
    uint64_t awaited;
    world_start(&w, 1);
    const struct key_ref kept = key_of(&w, "kept"), from = key_of(&w, "from"), to = key_of(&w, "to");
    fill_sorted_set(&w, kept);
    fill_sorted_set(&w, from);
    assert_ok(keyspace_copy(w.k, &(struct key_copy){ from, to, .moves = true }, &awaited, &earlier));
    assert_ok(key_job_step(earlier));
    commit(&w, w.proposer);
    keyspace_begin_proposal(w.k);
    struct key_job *deletion = change(w.proposer, kept, (struct change){ .kind = CHANGE_DELETE }).job;
    assert_ok(key_job_step(deletion));
    assert_in_range(get(&w, kept).value, 1, LARGE_MEMBERS - 1);
    take(&w);
    abort_proposal(&w);
    key_job_pop(&deletion);
    rotate(&w);
    assert_ok(key_job_finish(earlier, &awaited));
    assert_int_equal(get(&w, kept).value, LARGE_MEMBERS);
    assert_int_equal(get(&w, to).value, LARGE_MEMBERS);
    assert_false(get(&w, from).exists);
    world_release(&w);
}

static void empty_commits_overtake_a_proposal(void **state)
{
    (void)state;
    for (uint32_t is_aborted = 0; is_aborted < 2; is_aborted++) {
        struct world w;
        world_start(&w, 1);
        const struct key_ref key = key_of(&w, "k");
        keyspace_begin_proposal(w.k);
        add(w.proposer, key, NULL);
        take(&w);
        const struct flight proposal = w.proposer->flights[--w.proposer->flying];
        for (uint32_t i = 0; i < 300; i++) commit(&w, w.proposer);
        w.proposer->flights[w.proposer->flying++] = proposal;
        assert_int_equal(get(&w, key).commit, proposal.batch.commit);
        if (is_aborted) abort_proposal(&w);
        cluster_publish_all(w.proposer);
        rotate(&w);
        assert_int_equal(get(&w, key).exists, !is_aborted);
        assert_int_equal(get(&w, key).commit, 0);
        world_release(&w);
    }
}

static void abort_with_a_later_write(void *context)
{
    struct world *w = context;
    add(w->proposer, key_of(w, "other"), NULL);
    abort_proposal(w);
}

static void collect(void *context)
{
    struct world *w = context;
    cluster_collect(&w->cluster, w->proposer);
}

static void other_writers_violate_an_assertion(void **state)
{
    (void)state;
    struct world w;
    world_start(&w, 1);
    keyspace_begin_proposal(w.k);
    add(w.proposer, key_of(&w, "k"), NULL);
    take(&w);
    assert_aborts(abort_with_a_later_write, &w);
    assert_aborts(collect, &w);
    world_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(aborted_turn_equals_one_that_never_ran),
        cmocka_unit_test(aborted_turn_that_is_merged_equals_a_published_one),
        cmocka_unit_test(snapshot_may_span_the_abort_and_the_new_id),
        cmocka_unit_test(aborted_keys_are_collected),
        cmocka_unit_test(resent_request_counts_once_whenever_the_block_arrives),
        cmocka_unit_test(only_the_ttl_that_holds_is_reported_and_counted),
        cmocka_unit_test(aborted_deletion_does_not_make_a_key_new),
        cmocka_unit_test(peers_write_that_the_proposal_hid_is_reported),
        cmocka_unit_test(new_field_is_last_after_an_aborted_expiry),
        cmocka_unit_test(reset_that_is_collected_meanwhile_is_copied_afterwards),
        cmocka_unit_test(deletion_of_a_hyperloglog_is_completed_afterwards),
        cmocka_unit_test(job_of_the_turn_is_undone_and_an_earlier_one_continues),
        cmocka_unit_test(empty_commits_overtake_a_proposal),
        cmocka_unit_test(other_writers_violate_an_assertion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
