/* SPDX-License-Identifier: Apache-2.0 */
#include "command/key_ranking.h"

#include "command/hyperloglog.h"

#define SLICE_CELLS 4096u
#define SLICE_STEPS 200000u /* glob steps, or the equivalent in other work */
#define EXPLAIN_STEPS 100u
#define SCORE_LAST (-((int128)1 << 126))

struct slice {
    struct command_context *context;
    const struct key_ranking *request;
    uint64_t steps;
    enum err err;
};

/* The result is empty after an error. */
static struct explanation explain(struct slice *s, struct bytes name)
{
    struct explanation e = { 0 };
    s->steps += EXPLAIN_STEPS;
    s->err = command_explain(s->context, command_key(s->context, name), &e);
    return e;
}

/* False for a key that has no size. */
static bool find_size(struct slice *s, struct bytes name, struct read_result reading, decimal *ret_size)
{
    const enum data_type type = data_type_of_key(&reading);
    if (type == DATA_STRING || type == DATA_METER) return false;
    if (type == DATA_DECIMAL) {
        struct explanation e = explain(s, name);
        *ret_size = decimal_make((int64_t)e.value.whole, e.value.fraction);
        explanation_release(&e);
        return true;
    }
    if (type == DATA_HYPERLOGLOG) {
        s->steps += HLL_REGISTERS;
        if (command_hll_count(s->context, command_key(s->context, name), &reading) != ERR_OK)
            return false; /* the key has been replaced meanwhile */
    }
    *ret_size = decimal_make(reading.value, 0);
    return true;
}

static int128 find_undrained(struct slice *s, struct bytes name)
{
    struct explanation e = explain(s, name);
    struct amount local = { 0 };
    for (uint32_t i = 0; i < e.count; i++) {
        if (e.parts[i].is_local) local = amount_sum(local, e.parts[i].counts);
    }
    explanation_release(&e);
    return local.whole;
}

static int128 score_of(struct slice *s, struct bytes name, const struct read_result *reading)
{
    decimal size;
    switch (s->request->order) {
    case KEYS_LARGEST:
        return find_size(s, name, *reading, &size) ? size : SCORE_LAST;
    case KEYS_SMALLEST:
        return find_size(s, name, *reading, &size) ? -size : SCORE_LAST;
    case KEYS_BY_TTL:
        return reading->expires_ms > 0 ? -(int128)reading->expires_ms : SCORE_LAST;
    case KEYS_UNDRAINED:
        return reading->type == KEY_COUNTER ? find_undrained(s, name) : 0;
    case KEYS_BY_NAME:
        break;
    }
    return 0;
}

static bool visit(void *context, struct bytes name, const struct read_result *reading)
{
    struct slice *s = context;
    const struct key_ranking *r = s->request;
    if (s->steps >= SLICE_STEPS || s->err != ERR_OK) return false;
    if (!data_types_have(r->types, data_type_of_key(reading)) || !glob_set_matches(r->match, name, &s->steps))
        return true;
    const struct ranked row = { .score = score_of(s, name, reading), .name = name, .reading = *reading };
    if (r->order == KEYS_UNDRAINED && row.score == 0) return true;
    if (r->omitted && known_budgets_own_key(r->budgets, s->context, name, reading)) {
        ++*r->omitted;
        return true;
    }
    ranking_offer(r->ranking, &row);
    if (r->prefixes && s->err == ERR_OK) s->err = prefix_counts_add(r->prefixes, name);
    return true;
}

enum err command_rank_keys(struct command_context *c, struct key_ranking *r)
{
    const bool is_first = r->cursor.stripe == 0 && r->cursor.cell == 0;
    if (is_first && c->db > 0 && keyspace_count_keys(c->service->keyspace, c->db).keys == 0) return ERR_OK;
    struct slice slice = { .context = c, .request = r };
    struct key_scan scan = { .cursor = r->cursor, .prefix = glob_set_prefix(r->match), .cells_left = SLICE_CELLS };
    const bool has_more = command_scan(c, &scan, visit, &slice);
    r->cursor = scan.cursor;
    return slice.err == ERR_OK && has_more ? ERR_PARTIAL : slice.err;
}
