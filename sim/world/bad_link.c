/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/bad_link.h"

#include "sim/world/world.h"

struct bad_link bad_link_draw(struct sim *s)
{
    const uint32_t nodes = s->options.nodes;
    struct bad_link link = { .a = sim_random(s, nodes - 1) };
    link.b = (link.a + 1 + sim_random(s, nodes - 2)) % nodes;
    link.kind = (enum bad_link_kind)sim_random(s, BAD_LINK_KINDS - 1);
    link.ms = (link.kind == BAD_LINK_SLOW ? 25u : 100u) << sim_random(s, 6);
    return link;
}

static void set_direction(struct sim *s, const struct bad_link *link, uint32_t from, uint32_t to)
{
    struct path *path = network_path(s, from, to);
    if (link->kind == BAD_LINK_SLOW) {
        path->slow_ms = link->ms;
        path->slow_until_ms = link->is_failing ? UINT64_MAX : 0;
    } else if (link->kind == BAD_LINK_REJECTING) {
        path->rejects = link->is_failing;
    } else {
        (link->is_failing ? sim_partition_one_way : sim_heal)(s, from, to);
    }
}

static void set_failing(struct sim *s, struct bad_link *link, bool is_failing)
{
    link->is_failing = is_failing;
    sim_trace(s, link->a, is_failing ? "link fails: peer, kind" : "link recovers: peer, kind", link->b, link->kind);
    set_direction(s, link, link->a, link->b);
    if (link->kind != BAD_LINK_ONE_WAY) set_direction(s, link, link->b, link->a);
    if (link->kind == BAD_LINK_REJECTING && is_failing) sim_break_links(s, link->a, link->b);
    if (link->kind == BAD_LINK_FLAPPING) link->flips_ms = s->now_ms + 1 + sim_random(s, link->ms);
}

void bad_link_begin(struct sim *s, struct bad_link *link)
{
    set_failing(s, link, true);
}

void bad_link_step(struct sim *s, struct bad_link *link)
{
    if (link->flips_ms > 0 && s->now_ms >= link->flips_ms) set_failing(s, link, !link->is_failing);
}

void bad_link_end(struct sim *s, struct bad_link *link)
{
    if (link->is_failing) set_failing(s, link, false);
    link->flips_ms = 0;
}
