/* SPDX-License-Identifier: Apache-2.0 */
/* A counter's encoding, inline, serialized or expanded (cell.h), must not be observable. Two clusters run the same
 * history, and one of them expands each counter as early as possible and keeps it so. Their replies, reads and blocks
 * must be equal. Allocations fail at random, and the state after a restart is checked too. */
#define QUIPU_FORCE
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/force.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/stripe.h"

#define HISTORIES 2500
#define NAMES 3u

static const char *const names[NAMES] = { "a", "bb", "a name that is long enough for memory of its own" };
static bool forces_expansion; /* the cluster with expanded counters is running */

static bool decide(enum force force)
{
    return forces_expansion && force == FORCE_EXPAND;
}

static struct read_result read_counter(const struct node *n, uint32_t name)
{
    const struct bytes bytes = bytes_of_text(names[name]);
    struct read_result reading;
    keyspace_get(n->keyspace, keyspace_hash(n->keyspace, bytes), bytes, &reading);
    return reading;
}

static void assert_same_reading(struct read_result one, struct read_result other)
{
    assert_int_equal(one.exists, other.exists);
    assert_int_equal(one.value, other.value);
    assert_int_equal(one.expires_ms, other.expires_ms);
}

/* --- Cached values match a recomputation --- */

static void check_expanded(struct expanded *f, struct reader_view by)
{
    if (view_ms(by) < f->since_ms || view_ms(by) >= f->until_ms) return;
    const struct expanded kept = *f;
    (void)expanded_refresh(f, ROLE_COUNTER, by);
    assert_true(kept.value == f->value && kept.exists == f->exists);
    assert_true(kept.expires_ms == f->expires_ms && kept.until_ms == f->until_ms);
    *f = kept;
}

static void check_sums(const struct keyspace *k)
{
    const struct stripe *s = &k->stripes[0];
    uint64_t heap = 0, existing = 0;
    uint32_t vacant = 0, records = 0;
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const struct cell *c = stripe_cell(s, number);
        vacant += cell_is_free(c);
        if (cell_is_free(c)) continue;
        heap += cell_heap_bytes(c) + cell_versions_bytes(s, c);
        existing += cell_exists(c);
        records += c->pending > 0;
        if (cell_is_expanded(c)) check_expanded(c->expanded, keyspace_view(k, s));
        if (!cell_is_serialized(c)) continue;
        struct stripe scratch = *s;
        struct cell copy = *c;
        copy.has_increments = false; /* applying them would save a version in the real record */
        assert_ok(stripe_force_expand(&scratch, &copy));
        if (c->has_increments) cell_apply_increments(s, c, &copy.expanded->entries[copy.expanded->own].entry);
        check_expanded(copy.expanded, keyspace_view(k, s));
        expanded_free(copy.expanded);
    }
    records += (uint32_t)__builtin_popcountll(s->pending_stock.available);
    for (uint32_t chunk = s->pending_stock.list; chunk > 0; chunk = s->pending_pool.chunks[chunk - 1]->header.next)
        records += (uint32_t)__builtin_popcountll(s->pending_pool.chunks[chunk - 1]->header.free);
    assert_int_equal(heap, s->heap_bytes);
    assert_int_equal(existing, s->existing);
    assert_int_equal(records, s->pending_pool.chunk_count * (POOL_CHUNK_SLOTS - 1));
    assert_int_equal(vacant, k->gc_queues[0].free_count);
}

/* --- A restart --- */

/* Publishes the commits in flight first. A restart loses uncommitted writes, so the check is skipped if there are
 * any. */
static void check_restart(const struct cluster *c, struct node *n)
{
    struct node again;
    cluster_publish_all(n);
    for (uint32_t i = 0; i < NAMES; i++) {
        if (read_counter(n, i).commit > n->commit) return;
    }
    cluster_restart(c, n, &again);
    for (uint32_t i = 0; i < NAMES; i++) assert_same_reading(read_counter(n, i), read_counter(&again, i));
    assert_int_equal(keyspace_count(n->keyspace), keyspace_count(again.keyspace));
    keyspace_free(again.keyspace);
    replicas_free(again.replicas);
}

/* --- Histories --- */

/* One step, which is applied to both clusters. */
struct step {
    uint32_t number, node, other, dice, name;
    uint32_t received_step; /* receive blocks up to this step */
    uint64_t fail_at;
    struct change change;
    bool is_plain; /* an increment */
};

struct history {
    struct random random;
    struct cluster clusters[2];
    bool collects, fails_allocations, has_edges, has_ttls;
    uint64_t interval_us;
};

struct reply {
    enum err err;
    struct changed changed;
};

static struct change draw_change(struct history *h)
{
    static const struct change changes[] = {
        { .kind = CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX },
        { .kind = CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX },
        { .kind = CHANGE_ADD, .lower = -50, .upper = 200, .saturate = true },
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_PERSIST },
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_KEEP },
        { .kind = CHANGE_DELETE },
        { .kind = CHANGE_DRAIN },
        { .kind = CHANGE_ADD,
          .lower = INT64_MIN,
          .upper = INT64_MAX,
          .ttl = TTL_CHANGE_AFTER,
          .ttl_conditions = IF_NO_TTL }, /* the remaining changes involve TTLs */
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST },
    };
    static const int64_t edges[] = { INT64_MAX, INT64_MIN, INT64_MAX - 40, INT64_MIN + 40, 0, -1 };
    const size_t count = sizeof changes / sizeof *changes - (h->has_ttls ? 0 : 4);
    struct change change = changes[random_below(&h->random, count)];
    change.amount = 1 + (int64_t)random_below(&h->random, 99);
    if (h->has_edges && random_below(&h->random, 3) == 0)
        change.amount = edges[random_below(&h->random, sizeof edges / sizeof *edges)];
    change.at_ms = 1 + random_below(&h->random, random_below(&h->random, 2) ? 20 : 200);
    return change;
}

static struct step draw_step(struct history *h, uint32_t number)
{
    struct step s = { .number = number, .received_step = number };
    s.node = (uint32_t)random_below(&h->random, h->clusters[0].count);
    s.other = (uint32_t)random_below(&h->random, h->clusters[0].count);
    s.dice = (uint32_t)random_below(&h->random, 100);
    s.name = (uint32_t)random_below(&h->random, NAMES);
    s.is_plain = random_below(&h->random, 2);
    s.fail_at = h->fails_allocations ? random_below(&h->random, 6) : 0;
    s.change = draw_change(h);
    if (random_below(&h->random, 3) == 0) s.received_step -= (uint32_t)random_below(&h->random, number);
    return s;
}

/* A failed allocation must change nothing. The call is then retried. */
static struct reply change(const struct node *n, const struct step *s)
{
    const struct bytes name = bytes_of_text(names[s->name]);
    const uint64_t hash = keyspace_hash(n->keyspace, name);
    const struct read_result before = read_counter(n, s->name);
    struct reply a = { .err = ERR_NOMEM };
    mem_fail_at(n->fail_at);
    while (a.err == ERR_NOMEM) {
        a.err = s->is_plain ? keyspace_add(n->keyspace, hash, name, s->change.amount, &a.changed.after)
                            : keyspace_change(n->keyspace, hash, name, &s->change, &a.changed);
        mem_fail_at(0);
        if (a.err == ERR_NOMEM) assert_same_reading(before, read_counter(n, s->name));
    }
    return a;
}

static struct reply run_step(struct cluster *c, const struct step *s, bool collects)
{
    struct node *n = &c->nodes[s->node], *other = &c->nodes[s->other];
    struct reply a = { .err = ERR_OK };
    if (s->dice < 35)
        a = change(n, s);
    else if (s->dice < 47)
        cluster_take(c, n, s->number);
    else if (s->dice < 59)
        cluster_publish(n);
    else if (s->dice < 80 && n != other)
        cluster_receive(n, other, s->received_step);
    else if (s->dice < 88 && n != other)
        cluster_poll(c, n, other);
    else if (s->dice >= 88 && s->dice < 97 && collects)
        cluster_collect(c, n);
    else if (s->dice >= 97)
        check_restart(c, n);
    return a;
}

struct durable {
    uint64_t seqs[NAMES][NODES_MAX + 1];
    int128 nets[NAMES][NODES_MAX + 1];
};

static void note_entries(void *context, const struct visit *visit)
{
    struct durable *d = context;
    uint32_t name = 0;
    while (!bytes_equal(visit->name, bytes_of_text(names[name]))) name++;
    for (uint32_t i = 0; i < visit->count; i++) {
        d->seqs[name][visit->entries[i].replica] = visit->entries[i].entry.seq;
        d->nets[name][visit->entries[i].replica] = visit->entries[i].entry.net;
    }
}

/* The entries that a snapshot of the node would contain. */
static struct durable durable_of(const struct node *n)
{
    struct durable d = { 0 };
    struct walk walk = { 0 };
    while (keyspace_walk(n->keyspace, &walk, 100, note_entries, &d)) continue;
    return d;
}

/* GC may rewrite an entry at different times in the two clusters, so with GC only client-visible state is compared. */
static void compare(const struct history *h, const struct step *s, const struct reply replies[2])
{
    const struct node *one = &h->clusters[0].nodes[s->node], *other = &h->clusters[1].nodes[s->node];
    assert_int_equal(replies[0].err, replies[1].err);
    assert_int_equal(replies[0].changed.done, replies[1].changed.done);
    assert_int_equal(replies[0].changed.applied, replies[1].changed.applied);
    if (replies[0].err == ERR_OK) assert_same_reading(replies[0].changed.after, replies[1].changed.after);
    for (uint32_t i = 0; i < NAMES; i++) {
        assert_same_reading(read_counter(one, i), read_counter(other, i));
        if (!h->collects) assert_int_equal(read_counter(one, i).commit, read_counter(other, i).commit);
    }
    check_sums(one->keyspace);
    check_sums(other->keyspace);
    assert_null(keyspace_check(one->keyspace));
    if (h->collects) return;
    const struct durable first = durable_of(one), second = durable_of(other);
    assert_memory_equal(first.seqs, second.seqs, sizeof first.seqs);
    assert_memory_equal(first.nets, second.nets, sizeof first.nets);
    if (one->published_count == 0) return;
    const struct bytes block = buffer_view(&one->published[one->published_count - 1]->bytes);
    assert_true(bytes_equal(block, buffer_view(&other->published[other->published_count - 1]->bytes)));
}

static void history_init(struct history *h, uint64_t seed)
{
    memset(h, 0, sizeof *h);
    random_init(&h->random, seed);
    h->collects = seed % 5 > 0;
    h->has_edges = seed % 3 == 0;
    h->fails_allocations = seed % 4 == 0;
    h->has_ttls = random_below(&h->random, 2);
    h->interval_us = 1000 * (1 + random_below(&h->random, 20));
    const uint32_t count = 1 + (uint32_t)random_below(&h->random, 3);
    const uint64_t skew_us = seed % 2 ? 30000 : 0;
    for (uint32_t i = 0; i < count; i++) {
        const int64_t skew = (int64_t)random_below(&h->random, 2 * skew_us + 1) - (int64_t)skew_us;
        for (uint32_t twin = 0; twin < 2; twin++) cluster_start(&h->clusters[twin].nodes[i], i, skew);
    }
    h->clusters[0].count = h->clusters[1].count = count;
    h->clusters[0].now_us = h->clusters[1].now_us = 1000000;
}

static void history_run(uint64_t seed)
{
    static struct history h;
    const uint32_t steps = 5 + (uint32_t)(seed % 200);
    history_init(&h, seed);
    for (uint32_t number = 1; number <= steps; number++) {
        const uint64_t later_us = random_below(&h.random, 4) ? random_below(&h.random, h.interval_us) : 0;
        const struct step s = draw_step(&h, number);
        struct reply replies[2];
        for (uint32_t twin = 0; twin < 2; twin++) {
            struct cluster *c = &h.clusters[twin];
            forces_expansion = twin == 1;
            c->now_us += later_us;
            c->nodes[s.node].fail_at = forces_expansion ? 0 : s.fail_at;
            (void)cluster_advance_clock(c, &c->nodes[s.node]);
            replies[twin] = run_step(c, &s, h.collects);
        }
        compare(&h, &s, replies);
    }
    for (uint32_t twin = 0; twin < 2; twin++) cluster_release(&h.clusters[twin]);
}

static void test_encoding_is_not_observable(void **state)
{
    (void)state;
    force_decide_by(decide);
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) history_run(seed);
    force_decide_by(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_encoding_is_not_observable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
