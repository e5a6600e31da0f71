/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on a node that lacks a key or the extension of its TTL (docs/internals/EXPIRY.md). */
#include "sim/scenarios/scenario_outage.h"

#include "keyspace/keys/named_members.h"
#include "node/counters.h"
#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define TTL_MS 20000u
#define LONG_TTL_MS 3600000u
#define LOST 2u

static struct sim *begin(uint64_t seed, uint32_t forget_after_ms, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .unchecked = true,
                                         .skew_ms = 1000,
                                         .backoff_ms_max = 1000,
                                         .snapshot_bytes = seed % 2 ? 2000 : 0,
                                         .grace_ms = GRACE_MS,
                                         .forget_after_ms = forget_after_ms };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, PHASE_MS);
    return s;
}

static uint32_t draw(struct sim *s, uint32_t below)
{
    return (uint32_t)random_below(&s->random, below);
}

static struct keyspace *keyspace_at(struct sim *s, uint32_t node)
{
    sim_tick_clock(s, node);
    return node_keyspace(sim_node(s, node));
}

static struct changed change(struct sim *s, uint32_t node, const char *name, struct change what)
{
    struct keyspace *k = keyspace_at(s, node);
    struct changed changed;
    what.may_lack_writes = what.may_miss_version = true;
    what.any_type = !what.text_before;
    const enum err err =
        keyspace_change(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &what, &changed);
    scenario_expect(s, err == ERR_OK, "the command is accepted");
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    sim_run_ms(s, 100);
    return changed;
}

static bool expire(struct sim *s, uint32_t node, const char *name, uint64_t ttl_ms, uint32_t conditions)
{
    const struct change what = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms, .conditions = conditions };
    return change(s, node, name, what).done;
}

/* A name that starts with "h" is that of a hash. */
static void add(struct sim *s, uint32_t node, const char *name, int64_t amount)
{
    struct keyspace *k = keyspace_at(s, node);
    const struct key_ref key = key_in_db(bytes_of_text(name), keyspace_hash_key(k, bytes_of_text(name)), 0);
    struct read_result reading;
    const enum err err = name[0] == 'h' ? keyspace_field_add(k, &key, bytes_of_text("f"), amount, &reading)
                                        : keyspace_add(k, key.hash, key.name, amount, &reading);
    scenario_expect(s, err == ERR_OK, "the increment is accepted");
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    sim_run_ms(s, 100);
}

static struct read_result read_key(struct sim *s, uint32_t node, const char *name)
{
    struct keyspace *k = keyspace_at(s, node);
    struct read_result reading;
    keyspace_get(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &reading);
    return reading;
}

static int64_t getdel(struct sim *s, uint32_t node, const char *name)
{
    struct buffer text = { 0 };
    const struct changed changed = change(s, node, name, (struct change){ CHANGE_DELETE, .text_before = &text });
    buffer_release(&text);
    scenario_expect(s, !changed.after.exists, "GETDEL deletes the counter");
    return changed.before.value;
}

static void expect_no_memory(struct sim *s, const char *what)
{
    sim_run_ms(s, SETTLE_MS);
    for (uint32_t node = 0; node < s->options.nodes; node++) scenario_expect(s, !sim_stores(s, node, NULL), what);
}

void scenario_expire_misses_its_key(uint64_t seed, struct tally *tally)
{
    static const char *const names[][4] = { { "short", "long", "later", "expired" },
                                            { "h short", "h long", "h later", "h expired" } };
    struct sim *s = begin(seed, 0, tally);
    scenario_expect(s, !expire(s, 0, "absent", LONG_TTL_MS, 0), "EXPIRE misses");
    expect_no_memory(s, "EXPIRE of a missing key leaves nothing in a healthy cluster");
    sim_isolate(s, LOST);
    for (uint32_t type = 0; type < 2; type++) {
        const char *const *name = names[type];
        add(s, LOST, name[0], 1);
        add(s, LOST, name[1], 1);
        add(s, LOST, name[3], 1);
        scenario_expect(s, expire(s, LOST, name[3], 1, 0), "EXPIRE finds the key");
    }
    sim_kill(s, LOST);
    sim_run_ms(s, draw(s, 2) * PHASE_MS);
    for (uint32_t i = 0; i < 8; i++) {
        const uint32_t conditions = (uint32_t[]){ 0, IF_NO_TTL, IF_EXPIRES_SOONER }[draw(s, 3)];
        const uint64_t ttl_ms = i % 2 == 0 ? TTL_MS : LONG_TTL_MS;
        const uint32_t node = i % 4 == 0 ? 0 : draw(s, 2);
        scenario_expect(s, !expire(s, node, names[i / 4][i % 4], ttl_ms, conditions), "EXPIRE misses");
    }
    for (uint32_t type = 0; type < 2; type++) add(s, draw(s, 2), names[type][2], 1);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t type = 0; type < 2; type++)
        scenario_expect(s, !expire(s, 1, names[type][0], LONG_TTL_MS, 0), "EXPIRE misses a key that has expired");
    for (uint32_t node = 0, restarts = draw(s, 3); node < restarts; node++) {
        sim_kill(s, node);
        sim_start(s, node);
    }
    sim_run_ms(s, 2 * PHASE_MS);
    sim_heal_all(s);
    sim_start_all(s);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t i = 0; i < 2 * s->options.nodes; i++) {
        const char *const *name = names[i % 2];
        const struct read_result later = read_key(s, i / 2, name[2]);
        scenario_expect(s, !read_key(s, i / 2, name[0]).exists, "the key has expired");
        scenario_expect(s, read_key(s, i / 2, name[1]).expires_ms > 0, "the key has the TTL");
        scenario_expect(s, later.exists && later.expires_ms == 0, "a later key has no TTL");
        scenario_expect(s, !read_key(s, i / 2, name[3]).exists, "an expired key does not return");
    }
    for (uint32_t i = 0; i < 8; i++) (void)change(s, 0, names[i / 4][i % 4], (struct change){ .kind = CHANGE_DELETE });
    expect_no_memory(s, "deferred TTLs are collected");
    scenario_end(s);
}

/* Both sides of a partition create a key, and both EXPIREs go to the same side, where the key ends before the heal. */
void scenario_expire_finds_another_version(uint64_t seed, struct tally *tally)
{
    static const char *const names[] = { "k", "h" };
    struct sim *s = begin(seed, 0, tally);
    sim_isolate(s, LOST);
    for (uint32_t window = 0, count = 1 + draw(s, 3); window < count; window++) {
        sim_run_ms(s, PHASE_MS);
        for (uint32_t i = 0; i < 2; i++) {
            add(s, 0, names[i], 1);
            scenario_expect(s, expire(s, 0, names[i], TTL_MS, 0), "EXPIRE finds the key");
            add(s, LOST, names[i], 1);
            sim_run_ms(s, 1000);
            scenario_expect(s, expire(s, draw(s, 2), names[i], TTL_MS, 0), "EXPIRE finds the other version");
        }
        sim_run_ms(s, TTL_MS + SETTLE_MS);
    }
    sim_heal_all(s);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t i = 0; i < 2 * s->options.nodes; i++)
        scenario_expect(s, !read_key(s, i / 2, names[i % 2]).exists, "the isolated member's version has expired");
    expect_no_memory(s, "deferred TTLs are collected");
    scenario_end(s);
}

void scenario_getdel_misses_an_extension(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    for (uint32_t node = 0; node < s->options.nodes; node++) add(s, node, "k", 100);
    scenario_expect(s, expire(s, draw(s, 3), "k", TTL_MS, 0), "EXPIRE finds the key");
    sim_run_ms(s, 1000);
    sim_isolate(s, LOST);
    scenario_expect(s, expire(s, LOST, "k", LONG_TTL_MS, 0), "EXPIRE finds the key");
    sim_run_ms(s, TTL_MS);
    for (uint32_t round = 0; round < 20; round++) {
        add(s, round % 2, "k", 1);
        add(s, draw(s, 2), "k", 1);
        sim_run_ms(s, 500);
        scenario_expect(s, getdel(s, draw(s, 2), "k") == 2, "GETDEL returns the new increments once");
        sim_run_ms(s, 500 + draw(s, 2) * 5000);
    }
    sim_heal_all(s);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, read_key(s, node, "k").value == 300, "GETDEL has cleared only what it returned");
    scenario_expect(s, getdel(s, 0, "k") == 300, "GETDEL returns the rest");
    expect_no_memory(s, "the counter is collected");
    scenario_end(s);
}

/* A key whose increments and TTL have different owners expires and is collected while a member is removed. */
void scenario_removed_member_keeps_ttl(uint64_t seed, struct tally *tally)
{
    static const char *const names[] = { "k", "h" };
    struct sim *s = begin(seed, GRACE_MS, tally);
    for (uint32_t i = 0; i < 2; i++) {
        add(s, 1, names[i], 1);
        sim_run_ms(s, 1000);
        scenario_expect(s, expire(s, 0, names[i], TTL_MS, 0), "EXPIRE finds the key");
    }
    sim_run_ms(s, 1000);
    sim_stop(s, LOST);
    sim_run_ms(s, SETTLE_MS);
    scenario_expect(s, !sim_stores(s, 0, NULL), "nothing is kept for a member that has shut down");
    for (uint32_t i = 0; i < 2; i++) {
        add(s, 0, names[i], 10);
        scenario_expect(s, expire(s, 0, names[i], LONG_TTL_MS, 0), "EXPIRE finds the key");
    }
    sim_start(s, LOST);
    for (uint32_t ms = 0; ms < 5000; ms++) {
        sim_run_ms(s, 1);
        struct keyspace *k = keyspace_at(s, LOST);
        const struct key_ref hash = key_in_db(bytes_of_text("h"), keyspace_hash_key(k, bytes_of_text("h")), 0);
        struct member_value field = { .name = bytes_of_text("f") };
        REQUIRE(keyspace_members_read(k, &hash, KEY_HASH, &field, 1, NULL, &(struct read_result){ 0 }) == ERR_OK);
        scenario_expect(s, field.value % 10 == 0 && read_key(s, LOST, "k").value % 10 == 0,
                        "expired increments do not count again");
    }
    scenario_expect(s, read_key(s, LOST, "k").value == 10, "the member has returned");
    scenario_end(s);
}
