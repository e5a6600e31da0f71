/* SPDX-License-Identifier: Apache-2.0 */
/* Stories about resets and names that are used again. */
#include "sim/scenarios/stories.h"

#include "crdt/replicas.h"
#include "keyspace/change.h"
#include "node/context.h"
#include "sim/cell.h"
#include "sim/run.h"
#include "sim/world/world.h"

#include <stdio.h>

static void shape_resets(struct run *r)
{
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    r->every_ms[FAULT_SPLIT_HALVES] = r->every_ms[FAULT_SPLIT_ONE] = 2000;
    r->every_ms[FAULT_MEND] = 1000;
    r->every_ms[FAULT_KILL] = 5000;
    r->every_ms[FAULT_START] = 500;
    r->command_every[COMMAND_SET] = r->command_every[COMMAND_DEL] = 8;
    r->command_every[COMMAND_DRAIN] = 16;
    r->counters = 3;
    r->op_every_ms = 10;
    commands_allow(r, 0);
}

/* SIM-8: increments and resets at random on both sides of partitions that come and go. What a reset had not seen
 * survives it, and nothing else. */
void story_resets_in_partitions(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 4, .length_s = 30, .tally = tally, .shape = shape_resets });
}

static void shape_tidy(struct run *r)
{
    r->every_ms[FAULT_DISK_OLD] = r->every_ms[FAULT_DISK_COPIED] = 0;
    r->every_ms[FAULT_BIT_FLIP] = r->every_ms[FAULT_SECTOR_ZERO] = r->every_ms[FAULT_MISDIRECT] = 0;
    r->damages = false;
    for (uint32_t i = COMMAND_DRAIN; i < COMMAND_EXPIRE; i++) r->command_every[i] = 8;
    r->command_every[COMMAND_FLUSHALL] = 200;
    r->counters = 20;
    commands_allow(r, 0);
    commands_tidy(r);
}

/* SIM-8b: the same, and worse, while nodes let go what resets leave behind. */
void story_tidy(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 4, .length_s = 40, .tally = tally, .shape = shape_tidy });
}

static void shape_struck_off(struct run *r)
{
    shape_tidy(r);
    r->every_ms[FAULT_FORGET] = 2000;
    r->every_ms[FAULT_KILL] = 4000;
    r->counters = 3;
    r->resets_beside_struck_off = true;
}

/* SIM-8j: resets go on while members are struck off, so nodes let go of what those still hold when they return. */
void story_resets_beside_the_struck_off(uint64_t seed, struct tally *tally)
{
    run_seed(
        &(struct run_options){ .seed = seed, .nodes = 4, .length_s = 40, .tally = tally, .shape = shape_struck_off });
}

void story_delete(struct sim *s, uint32_t node, const char *name)
{
    enum err err = sim_change(s, node, name, &(struct change){ .kind = CHANGE_DELETE });
    story_expect(s, err == ERR_OK, "a counter is deleted");
}

/* SIM-24: a counter is deleted while a node that has a copy is away, and its name is used again. The copy comes back,
 * with an increment that nobody had seen: that one counts, what was deleted does not. Then the name is deleted and
 * used by who was away, while the first one's disk is gone. */
void story_name_used_again(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .commands = true }, tally);
    story_add(s, 0, "k", 5);
    story_add(s, 2, "k", 50);
    story_settle(s, 30000);
    sim_cut_both(s, 2, 0);
    sim_cut_both(s, 2, 1);
    story_delete(s, 0, "k");
    story_add(s, 2, "k", 2);
    sim_run_ms(s, 10000);
    story_expect(s, sim_value(s, 1, "k") == 0, "it is gone where that was heard");
    story_add(s, 1, "k", 100);
    sim_kill(s, 2); /* its copy is read from its disk */
    sim_start(s, 2);
    sim_mend_all(s);
    story_settle(s, RUN_AGREE_MS);
    story_expect(s, sim_value(s, 0, "k") == 102, "the old copy brings nothing back but what nobody had seen");
    sim_kill(s, 0);
    story_delete(s, 2, "k");
    story_add(s, 2, "k", 7);
    sim_lose_disk(s, 0);
    sim_start(s, 0);
    story_settle(s, RUN_AGREE_MS);
    story_expect(s, sim_value(s, 0, "k") == 7, "nor does a node that learns of all anew");
    story_end(s);
}

bool story_is_dropped(struct sim *s)
{
    return cell_of(node_keyspace(sim_node(s, 0)), bytes_of_text("k")) == 0 &&
           cell_of(node_keyspace(sim_node(s, 1)), bytes_of_text("k")) == 0;
}

/* SIM-24b: the same where nothing is left to say that the name was ever deleted. */
void story_name_used_after_it_was_dropped(uint64_t seed, struct tally *tally)
{
    struct sim *s =
        story_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .commands = true, .tidies = true }, tally);
    story_add(s, 0, "k", 5);
    story_add(s, 1, "k", 50);
    story_settle(s, 30000);
    sim_kill(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    story_delete(s, 0, "k");
    story_expect(s, sim_run_until(s, story_is_dropped, 200000), "the others have dropped the counter");
    story_add(s, 1, "k", 100);
    sim_start(s, 2);
    story_add(s, 2, "k", 2);
    story_settle(s, RUN_AGREE_MS);
    story_expect(s, sim_value(s, 2, "k") == 102, "the old copy brings nothing back");
    story_end(s);
}

/* A node deletes a counter, and is struck off before those who stay have heard of it; perhaps one that is struck off as
 * well has. The others delete it too, let go of it, and count anew. What the first one had cleared is not taken off
 * that, whoever comes back first and tells of it. */
static void strike_off(uint64_t seed, struct tally *tally, uint32_t away)
{
    const struct sim_options options = { .nodes = 2 + away, .seed = seed, .commands = true, .tidies = true };
    struct sim *s = story_begin(&options, tally);
    story_add(s, 0, "k", 100);
    story_settle(s, 30000);
    for (uint32_t i = 2; i < s->options.nodes; i++) {
        sim_cut_both(s, i, 0);
        sim_cut_both(s, i, 1);
    }
    story_delete(s, 2, "k");
    story_add(s, 2, "k", 7);
    sim_run_ms(s, 10000);
    for (uint32_t i = 2; i < s->options.nodes; i++) sim_forget(s, 0, sim_machine(s, i)->name);
    story_delete(s, 0, "k");
    story_expect(s, sim_run_until(s, story_is_dropped, 200000), "the others have dropped the counter");
    story_add(s, 0, "k", 3);
    sim_run_ms(s, 1000);
    const uint32_t last = 2 + (uint32_t)(seed % 2);
    if (away > 1) sim_kill(s, last);
    sim_mend_all(s);
    story_settle(s, RUN_AGREE_MS);
    if (away > 1) {
        sim_start(s, last);
        story_settle(s, RUN_AGREE_MS);
    }
    story_expect(s, sim_value(s, 1, "k") == 10, "all that was counted since is there");
    story_end(s);
}

/* SIM-8c */
void story_reset_by_who_was_struck_off(uint64_t seed, struct tally *tally)
{
    strike_off(seed, tally, 1);
    strike_off(seed, tally, 2);
}

/* --- SIM-8d --- */

#define GROWN 4u
#define CLEARED 6u

struct absences {
    struct sim *sim;
    struct random random;
    int64_t grown[GROWN];
};

static uint32_t absences_draw(struct absences *a, uint32_t below)
{
    return (uint32_t)random_below(&a->random, below);
}

static const char *absences_name(char kind, uint32_t counter)
{
    static char name[8];
    snprintf(name, sizeof name, "%c%u", kind, counter);
    return name;
}

/* A client's visit to some node that is up. */
static void absences_act(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t node = absences_draw(a, s->options.nodes), dice = absences_draw(a, 10);
    if (!sim_is_up(s, node)) return;
    if (dice < 2) {
        const uint32_t counter = absences_draw(a, GROWN);
        if (sim_add(s, node, absences_name('g', counter), 1) == ERR_OK) a->grown[counter]++;
    } else if (dice < 6) {
        (void)(sim_add(s, node, absences_name('c', absences_draw(a, CLEARED)), 1 + dice) == ERR_OK);
    } else {
        const struct change change = { .kind = CHANGE_DELETE };
        (void)(sim_change(s, node, absences_name('c', absences_draw(a, CLEARED)), &change) == ERR_OK);
    }
}

static void absences_run(struct absences *a, uint32_t visits, uint32_t every_ms)
{
    for (uint32_t i = 0; i < visits; i++) {
        absences_act(a);
        sim_run_ms(a->sim, 1 + absences_draw(a, 2 * every_ms));
    }
}

static void absences_settle(struct absences *a)
{
    struct sim *s = a->sim;
    sim_mend_all(s);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) sim_start(s, i);
    }
    for (uint32_t i = 1; i < s->options.nodes; i++) sim_seed(s, i, "n0:1");
    story_settle(s, 2 * RUN_AGREE_MS);
    for (uint32_t i = 0; i < GROWN; i++) {
        const int64_t value = sim_value(s, 0, absences_name('g', i));
        if (value != a->grown[i]) printf("g%u is %lld, not %lld\n", i, (long long)value, (long long)a->grown[i]);
        story_expect(s, value == a->grown[i], "what nobody resets is exact");
    }
    for (uint32_t i = 0; i < CLEARED; i++)
        story_expect(s, sim_value(s, 0, absences_name('c', i)) >= 0, "nothing is taken off what was counted since");
}

/* One or two nodes are away, are struck off, and come back. */
static void absences_forget(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t first = absences_draw(a, s->options.nodes);
    const uint32_t count = 1 + absences_draw(a, 2), second = (first + 1) % s->options.nodes;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != first) sim_cut_both(s, i, first);
        if (count > 1 && i != second) sim_cut_both(s, i, second);
    }
    absences_run(a, 20, 300);
    const uint32_t by = (first + 2) % s->options.nodes;
    sim_run_ms(s, 6000);
    sim_forget(s, by, sim_machine(s, first)->name);
    if (count > 1) sim_forget(s, by, sim_machine(s, second)->name);
    absences_run(a, 60, 300);
    if (absences_draw(a, 3) == 0) {
        sim_kill(s, first);
        sim_start(s, first);
    }
    sim_mend_all(s);
    absences_run(a, absences_draw(a, 30), 200);
}

/* The disk of a node goes back to an older state; it may count and delete before it meets anybody. */
static void absences_go_back(struct absences *a)
{
    struct sim *s = a->sim;
    const uint32_t node = absences_draw(a, s->options.nodes);
    sim_keep_image(s, node);
    absences_run(a, 100, 100 + absences_draw(a, 200));
    sim_run_ms(s, 3000); /* others have all that it counted */
    sim_kill(s, node);
    absences_run(a, 10, 100);
    sim_restore_image(s, node);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != node) sim_cut_both(s, i, node);
    }
    sim_start(s, node);
    absences_run(a, absences_draw(a, 40), 100);
    sim_mend_all(s);
    absences_run(a, absences_draw(a, 30), 100);
}

void story_struck_off_again_and_again(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .tidies = true, .backoff_ms_max = 4000, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = story_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = s->options.catches_up = true;
    random_init(&a.random, seed * 31 + 7);
    sim_run_ms(s, 20000);
    for (uint32_t i = 0; i < 4; i++) {
        absences_run(&a, 50, 100);
        if (absences_draw(&a, 2) == 0)
            absences_forget(&a);
        else
            absences_go_back(&a);
        absences_settle(&a);
    }
    story_end(s);
}

/* --- SIM-8e --- */

static bool are_cleared_gone(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t c = 0; c < CLEARED; c++) {
            if (cell_of(node_keyspace(sim_node(s, i)), bytes_of_text(absences_name('c', c))) != 0) return false;
        }
    }
    return true;
}

/* Links come and go between these two and the others, and seldom between the two. */
static void absences_flicker(struct absences *a, uint32_t one, uint32_t other)
{
    struct sim *s = a->sim;
    for (uint32_t round = 0; round < 10; round++) {
        const uint32_t which = absences_draw(a, 2) ? one : other;
        sim_mend_all(s);
        sim_run_ms(s, absences_draw(a, 3) == 0 ? absences_draw(a, 40) : absences_draw(a, 1500));
        for (uint32_t i = 0; i < s->options.nodes; i++) {
            if (i != one && i != other && absences_draw(a, 4) > 0) sim_cut_both(s, i, which);
        }
        if (absences_draw(a, 2) == 0) sim_break_links(s, which, (which + 2) % s->options.nodes);
        sim_run_ms(s, absences_draw(a, 40) * (absences_draw(a, 2) ? 1000 : 10));
    }
    sim_mend_all(s);
}

/* Counters were deleted, and nothing is left of them, but on an old disk. That comes back beside an empty one, which
 * may get from there what the others cannot tell it is gone. */
void story_old_disk_beside_an_empty_one(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .tidies = true, .backoff_ms_max = 1000, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = story_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = true; /* the oracle of resets expects of a disk what it had */
    s->follows = false;
    random_init(&a.random, seed * 31 + 7);
    const uint32_t old = absences_draw(&a, options.nodes), empty = (old + 1) % options.nodes;
    sim_run_ms(s, 20000);
    absences_run(&a, 200, 20);
    for (uint32_t i = 0; i < CLEARED; i++) story_add(s, i % options.nodes, absences_name('c', i), 3);
    story_settle(s, RUN_AGREE_MS);
    sim_keep_image(s, old);
    story_expect(s, sim_flush(s, 0, 100) == ERR_OK, "all are deleted");
    story_expect(s, sim_run_until(s, are_cleared_gone, 600000), "nothing is left of them");
    sim_kill(s, old);
    sim_kill(s, empty);
    sim_restore_image(s, old);
    sim_lose_disk(s, empty);
    sim_start(s, old);
    sim_start(s, empty);
    absences_flicker(&a, old, empty);
    story_settle(s, 2 * RUN_AGREE_MS);
    for (uint32_t i = 0; i < CLEARED; i++)
        story_expect(s, !sim_look(s, 0, absences_name('c', i)).exists, "they do not come back");
    story_end(s);
}

/* What the node knows of the replica that n0 writes, and up to where it has heard that some of it is gone. */
static const struct known *known_of_first(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, 0);
    const struct id128 id = view->replica;
    view_drop(view);
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    return replicas_known(replicas, replicas_find(replicas, &id)); /* of no replica: zeros */
}

static bool has_heard_of_floors(struct sim *s)
{
    const struct node *n = sim_node(s, 3);
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->digest.heard_whole) return true;
    }
    return false;
}

static bool has_old_entries(struct sim *s)
{
    return known_of_first(s, 3)->known > 0;
}

static bool is_past_the_floor(struct sim *s)
{
    return known_of_first(s, 3)->known >= known_of_first(s, 0)->floor;
}

/* SIM-8f: an empty node has got from an old disk what the others let go of, and knows that. The owner comes, and the
 * node is killed as soon as it has all that is newer. */
void story_killed_before_it_looked(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 4, .seed = seed, .commands = true, .tidies = true, .backoff_ms_max = 1000, .snapshot_bytes = 20000
    };
    struct sim *s = story_begin(&options, tally);
    s->options.unchecked = true;
    s->follows = false;
    sim_run_ms(s, 20000);
    for (uint32_t i = 0; i < CLEARED; i++) story_add(s, 0, absences_name('c', i), 3);
    story_settle(s, RUN_AGREE_MS);
    sim_keep_image(s, 2);
    story_expect(s, sim_flush(s, 0, 100) == ERR_OK, "all are deleted");
    story_expect(s, sim_run_until(s, are_cleared_gone, 600000), "nothing is left of them");
    for (uint32_t i = 2; i < 4; i++) sim_kill(s, i);
    sim_restore_image(s, 2);
    sim_lose_disk(s, 3);
    for (uint32_t i = 2; i < 4; i++) sim_cut_both(s, 0, i);
    sim_cut_both(s, 1, 2);
    sim_start(s, 3);
    story_expect(s, sim_run_until(s, has_heard_of_floors, 10000), "it hears that something is gone");
    sim_cut_both(s, 1, 3);
    story_expect(s, !has_old_entries(s), "it has nothing of that yet");
    sim_start(s, 2);
    story_expect(s, sim_run_until(s, has_old_entries, 60000), "it is told what was there");
    sim_cut_both(s, 2, 3);
    sim_mend(s, 0, 3);
    sim_mend(s, 3, 0);
    (void)sim_run_until(s, is_past_the_floor, 20000);
    sim_kill(s, 3);
    sim_start(s, 3);
    sim_mend_all(s);
    story_settle(s, 2 * RUN_AGREE_MS);
    for (uint32_t i = 0; i < 4; i++)
        story_expect(s, !sim_look(s, i, absences_name('c', 0)).exists, "they do not come back");
    story_end(s);
}

/* --- SIM-2e --- */

/* Once everything is answered: what was not is lost by right. */
static void restart(struct sim *s, uint32_t node)
{
    sim_run_ms(s, 1000);
    sim_kill(s, node);
    sim_start(s, node);
}

/* A node that has met nobody lets go of what was deleted, too. Then its disk is copied, at any moment, and both go on
 * alone. When they meet all increments count once, and nothing is taken off what was counted since a deletion. */
void story_lone_disk_is_copied(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 1, .seed = seed, .commands = true, .tidies = true, .snapshot_bytes = 20000
    };
    struct absences a = { .sim = story_begin(&options, tally) };
    struct sim *s = a.sim;
    s->options.unchecked = s->options.catches_up = true;
    random_init(&a.random, seed * 31 + 7);
    absences_run(&a, absences_draw(&a, 60), 200);
    if (absences_draw(&a, 2) == 0) {
        restart(s, 0);
        absences_run(&a, absences_draw(&a, 60), 200);
    }
    const uint32_t copy = sim_add_copy(s, 0);
    sim_cut_both(s, 0, copy);
    sim_start(s, copy);
    for (uint32_t i = 0; i < 3; i++) {
        const uint32_t node = absences_draw(&a, 2);
        absences_run(&a, absences_draw(&a, 60), 200);
        if (absences_draw(&a, 2) == 0) continue;
        restart(s, node);
    }
    absences_settle(&a);
    absences_run(&a, 40, 100);
    absences_settle(&a);
    story_end(s);
}

/* --- names that are used once --- */

/* Of counters that are named d and a number, on the nodes that are up. */
static bool is_nothing_left(struct sim *s, uint32_t first, uint32_t end)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        for (uint32_t c = first; sim_is_up(s, i) && c < end; c++) {
            if (cell_of(node_keyspace(sim_node(s, i)), bytes_of_text(absences_name('d', c))) != 0) return false;
        }
    }
    return true;
}

static void await_nothing_left(struct sim *s, uint32_t first, uint32_t end, const char *what)
{
    for (uint32_t i = 0; i < 200 && !is_nothing_left(s, first, end); i++) sim_run_ms(s, 1000);
    story_expect(s, is_nothing_left(s, first, end), what);
}

/* SIM-17b: as SIM-17, with a new name each hour that is deleted in the next. What must be kept of these while a member
 * is off goes when it is struck off, and does not come back with it. */
void story_absence_under_resets(uint64_t seed, struct tally *tally)
{
    enum { HOURS = 100, STRUCK_OFF_AT = 60 };
    const struct sim_options options = {
        .nodes = 5, .seed = seed, .commands = true, .tidies = true, .snapshot_bytes = 50000, .heartbeat_ms = 10000
    };
    struct sim *s = story_begin(&options, tally);
    story_add(s, 4, "kept", 3);
    story_add(s, 4, absences_name('d', 0), 1);
    story_settle(s, 60000);
    sim_kill(s, 4);
    for (uint32_t hour = 0; hour < HOURS; hour++) {
        if (hour == STRUCK_OFF_AT) sim_forget(s, 0, sim_machine(s, 4)->name);
        story_add(s, hour % 4, absences_name('d', hour), 5);
        story_add(s, hour % 4, "kept", 1);
        sim_run_ms(s, 3600000);
        story_delete(s, (hour + 1) % 4, absences_name('d', hour));
    }
    await_nothing_left(s, 1, HOURS, "nothing is left of what was deleted, but where it had counted itself");
    sim_start(s, 4);
    story_settle(s, RUN_AGREE_MS);
    await_nothing_left(s, 0, HOURS, "nor does it come back, and that goes as well");
    story_expect(s, sim_value(s, 4, "kept") == 3 + HOURS, "what nobody deleted is exact");
    story_end(s);
}

/* SIM-18b: as SIM-18, with counters that go once all have said to know that they are deleted: whoever said so loses its
 * power right after that. */
void story_crash_after_word_on_resets(uint64_t seed, struct tally *tally)
{
    enum { ROUNDS = 40 };
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .tidies = true,
                                         .sync_ms_max = 30,
                                         .snapshot_bytes = 20000,
                                         .retention_ms = 1 };
    struct sim *s = story_begin(&options, tally);
    story_settle(s, 30000);
    for (uint32_t i = 0; i < ROUNDS; i++) {
        const uint32_t other = 1 + i % 2;
        story_add(s, 0, absences_name('d', i), 5);
        story_add(s, other, absences_name('d', i), 2);
        sim_run_ms(s, 200);
        story_delete(s, i % 3 == 0 ? other : 0, absences_name('d', i));
        sim_run_ms(s, 100 + sim_random(s, 3000)); /* once the DEL is durable, anywhere in what comes of it */
        sim_blow(s, other, true, sim_random(s, 4));
        sim_run_ms(s, 100);
        if (sim_is_up(s, other)) sim_power_cut(s, other);
        sim_start(s, other);
        sim_run_ms(s, 300);
    }
    story_settle(s, RUN_AGREE_MS);
    await_nothing_left(s, 0, ROUNDS, "nothing is left of what was deleted");
    story_end(s);
}
