/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scenarios/scenario_relay.h"

#include "node/context.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/bad_link.h"
#include "sim/world/world.h"

#define FOUNDED_MS 5000u
#define DETECTED_MS 2500u /* by heartbeats alone */
#define RETURNED_MS 45000u
#define BACKLOG_KEYS 1500u

static struct sim *begin(struct sim_options options, struct tally *tally)
{
    options.relays = true;
    options.backoff_ms_max = 1000;
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, FOUNDED_MS);
    return s;
}

/* MEMBER_NONE if the link is direct or missing. */
static uint32_t relay_of(struct sim *s, uint32_t node, uint32_t peer)
{
    const struct view *view = sim_view(s, node);
    uint32_t relay = MEMBER_NONE;
    for (uint32_t i = 0; i < s->options.nodes; i++) { /* the view is sorted by name, and so by number */
        if (strcmp(view->members[peer].relay, sim_machine(s, i)->name) == 0) relay = i;
    }
    view_drop(view);
    return relay;
}

static bool is_relayed(struct sim *s, uint32_t a, uint32_t b)
{
    return relay_of(s, a, b) != MEMBER_NONE && relay_of(s, a, b) == relay_of(s, b, a);
}

static uint32_t notices(const struct sim *s, enum notice_kind kind)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) count += sim_notices(s, i, kind);
    return count;
}

/* Every millisecond, each node has to route clients to all members. */
static void run_with_stable_routing(struct sim *s, struct bad_link *link, uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i++) {
        bad_link_step(s, link);
        sim_run_ms(s, 1);
        for (uint32_t end = 0; end < 2; end++) {
            const struct view *view = sim_view(s, end ? link->a : link->b);
            for (uint32_t k = 0; k < view->members_count; k++)
                scenario_expect(s, view->members[k].is_candidate, "routing does not notice the link");
            view_drop(view);
        }
    }
}

/* SIM-42 */
void scenario_bad_link_is_masked(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin((struct sim_options){ .seed = seed, .nodes = 3 + (uint32_t)(seed % 3) }, tally);
    struct bad_link link = bad_link_draw(s);
    if (link.kind == BAD_LINK_SLOW && link.ms > 400) link.ms = 50;
    sim_break_links(s, link.a, link.b);
    run_with_stable_routing(s, &link, 100 + sim_random(s, 1000));
    bad_link_begin(s, &link);
    run_with_stable_routing(s, &link, DETECTED_MS + sim_random(s, 5000));
    scenario_expect(s, is_relayed(s, link.a, link.b) || link.kind == BAD_LINK_FLAPPING, "both ends name the relay");
    bad_link_end(s, &link);
    run_with_stable_routing(s, &link, 5000);
    sim_run_ms(s, RETURNED_MS);
    scenario_expect(s, relay_of(s, link.a, link.b) == MEMBER_NONE, "the healthy link is used again");
    scenario_expect(s, notices(s, NOTICE_PEER_DOWN) + notices(s, NOTICE_PEER_INDIRECT) == 0, "no peer was ever lost");
    scenario_end(s);
}

/* SIM-42b: each route change delays clients, so a link that keeps failing must stay healthy for longer before it is
 * used. */
void scenario_flapping_link_stays_relayed(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin((struct sim_options){ .seed = seed, .nodes = 3 }, tally);
    for (uint32_t flap = 0; flap < 15; flap++) {
        sim_partition(s, 0, 2);
        sim_run_ms(s, DETECTED_MS);
        scenario_expect(s, is_relayed(s, 0, 2), "the partitioned link is relayed");
        sim_heal_all(s);
        sim_run_ms(s, 7000);
    }
    scenario_expect(s, sim_notices(s, 0, NOTICE_LINK_DIRECT) <= 3, "they stop returning to it");
    scenario_end(s);
}

/* SIM-42c: the relay receives a backlog much faster than it can pass it on. */
void scenario_relay_memory_is_bounded(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin((struct sim_options){ .seed = seed, .nodes = 3, .unchecked = true }, tally);
    sim_partition(s, 0, 2);
    sim_run_ms(s, DETECTED_MS);
    const struct stats *relay = &sim_machine(s, 1)->stats;
    const uint64_t before = stats_get(relay, STAT_relayed_bytes);
    const uint32_t tunnels = sim_notices(s, 0, NOTICE_LINK_RELAYED); /* two if both ends opened one at once */
    network_path(s, 1, 2)->clogged_until_ms = s->now_ms + 2000;
    scenario_add_long_names(s, 0, BACKLOG_KEYS, 500);
    sim_run_ms(s, 1900);
    const uint64_t held = stats_get(relay, STAT_relayed_bytes) - before;
    scenario_expect(s, held <= TUNNEL_WINDOW_BYTES + 4096,
                    "the relay takes no more than a window, and some heartbeats");
    sim_run_ms(s, 2000);
    scenario_expect(s, stats_get(relay, STAT_relayed_bytes) - before > 2 * held, "the backlog exceeds the window");
    scenario_expect(s, keyspace_count(node_keyspace(sim_node(s, 2))) == BACKLOG_KEYS, "it arrives");
    scenario_expect(s, sim_notices(s, 0, NOTICE_LINK_RELAYED) == tunnels, "... through the same tunnel");
    sim_heal_all(s);
    scenario_end(s);
}

/* SIM-42d */
void scenario_relay_fails(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin((struct sim_options){ .seed = seed, .nodes = 4 }, tally);
    sim_partition(s, 0, 3);
    sim_run_ms(s, DETECTED_MS);
    scenario_expect(s, is_relayed(s, 0, 3), "the partitioned link is relayed");
    const uint32_t first = relay_of(s, 0, 3);
    (seed % 2 ? sim_kill : sim_pause)(s, first);
    scenario_add(s, 0, "k", 1);
    sim_run_ms(s, DETECTED_MS);
    scenario_expect(s, is_relayed(s, 0, 3) && relay_of(s, 0, 3) == 3 - first, "the other member takes over");
    scenario_expect(s, sim_value(s, 3, "k") == 1, "... and the write arrives");
    sim_stop(s, 3);
    sim_run_ms(s, 200);
    scenario_expect(s, strcmp(sim_last_notice(s, 0, NOTICE_PEER_DOWN)->detail, "it shut down") == 0,
                    "so does a goodbye");
    sim_start(s, 3);
    (seed % 2 ? sim_start : sim_resume)(s, first);
    sim_heal_all(s);
    scenario_end(s);
}

/* SIM-42e: neither distance, a stalled peer nor a long transfer is a fault of the link. */
void scenario_good_link_is_kept(uint64_t seed, struct tally *tally)
{
    const uint32_t latency_ms = seed % 2 ? 1 : 40;
    struct sim *s = begin((struct sim_options){ .seed = seed,
                                                .nodes = 3,
                                                .unchecked = true,
                                                .latency_ms_min = latency_ms,
                                                .latency_ms_max = latency_ms,
                                                .link_bytes_per_ms = 50u << seed / 2 % 6 },
                          tally);
    const uint32_t at_start = notices(s, NOTICE_LINK_RELAYED);
    sim_pause(s, 2);
    sim_run_ms(s, 500 + sim_random(s, 2000));
    sim_resume(s, 2);
    sim_run_ms(s, FOUNDED_MS);
    scenario_expect(s, notices(s, NOTICE_LINK_RELAYED) == at_start, "a stall starts no relay");
    sim_kill(s, 2);
    scenario_add_long_names(s, 0, BACKLOG_KEYS, 500);
    sim_run_ms(s, 20000);
    sim_start(s, 2);
    sim_run_ms(s, 25000);
    scenario_expect(s, notices(s, NOTICE_LINK_RELAYED) <= at_start, "a transfer starts no relay");
    scenario_end(s);
}

static void transfer_through_tunnel(uint64_t seed, uint32_t bytes_per_ms, struct tally *tally)
{
    const uint32_t name_bytes = 500, direct_ms = 1500, keys = direct_ms * bytes_per_ms / name_bytes;
    struct sim *s = begin(
        (struct sim_options){ .seed = seed, .nodes = 5, .unchecked = true, .link_bytes_per_ms = bytes_per_ms }, tally);
    sim_partition(s, 0, 4);
    sim_run_ms(s, FOUNDED_MS);
    scenario_expect(s, is_relayed(s, 0, 4), "the partitioned link is relayed");
    scenario_add_long_names(s, 0, keys, name_bytes);
    sim_run_ms(s, 6 * direct_ms);
    scenario_expect(s, keyspace_count(node_keyspace(sim_node(s, 4))) == keys, "the writes arrive through a tunnel");
    scenario_end(s);
}

/* SIM-42h: on a slow network, a tunnel's heartbeats wait behind its transfer, while the other relays answer at once. */
void scenario_busy_tunnel_is_kept(uint64_t seed, struct tally *tally)
{
    for (uint32_t bytes_per_ms = 6; bytes_per_ms <= 18; bytes_per_ms += 4)
        transfer_through_tunnel(seed, bytes_per_ms, tally);
}

static uint64_t total_bytes_sent(struct sim *s)
{
    uint64_t total = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) total += sim_bytes_sent(s, i);
    return total;
}

/* SIM-42i: every check times out while round trips are this long. If queues are the cause, probes keep them full. */
void scenario_congested_links_carry_no_probes(uint64_t seed, struct tally *tally)
{
    const uint32_t nodes = 5, seconds = 20, bytes_per_second_max = 400; /* per link and direction */
    struct sim *s = begin((struct sim_options){ .seed = seed, .nodes = nodes, .unchecked = true }, tally);
    s->options.latency_ms_min = s->options.latency_ms_max = 700;
    sim_run_ms(s, seconds * 1000);
    const uint64_t before = total_bytes_sent(s);
    sim_run_ms(s, seconds * 1000);
    const uint64_t bytes_per_second = (total_bytes_sent(s) - before) / seconds / nodes / (nodes - 1);
    scenario_expect(s, bytes_per_second <= bytes_per_second_max, "the links carry little more than heartbeats");
    scenario_end(s);
}
