/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scale/probe.h"

#include "sim/scale/stub.h"

#include <stdio.h>

#define EVERY_MS 20u
#define READERS 8u

void probes_init(struct probes *p, struct mesh *m, uint32_t real)
{
    memset(p, 0, sizeof *p);
    p->m = m;
    p->real = real;
    p->next_ms = m->now_ms;
}

static void probe_name(uint32_t node, char ret_name[16])
{
    snprintf(ret_name, 16, "probe-%u", node);
}

static void begin(struct probes *p)
{
    char name[16];
    uint32_t from = (uint32_t)random_below(&p->m->random, p->real);
    probe_name(from, name);
    mesh_add_name(p->m, from, name);
    struct probe probe = { .from = from, .value = mesh_value(p->m, from, name), .began_ms = p->m->now_ms };
    uint32_t readers = p->real - 1 < READERS ? p->real - 1 : READERS;
    uint32_t first = (uint32_t)random_below(&p->m->random, p->real - 1);
    for (uint32_t i = 0; i < readers && p->open_count < PROBES_MAX; i++) {
        probe.at = (from + 1 + (first + i) % (p->real - 1)) % p->real;
        p->open[p->open_count++] = probe;
    }
}

static void begin_on_stub(struct probes *p)
{
    const uint32_t from = 1 + (uint32_t)random_below(&p->m->random, p->m->nodes - 1);
    if (p->open_count < PROBES_MAX)
        p->open[p->open_count++] =
            (struct probe){ .from = from, .seq = stub_peer_seq(p->m->members[from].stub_peer) + 1 };
}

static bool has_arrived(const struct probes *p, struct probe *probe)
{
    char name[16];
    const struct stub_peer *stub = p->m->members[probe->from].stub_peer;
    if (stub && probe->began_ms == 0 && stub_peer_seq(stub) >= probe->seq) probe->began_ms = p->m->now_ms;
    if (stub) return mesh_known(p->m, probe->at, probe->from) >= probe->seq;
    probe_name(probe->from, name);
    return mesh_value(p->m, probe->at, name) >= probe->value;
}

void probes_tick(struct probes *p)
{
    for (uint32_t i = p->open_count; i-- > 0;) {
        struct probe *probe = &p->open[i];
        if (!has_arrived(p, probe)) continue;
        uint64_t took_ms = p->m->now_ms - probe->began_ms;
        p->latencies[took_ms < PROBE_MS_MAX ? took_ms : PROBE_MS_MAX - 1]++;
        p->latencies_count++;
        p->open[i] = p->open[--p->open_count];
    }
    if (p->m->now_ms < p->next_ms) return;
    p->next_ms = p->m->now_ms + EVERY_MS;
    if (p->real < p->m->nodes)
        begin_on_stub(p);
    else
        begin(p);
}

uint64_t probes_percentile(const struct probes *p, uint32_t percent)
{
    uint64_t below = 0;
    for (uint32_t i = 0; i < PROBE_MS_MAX; i++) {
        below += p->latencies[i];
        if (below > 0 && below * 100 >= p->latencies_count * percent) return i;
    }
    return 0;
}
