/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict_workload.h"

#include "sim/world/world.h"

#include <stdlib.h>

#define DRAWN_OPS_MAX 32u
#define RESENDS_MIN 6u
#define RESENT_OPS_MAX (HISTORY_OPS_MAX - STRICT_NODES_MAX) /* the rest is for the final reads */
#define UNKNOWN_MAX 8u                                      /* counting the open requests */
#define RESEND_HISTORIES 8u                                 /* the latest ones */
#define RESEND_MS_MAX 60000u                                /* well within the ids' window */
#define VALUE_MAX 6

struct recorded_history {
    struct history_keys keys;
    struct strict_history history;
    uint32_t pending, unknown;
    uint64_t began_ms; /* simulated time */
    bool has_ttls;
};

static struct recorded_history *history_at(const struct strict_workload *w, uint32_t number)
{
    REQUIRE(number > 0 && number <= w->count);
    return &w->histories[number - 1];
}

uint32_t strict_workload_begin(struct strict_workload *w, struct sim *s, enum data_type type)
{
    w->histories = sim_grow(w->histories, &w->cap, w->count, sizeof *w->histories);
    struct recorded_history *h = history_at(w, ++w->count);
    h->keys = (struct history_keys){ .number = w->count, .type = type, .began_ms = sim_true_ms(s) };
    h->history.deletion_forgets_ids = h->keys.has_timed_events = type == DATA_METER && sim_random(s, 1) == 0;
    h->began_ms = s->now_ms;
    h->has_ttls = sim_random(s, 3) > 0;
    return w->count;
}

const struct history_keys *strict_workload_keys(const struct strict_workload *w, uint32_t history)
{
    return &history_at(w, history)->keys;
}

/* --- Requests --- */

static void add_op(struct strict_workload *w, struct strict_request *r, struct strict_op op)
{
    struct recorded_history *h = history_at(w, r->history + r->count);
    if (op.kind != OP_ADD || !transaction_takes_id(h->keys.type)) op.id = 0;
    if (op.kind == OP_ADD && h->keys.type == DATA_METER) op.limit = INT32_MAX;
    op.sent = ++w->clock;
    h->pending++;
    r->ops[r->count++] = op;
}

void strict_workload_send(struct strict_workload *w, uint32_t history, uint32_t count, struct strict_op op,
                          struct strict_request *ret)
{
    *ret = (struct strict_request){ .history = history };
    REQUIRE(count <= REQUEST_OPS_MAX);
    while (ret->count < count) add_op(w, ret, op);
}

static bool has_room(const struct recorded_history *h, uint32_t ops_max)
{
    return h->history.count + h->pending < ops_max && h->unknown + h->pending < UNKNOWN_MAX;
}

static struct strict_op draw_op(struct strict_workload *w, struct sim *s, const struct recorded_history *h,
                                uint32_t key)
{
    static const enum strict_op_kind kinds[] = { OP_READ, OP_READ,   OP_ADD, OP_ADD,      OP_ADD,     OP_CREATE,
                                                 OP_SWAP, OP_DELETE, OP_POP, OP_TRANSFER, OP_TRANSFER };
    const uint32_t unique = (uint32_t)++w->clock;
    struct strict_op op = { .kind = kinds[sim_random(s, sizeof kinds / sizeof *kinds - 1)], .limit = VALUE_MAX };
    op.key = key;
    op.to = (op.key + 1 + sim_random(s, HISTORY_KEYS - 2)) % HISTORY_KEYS;
    op.amount = 1 + (int32_t)sim_random(s, 2);
    op.ttl = h->has_ttls ? unique : 0;
    op.id = sim_random(s, 3) > 0 ? unique : 0;
    if (op.kind == OP_SWAP && h->history.count > 0) /* it expects what a client has seen last */
        op.limit = h->history.ops[h->history.count - 1].seen[op.key].value;
    return op;
}

/* Sometimes also an acknowledged request, as after a lost reply. NULL if there is none. */
static const struct strict_op *draw_resend(struct sim *s, const struct recorded_history *h)
{
    if (h->history.count == 0 || !has_room(h, RESENT_OPS_MAX) || s->now_ms - h->began_ms > RESEND_MS_MAX) return NULL;
    const struct strict_op *open = NULL;
    for (uint32_t i = 0; i < h->history.count; i++) {
        const struct strict_op *op = &h->history.ops[i];
        if (op->id != 0 && !op->is_acknowledged) open = op;
        if (open && op->is_acknowledged && op->id == open->id) open = NULL;
    }
    if (open || sim_random(s, 3) > 0) return open;
    const struct strict_op *any = &h->history.ops[sim_random(s, h->history.count - 1)];
    return any->id != 0 ? any : NULL;
}

void strict_workload_draw(struct strict_workload *w, struct sim *s, uint32_t node, struct strict_request *ret)
{
    const uint32_t age = sim_random(s, RESEND_HISTORIES - 1);
    const struct strict_op *resend = age < w->count - w->checked ? draw_resend(s, history_at(w, w->count - age)) : NULL;
    if (resend) {
        strict_workload_send(w, w->count - age, 1, *resend, ret);
    } else if (w->contested > w->checked && has_room(history_at(w, w->contested), RESENT_OPS_MAX - RESENDS_MIN) &&
               sim_random(s, 3) > 0) {
        strict_workload_send(w, w->contested, 1, draw_op(w, s, history_at(w, w->contested), w->contested_key), ret);
    } else {
        uint32_t *open = &w->open[sim_random(s, OPEN_HISTORIES - 1)];
        if (*open <= w->checked || !has_room(history_at(w, *open), DRAWN_OPS_MAX))
            *open = strict_workload_begin(w, s, (enum data_type)((s->options.seed + w->count) % DATA_TYPES_COUNT));
        const uint32_t key = sim_random(s, sim_random(s, HISTORY_KEYS - 1));
        strict_workload_send(w, *open, 1, draw_op(w, s, history_at(w, *open), key), ret);
    }
    ret->ops[0].node = node;
}

bool strict_workload_is_read_back(const struct strict_workload *w, uint32_t node)
{
    return w->read_back[node] == w->count;
}

void strict_workload_read_back(struct strict_workload *w, uint32_t node, struct strict_request *ret)
{
    REQUIRE(!strict_workload_is_read_back(w, node));
    const uint32_t count = (uint32_t)lesser(w->count - w->read_back[node], REQUEST_OPS_MAX);
    strict_workload_send(w, w->read_back[node] + 1, count, (struct strict_op){ .kind = OP_READ, .node = node }, ret);
    ret->is_final_read = true;
}

/* --- Outcomes --- */

void strict_workload_end(struct strict_workload *w, const struct strict_request *r, enum request_end end)
{
    for (uint32_t i = 0; i < r->count; i++) {
        struct recorded_history *h = history_at(w, r->history + i);
        struct strict_op op = r->ops[i];
        h->pending--;
        if (end == REQUEST_REFUSED || (end == REQUEST_UNKNOWN && op.kind == OP_READ)) continue;
        op.ended = ++w->clock;
        op.is_acknowledged = end == REQUEST_ACKNOWLEDGED;
        if (!op.is_acknowledged) memset(op.seen, 0, sizeof op.seen);
        h->unknown += !op.is_acknowledged;
        REQUIRE(h->history.count < HISTORY_OPS_MAX);
        h->history.ops[h->history.count++] = op;
    }
    if (r->is_final_read && end == REQUEST_ACKNOWLEDGED) w->read_back[r->ops[0].node] += r->count;
}

void strict_workload_check(struct strict_workload *w, struct sim *s)
{
    while (w->checked < w->count) {
        const struct recorded_history *h = history_at(w, ++w->checked);
        uint32_t stuck;
        REQUIRE(h->pending == 0);
        s->tally->checks[CHECK_STRICT]++;
        s->tally->checks[CHECK_STRICT_UNKNOWN] += h->unknown;
        if (history_is_serializable(&h->history, &stuck)) continue;
        history_print(&h->history, stderr);
        oracle_fail(s, h->history.ops[stuck].node, "STRICT",
                    "no serial order explains reply %u of history %u (type %s, begun at %llu ms)", stuck, w->checked,
                    data_type_name(h->keys.type), (unsigned long long)h->began_ms);
    }
    for (uint32_t node = 0; node < STRICT_NODES_MAX; node++) w->read_back[node] = w->count;
}

void strict_workload_release(struct strict_workload *w)
{
    free(w->histories);
}
