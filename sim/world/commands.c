/* SPDX-License-Identifier: Apache-2.0 */
/* Client commands other than increments and reads. Two runs in five have none, which keeps all checks exact. The others
 * use a random subset, each at its own rate. */
#include "sim/run.h"

#include "crdt/replicas.h"
#include "sim/dump.h"
#include "sim/world/by_name.h"
#include "sim/world/faults.h"
#include "sim/world/world.h"

#define COUNTERS_WITH_TTLS_MAX 20u
#define SKEW_MS_MAX 2000u
#define EMPTY_MS_MAX 600000u /* the versions of third nodes go to one peer per second */

void commands_allow(struct run *r, uint32_t skew_ms)
{
    struct sim_options *o = &r->sim->options;
    o->commands = true;
    o->drains_only = true;
    for (uint32_t i = COMMAND_DRAIN + 1; i < COMMAND_COUNT; i++) o->drains_only &= r->command_every[i] == 0;
    o->grow_only = false;
    o->skew_ms = skew_ms;
    o->corrects_skew = r->options.seed % 7 >= 4;
    for (uint32_t i = 0; i < o->nodes && skew_ms > 0; i++)
        sim_wall_offset(r->sim, i, (int64_t)run_draw(r, 2 * skew_ms + 1) - skew_ms);
}

/* Enables GC. A very late frame could resurrect collected data, which TCP rules out, so those faults are disabled. */
void commands_enable_gc(struct run *r)
{
    static const enum fault excluded[] = { FAULT_WALL_JUMP, FAULT_FRAME_LATE, FAULT_FRAME_REPLAY };
    for (uint32_t i = 0; i < sizeof excluded / sizeof *excluded; i++) r->every_ms[excluded[i]] = 0;
    if (run_draw(r, 2) == 0 && !fault_is_always_on(FAULT_FORGET) && !fault_is_always_on(FAULT_LEAVE))
        r->every_ms[FAULT_FORGET] = r->every_ms[FAULT_LEAVE] = 0; /* so that all reads are checked */
    r->sim->options.has_gc = true;
}

void commands_draw(struct run *r)
{
    struct random random = r->random; /* leaves the run's other draws unchanged */
    random_init(&r->random, r->options.seed * 104729 + 3);
    /* After corruption it is unknown what a reset observed, so values are only checked for agreement. */
    if (run_draw(r, 4) > (r->corrupts ? 2u : 0u)) {
        const bool has_ttls = r->every_ms[FAULT_WALL_JUMP] == 0 && run_draw(r, 2) == 0;
        const uint32_t first = run_draw(r, COMMAND_FLUSHALL); /* ensures at least one command */
        const uint32_t end = has_ttls ? COMMAND_COUNT : run_draw(r, 6) == 0 ? COMMAND_SET : COMMAND_EXPIRE;
        for (uint32_t i = 0; i < end; i++) {
            if (i == first || run_draw(r, 2) == 0) r->command_every[i] = 4u << run_draw(r, 7);
        }
        if (end == COMMAND_SET) r->command_every[COMMAND_DRAIN] = 16; /* drains only */
        if (r->command_every[COMMAND_FLUSHALL] > 0) r->command_every[COMMAND_FLUSHALL] *= 32;
        if (has_ttls && r->counters > COUNTERS_WITH_TTLS_MAX) r->counters = COUNTERS_WITH_TTLS_MAX;
        commands_allow(r, has_ttls ? 1 + run_draw(r, SKEW_MS_MAX) : 0);
        if (run_draw(r, 8) > 0) commands_enable_gc(r);
    }
    r->random = random;
}

static struct change set_of(struct run *r)
{
    return (struct change){ .kind = CHANGE_SET,
                            .amount = (int64_t)run_draw(r, 2000) - 1000,
                            .ttl = TTL_CHANGE_PERSIST,
                            .conditions = (uint32_t[]){ 0, 0, IF_ABSENT, IF_PRESENT }[run_draw(r, 4)] };
}

/* The bounds are tight enough that many values exceed them. */
static struct change increx_of(struct run *r)
{
    const int64_t bound = (int64_t)random_below(&r->random, 16 * (uint64_t)r->delta_max);
    const int64_t amount = 1 + (int64_t)random_below(&r->random, (uint64_t)r->delta_max);
    return (struct change){ .kind = CHANGE_ADD,
                            .amount = run_draw(r, 3) == 0 ? -amount : amount,
                            .lower = -bound,
                            .upper = bound,
                            .saturate = run_draw(r, 2) == 0,
                            .ttl_conditions = run_draw(r, 2) == 0 ? IF_NO_TTL : 0 };
}

static struct change expire_of(struct run *r)
{
    static const uint32_t conditions[] = {
        0, 0, 0, IF_NO_TTL, IF_HAS_TTL, IF_EXPIRES_LATER, IF_EXPIRES_SOONER, IF_HAS_TTL | IF_EXPIRES_SOONER
    };
    return (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .conditions = conditions[run_draw(r, 8)] };
}

static struct change change_of(struct run *r, uint32_t node, enum command command)
{
    struct change change = { .kind = command == COMMAND_DRAIN ? CHANGE_DRAIN : CHANGE_DELETE };
    if (command == COMMAND_SET) change = set_of(r);
    if (command == COMMAND_INCREX) change = increx_of(r);
    if (command == COMMAND_EXPIRE) change = expire_of(r);
    if (command == COMMAND_PERSIST) change = (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST };
    const bool may_set_ttl = command == COMMAND_SET || command == COMMAND_INCREX;
    if (may_set_ttl && r->sim->options.skew_ms > 0) change.ttl = (enum ttl_change)run_draw(r, 3);
    change.at_ms = sim_expiry_clock_ms(r->sim, node) + 1 + run_draw(r, 1 + run_draw(r, TTL_MS_MAX));
    if (command == COMMAND_EXPIRE && run_draw(r, 16) == 0) change.at_ms -= TTL_MS_MAX + 1; /* deletes it */
    return change;
}

/* Resets wait for this: a reset on a node that has not met all members may conflict with data that they have
 * collected. */
static bool have_all_met(const struct run *r)
{
    struct sim *s = r->sim;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) continue;
        const struct view *view = sim_view(s, i);
        uint32_t members = 0;
        for (uint32_t m = 0; m < view->members_count; m++)
            members += view->members[m].state != MEMBER_LEFT || r->resets_after_removal;
        view_drop(view);
        if (members < s->options.nodes) return false; /* including itself */
    }
    return true;
}

/* MSETNX of this counter and of another one, if there is one. */
static enum err set_absent(struct run *r, uint32_t node, const char *name)
{
    struct registry *registry = &r->sim->registry;
    (void)registry_counter(registry, bytes_of_text(name)); /* so that the registry is not empty */
    const struct counter_record *other = &registry->counters[run_draw(r, registry->counters_count)];
    const struct named_amount items[] = { { .name = bytes_of_text(name), .amount = run_draw(r, 2000) },
                                          { .name = bytes_of(other->name, other->name_len),
                                            .amount = -(int64_t)run_draw(r, 2000) } };
    const bool has_other = !bytes_equal(items[0].name, items[1].name) && name_is_of_key(items[1].name);
    /* Only the oracles of runs with TTLs can check a key that SET NX has created. */
    const bool creates =
        !sim_read(r->sim, node, name).exists && !(has_other && sim_read(r->sim, node, other->name).exists);
    if (creates && r->sim->options.skew_ms == 0) return ERR_OK;
    return sim_set_absent(r->sim, node, items, has_other ? 2 : 1);
}

bool command_runs(struct run *r, uint32_t node, const char *name)
{
    struct sim *s = r->sim;
    enum command command = COMMAND_DRAIN;
    if (!s->options.commands || (s->options.has_gc && !have_all_met(r))) return false;
    while (command < COMMAND_COUNT && (r->command_every[command] == 0 || run_draw(r, r->command_every[command]) > 0))
        command++;
    const bool suits_field = command == COMMAND_SET || command == COMMAND_DEL || command == COMMAND_FLUSHALL;
    if (command == COMMAND_COUNT || (!suits_field && name_is_of_field(bytes_of_text(name)))) return false;
    enum err err;
    if (command == COMMAND_FLUSHALL) {
        err = sim_flush(s, node, 1 + run_draw(r, 2 * r->counters));
    } else if (command == COMMAND_MSETNX) {
        err = set_absent(r, node, name);
    } else {
        struct change change = change_of(r, node, command);
        /* The exact oracles do not model conditional creation. Runs with TTLs and sim/application cover it. */
        if (s->options.skew_ms == 0 && !sim_read(s, node, name).exists) change.conditions &= ~(uint32_t)IF_ABSENT;
        const uint32_t counter = registry_counter(&s->registry, bytes_of_text(name));
        change.may_lack_writes = change.kind == CHANGE_TTL && s->registry.counters[counter].may_expire;
        change.may_miss_version = change.may_lack_writes && s->now_ms % 2 == 0;
        err = sim_change(s, node, name, &change);
    }
    const bool is_refused = err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED;
    REQUIRE(err == ERR_OK || is_refused || err == ERR_RANGE || err == ERR_SKEWED); /* SKEWED: after a clock jump */
    return true;
}

/* An incarnation that no node has finalized keeps its entries and their before-images. */
static bool is_provisional_everywhere(struct sim *s, const struct id128 *replica)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct replicas *replicas = node_replicas(sim_node(s, i));
        const uint32_t index = replicas_find(replicas, replica);
        if (index == REPLICA_NONE || !incarnations_have_provisional(replicas_history(replicas, index), 0, UINT64_MAX))
            return false;
    }
    return true;
}

#define COUNTED_AFTERWARDS 8u
#define WRITES_MS_MAX 10000u

/* Restarts a node from an old disk that still holds everything that the others have collected. */
static void restore_old_disk(struct run *r, uint32_t node)
{
    struct sim *s = r->sim;
    const uint32_t other = (node + 1) % s->options.nodes;
    for (uint32_t i = 0; i < COUNTED_AFTERWARDS && s->registry.counters_count > 0; i++) {
        const struct counter_record *f = &s->registry.counters[run_draw(r, s->registry.counters_count)];
        if (counter_record_holds_value(f)) REQUIRE(sim_add(s, other, f->name, 1 + run_draw(r, 100)) == ERR_OK);
    }
    sim_run_ms(s, 1000);
    sim_kill(s, node);
    sim_restore_image(s, node);
    sim_start(s, node);
    run_converge(r, "after an old disk");
}

/* After a full disk has space again, a node notices only at its next write attempt. */
static bool all_accept_writes(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i) && keyspace_writes_refused(node_keyspace(sim_node(s, i))) != ERR_OK) return false;
    }
    return true;
}

void commands_end(struct run *r)
{
    struct sim *s = r->sim;
    const uint32_t old = run_draw(r, 2 * s->options.nodes);
    bool has_ownerless = s->disks_lost > 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!s->options.has_gc || sim_machine(s, i)->is_removed) return;
        const bool all_have_owners = replicas_count(node_replicas(sim_node(s, i))) == s->options.nodes + 1;
        if (!all_have_owners && s->options.retention_ms == 0) return;
        has_ownerless |= replicas_count(node_replicas(sim_node(s, i))) > s->options.nodes + 1;
    }
    if (old < s->options.nodes) sim_keep_image(s, old);
    if (!sim_run_until(s, all_accept_writes, WRITES_MS_MAX))
        oracle_fail(s, 0, "WRITES", "writes are refused at quiescence");
    REQUIRE(sim_flush(s, 0, 100) == ERR_OK);
    s->options.drains_only = false;
    const bool has_ended = sim_run_until(s, sim_stores_nothing, EMPTY_MS_MAX);
    if (s->is_unresolvable) return; /* nodes with an unresolvable divergence never agree on what to collect */
    if (has_ownerless && s->has_started_ahead) return; /* the retention counts from the timestamp of the reset */
    const struct replicas *replicas = node_replicas(sim_node(s, 0));
    for (uint32_t i = 1; i < replicas_count(replicas); i++) {
        if (is_provisional_everywhere(s, replicas_id(replicas, i))) return;
        /* Its owner was lost during a transfer (compound-faults.md). */
        const struct replica_version *version = replicas_version(replicas, i);
        if (version->complete < version->known && has_ownerless) return;
    }
    for (uint32_t i = 0; i < s->options.nodes && !has_ended; i++) {
        for (uint32_t c = 0; c < s->registry.counters_count; c++) oracle_explain(s, i, c);
    }
    s->tally->checks[CHECK_NOTHING_LEFT]++;
    if (!has_ended) dump_any_key(s);
    if (!has_ended) oracle_fail(s, 0, "NOTHING_LEFT", "deleted counters still use memory");
    if (old < s->options.nodes && s->options.nodes > 1) restore_old_disk(r, old);
}
