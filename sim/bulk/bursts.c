/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/bulk/bursts.h"

#include "node/context.h"
#include "sim/world/world.h"

#include <stdio.h>

#define SLICES_PER_MS 3u
#define RANDOM_KEYS_MAX 12000u

void bursts_import(struct bursts *b, uint32_t node, uint32_t first, uint32_t count, uint64_t expires_at_ms)
{
    struct burst *x = &b->of[node];
    REQUIRE(node < BURST_NODES_MAX && x->kind == BURST_NONE);
    sim_trace(b->sim, node, "import: first, count", first, count);
    sim_session_open(&x->session, b->sim, node);
    x->kind = BURST_IMPORT;
    x->next = first;
    x->end = first + count;
    x->expires_at_ms = expires_at_ms;
}

void bursts_flush(struct bursts *b, uint32_t node)
{
    struct burst *x = &b->of[node];
    REQUIRE(node < BURST_NODES_MAX && x->kind == BURST_NONE);
    sim_trace(b->sim, node, "flush", 0, 0);
    sim_session_open(&x->session, b->sim, node);
    x->kind = BURST_FLUSH;
    x->flush = (struct flush){ .spared_dbs = ~(1u << BURST_DB) };
}

bool bursts_are_running(const struct bursts *b)
{
    bool is_running = false;
    for (uint32_t node = 0; node < BURST_NODES_MAX; node++) is_running |= b->of[node].kind != BURST_NONE;
    return is_running;
}

/* Like the next function, it returns whether the burst has ended. */
static bool import_some(struct burst *x, struct keyspace *k)
{
    const struct change change = { .kind = CHANGE_ADD,
                                   .amount = 1,
                                   .lower = INT64_MIN,
                                   .upper = INT64_MAX,
                                   .ttl = x->expires_at_ms > 0 ? TTL_CHANGE_AT : TTL_CHANGE_KEEP,
                                   .at_ms = x->expires_at_ms };
    for (uint32_t i = 0; i < SIM_SLICE_CELLS && x->next < x->end; i++, x->next++) {
        char key[24];
        struct name_buffer room;
        struct changed changed;
        snprintf(key, sizeof key, "bulk:%u", x->next);
        const struct bytes name =
            name_encode(&(struct name_parts){ .db = BURST_DB, .key = bytes_of_text(key) }, room.bytes);
        const enum err err = keyspace_change(k, keyspace_hash(k, name), name, &change, &changed);
        if (err != ERR_OK && err != ERR_SKEWED && err != keyspace_writes_refused(k))
            oracle_fail(x->session.sim, x->session.node, "SCENARIO", "an import fails: %s", err_text(err));
        if (err != ERR_OK) return true;
    }
    return x->next == x->end;
}

static bool flush_some(struct burst *x, struct keyspace *k)
{
    const enum err err = keyspace_flush(k, &x->flush, SIM_SLICE_CELLS);
    REQUIRE(err == ERR_OK || err == keyspace_writes_refused(k));
    return err != ERR_OK || x->flush.has_ended;
}

static void step_burst(struct sim *s, uint32_t node, struct burst *x)
{
    struct sim_session *session = &x->session;
    if (!sim_session_is_open(session)) x->kind = BURST_NONE;
    if (x->kind == BURST_NONE || sim_machine(s, node)->paused) return;
    struct keyspace *k = node_keyspace(sim_node(s, node));
    bool has_ended = sim_node(s, node)->stopping; /* the server closes its connections before it stops the node */
    if (!has_ended) {
        if (session->verdict != ADMIT_WAIT) sim_session_send_bulk(session, x->kind == BURST_FLUSH);
        if (sim_session_poll(session) == ADMIT_WAIT) return;
        REQUIRE(session->verdict == ADMIT_RUN);
        has_ended = x->kind == BURST_IMPORT ? import_some(x, k) : flush_some(x, k);
        sim_session_end_feed(session);
    }
    if (!has_ended || !sim_session_is_open(session)) return;
    if (x->kind == BURST_FLUSH) keyspace_flush_end(k, &x->flush);
    x->kind = BURST_NONE;
    sim_session_close(session);
}

static void begin_at_random(struct bursts *b)
{
    struct sim *s = b->sim;
    const uint32_t node = sim_random(s, s->options.nodes - 1), kind = sim_random(s, 2);
    if (!sim_is_up(s, node) || bursts_are_running(b)) return;
    const uint64_t expires_at_ms = kind == 1 ? sim_wall_ms(s, node) + 1000 + sim_random(s, 1000) : 0;
    if (kind == 0)
        bursts_flush(b, node);
    else
        bursts_import(b, node, sim_random(s, RANDOM_KEYS_MAX), 1 + sim_random(s, RANDOM_KEYS_MAX), expires_at_ms);
}

void bursts_step(struct bursts *b)
{
    if (b->mean_ms > 0 && sim_random(b->sim, b->mean_ms) == 0) begin_at_random(b);
    for (uint32_t node = 0; node < b->sim->options.nodes; node++) {
        for (uint32_t i = 0; i < SLICES_PER_MS; i++) step_burst(b->sim, node, &b->of[node]);
    }
}
