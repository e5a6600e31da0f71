/* SPDX-License-Identifier: Apache-2.0 */
/* Stories about nodes that have met nobody, and copies of their disks. What each of them knows is written down here, so
 * the value of each counter is known exactly: what no reset has seen. */
#include "sim/scenarios/stories.h"

#include "keyspace/change.h"
#include "sim/cell.h"
#include "sim/run.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define DEEDS_MAX 2048u
#define COUNTERS 6u /* the last two are assigned to */
#define ASSIGNED 4u
#define NODES_MAX 6u
#define TTL_MS 2000u
#define NO_CROWD UINT32_MAX /* of a node that died for good */

struct known_deeds {
    uint64_t bits[DEEDS_MAX / 64];
};

struct lone_deed {
    uint32_t counter;
    int64_t amount;
    bool is_reset, assigns, expires;
    struct known_deeds seen; /* by its node, at the time */
};

struct lone {
    struct sim *sim;
    struct random random;
    struct lone_deed deeds[DEEDS_MAX];
    uint32_t deeds_count;
    struct known_deeds known[NODES_MAX], images[NODES_MAX];
    uint32_t crowd[NODES_MAX]; /* nodes of the same one hear each other */
    uint32_t crowds;
    bool restarts_often;        /* also while nodes meet */
    uint64_t ends_ms[COUNTERS]; /* until then a deadline runs somewhere, and what it will end is left alone */
};

static uint32_t lone_draw(struct lone *l, uint32_t below)
{
    return (uint32_t)random_below(&l->random, below);
}

static uint32_t lone_pick(struct lone *l)
{
    uint32_t node;
    do node = lone_draw(l, l->sim->options.nodes);
    while (l->crowd[node] == NO_CROWD);
    return node;
}

static const char *lone_name(uint32_t counter)
{
    static char name[8];
    snprintf(name, sizeof name, "c%u", counter);
    return name;
}

static bool has_deed(const struct known_deeds *known, uint32_t deed)
{
    return known->bits[deed / 64] >> deed % 64 & 1;
}

static void add_known(struct known_deeds *known, const struct known_deeds *more)
{
    for (uint32_t i = 0; i < DEEDS_MAX / 64; i++) known->bits[i] |= more->bits[i];
}

/* No reset that is known has seen it. */
static bool stands(const struct lone *l, const struct known_deeds *known, uint32_t deed)
{
    for (uint32_t i = 0; i < l->deeds_count; i++) {
        const struct lone_deed *d = &l->deeds[i];
        if (d->is_reset && d->counter == l->deeds[deed].counter && has_deed(known, i) && has_deed(&d->seen, deed))
            return false;
    }
    return true;
}

/* The sum of the increments that a late TTL may have ended: those whose node had missed an expiry, and those made
 * on top of them. */
static int64_t late_sum(const struct lone *l, const struct known_deeds *known, uint32_t counter)
{
    struct known_deeds late = { 0 };
    int64_t sum = 0;
    for (uint32_t i = 0; i < l->deeds_count; i++) {
        const struct lone_deed *d = &l->deeds[i];
        if (d->counter != counter || d->is_reset || !has_deed(known, i) || !stands(l, known, i)) continue;
        bool is_late = false;
        for (uint32_t k = 0; k < l->deeds_count; k++) {
            if (l->deeds[k].counter != counter || !has_deed(known, k)) continue;
            is_late |= has_deed(&d->seen, k) ? has_deed(&late, k) : l->deeds[k].expires;
        }
        if (!is_late) continue;
        late.bits[i / 64] |= (uint64_t)1 << i % 64;
        sum += d->amount;
    }
    return sum;
}

/* Of what was assigned on both sides either may hold, or nothing, if one side has deleted it. Only the final check
 * allows for late TTLs: before it, a missing increment may still be in transit. */
static bool is_right(struct lone *l, uint32_t node, uint32_t counter, bool is_final)
{
    const struct known_deeds *known = &l->known[node];
    const struct seen seen = sim_look(l->sim, node, lone_name(counter));
    const int64_t slack = is_final ? late_sum(l, known, counter) : 0;
    int64_t sum = 0;
    uint32_t adds = 0, resets = 0;
    bool is_one = false, is_assigned = false;
    for (uint32_t i = 0; i < l->deeds_count; i++) {
        const struct lone_deed *d = &l->deeds[i];
        if (d->counter != counter || !has_deed(known, i) || !stands(l, known, i)) continue;
        if (!d->is_reset) sum += d->amount;
        adds += !d->is_reset;
        resets += d->is_reset;
        is_assigned |= d->assigns;
    }
    for (uint32_t i = 0; i < l->deeds_count; i++) {
        const struct lone_deed *d = &l->deeds[i];
        if (d->counter != counter || !d->assigns || !has_deed(known, i) || !stands(l, known, i)) continue;
        is_one |= seen.exists && seen.value <= sum + d->amount && seen.value >= sum + d->amount - slack;
    }
    if (!is_assigned || resets > 1)
        is_one |= seen.value <= sum && seen.value >= sum - slack && seen.exists == (seen.value > 0);
    if (!is_one && is_final)
        printf("n%u shows %s as %lld%s, not %lld of %u adds, %u resets%s\n", node, lone_name(counter),
               (long long)seen.value, seen.exists ? "" : " (none)", (long long)sum, adds, resets,
               is_assigned ? ", assigned" : "");
    return is_one;
}

static bool are_right(struct lone *l, uint32_t node, bool is_final)
{
    for (uint32_t i = 0; i < COUNTERS; i++) {
        if (!is_right(l, node, i, is_final)) return false;
    }
    return true;
}

static void lone_note(struct lone *l, uint32_t node, const struct lone_deed *deed)
{
    REQUIRE(l->deeds_count < DEEDS_MAX);
    struct lone_deed *d = &l->deeds[l->deeds_count];
    *d = *deed;
    d->seen = l->known[node];
    l->known[node].bits[l->deeds_count / 64] |= (uint64_t)1 << l->deeds_count % 64;
    l->deeds_count++;
}

/* All of a crowd come to know the same. */
static void lone_agree(struct lone *l, uint32_t crowd)
{
    struct sim *s = l->sim;
    if (s->histories) return; /* an alarm was given, since both had been settled when they met (SIM-2d) */
    struct known_deeds all = { 0 };
    uint32_t members = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->crowd[i] == crowd) add_known(&all, &l->known[i]);
        members += l->crowd[i] == crowd;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->crowd[i] == crowd) l->known[i] = all;
    }
    bool agree = false;
    for (uint32_t ms = 0; ms < 2 * RUN_AGREE_MS && !agree && !s->histories; ms += 100) {
        agree = true;
        for (uint32_t i = 0; i < s->options.nodes && agree; i++) agree = l->crowd[i] != crowd || are_right(l, i, false);
        if (!agree) sim_run_ms(s, 100);
    }
    if (s->histories) return;
    agree = true;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->crowd[i] == crowd) agree &= are_right(l, i, true);
    }
    story_expect(s, agree, members > 1 ? "who has met agrees on what was counted" : "a node shows what was counted");
}

/* What is heard in a crowd is written down only where it was done. */
static void lone_listen(struct lone *l, uint32_t node)
{
    for (uint32_t i = 0; i < l->sim->options.nodes; i++) {
        if (i != node && l->crowd[i] == l->crowd[node]) {
            lone_agree(l, l->crowd[node]);
            sim_run_ms(l->sim, 100); /* it is on disk */
            return;
        }
    }
}

static void lone_act(struct lone *l, uint32_t node)
{
    struct sim *s = l->sim;
    const uint32_t counter = lone_draw(l, COUNTERS), dice = lone_draw(l, 10);
    struct lone_deed deed = { .counter = counter, .amount = 1 + dice };
    enum err err;
    if (sim_now_ms(s) < l->ends_ms[counter]) return;
    if (dice < 5) {
        err = sim_add(s, node, lone_name(counter), deed.amount);
    } else {
        lone_agree(l, l->crowd[node]); /* else nobody knows what it sees */
        struct change change = { .kind = CHANGE_DELETE };
        deed.is_reset = true;
        deed.assigns = counter >= ASSIGNED && lone_draw(l, 2) == 0;
        const bool ends = lone_draw(l, 4) == 0 && s->options.skew_ms > 0;
        if (deed.assigns) {
            change = (struct change){ .kind = CHANGE_SET, .amount = 1000 * deed.amount, .life = LIFE_FOREVER };
            deed.amount = change.amount;
        } else if (ends) {
            deed.expires = true;
            change = (struct change){ .kind = CHANGE_LIFE, .life = LIFE_LASTS, .at_ms = 1 + lone_draw(l, TTL_MS) };
        }
        if (ends) l->ends_ms[counter] = sim_now_ms(s) + TTL_MS + 100;
        err = sim_change(s, node, lone_name(counter), &change);
    }
    if (err != ERR_OK) return; /* a split is under way */
    lone_note(l, node, &deed);
}

static void lone_visits(struct lone *l, uint32_t visits)
{
    for (uint32_t i = 0; i < visits; i++) {
        const uint32_t node = lone_draw(l, l->sim->options.nodes);
        if (sim_is_up(l->sim, node)) lone_act(l, node);
        sim_run_ms(l->sim, 20 + lone_draw(l, 300)); /* it is on disk */
    }
}

static void lone_restart(struct lone *l, uint32_t node)
{
    if (lone_draw(l, 2) == 0)
        sim_kill(l->sim, node);
    else
        sim_power_cut(l->sim, node);
    sim_start(l->sim, node);
}

static void lone_part(struct lone *l, uint32_t node)
{
    for (uint32_t i = 0; i < l->sim->options.nodes; i++) {
        if (i != node && l->crowd[i] != l->crowd[node]) sim_cut_both(l->sim, i, node);
    }
}

static uint32_t lone_copy(struct lone *l, uint32_t of)
{
    lone_listen(l, of);
    const uint32_t copy = sim_add_copy(l->sim, of);
    l->known[copy] = l->known[of];
    l->crowd[copy] = l->crowds++;
    lone_part(l, copy);
    return copy;
}

/* Who is cut off from its crowd, and perhaps struck off there, is alone once more. */
static void lone_leave(struct lone *l, uint32_t node, uint32_t other)
{
    struct sim *s = l->sim;
    if (node == other || l->crowd[node] != l->crowd[other]) return;
    lone_listen(l, node);
    l->crowd[node] = l->crowds++;
    lone_part(l, node);
    if (lone_draw(l, 2) == 0) return;
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    sim_forget(s, other, sim_machine(s, node)->name);
}

static void lone_meet(struct lone *l, uint32_t one, uint32_t other)
{
    struct sim *s = l->sim;
    const uint32_t from = l->crowd[other], to = l->crowd[one];
    sim_run_ms(s, TTL_MS); /* whatever ends has ended for all that knew of it */
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (l->crowd[i] == from) l->crowd[i] = to;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if (l->crowd[i] != to || l->crowd[k] != to) continue;
            sim_mend(s, i, k);
            sim_mend(s, k, i);
        }
    }
    sim_seed(s, one, sim_machine(s, other)->name);
    for (uint32_t i = l->restarts_often ? lone_draw(l, 5) : 0; i > 0; i--) {
        const uint32_t node = lone_pick(l);
        sim_run_ms(s, lone_draw(l, 1u << lone_draw(l, 13)));
        if (l->crowd[node] == to) lone_restart(l, node);
    }
    for (uint32_t i = 0; i < s->options.nodes && l->restarts_often; i++) { /* none may have been written down */
        if (i != one && l->crowd[i] == to) sim_seed(s, one, sim_machine(s, i)->name);
    }
    lone_agree(l, to);
}

/* With an empty disk. */
static void lone_join(struct lone *l, uint32_t other)
{
    const uint32_t node = sim_add_node(l->sim);
    l->crowd[node] = l->crowds++;
    lone_part(l, node);
    sim_start(l->sim, node);
    lone_meet(l, node, other);
}

static void lone_go_back(struct lone *l, uint32_t node, bool restores)
{
    struct sim *s = l->sim;
    if (!sim_has_image(s, node)) return;
    sim_run_ms(s, TTL_MS);
    lone_agree(l, l->crowd[node]);
    sim_kill(s, node);
    sim_restore_image(s, node);
    if (restores) sim_mark_restored(s, node);
    l->known[node] = l->images[node];
    sim_start(s, node);
}

/* Backups that were restored may wait for their first start. */
static void lone_wake(struct lone *l, uint32_t node)
{
    if (!sim_is_up(l->sim, node)) sim_start(l->sim, node);
}

static void lone_strike(struct lone *l)
{
    struct sim *s = l->sim;
    const uint32_t node = lone_pick(l), other = lone_pick(l);
    lone_wake(l, node);
    lone_wake(l, other);
    switch (lone_draw(l, 11)) {
    case 0:
    case 1:
        lone_restart(l, node);
        break;
    case 2:
    case 3:
        if (s->options.nodes < NODES_MAX) sim_start(s, lone_copy(l, node));
        break;
    case 4:
        lone_listen(l, node);
        sim_keep_image(s, node);
        l->images[node] = l->known[node];
        break;
    case 5:
        lone_go_back(l, node, false);
        break;
    case 6:
        lone_leave(l, node, other);
        break;
    case 7:
        if (s->options.nodes < NODES_MAX) lone_join(l, node);
        break;
    default:
        if (l->crowd[node] != l->crowd[other]) lone_meet(l, node, other);
    }
}

/* Somebody else has all that it knew. */
static void lone_die(struct lone *l, uint32_t node)
{
    struct sim *s = l->sim;
    uint32_t heir = 0;
    while (heir < s->options.nodes && (heir == node || l->crowd[heir] != l->crowd[node])) heir++;
    if (heir == s->options.nodes) return;
    lone_listen(l, node);
    sim_run_ms(s, 1500);
    sim_kill(s, node);
    l->crowd[node] = NO_CROWD;
    if (lone_draw(l, 2) == 0) return;
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    sim_forget(s, heir, sim_machine(s, node)->name);
}

static void lone_strike_backups(struct lone *l)
{
    struct sim *s = l->sim;
    const uint32_t node = lone_pick(l), dice = lone_draw(l, 12);
    if (lone_draw(l, 3) == 0) sim_run_ms(s, lone_draw(l, 60000)); /* what is loose about boots may be settled */
    lone_wake(l, node);
    if (dice < 4 && s->options.nodes < NODES_MAX) {
        const uint32_t copy = lone_copy(l, node);
        sim_mark_restored(s, copy);
        if (lone_draw(l, 2) == 0) sim_start(s, copy);
    } else if (dice == 4 || dice == 5) {
        lone_go_back(l, node, true);
    } else if (dice == 6) {
        lone_die(l, node);
    } else {
        lone_strike(l);
    }
}

/* A node that has met nobody. */
static struct sim_options lone_options(uint64_t seed)
{
    return (struct sim_options){ .nodes = 1,
                                 .seed = seed,
                                 .commands = true,
                                 .tidies = true,
                                 .no_seeds = true,
                                 .backoff_ms_max = 2000,
                                 .snapshot_bytes = 4000 };
}

static struct lone *lone_new(const struct sim_options *options, struct tally *tally)
{
    struct lone *l = calloc(1, sizeof *l);
    REQUIRE(l);
    l->sim = story_begin(options, tally);
    l->sim->options.skew_ms = options->seed % 2;
    l->sim->options.unchecked = l->sim->options.catches_up = true;
    l->crowds = 1;
    random_init(&l->random, options->seed * 31 + 7);
    return l;
}

/* All who live meet, agree, and count on. */
static void lone_end(struct lone *l)
{
    struct sim *s = l->sim;
    uint32_t first = 0;
    while (l->crowd[first] == NO_CROWD) first++;
    for (uint32_t i = first; i < s->options.nodes; i++) {
        if (l->crowd[i] == NO_CROWD) continue;
        lone_wake(l, i);
        if (l->crowd[i] != l->crowd[first]) lone_meet(l, first, i);
    }
    (void)sim_run_until(s, story_all_met, RUN_AGREE_MS);
    story_settle(s, 2 * RUN_AGREE_MS);
    lone_agree(l, l->crowd[first]);
    lone_visits(l, 20);
    lone_agree(l, l->crowd[first]);
    story_end(s);
    free(l);
}

/* SIM-2f: a node alone, copies of its disk, and copies of those, taken at any moment; backups that are gone back to;
 * who meets whom when is random as well. */
void story_lone_disks(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = lone_options(seed);
    struct lone *l = lone_new(&options, tally);
    for (uint32_t i = 0; i < 12 && !l->sim->histories; i++) {
        lone_visits(l, lone_draw(l, 40));
        lone_strike(l);
    }
    lone_end(l);
}

/* SIM-2h: the same with backups that are restored, of any age and some only started when others have gone on. Half of
 * the time two or three are a settled cluster at first. */
void story_lone_backups(uint64_t seed, struct tally *tally)
{
    struct sim_options options = lone_options(seed);
    options.latency_ms_max = (uint32_t)(seed % 3 * 40);
    options.async = seed % 5 == 0;
    options.snapshot_bytes = 1500 + seed % 4 * 1500;
    struct lone *l = lone_new(&options, tally);
    l->restarts_often = lone_draw(l, 3) > 0;
    if (lone_draw(l, 2) == 0) {
        lone_visits(l, lone_draw(l, 20));
        for (uint32_t i = lone_draw(l, 2); i < 2; i++) lone_join(l, 0);
        lone_visits(l, lone_draw(l, 40));
        sim_run_ms(l->sim, 60000);
    }
    for (uint32_t i = 0; i < 12 && !l->sim->histories; i++) {
        lone_visits(l, lone_draw(l, 40));
        lone_strike_backups(l);
    }
    lone_end(l);
}
