/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_versions.h"

#define ALLOWANCE_FIELD "allowance"
#define ORDER_FIELD "plan_order"
#define NAME_PREFIX "plan #"
#define VERSION_SCORE 0.5 /* between the history's periods and its credits, where no release lists members */
#define VERSIONS_MAX 16u  /* that one step merges */

/* --- Reading --- */

struct version_ids {
    int64_t items[VERSIONS_MAX];
    uint32_t count;
};

static struct bytes name_of(int64_t id, struct key_room *room)
{
    char digits[INT128_TEXT_BYTES];
    return name_join(bytes_of_text(NAME_PREFIX), int128_text(id, digits), room);
}

static void add_id(void *context, struct member_value member)
{
    struct version_ids *ids = context;
    if (bytes_starts_with(member.name, NAME_PREFIX) &&
        bytes_to_int64(bytes_after(member.name, strlen(NAME_PREFIX)), &ids->items[ids->count]) == ERR_OK)
        ids->count++;
}

static struct version_ids list_versions(const struct terms *t)
{
    const struct sorted_range range = { RANGE_BY_SCORE, .low.score = VERSION_SCORE, .high.score = VERSION_SCORE,
                                        .is_limited = true, .limit = VERSIONS_MAX };
    struct version_ids ids = { 0 };
    run_visit(t->run, run_key(t->run, t->name, PART_HISTORY), &range, add_id, &ids);
    return ids;
}

/* False if replication has yet to bring its field, or has removed it already. */
static bool read_version(const struct terms *t, int64_t id, struct plan_version *ret_version)
{
    struct key_room room;
    struct buffer text = { 0 };
    struct field field = { .name = name_of(id, &room) };
    (void)run_read_fields(t->run, run_key(t->run, t->name, PART_SUMS), &field, 1, &text);
    const bool is_stored = plan_state_decode(&field.text, &ret_version->state);
    if (is_stored) ret_version->order = plan_order_decode(field.text);
    buffer_release(&text);
    return is_stored;
}

static struct plan_version read_fields(const struct terms *t)
{
    struct field fields[] = { FIELD(ALLOWANCE_FIELD), FIELD(ORDER_FIELD) };
    struct buffer text = { 0 };
    (void)run_read_fields(t->run, run_key(t->run, t->name, PART_SUMS), fields, 2, &text);
    struct plan_version v = { .order = plan_order_decode(fields[1].text) };
    (void)plan_state_decode(&fields[0].text, &v.state);
    buffer_release(&text);
    return v;
}

/* --- Merging --- */

struct candidates {
    struct plan_version items[VERSIONS_MAX + 1]; /* by the time of their change */
    uint32_t count;
};

static void add_candidate(struct candidates *c, const struct plan_version *v)
{
    uint32_t at = c->count++;
    for (; at > 0 && c->items[at - 1].state.stamp.changed_ms > v->state.stamp.changed_ms; at--)
        c->items[at] = c->items[at - 1];
    c->items[at] = *v;
}

/* What the last call of the later version would have done after the earlier one. */
enum later_call { LATER_APPLIES, LATER_IS_IGNORED, STARTS_DECIDE };

static enum later_call judge(const struct plan_version *later, const struct plan_version *earlier)
{
    const struct plan_order *new = &later->order, *old = &earlier->order;
    const enum plan_ordering ordering = later->state.stamp.ordering;
    if (ordering == ORDERED_BY_ARRIVAL) return LATER_APPLIES;
    if (ordering == ORDERED_BY_START) return STARTS_DECIDE;
    if (new->as_of_ms != old->as_of_ms) return new->as_of_ms > old->as_of_ms ? LATER_APPLIES : LATER_IS_IGNORED;
    const bool is_repeated = new->calls_count > 0 && plan_order_has_call(old, new->calls[new->calls_count - 1]);
    return is_repeated ? LATER_IS_IGNORED : STARTS_DECIDE;
}

static bool has_later_start(const struct plan_version *later, const struct plan_version *earlier)
{
    struct plan_order old = earlier->order;
    plan_order_advance(&old, later->state.stamp.changed_ms);
    if (later->order.restart_ms != old.restart_ms) return later->order.restart_ms > old.restart_ms;
    return later->order.next_restart_ms >= old.next_restart_ms;
}

/* A restart never replaces a scheduled one with a later start. */
static void keep_scheduled_restart(struct plan_version *winner, const struct plan_version *loser)
{
    const int64_t start_ms = loser->order.next_restart_ms;
    if (loser->state.plan.stage != PLAN_SCHEDULED ||
        start_ms <= later_ms(winner->order.restart_ms, winner->order.next_restart_ms))
        return;
    winner->state.plan = loser->state.plan;
    winner->order.next_restart_ms = start_ms;
}

/* If a change without `as_of` wins, the other version's events are still outdated or repeated afterwards. */
static struct plan_version merge_two(const struct plan_version *earlier, const struct plan_version *later)
{
    const enum later_call call = judge(later, earlier);
    const bool is_replaced = call == STARTS_DECIDE ? has_later_start(later, earlier) : call == LATER_APPLIES;
    struct plan_version winner = is_replaced ? *later : *earlier;
    const struct plan_order *other = is_replaced ? &earlier->order : &later->order;
    winner.order.exists = true;
    if (call == STARTS_DECIDE) keep_scheduled_restart(&winner, is_replaced ? earlier : later);
    if (other->as_of_ms <= winner.order.as_of_ms) return winner;
    winner.order.as_of_ms = other->as_of_ms;
    winner.order.calls_count = other->calls_count;
    memcpy(winner.order.calls, other->calls, sizeof other->calls);
    return winner;
}

static struct plan_merge merge_candidates(const struct terms *t, const struct candidates *c)
{
    struct plan_merge merge = { c->items[0], 0 };
    for (uint32_t i = 1; i < c->count; i++) merge.result = merge_two(&merge.result, &c->items[i]);
    const int64_t period_ms = later_ms(t->credits.period_start_ms, merge.result.state.stamp.start.ms);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct plan_state *s = &c->items[i].state;
        if (s->stamp.changed_ms >= period_ms && s->allowance.amount > merge.allowance_max)
            merge.allowance_max = s->allowance.amount;
    }
    return merge;
}

static bool merge_versions(const struct terms *t, const struct version_ids *ids, struct plan_merge *ret_merge)
{
    const struct plan_version fields = read_fields(t);
    const struct plan_stamp *stamp = &fields.state.stamp;
    struct candidates candidates = { .count = 0 };
    bool has_others = false;
    for (uint32_t i = 0; i < ids->count; i++) {
        struct plan_version v;
        if (!read_version(t, ids->items[i], &v)) continue;
        add_candidate(&candidates, &v);
        has_others |= ids->items[i] != stamp->version;
    }
    if (!has_others) return false;
    if (stamp->exists && stamp->version == 0) /* its region had no plan_order */
        add_candidate(&candidates, &(struct plan_version){ .state = fields.state });
    *ret_merge = merge_candidates(t, &candidates);
    if (!stamp->exists && fields.order.as_of_ms >= ret_merge->result.order.as_of_ms) /* rule (4) */
        *ret_merge = (struct plan_merge){ fields, 0 };
    return true;
}

bool plan_versions_merge(const struct terms *t, const struct plan_stamp *stored, struct plan_merge *ret_merge)
{
    const struct version_ids ids = list_versions(t);
    if (ids.count == 0 || (ids.count == 1 && ids.items[0] == stored->version)) return false;
    return merge_versions(t, &ids, ret_merge);
}

struct plan_merge plan_versions_read(const struct terms *t)
{
    struct plan_merge merge = { read_fields(t), 0 };
    if (t->plan_sync != PLAN_AS_STORED) (void)plan_versions_merge(t, &merge.result.state.stamp, &merge);
    return merge;
}

/* --- Storing --- */

static struct buffer *encode_plan(struct terms *t)
{
    plan_state_encode(&(struct plan_state){ t->credits.allowance, t->plan, t->stamp }, run_text(t->run));
    return &t->run->text;
}

void plan_versions_store_stage(struct terms *t)
{
    (void)encode_plan(t);
    run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), bytes_of_text(ALLOWANCE_FIELD), 0);
    t->plan.stored_stage = t->plan.stage;
}

/* Rule (1). */
static void remove_versions(struct terms *t)
{
    struct budget_run *r = t->run;
    const struct version_ids ids = list_versions(t);
    const struct member_write removal = { .kind = CHANGE_DELETE };
    for (uint32_t i = 0; i < ids.count; i++) {
        struct key_room room;
        const struct bytes name = name_of(ids.items[i], &room);
        if (!read_version(t, ids.items[i], &(struct plan_version){ 0 })) continue;
        run_delete_field(r, run_key(r, t->name, PART_SUMS), name);
        (void)run_write_member(r, run_key(r, t->name, PART_HISTORY), removal, name, 0);
    }
}

static void add_version(struct terms *t, const struct plan_order *o)
{
    struct budget_run *r = t->run;
    struct key_room room;
    plan_order_encode(o, encode_plan(t));
    if (!run_note(r, buffer_end(&r->text))) return;
    t->stamp.version = (int64_t)(request_id_of(buffer_view(&r->text)).low >> 2) + 1;
    const struct bytes name = name_of(t->stamp.version, &room);
    run_write_field(r, run_key(r, t->name, PART_SUMS), name, 0);
    (void)run_write_member(r, run_key(r, t->name, PART_HISTORY), (struct member_write){ .kind = CHANGE_SET }, name,
                           VERSION_SCORE);
}

void plan_versions_store(struct terms *t, const struct plan_order *o)
{
    struct budget_run *r = t->run;
    t->stamp.version = 0;
    remove_versions(t);
    if (o->exists) {
        add_version(t, o);
        plan_order_encode(o, run_text(r));
        run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text(ORDER_FIELD), 0);
    }
    plan_versions_store_stage(t);
    t->plan_sync = PLAN_AS_STORED;
}
