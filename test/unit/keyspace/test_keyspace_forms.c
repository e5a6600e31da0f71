/* SPDX-License-Identifier: Apache-2.0 */
/* A counter is compact, serialized or full (cell.h), which nobody may notice. Two clusters live the same
 * history, and in one of them each counter becomes full as soon as it can and stays it: all that they answer, show and
 * publish is alike. Memory runs out, and what a node would show after a restart is looked at as well. */
#define QUIPU_FORCE
#include "test/unit/keyspace/keyspace_cluster.h"

#include "base/force.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/shard.h"

#define HISTORIES 2500
#define NAMES 3u

static const char *const names[NAMES] = { "a", "bb", "a name that is long enough for memory of its own" };
static bool is_full_one; /* it is the turn of the cluster whose counters are full */

static bool decide(enum force force)
{
    return is_full_one && force == FORCE_SPILL;
}

static struct read_result look(const struct node *n, uint32_t name)
{
    const struct bytes bytes = bytes_of_text(names[name]);
    struct read_result seen;
    keyspace_get(n->keyspace, keyspace_hash(n->keyspace, bytes), bytes, &seen);
    return seen;
}

static void assert_alike(struct read_result one, struct read_result other)
{
    assert_int_equal(one.exists, other.exists);
    assert_int_equal(one.value, other.value);
    assert_int_equal(one.expires_ms, other.expires_ms);
}

/* --- What a keyspace keeps worked out is so --- */

static void check_full(struct expanded *f, struct reader_view by)
{
    if (!expanded_is_current(f, by)) return;
    const struct expanded kept = *f;
    (void)expanded_refresh(f, ROLE_COUNTER, by);
    assert_true(kept.value == f->value && kept.exists == f->exists);
    assert_true(kept.expires_ms == f->expires_ms && kept.until_ms == f->until_ms);
    *f = kept;
}

static void check_sums(const struct keyspace *k)
{
    const struct shard *s = &k->shards[0];
    uint64_t heap = 0, existing = 0;
    uint32_t vacant = 0, opens = 0;
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const struct cell *c = shard_cell(s, number);
        vacant += cell_is_free(c);
        if (cell_is_free(c)) continue;
        heap += cell_heap_bytes(c);
        existing += cell_exists(c);
        opens += c->pending > 0;
        if (cell_is_expanded(c)) check_full(c->expanded, keyspace_view(k, s));
        if (!cell_is_serialized(c)) continue;
        struct shard scratch = *s;
        struct cell copy = *c;
        assert_ok(shard_force_expand(&scratch, &copy));
        check_full(copy.expanded, keyspace_view(k, s));
        expanded_free(copy.expanded);
    }
    opens += (uint32_t)__builtin_popcountll(s->pending_stock.available);
    for (uint32_t chunk = s->pending_stock.list; chunk > 0; chunk = s->pending_pool.chunks[chunk - 1]->header.next)
        opens += (uint32_t)__builtin_popcountll(s->pending_pool.chunks[chunk - 1]->header.free);
    assert_int_equal(heap, s->heap_bytes);
    assert_int_equal(existing, s->existing);
    assert_int_equal(opens, s->pending_pool.chunk_count * (POOL_CHUNK_SLOTS - 1));
    assert_int_equal(vacant, k->gc_queues[0].free_count);
}

/* --- A restart --- */

/* With all published that was taken; what was not is lost, so then there is nothing to compare. */
static void check_restart(const struct cluster *c, struct node *n)
{
    struct node again;
    cluster_publish_all(n);
    for (uint32_t i = 0; i < NAMES; i++) {
        if (look(n, i).commit > n->commit) return;
    }
    cluster_restart(c, n, &again);
    for (uint32_t i = 0; i < NAMES; i++) assert_alike(look(n, i), look(&again, i));
    assert_int_equal(keyspace_count(n->keyspace), keyspace_count(again.keyspace));
    keyspace_free(again.keyspace);
    replicas_free(again.replicas);
}

/* --- Histories --- */

/* What happens in one step, to both. */
struct step {
    uint32_t number, node, other, dice, name;
    uint32_t heard; /* up to that step */
    uint64_t fails;
    struct change change;
    bool is_plain; /* an increment */
};

struct history {
    struct random random;
    struct cluster clusters[2];
    bool tidies, fails, has_edges, has_deadlines;
    uint64_t pace_us;
};

struct answer {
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
          .ttl_conditions = IF_NO_TTL }, /* from here on with deadlines */
        { .kind = CHANGE_SET, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER },
        { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST },
    };
    static const int64_t edges[] = { INT64_MAX, INT64_MIN, INT64_MAX - 40, INT64_MIN + 40, 0, -1 };
    const size_t count = sizeof changes / sizeof *changes - (h->has_deadlines ? 0 : 4);
    struct change change = changes[random_below(&h->random, count)];
    change.amount = 1 + (int64_t)random_below(&h->random, 99);
    if (h->has_edges && random_below(&h->random, 3) == 0)
        change.amount = edges[random_below(&h->random, sizeof edges / sizeof *edges)];
    change.at_ms = 1 + random_below(&h->random, random_below(&h->random, 2) ? 20 : 200);
    return change;
}

static struct step draw_step(struct history *h, uint32_t number)
{
    struct step s = { .number = number, .heard = number };
    s.node = (uint32_t)random_below(&h->random, h->clusters[0].count);
    s.other = (uint32_t)random_below(&h->random, h->clusters[0].count);
    s.dice = (uint32_t)random_below(&h->random, 100);
    s.name = (uint32_t)random_below(&h->random, NAMES);
    s.is_plain = random_below(&h->random, 2);
    s.fails = h->fails ? random_below(&h->random, 6) : 0;
    s.change = draw_change(h);
    if (random_below(&h->random, 3) == 0) s.heard -= (uint32_t)random_below(&h->random, number);
    return s;
}

/* Without memory nothing has changed, and it is tried again. */
static struct answer change(const struct node *n, const struct step *s)
{
    const struct bytes name = bytes_of_text(names[s->name]);
    const uint64_t hash = keyspace_hash(n->keyspace, name);
    const struct read_result before = look(n, s->name);
    struct answer a = { .err = ERR_NOMEM };
    mem_fail_at(n->fails);
    while (a.err == ERR_NOMEM) {
        a.err = s->is_plain ? keyspace_add(n->keyspace, hash, name, s->change.amount, &a.changed.after)
                            : keyspace_change(n->keyspace, hash, name, &s->change, &a.changed);
        mem_fail_at(0);
        if (a.err == ERR_NOMEM) assert_alike(before, look(n, s->name));
    }
    return a;
}

static struct answer play(struct cluster *c, const struct step *s, bool tidies)
{
    struct node *n = &c->nodes[s->node], *other = &c->nodes[s->other];
    struct answer a = { .err = ERR_OK };
    if (s->dice < 35)
        a = change(n, s);
    else if (s->dice < 47)
        cluster_take(c, n, s->number);
    else if (s->dice < 59)
        cluster_publish(n);
    else if (s->dice < 80 && n != other)
        cluster_hear(n, other, s->heard);
    else if (s->dice < 88 && n != other)
        cluster_ask(c, n, other);
    else if (s->dice >= 88 && s->dice < 97 && tidies)
        cluster_tidy(c, n);
    else if (s->dice >= 97)
        check_restart(c, n);
    return a;
}

struct durable {
    uint64_t seqs[NAMES][NODES_MAX + 1];
    int128 nets[NAMES][NODES_MAX + 1];
};

static void note_shares(void *context, const struct visit *visit)
{
    struct durable *d = context;
    uint32_t name = 0;
    while (!bytes_equal(visit->name, bytes_of_text(names[name]))) name++;
    for (uint32_t i = 0; i < visit->count; i++) {
        d->seqs[name][visit->entries[i].replica] = visit->entries[i].entry.seq;
        d->nets[name][visit->entries[i].replica] = visit->entries[i].entry.net;
    }
}

/* What a snapshot would have of it. */
static struct durable durable_of(const struct node *n)
{
    struct durable d = { 0 };
    struct walk walk = { 0 };
    while (keyspace_walk(n->keyspace, &walk, 100, note_shares, &d)) continue;
    return d;
}

/* Who tidies up may write an entry again, and only a full counter says that one is due. */
static void compare(const struct history *h, const struct step *s, const struct answer answers[2])
{
    const struct node *one = &h->clusters[0].nodes[s->node], *other = &h->clusters[1].nodes[s->node];
    assert_int_equal(answers[0].err, answers[1].err);
    assert_int_equal(answers[0].changed.done, answers[1].changed.done);
    assert_int_equal(answers[0].changed.applied, answers[1].changed.applied);
    if (answers[0].err == ERR_OK) assert_alike(answers[0].changed.after, answers[1].changed.after);
    for (uint32_t i = 0; i < NAMES; i++) {
        assert_alike(look(one, i), look(other, i));
        if (!h->tidies) assert_int_equal(look(one, i).commit, look(other, i).commit);
    }
    check_sums(one->keyspace);
    check_sums(other->keyspace);
    if (h->tidies) return;
    const struct durable its = durable_of(one), others = durable_of(other);
    assert_memory_equal(its.seqs, others.seqs, sizeof its.seqs);
    assert_memory_equal(its.nets, others.nets, sizeof its.nets);
    if (one->published_count == 0) return;
    const struct bytes block = buffer_view(&one->published[one->published_count - 1]->bytes);
    assert_true(bytes_equal(block, buffer_view(&other->published[other->published_count - 1]->bytes)));
}

static void history_init(struct history *h, uint64_t seed)
{
    memset(h, 0, sizeof *h);
    random_init(&h->random, seed);
    h->tidies = seed % 5 > 0;
    h->has_edges = seed % 3 == 0;
    h->fails = seed % 4 == 0;
    h->has_deadlines = random_below(&h->random, 2);
    h->pace_us = 1000 * (1 + random_below(&h->random, 20));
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
        const uint64_t later_us = random_below(&h.random, 4) ? random_below(&h.random, h.pace_us) : 0;
        const struct step s = draw_step(&h, number);
        struct answer answers[2];
        for (uint32_t twin = 0; twin < 2; twin++) {
            struct cluster *c = &h.clusters[twin];
            is_full_one = twin == 1;
            c->now_us += later_us;
            c->nodes[s.node].fails = is_full_one ? 0 : s.fails;
            (void)cluster_wake(c, &c->nodes[s.node]);
            answers[twin] = play(c, &s, h.tidies);
        }
        compare(&h, &s, answers);
    }
    for (uint32_t twin = 0; twin < 2; twin++) cluster_release(&h.clusters[twin]);
}

static void test_nobody_notices_which_form_a_counter_has(void **state)
{
    (void)state;
    force_decide_by(decide);
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) history_run(seed);
    force_decide_by(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nobody_notices_which_form_a_counter_has),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
