/* SPDX-License-Identifier: Apache-2.0 */
/* Stories of what comes late: a delta leaves out what was written anew beyond its end, so who knows all up to some seq
 * need not have all that was written there. */
#include "sim/scenarios/stories.h"
#include "sim/world/lives.h"
#include "sim/world/world.h"

/* Links are slow, and who catches up is not held to what it shows meanwhile. */
static struct sim *begin(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .tidies = true,
                                         .backoff_ms_max = 1000,
                                         .unchecked = true,
                                         .catches_up = true,
                                         .link_bytes_per_ms = 100 };
    return story_begin(&options, tally);
}

/* SIM-8g: a node that was struck off comes back while a counter is counted all the time. It has none of it less on the
 * way, and what it deletes then is deleted. */
void story_counted_while_a_node_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    int64_t total = 1000;
    sim_run_ms(s, 10000);
    story_add_many(s, 0, "page-", 6000);
    story_add(s, 0, "hot", total);
    story_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) { /* recent places are forgotten: who comes back is swept */
        sim_kill(s, i);
        sim_start(s, i);
        sim_run_ms(s, 20000);
    }
    sim_cut_both(s, 2, 0);
    sim_cut_both(s, 2, 1);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    story_delete(s, 0, "k");
    story_expect(s, sim_run_until(s, story_is_dropped, 200000), "the others have dropped a counter");
    story_add_many(s, 0, "new-", 20000);
    sim_run_ms(s, 10000);
    sim_mend_all(s);
    for (uint32_t i = 0; i < 20000; i++, total++) {
        story_add(s, 0, "hot", 1);
        sim_run_ms(s, 1);
        story_expect(s, sim_value(s, 2, "hot") >= 1000, "what only grows is not shown smaller on the way");
    }
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 3; i++) story_expect(s, sim_value(s, i, "hot") == total, "all is there");
    story_end(s);
}

/* n0 counts c, and much else; n1 has that. Then it counts c again, and dies for a while when n2 has got a part, in
 * which c is not any more. */
static struct sim *story_parts(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    story_add(s, 1, "k", 5);
    sim_run_ms(s, 20000);
    sim_cut_both(s, 2, 0);
    sim_cut_both(s, 2, 1);
    story_add(s, 0, "c", 1);
    sim_run_ms(s, 100);
    story_add_many(s, 0, "page-", 3000);
    sim_run_ms(s, 10000);
    sim_cut_both(s, 0, 1);
    story_add_many(s, 0, "more-", 20000);
    sim_run_ms(s, 100);
    story_add(s, 0, "c", 1);
    sim_run_ms(s, 100);
    sim_mend(s, 0, 2);
    sim_mend(s, 2, 0);
    for (uint32_t i = 0; i < 20000 && keyspace_count(node_keyspace(sim_node(s, 2))) < 100; i++) sim_run_ms(s, 1);
    sim_kill(s, 0);
    story_expect(s, sim_value(s, 1, "c") == 1 && sim_value(s, 2, "c") == 0, "one has it, and the other does not");
    return s;
}

/* SIM-7b: the owner is back before the others have come to the same, and counts all the time. What is deleted goes
 * nevertheless. */
void story_deleted_under_load(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_parts(seed, tally);
    sim_mend_all(s);
    sim_run_ms(s, 7000);
    sim_start(s, 0);
    for (uint32_t i = 0; i < 1500; i++) {
        story_add(s, 0, "busy", 1);
        if (i == 400) story_delete(s, 1, "k");
        sim_run_ms(s, 100);
    }
    story_expect(s, story_is_dropped(s), "nothing is left of what was deleted two minutes ago");
    story_end(s);
}

/* SIM-7c: the owner is gone for good, and who has more of it leaves. */
void story_leaves_with_more_of_the_dead(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_parts(seed, tally);
    enum order_result result = ORDER_RESULT_UNSAFE;
    sim_lose_disk(s, 0);
    sim_run_ms(s, 6000); /* n1 has noticed */
    sim_mend_all(s);
    story_expect(s, sim_run_until(s, story_all_met, 60000), "the two meet");
    sim_leave(s, 1);
    for (uint32_t i = 0; i < 2000 && !sim_is_ordered(s, 1, &result); i++) sim_run_ms(s, 10);
    story_expect(s, result != ORDER_RESULT_DONE || sim_value(s, 2, "c") == 1, "what only it had is not lost");
    story_end(s);
}

/* SIM-7d: a peer without a disk confirms all that it gets, and has nothing after its next start. */
void story_leaves_beside_a_diskless_one(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 2, .seed = seed }, tally);
    const uint32_t diskless = sim_add_node(s);
    sim_machine(s, diskless)->is_diskless = true;
    sim_start(s, diskless);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    sim_kill(s, 1);
    story_add(s, 0, "k", 100);
    story_settle(s, 10000);
    sim_leave(s, 0);
    sim_run_ms(s, 20000);
    story_expect(s, sim_is_up(s, 0), "it stays while the only other disk is away");
    sim_start(s, 1);
    for (uint32_t ms = 0; ms < 3000; ms++) {
        if (ms == 2000) sim_leave(s, 0);
        story_add(s, diskless, "busy", 1);
        sim_run_ms(s, 1);
    }
    story_expect(s, !sim_is_up(s, 0), "it leaves once that is back, however busy the third is");
    sim_kill(s, diskless);
    sim_lose_disk(s, diskless);
    sim_power_cut(s, 1);
    sim_start(s, 1);
    story_expect(s, sim_value(s, 1, "k") == 100, "what was on a disk still is");
    story_end(s);
}

/* Until n1 has got some thousand counters. */
static void fill_a_part(struct sim *s)
{
    for (uint32_t i = 0; i < 60000 && keyspace_count(node_keyspace(sim_node(s, 1))) < 5000; i++) {
        story_add(s, 0, "c", 1);
        sim_run_ms(s, 1);
    }
}

/* SIM-8h: two were struck off. The first is back, and still being told, when the owner is gone for good. */
void story_two_return(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    story_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    sim_isolate(s, 1);
    story_add(s, 0, "c", 1000);
    sim_run_ms(s, 5000);
    sim_isolate(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n1:1");
    sim_forget(s, 0, "n2:1");
    sim_run_ms(s, 1000);
    story_delete(s, 0, "k");
    sim_run_ms(s, 60000); /* it lets go of that */
    story_add_many(s, 0, "new-", 30000);
    sim_run_ms(s, 10000);
    sim_mend(s, 0, 1);
    sim_mend(s, 1, 0);
    fill_a_part(s);
    sim_kill(s, 0);
    sim_lose_disk(s, 0);
    sim_mend_all(s);
    sim_run_ms(s, 200000);
    story_expect(s, sim_value(s, 2, "c") >= 1000, "what only it had is not lost");
    sim_forget(s, 1, "n0:1");
    sim_run_ms(s, 100000);
    for (uint32_t i = 1; i < 3; i++) story_expect(s, sim_value(s, i, "c") >= 1000, "all have it");
    story_end(s);
}

/* SIM-8i: the owner is away for two minutes while a new node has a part of what it wrote, and one that was struck off
 * returns. */
void story_owner_away(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    story_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    sim_isolate(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    story_delete(s, 0, "k");
    story_expect(s, sim_run_until(s, story_is_dropped, 200000), "the others have dropped a counter");
    story_add_many(s, 0, "new-", 30000);
    sim_run_ms(s, 10000);
    sim_kill(s, 1);
    sim_lose_disk(s, 1);
    sim_start(s, 1);
    fill_a_part(s);
    sim_cut_both(s, 0, 1);
    sim_mend(s, 1, 2);
    sim_mend(s, 2, 1);
    sim_run_ms(s, 120000);
    sim_mend_all(s);
    sim_run_ms(s, 300000);
    const uint64_t before = sim_bytes_sent(s, 0);
    sim_run_ms(s, 60000);
    story_expect(s, sim_bytes_sent(s, 0) - before < 100000, "there is nothing left to say");
    for (uint32_t i = 0; i < 3; i++) story_expect(s, sim_value(s, i, "k") == 0, "what was deleted is gone");
    story_end(s);
}
