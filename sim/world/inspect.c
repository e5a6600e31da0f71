/* SPDX-License-Identifier: Apache-2.0 */
/* Read-only access to the simulated nodes, for tests. */
#include "cluster/frame.h"
#include "cluster/full_scan.h"
#include "crdt/replicas.h"
#include "keyspace/ops/handover_table.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define LINK_QUEUES_BYTES (96u << 10) /* the node's window and the socket's buffer */
#define FAST_BYTES_PER_MS 800u        /* lower bound: one 32 KiB window per SENT_LATE_MS (network.c) */

struct node *sim_node(struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->node;
}

struct disk *sim_disk(struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->disk;
}

const struct view *sim_view(struct sim *s, uint32_t node)
{
    const struct view *view;
    REQUIRE(node_view(sim_machine(s, node)->node, sim_node_ms(s, node), &view) == ERR_OK);
    return view;
}

const char *sim_peers(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    size_t len = 0;
    const struct view *view = sim_view(s, node);
    uint32_t cap = 0;
    char *text = sim_grow(NULL, &cap, view->members_count * (uint32_t)sizeof m->name + 1, 1);
    for (uint32_t i = 0; i < view->members_count; i++) {
        if (!view->members[i].heard) continue;
        int more = snprintf(text + len, cap - len, "%s%s", len ? " " : "", view->members[i].node);
        REQUIRE(more > 0 && len + (size_t)more < cap);
        len += (size_t)more;
    }
    view_drop(view);
    free(m->peers);
    m->peers = text;
    return text;
}

uint64_t sim_bytes_sent(const struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->bytes_sent;
}

static struct full_scan *scan_everything(struct node *n)
{
    const struct replicas *replicas = node_replicas(n);
    uint32_t count = replicas_count(replicas) - 1, cap = 0;
    struct full_scan_range *ranges = sim_grow(NULL, &cap, count, sizeof *ranges);
    for (uint32_t i = 0; i < count; i++)
        ranges[i] = (struct full_scan_range){ .replica = i + 1, .to = replicas_version(replicas, i + 1)->known };
    struct full_scan *scan;
    REQUIRE(full_scan_new(node_keyspace(n), replicas, ranges, count, &scan) == ERR_OK);
    free(ranges);
    return scan;
}

uint64_t sim_bytes_to_fill(struct sim *s, uint32_t node)
{
    struct full_scan *scan = scan_everything(sim_node(s, node));
    uint64_t bytes = 0;
    bool walked = false, done = false;
    while (!done) {
        while (!full_scan_is_walked(scan)) REQUIRE(full_scan_walk(scan, UINT32_MAX, &walked) == ERR_OK);
        struct buffer body = { 0 };
        REQUIRE(full_scan_write_delta(scan, FRAME_BODY_BYTES_GOAL, &body, &done) == ERR_OK);
        bytes += body.len;
        buffer_release(&body);
    }
    full_scan_free(scan);
    return bytes;
}

uint64_t sim_transfer_ms(struct sim *s)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i) && !sim_machine(s, i)->is_excluded) bytes += LINK_QUEUES_BYTES + sim_bytes_to_fill(s, i);
    }
    return bytes / (s->options.link_bytes_per_ms > 0 ? s->options.link_bytes_per_ms : FAST_BYTES_PER_MS);
}

struct cell_search {
    const char *key; /* NULL: any */
    bool is_found;
};

static void match_cell(void *context, const struct visit *visit)
{
    struct cell_search *search = context;
    if (visit->name.len == 0) return;
    const struct bytes key = name_decode(visit->name).key;
    if (bytes_equal(key, bytes_of_text(HANDOVER_TABLE_KEY))) return; /* it is kept like the replica IDs that it lists */
    search->is_found |= !search->key || bytes_equal(key, bytes_of_text(search->key));
}

bool sim_stores(struct sim *s, uint32_t node, const char *key)
{
    struct cell_search search = { .key = key };
    struct walk walk = { 0 };
    while (!search.is_found && keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 4, match_cell, &search)) continue;
    return search.is_found;
}

bool sim_stores_nothing(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i) || sim_stores(s, i, NULL)) return false;
    }
    return true;
}

uint32_t sim_notices(const struct sim *s, uint32_t node, enum notice_kind kind)
{
    return sim_machine(s, node)->notices[kind];
}

const struct notice *sim_last_notice(const struct sim *s, uint32_t node, enum notice_kind kind)
{
    return &sim_machine(s, node)->notice_last[kind];
}

void sim_listen(struct sim *s, sim_listener *listener, void *context)
{
    s->listener = listener;
    s->listener_context = context;
}
