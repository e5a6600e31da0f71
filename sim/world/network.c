/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/world.h"

#include "cluster/frame.h"

#include <stdio.h>
#include <stdlib.h>

#define POLL_MS 20u /* retry interval for an unanswered dial or an unread piece */
#define RESEND_MS 200u
#define RESENDS_MAX 8u
#define SENT_SOON_BYTES (16u << 10) /* larger sends are reported at once, smaller ones later */
#define SENT_LATE_MS 40u
#define SEGMENT_BYTES 1400u /* maximum piece size on a slow link */
#define READ_BYTES (64u << 10)
#define SOCKET_BYTES (64u << 10)
#define LINK_WIRE_BITS 24u

static bool occurs(struct sim *s, uint32_t per_10000)
{
    return per_10000 > 0 && random_below(&s->random, 10000) < per_10000;
}

static void count_fault(struct sim *s, enum fault fault)
{
    s->tally->faults[fault]++;
}

/* A lost packet arrives after one or more retransmissions. */
static uint64_t latency(struct sim *s, uint32_t from, uint32_t to)
{
    const struct fault_rates *w = &s->network.fault_rates;
    const struct path *path = network_path(s, from, to);
    uint32_t min = s->options.latency_ms_min, max = s->options.latency_ms_max;
    uint64_t ms = min + random_below(&s->random, (uint64_t)max - min + 1);
    if (s->now_ms < path->slow_until_ms) ms += path->slow_ms;
    uint64_t resend = RESEND_MS;
    for (uint32_t i = 0; i < RESENDS_MAX && occurs(s, w->loss); i++) {
        ms += resend;
        resend *= 2;
        count_fault(s, FAULT_LOSS);
    }
    if (occurs(s, w->tail)) {
        ms += random_below(&s->random, w->tail_ms + 1);
        count_fault(s, FAULT_TAIL);
    }
    return ms;
}

struct path *network_path(struct sim *s, uint32_t from, uint32_t to)
{
    REQUIRE(from < s->network.nodes_cap && to < s->network.nodes_cap);
    return &s->network.paths[(size_t)from * s->network.nodes_cap + to];
}

void network_fit(struct sim *s, uint32_t nodes)
{
    struct network *n = &s->network;
    if (nodes <= n->nodes_cap) return;
    uint32_t cap = n->nodes_cap ? n->nodes_cap : 8;
    while (cap < nodes) cap *= 2;
    struct path *paths = calloc((size_t)cap * cap, sizeof *paths);
    REQUIRE(paths);
    for (uint32_t from = 0; from < n->nodes_cap; from++)
        memcpy(&paths[(size_t)from * cap], &n->paths[(size_t)from * n->nodes_cap], n->nodes_cap * sizeof *paths);
    free(n->paths);
    n->paths = paths;
    n->nodes_cap = cap;
}

/* Wire slots */

static uint32_t wire_new(struct sim *s)
{
    struct network *n = &s->network;
    uint32_t at = n->wires_count;
    if (n->wires_free > 0) {
        at = n->wires_free - 1;
        n->wires_free = n->wires[at].free_next;
    } else {
        n->wires = sim_grow(n->wires, &n->wires_cap, n->wires_count++, sizeof *n->wires);
        REQUIRE(n->wires_count < 1u << LINK_WIRE_BITS);
    }
    n->wires[at] = (struct wire){ .used = true, .use = n->wires[at].use + 1 };
    return at;
}

static void drop_pieces(struct wire_end *e)
{
    e->queued = 0;
    while (e->first) {
        struct piece *next = e->first->next;
        free(e->first);
        e->first = next;
    }
    e->last = NULL;
}

static void wire_release(struct sim *s, uint32_t wire)
{
    struct wire *w = &s->network.wires[wire];
    drop_pieces(&w->ends[0]);
    drop_pieces(&w->ends[1]);
    w->used = false;
    w->free_next = s->network.wires_free;
    s->network.wires_free = wire + 1;
}

static void wire_release_if_unused(struct sim *s, uint32_t wire)
{
    struct wire *w = &s->network.wires[wire];
    for (uint32_t end = 0; end < 2; end++) {
        const struct wire_end *e = &w->ends[end];
        if (e->link != 0 && e->incarnation == sim_machine(s, e->node)->incarnation) return;
    }
    wire_release(s, wire);
}

/* An accepted link has an even id that encodes its wire. The node itself numbers the links that it dials. */
static bool find_end(struct sim *s, uint32_t node, link_id link, uint32_t *ret_wire, uint32_t *ret_end)
{
    const struct machine *m = sim_machine(s, node);
    uint32_t slot = 0;
    if (link % 2 == 0)
        slot = (uint32_t)(link >> 1) & ((1u << LINK_WIRE_BITS) - 1);
    else if (link / 2 < m->dialled_cap)
        slot = m->dialled[link / 2];
    if (slot == 0 || slot > s->network.wires_count) return false;
    const struct wire *w = &s->network.wires[slot - 1];
    uint32_t end = link % 2 == 0;
    const struct wire_end *e = &w->ends[end];
    if (!w->used || e->node != node || e->link != link || e->incarnation != m->incarnation) return false;
    *ret_wire = slot - 1;
    *ret_end = end;
    return true;
}

static void end_schedule(struct sim *s, enum sim_task_kind kind, uint32_t wire, uint32_t end, uint64_t at_ms)
{
    const struct wire *w = &s->network.wires[wire];
    const struct wire_end *e = &w->ends[end];
    *sim_schedule(s, at_ms) = (struct sim_task){
        .kind = kind, .node = e->node, .incarnation = e->incarnation, .wire = wire, .use = w->use, .end = end
    };
}

/* It may be the node that dials. */
static uint32_t node_behind_balancer(struct sim *s, uint32_t from)
{
    if (s->now_ms < s->balancer_pairs_until_ms && (from ^ 1) < s->options.nodes) return from ^ 1;
    uint32_t chosen = UINT32_MAX;
    for (uint32_t node = 0, running = 0; node < s->options.nodes; node++) {
        if (sim_is_up(s, node) && sim_random(s, running++) == 0) chosen = node;
    }
    return chosen;
}

static uint32_t node_by_address(struct sim *s, uint32_t from, const char *address)
{
    if (strcmp(address, SIM_BALANCER) == 0) return node_behind_balancer(s, from);
    unsigned node = 0;
    if (sscanf(address, "n%u:", &node) != 1 || node >= s->options.nodes) return UINT32_MAX;
    return strcmp(address, sim_machine(s, node)->name) == 0 ? node : UINT32_MAX;
}

void network_connect(struct sim *s, uint32_t node, link_id link, const char *address)
{
    struct machine *m = sim_machine(s, node);
    uint32_t wire = wire_new(s), to = node_by_address(s, node, address);
    struct wire *w = &s->network.wires[wire];
    w->ends[0] = (struct wire_end){ .node = node, .incarnation = m->incarnation, .link = link };
    w->ends[1] = (struct wire_end){ .node = to == UINT32_MAX ? node : to };
    m->dialled = sim_grow(m->dialled, &m->dialled_cap, (uint32_t)(link / 2), sizeof *m->dialled);
    m->dialled[link / 2] = wire + 1;
    bool refused = to == UINT32_MAX;
    uint64_t at_ms = s->now_ms + 1;
    if (!refused) {
        at_ms += latency(s, node, to) + latency(s, to, node);
        refused = !sim_machine(s, to)->up && !network_path(s, node, to)->is_partitioned &&
                  !network_path(s, to, node)->is_partitioned;
    }
    end_schedule(s, refused ? SIM_TASK_REFUSE : SIM_TASK_CONNECT, wire, 0, at_ms);
}

/* Bytes in transit */

/* Schedules delivery of the first piece. On a partitioned path, network_healed does so later. */
static void deliver_schedule(struct sim *s, uint32_t wire, uint32_t end)
{
    struct wire *w = &s->network.wires[wire];
    struct wire_end *e = &w->ends[end];
    if (e->scheduled || e->closed || !e->first) return;
    const struct path *path = network_path(s, w->ends[!end].node, e->node);
    if (path->is_partitioned) return;
    uint64_t at_ms = e->first->at_ms;
    if (at_ms < path->clogged_until_ms) at_ms = path->clogged_until_ms;
    if (at_ms < s->now_ms) at_ms = s->now_ms;
    e->scheduled = true;
    end_schedule(s, SIM_TASK_DELIVER, wire, end, at_ms);
}

static void piece_add(struct sim *s, uint32_t wire, uint32_t end, const uint8_t *bytes, size_t len)
{
    struct wire *w = &s->network.wires[wire];
    struct wire_end *e = &w->ends[end];
    struct piece *p = malloc(sizeof *p + len);
    REQUIRE(p);
    p->at_ms = s->now_ms + latency(s, w->ends[!end].node, e->node);
    if (p->at_ms < e->last_ms) p->at_ms = e->last_ms;
    if (s->options.link_bytes_per_ms > 0) p->at_ms += len / s->options.link_bytes_per_ms;
    e->last_ms = p->at_ms;
    e->queued += len;
    p->len = len;
    p->next = NULL;
    if (len > 0) memcpy(p->bytes, bytes, len);
    if (e->last)
        e->last->next = p;
    else
        e->first = p;
    e->last = p;
    deliver_schedule(s, wire, end);
}

void network_put(struct sim *s, uint32_t wire, uint32_t end, struct bytes bytes)
{
    size_t at = 0, max = s->options.piece_bytes_max;
    if (s->options.link_bytes_per_ms > 0 && max > SEGMENT_BYTES) max = SEGMENT_BYTES;
    while (at < bytes.len) {
        size_t len = max >= bytes.len ? bytes.len : 1 + random_below(&s->random, max);
        if (len > bytes.len - at) len = bytes.len - at;
        piece_add(s, wire, !end, bytes.ptr + at, len);
        at += len;
    }
}

static void sent_schedule(struct sim *s, uint32_t wire, uint32_t end, uint64_t at_ms)
{
    struct wire_end *e = &s->network.wires[wire].ends[end];
    if (e->sent_scheduled || e->unreported == 0) return;
    e->sent_scheduled = true;
    end_schedule(s, SIM_TASK_SENT, wire, end, at_ms);
}

void network_send(struct sim *s, uint32_t node, link_id link, struct shared *bytes)
{
    uint32_t wire, end;
    sim_machine(s, node)->bytes_sent += bytes->len;
    if (bytes != s->frame_checked) oracle_frame(s, node, bytes_of(bytes->ptr, bytes->len));
    s->frame_checked = bytes;
    tunnels_inspect(s, node, bytes_of(bytes->ptr, bytes->len));
    if (!find_end(s, node, link, &wire, &end) || s->network.wires[wire].ends[end].closed) return;
    oracle_sends(s, node, s->network.wires[wire].ends[!end].node, bytes_of(bytes->ptr, bytes->len));
    frames_pass(s, wire, end, bytes);
    struct wire_end *e = &s->network.wires[wire].ends[end];
    if (e->established_ms == 0 && bytes->ptr[4] == FRAME_PING) e->established_ms = s->now_ms;
    e->unreported += bytes->len;
    sent_schedule(s, wire, end,
                  s->now_ms + (s->options.sends_soon || e->unreported > SENT_SOON_BYTES ? 1 : SENT_LATE_MS));
}

static void down_soon(struct sim *s, uint32_t wire, uint32_t end)
{
    struct wire_end *e = &s->network.wires[wire].ends[end];
    if (e->closed || e->link == 0) return;
    e->closed = true;
    drop_pieces(e);
    end_schedule(s, SIM_TASK_DOWN, wire, end, s->now_ms);
}

void network_close(struct sim *s, uint32_t node, link_id link)
{
    uint32_t wire, end;
    if (!find_end(s, node, link, &wire, &end)) return;
    struct wire_end *other = &s->network.wires[wire].ends[!end];
    if (other->up && !other->closed) piece_add(s, wire, !end, NULL, 0);
    down_soon(s, wire, end);
}

void network_set_paused(struct sim *s, uint32_t node, link_id link, bool is_paused)
{
    uint32_t wire, end;
    if (find_end(s, node, link, &wire, &end)) s->network.wires[wire].ends[end].is_paused = is_paused;
}

static void node_event(struct sim *s, uint32_t node, enum event_kind kind, link_id link, struct bytes bytes,
                       const char *reason)
{
    struct event event = { .kind = kind };
    event.as.link.link = link;
    event.as.link.bytes = bytes;
    event.as.link.reason = reason;
    event.as.link.address = "somewhere";
    sim_event(s, node, &event);
}

static void run_connect(struct sim *s, const struct sim_task *task)
{
    struct wire *w = &s->network.wires[task->wire];
    uint32_t from = w->ends[0].node, to = w->ends[1].node;
    if (w->ends[0].closed) return;
    /* no reply, until the node times out */
    if (network_path(s, from, to)->is_partitioned || network_path(s, to, from)->is_partitioned) {
        end_schedule(s, SIM_TASK_CONNECT, task->wire, 0, s->now_ms + POLL_MS);
        return;
    }
    const struct machine *m = sim_machine(s, to);
    if (!m->up || network_path(s, from, to)->rejects) {
        end_schedule(s, SIM_TASK_REFUSE, task->wire, 0, s->now_ms);
        return;
    }
    link_id link = ((uint64_t)w->use << LINK_WIRE_BITS | (task->wire + 1)) << 1;
    w->ends[1] = (struct wire_end){ .node = to, .incarnation = m->incarnation, .link = link, .up = true };
    w->ends[0].up = true;
    end_schedule(s, SIM_TASK_UP, task->wire, 1, s->now_ms);
    end_schedule(s, SIM_TASK_UP, task->wire, 0, s->now_ms);
}

/* A real read takes all the small frames that have arrived. Only bulk data is scaled down in a run with costs. */
static struct piece *join_small_pieces(struct sim *s, struct wire_end *e)
{
    struct piece *p = e->first;
    while (p->len > 0 && p->len < READ_BYTES && p->next && p->next->at_ms <= s->now_ms) {
        struct piece *next = p->next;
        if (next->len == 0 || next->len > s->options.piece_bytes_max / 4) break;
        p = realloc(p, sizeof *p + p->len + next->len);
        REQUIRE(p);
        memcpy(p->bytes + p->len, next->bytes, next->len);
        p->len += next->len;
        p->next = next->next;
        free(next);
    }
    return p;
}

static void run_deliver(struct sim *s, const struct sim_task *task)
{
    struct wire_end *e = &s->network.wires[task->wire].ends[task->end];
    const struct path *path = network_path(s, s->network.wires[task->wire].ends[!task->end].node, e->node);
    struct piece *p = e->first;
    e->scheduled = false;
    if (!p || e->closed || path->is_partitioned) return;
    if (path->clogged_until_ms > s->now_ms || p->at_ms > s->now_ms) {
        deliver_schedule(s, task->wire, task->end);
        return;
    }
    const enum intake intake = node_intake(sim_machine(s, e->node)->node);
    if (!e->is_read || e->is_paused || intake == INTAKE_NONE || (intake == INTAKE_ONE_READ && e->has_had_one_read)) {
        e->scheduled = true;
        end_schedule(s, SIM_TASK_DELIVER, task->wire, task->end, s->now_ms + (s->options.reads_soon ? 1 : POLL_MS));
        return;
    }
    e->has_had_one_read = intake == INTAKE_ONE_READ;
    if (s->options.reads_soon) p = join_small_pieces(s, e);
    e->first = p->next;
    e->queued -= p->len;
    if (!e->first) e->last = NULL;
    if (e->first_received_ms == 0) e->first_received_ms = s->now_ms;
    e->last_received_ms = sim_node_ms(s, e->node);
    uint32_t node = e->node; /* the wire array may be reallocated during the step */
    link_id link = e->link;
    oracle_received_from(s, s->network.wires[task->wire].ends[!task->end].node);
    deliver_schedule(s, task->wire, task->end);
    sent_schedule(s, task->wire, !task->end, s->now_ms + 1);
    e->has_eof = p->len == 0 && !e->is_broken;
    if (p->len == 0)
        down_soon(s, task->wire, task->end);
    else
        node_event(s, node, EVENT_LINK_BYTES, link, bytes_of(p->bytes, p->len), NULL);
    free(p);
}

static void run_sent(struct sim *s, const struct sim_task *task)
{
    struct wire_end *e = &s->network.wires[task->wire].ends[task->end];
    struct wire_end *other = &s->network.wires[task->wire].ends[!task->end];
    e->sent_scheduled = false;
    if (e->closed) return;
    /* Bytes count as sent once they are delivered or fit into the socket buffer. */
    uint64_t here = other->queued > SOCKET_BYTES ? other->queued - SOCKET_BYTES : 0;
    if (here >= e->unreported) return; /* the next delivery checks again */
    struct event sent = { .kind = EVENT_LINK_SENT };
    sent.as.link.link = e->link;
    sent.as.link.sent = e->unreported - here;
    e->unreported = here;
    sim_event(s, task->node, &sent);
}

static void end_down(struct sim *s, const struct sim_task *task, const char *reason)
{
    struct wire_end *e = &s->network.wires[task->wire].ends[task->end];
    link_id link = e->link;
    uint64_t lived_ms = e->established_ms > 0 ? s->now_ms - e->established_ms : 0;
    const uint32_t peer = s->network.wires[task->wire].ends[!task->end].node;
    oracle_link_ends(s, task->node, peer, task->end == 0, lived_ms);
    e->link = 0;
    wire_release_if_unused(s, task->wire);
    enum link_failure failure = e->has_eof ? LINK_FAILURE_CLOSED : LINK_FAILURE_OTHER;
    if (task->kind == SIM_TASK_REFUSE)
        failure = sim_machine(s, peer)->is_loading ? LINK_FAILURE_LOADING : LINK_FAILURE_NO_LISTENER;
    sim_event(
        s, task->node,
        &(struct event){ .kind = EVENT_LINK_DOWN, .as.link = { .link = link, .reason = reason, .failure = failure } });
}

void network_run_task(struct sim *s, const struct sim_task *task)
{
    struct wire *w = &s->network.wires[task->wire];
    struct wire_end *e = &w->ends[task->end];
    if (!w->used || w->use != task->use || e->node != task->node || e->incarnation != task->incarnation) return;
    switch (task->kind) {
    case SIM_TASK_CONNECT:
        run_connect(s, task);
        return;
    case SIM_TASK_DELIVER:
        run_deliver(s, task);
        return;
    case SIM_TASK_SENT:
        run_sent(s, task);
        return;
    case SIM_TASK_UP:
        e->is_read = true;
        if (!e->closed) node_event(s, task->node, EVENT_LINK_UP, e->link, bytes_of(NULL, 0), NULL);
        return;
    case SIM_TASK_REFUSE:
        if (!e->closed) end_down(s, task, "connection refused");
        return;
    case SIM_TASK_DOWN:
        end_down(s, task, NULL);
        return;
    case SIM_TASK_WAKE:
    case SIM_TASK_DIRTY:
    case SIM_TASK_WRITE:
    case SIM_TASK_SYNC:
    case SIM_TASK_RETRY:
    case SIM_TASK_SNAPSHOT:
    case SIM_TASK_AUDIT:
    case SIM_TASK_JOIN:
    case SIM_TASK_PLAN:
        break;
    }
    require_failed("a network task", __FILE__, __LINE__);
}

/* Closing and breaking connections */

void network_node_gone(struct sim *s, uint32_t node, bool is_visible)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        for (uint32_t end = 0; s->network.wires[i].used && end < 2; end++) {
            struct wire *w = &s->network.wires[i];
            struct wire_end *other = &w->ends[!end];
            if (w->ends[end].node != node || w->ends[end].link == 0) continue;
            w->ends[end].link = 0;
            w->ends[end].closed = true;
            drop_pieces(&w->ends[end]);
            if (is_visible && other->up && !other->closed) piece_add(s, i, !end, NULL, 0);
            wire_release_if_unused(s, i);
        }
    }
    struct machine *m = sim_machine(s, node);
    if (m->dialled) memset(m->dialled, 0, m->dialled_cap * sizeof *m->dialled);
}

/* Breaks one direction. Half of the time a prefix of the first piece is still delivered. */
static void end_break(struct sim *s, uint32_t wire, uint32_t end)
{
    struct wire_end *e = &s->network.wires[wire].ends[end];
    struct piece *p = e->first;
    if (!p || p->len < 2 || e->closed || random_below(&s->random, 2) == 0) {
        down_soon(s, wire, end);
        return;
    }
    struct piece *rest = p->next;
    e->is_broken = true;
    p->len = 1 + random_below(&s->random, p->len - 1);
    e->queued = p->len;
    p->next = NULL;
    e->last = p;
    while (rest) {
        struct piece *next = rest->next;
        free(rest);
        rest = next;
    }
    piece_add(s, wire, end, NULL, 0);
}

void sim_break_links(struct sim *s, uint32_t a, uint32_t b)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        const struct wire *w = &s->network.wires[i];
        if (!w->used) continue;
        bool between = (w->ends[0].node == a && w->ends[1].node == b) || (w->ends[0].node == b && w->ends[1].node == a);
        if (!between) continue;
        end_break(s, i, 0);
        end_break(s, i, 1);
    }
}

void sim_reset_links(struct sim *s, uint32_t node)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        for (uint32_t end = 0; s->network.wires[i].used && end < 2; end++) {
            if (s->network.wires[i].ends[!end].node == node) down_soon(s, i, end);
        }
    }
}

void network_end_tampered(struct sim *s)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        if (!s->network.wires[i].used || !s->network.wires[i].tampered) continue;
        down_soon(s, i, 0);
        down_soon(s, i, 1);
    }
}

void network_healed(struct sim *s)
{
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        if (!s->network.wires[i].used) continue;
        deliver_schedule(s, i, 0);
        deliver_schedule(s, i, 1);
    }
}

void network_release(struct sim *s)
{
    struct network *n = &s->network;
    for (uint32_t i = 0; i < n->wires_count; i++) {
        drop_pieces(&n->wires[i].ends[0]);
        drop_pieces(&n->wires[i].ends[1]);
    }
    for (size_t i = 0; i < (size_t)n->nodes_cap * n->nodes_cap; i++) frames_release(n->paths[i].stash);
    tunnels_release(n);
    free(n->wires);
    free(n->paths);
}
