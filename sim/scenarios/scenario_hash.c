/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes as a whole: their TTL, their type, and commands that write several fields. */
#include "sim/scenarios/scenario_common.h"

#include "node/counters.h"
#include "sim/run.h"
#include "sim/world/world.h"

#define NODES 3u
#define FIELDS 12u
#define KEYS 4u
#define TTL_MS 4000u
#define SKEW_MS 100u
#define SETTLE_MS 120000u

struct hash_fixture {
    struct sim *sim;
    struct random random;
    int64_t totals[FIELDS]; /* of key 0 */
};

static uint32_t draw(struct hash_fixture *t, uint32_t below)
{
    return (uint32_t)random_below(&t->random, below);
}

static struct keyspace *keyspace_at(struct sim *s, uint32_t node)
{
    sim_tick_clock(s, node);
    return node_keyspace(sim_node(s, node));
}

/* Two names, each in two databases. */
static struct key_ref key_at(const struct keyspace *k, uint32_t key)
{
    const struct bytes name = bytes_of_text(key % 2 ? "b" : "a");
    return key_in_db(name, keyspace_hash_key(k, name), key / 2);
}

static struct bytes field_at(uint32_t field)
{
    static const char names[FIELDS + 1] = "abcdefghijkl";
    return bytes_of(names + field, 1);
}

static bool has_written(struct sim *s, uint32_t node, enum err err)
{
    scenario_expect(s, err != ERR_NOMEM && err != ERR_INVALID,
                    "a command fails only for its key or the state of its node");
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    return err == ERR_OK;
}

static bool change_key(struct sim *s, uint32_t node, uint32_t key, struct change change)
{
    struct keyspace *k = keyspace_at(s, node);
    const struct key_ref ref = key_at(k, key);
    struct name_buffer room;
    struct changed changed;
    change.any_type = change.kind != CHANGE_ADD;
    return has_written(s, node, keyspace_change(k, ref.hash, key_stored_name(&ref, &room), &change, &changed));
}

static void expire(struct sim *s, uint32_t node, uint64_t ttl_ms)
{
    const struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms };
    scenario_expect(s, change_key(s, node, 0, change), "EXPIRE is accepted");
}

static void increment(struct hash_fixture *t, uint32_t node, uint32_t field)
{
    struct keyspace *k = keyspace_at(t->sim, node);
    const struct key_ref ref = key_at(k, 0);
    struct read_result reading;
    const enum err err = keyspace_field_add(k, &ref, field_at(field), 1, &reading);
    scenario_expect(t->sim, has_written(t->sim, node, err), "HINCRBY is accepted");
    t->totals[field]++;
}

static void expect_totals(struct hash_fixture *t, const char *what)
{
    for (uint32_t node = 0; node < NODES; node++) {
        struct keyspace *k = keyspace_at(t->sim, node);
        const struct key_ref ref = key_at(k, 0);
        struct read_result hash;
        int64_t length = 0;
        const uint64_t keys = keyspace_count_keys(k, 0).keys;
        for (uint32_t i = 0; i < FIELDS; i++) {
            struct member_value field = { .name = field_at(i) };
            scenario_expect(t->sim, keyspace_members_read(k, &ref, KEY_HASH, &field, 1, NULL, &hash) == ERR_OK,
                            "the key is no counter");
            scenario_expect(t->sim, field.value == t->totals[i], what);
            length += field.exists;
        }
        scenario_expect(t->sim, hash.value == length && keys == (length > 0), "HLEN and DBSIZE agree with the fields");
    }
}

static struct hash_fixture begin(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = NODES,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .grace_ms = seed % 2 ? 2000 : 0,
                                         .unchecked = true,
                                         .skew_ms = SKEW_MS,
                                         .latency_ms_max = 40,
                                         .backoff_ms_max = 1000,
                                         .snapshot_bytes = 32768 };
    struct hash_fixture t = { .sim = scenario_begin(&options, tally) };
    random_init(&t.random, seed);
    for (uint32_t node = 0; node < NODES; node++) sim_wall_offset(t.sim, node, draw(&t, SKEW_MS));
    sim_run_ms(t.sim, 60000);
    return t;
}

static void end(struct hash_fixture *t)
{
    scenario_expect(t->sim, sim_run_until(t->sim, sim_stores_nothing, 10 * SETTLE_MS), "all memory is reclaimed");
    scenario_end(t->sim);
}

static void isolate(struct sim *s, uint32_t node)
{
    for (uint32_t i = 1; i < NODES; i++) sim_partition(s, node, (node + i) % NODES);
}

/* HINCRBY and EXPIRE on every node but `absent`. Some fields stay untouched for many TTLs. */
static void slide(struct hash_fixture *t, uint32_t absent, uint64_t ms)
{
    for (const uint64_t end_ms = sim_now_ms(t->sim) + ms; sim_now_ms(t->sim) < end_ms;) {
        const uint32_t node = draw(t, NODES);
        if (node == absent) continue;
        increment(t, node, draw(t, 1 + draw(t, 1 + draw(t, FIELDS))));
        expire(t->sim, node, TTL_MS + draw(t, 500));
        sim_run_ms(t->sim, draw(t, 200));
    }
}

void scenario_hash_with_sliding_ttl(uint64_t seed, struct tally *tally)
{
    struct hash_fixture t = begin(seed, tally);
    struct sim *s = t.sim;
    for (uint32_t round = 0; round < 6; round++) {
        const uint32_t absent = draw(&t, NODES);
        slide(&t, NODES, 1 + draw(&t, 3 * TTL_MS));
        slide(&t, absent, 500);
        (draw(&t, 2) ? sim_kill : isolate)(s, absent);
        slide(&t, absent, draw(&t, 4 * TTL_MS));
        if (!sim_is_up(s, absent)) sim_start(s, absent);
        sim_heal_all(s);
        slide(&t, absent, 15000);
        sim_run_ms(s, 1000);
        expect_totals(&t, "a hash whose TTL is always extended in time loses nothing");
        if (round % 2 == 0) continue;
        sim_run_ms(s, TTL_MS);
        memset(t.totals, 0, sizeof t.totals);
        expect_totals(&t, "all fields expire with their hash");
    }
    end(&t);
}

void scenario_field_created_during_expire(uint64_t seed, struct tally *tally)
{
    struct hash_fixture t = begin(seed, tally);
    increment(&t, 0, 0);
    if (draw(&t, 2)) expire(t.sim, 0, 100 * TTL_MS);
    sim_run_ms(t.sim, draw(&t, 200));
    isolate(t.sim, 1);
    expire(t.sim, 0, 5 * TTL_MS);
    for (uint32_t node = 1; node < NODES; node++) {
        increment(&t, node, 0);
        increment(&t, node, node);
    }
    sim_run_ms(t.sim, TTL_MS);
    sim_heal_all(t.sim);
    sim_run_ms(t.sim, 4 * TTL_MS - SKEW_MS);
    expect_totals(&t, "increments on different nodes add up");
    sim_run_ms(t.sim, 2 * SKEW_MS);
    memset(t.totals, 0, sizeof t.totals);
    expect_totals(&t, "a field that the EXPIRE did not see expires with its hash");
    end(&t);
}

static bool counter_exists(struct sim *s, uint32_t node)
{
    struct keyspace *k = keyspace_at(s, node);
    const struct key_ref ref = key_at(k, 1);
    struct read_result reading;
    keyspace_get(k, ref.hash, ref.name, &reading);
    return reading.exists;
}

void scenario_concurrent_creation(uint64_t seed, struct tally *tally)
{
    const struct change add = { .kind = CHANGE_ADD, .amount = 1, .upper = INT64_MAX };
    const struct change ttl = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS };
    struct hash_fixture t = begin(seed, tally);
    struct sim *s = t.sim;
    isolate(s, 1);
    scenario_expect(s, change_key(s, 0, 1, add) && change_key(s, 0, 1, ttl), "INCR and EXPIRE are accepted");
    sim_run_ms(s, 2 * SKEW_MS + draw(&t, TTL_MS / 4));
    scenario_expect(s, change_key(s, 1, 1, add), "INCR is accepted");
    sim_heal_all(s);
    sim_run_ms(s, 2 * TTL_MS);
    for (uint32_t node = 0; node < NODES; node++)
        scenario_expect(s, !counter_exists(s, node), "the increment expires with the TTL that its node had not seen");
    end(&t);
}

/* Key 0 is a hash and key 1 a counter. Node 1, and perhaps node 2, add to both and miss the whole TTL. */
void scenario_late_expiry(uint64_t seed, struct tally *tally)
{
    const struct change add = { .kind = CHANGE_ADD, .amount = 1, .upper = INT64_MAX };
    const struct change ttl = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS };
    struct hash_fixture t = begin(seed, tally);
    struct sim *s = t.sim;
    increment(&t, 0, 0);
    scenario_expect(s, change_key(s, 0, 1, add), "INCR is accepted");
    sim_run_ms(s, 500);
    isolate(s, draw(&t, 2));
    for (uint32_t node = 1; node < NODES; node++) {
        if (draw(&t, 2)) increment(&t, node, 0);
        increment(&t, node, node);
        scenario_expect(s, change_key(s, node, 1, add), "INCR is accepted");
    }
    expire(s, 0, TTL_MS);
    scenario_expect(s, change_key(s, 0, 1, ttl), "EXPIRE is accepted");
    sim_run_ms(s, TTL_MS + SKEW_MS + draw(&t, draw(&t, 2) ? TTL_MS : 2 * SETTLE_MS));
    /* Enough restarts leave the increments under a former replica id. */
    const uint32_t restarts = draw(&t, 4) ? draw(&t, 2) : 70;
    for (uint32_t i = 0; i < restarts; i++) {
        sim_kill(s, 1);
        sim_start(s, 1);
        sim_run_ms(s, 200);
        if (i < 40 || seed % 2) scenario_expect(s, change_key(s, 1, 1, add), "INCR is accepted");
        sim_run_ms(s, 200);
    }
    scenario_expect(s, counter_exists(s, 1), "the isolated node knows of no TTL");
    sim_heal_all(s);
    scenario_expect(s, sim_run_until(s, sim_is_converged, SETTLE_MS), "the nodes exchange their entries");
    memset(t.totals, 0, sizeof t.totals);
    for (uint32_t node = 0; node < NODES; node++)
        scenario_expect(s, !counter_exists(s, node), "the counter expires when its TTL arrives");
    expect_totals(&t, "so do all fields");
    if (restarts > 1)
        scenario_end(s);
    else
        end(&t);
}

void scenario_hash_extended_by_an_excused_member(uint64_t seed, struct tally *tally)
{
    struct hash_fixture t = begin(seed | 1, tally); /* with a grace period */
    struct sim *s = t.sim;
    increment(&t, 0, 0);
    expire(s, 0, 5 * TTL_MS);
    expire(s, 0, 10 * TTL_MS);
    sim_run_ms(s, 1000);
    isolate(s, 2);
    expire(s, 2, 2 * SETTLE_MS);
    sim_run_ms(s, 4 * TTL_MS);
    increment(&t, 1, 1);
    sim_run_ms(s, 20 * TTL_MS);
    sim_heal_all(s);
    sim_run_ms(s, 5 * TTL_MS);
    expect_totals(&t, "the extension also holds for fields that were created during the outage");
    end(&t);
}

static void any_command(struct hash_fixture *t, uint32_t node)
{
    static const enum change_kind kinds[] = { CHANGE_ADD, CHANGE_ADD, CHANGE_SET, CHANGE_DELETE };
    struct keyspace *k = keyspace_at(t->sim, node);
    const uint32_t key = draw(t, KEYS), choice = draw(t, 20);
    const struct key_ref ref = key_at(k, key);
    const enum change_kind kind = kinds[draw(t, 4)];
    struct read_result hash;
    if (choice < 11) {
        struct member_value field = { .name = field_at(draw(t, 4)), .value = 1 };
        (void)has_written(
            t->sim, node,
            keyspace_members_write(k, &ref, KEY_HASH, &(struct member_write){ .kind = kind }, &field, 1, &hash));
    } else if (choice < 17) {
        const enum ttl_change ttl = draw(t, 8) ? TTL_CHANGE_AFTER : TTL_CHANGE_PERSIST;
        (void)change_key(
            t->sim, node, key,
            (struct change){ .kind = CHANGE_TTL, .ttl = ttl, .at_ms = 1 + draw(t, 1 + draw(t, 10 * TTL_MS)) });
    } else if (choice < 19) {
        (void)change_key(
            t->sim, node, key,
            (struct change){ .kind = choice == 17 ? kind : CHANGE_DELETE, .amount = 1, .upper = INT64_MAX });
    } else {
        const struct key_copy copy = { ref, key_at(k, draw(t, KEYS)), .replaces = true, .moves = kind == CHANGE_ADD };
        (void)has_written(t->sim, node, keyspace_copy(k, &copy, &hash.commit, NULL));
    }
}

/* A checksum of the hash's fields. */
static int64_t fields_checksum(struct keyspace *k, const struct key_ref *ref)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < FIELDS; i++) {
        struct member_value field = { .name = field_at(i) };
        struct read_result hash;
        REQUIRE(keyspace_members_read(k, ref, KEY_HASH, &field, 1, NULL, &hash) == ERR_OK);
        sum = (sum * 1009 + (uint64_t)field.value) % 1000000007;
    }
    return (int64_t)sum;
}

static bool keys_agree(struct sim *s)
{
    for (uint32_t key = 0; key < KEYS; key++) {
        struct read_result reading[NODES];
        for (uint32_t node = 0; node < NODES; node++) {
            struct keyspace *k = keyspace_at(s, node);
            const struct key_ref ref = key_at(k, key);
            struct name_buffer room;
            keyspace_get(k, ref.hash, key_stored_name(&ref, &room), &reading[node]);
            if (reading[node].type == KEY_HASH) reading[node].value += FIELDS * fields_checksum(k, &ref);
            if (reading[node].type != reading[0].type || reading[node].value != reading[0].value ||
                reading[node].expires_ms != reading[0].expires_ms)
                return false;
        }
    }
    return true;
}

void scenario_hashes_in_partitions(uint64_t seed, struct tally *tally)
{
    struct hash_fixture t = begin(seed, tally);
    struct sim *s = t.sim;
    for (uint32_t round = 0; round < 8; round++) {
        isolate(s, draw(&t, NODES));
        for (uint32_t left = draw(&t, 150); left > 0; left--) {
            const uint32_t node = draw(&t, NODES);
            any_command(&t, node);
            if (draw(&t, 200) == 0) sim_kill(s, node);
            if (!sim_is_up(s, node)) sim_start(s, node);
            if (draw(&t, 100) == 0) sim_heal_all(s);
            sim_run_ms(s, draw(&t, 100));
        }
        sim_heal_all(s);
        scenario_expect(s, sim_run_until(s, sim_is_converged, SETTLE_MS), "the nodes exchange their entries");
        scenario_expect(s, sim_run_until(s, keys_agree, 10 * SKEW_MS), "nodes agree on type, values and TTL");
    }
    sim_run_ms(s, 20 * TTL_MS);
    for (uint32_t key = 0; key < KEYS; key++) {
        scenario_expect(s, change_key(s, 0, key, (struct change){ .kind = CHANGE_SET }), "SET replaces either type");
        scenario_expect(s, change_key(s, 0, key, (struct change){ .kind = CHANGE_DELETE }), "DEL is accepted");
    }
    end(&t);
}

static void shape_scoped(struct run *r)
{
    r->has_scoped_names = true;
    if (r->counters > 100) r->counters = 100;
    commands_draw(r);
}

void scenario_scoped_names(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .length_s = 30, .tally = tally, .shape = shape_scoped });
}
