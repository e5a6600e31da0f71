/* SPDX-License-Identifier: Apache-2.0 */
/* Clients: their increments and reads, and when the replies may leave. Every operation has an id; a reply leaves when
 * the commit that it waits for is written (`async`) or synced (`sync`), as the shell does it. */
#include "sim/world/by_name.h"
#include "sim/world/world.h"

#include <stdlib.h>

static void operation_add(struct sim *s, struct machine *m, const struct operation *o)
{
    m->waiting = sim_grow(m->waiting, &m->waiting_cap, m->waiting_count, sizeof *m->waiting);
    m->waiting[m->waiting_count] = *o;
    m->waiting[m->waiting_count++].id = ++s->operations;
}

static void check_shown(struct sim *s, uint32_t node, uint32_t counter, const struct seen *seen)
{
    if (s->options.unchecked) return;
    if (s->options.commands) {
        oracle_judge(s, node, counter, seen->value, seen->exists, false);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    int64_t expected = oracle_value(s, node, counter);
    if (seen->value != expected)
        oracle_fail(s, node, "READ_EXACT", "%s shows %lld, expected %lld", s->registry.fates[counter].name,
                    (long long)seen->value, (long long)expected);
}

/* A reply waits for the commit that will hold what it shows of this node's own: the next one, or the last that took the
 * counter, of which the ledger knows only while the run is checked. */
static void check_gate(struct sim *s, uint32_t node, uint32_t counter, uint64_t gate, bool is_change)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint64_t taken = l->taken_by[counter], done = sim_machine(s, node)->synced;
    bool is_next = is_change || (!s->options.unchecked && l->changed[counter]);
    uint64_t least = is_next ? l->append_last + 1 : !s->options.unchecked && taken > done ? taken : 0;
    s->tally->checks[CHECK_ANSWER_DURABLE]++;
    if (gate < least)
        oracle_fail(s, node, "ANSWER_DURABLE", "a reply about %s waits for commit %llu, and should for %llu",
                    s->registry.fates[counter].name, (unsigned long long)gate, (unsigned long long)least);
}

/* The counter's own share has changed. adds: by an increment, which may be one by 0. */
static void note_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    deeds_change(s, node, counter, adds, delta);
    ledger_fit_counter(l, counter);
    l->total[counter] += delta;
    if (s->options.unchecked) return;
    l->changed_count += !l->changed[counter];
    l->changed[counter] = 1;
}

/* The node has done away with all there was, as by a DEL. */
static void take_end(struct sim *s, uint32_t node, uint32_t counter)
{
    note_change(s, node, counter, false, 0);
    deeds_clear(s, node, counter, true);
    past_command(s, node, counter, &(struct past_command){ .clears_all = true });
}

/* What a counter begins with does not end with an earlier deadline that still runs, unless whoever set that may have
 * seen more than is known here. */
static void check_beginning(struct sim *s, uint32_t node, uint32_t counter, const struct seen *before,
                            const struct seen *after)
{
    if (before->exists || s->options.skew_ms == 0) return;
    s->tally->checks[CHECK_READ_IN_TIME]++;
    if (after->expires_ms == 0 || !past_has_all(s, node)) return;
    oracle_explain(s, node, counter);
    oracle_fail(s, node, "READ_IN_TIME", "%s begins, and is to end at %llu", s->registry.fates[counter].name,
                (unsigned long long)after->expires_ms);
}

enum err oracle_add(struct sim *s, uint32_t node, struct bytes name, int64_t delta)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    struct seen before = { .exists = true }, seen;
    REQUIRE(delta != 0);
    sim_tell_clock(s, node);
    if (s->options.skew_ms > 0) keyspace_get(k, keyspace_hash(k, name), name, &before);
    enum err err = add_by_name(k, name, delta, &seen);
    if (err != ERR_OK) return err;
    s->tally->increments++;
    uint32_t counter = registry_counter(&s->registry, name);
    check_beginning(s, node, counter, &before, &seen);
    note_change(s, node, counter, true, delta);
    if (s->options.commands) past_add(s, node, counter, delta);
    check_shown(s, node, counter, &seen);
    check_gate(s, node, counter, seen.commit, true);
    operation_add(s, m,
                  &(struct operation){ .writes = true,
                                       .counter = counter,
                                       .delta = delta,
                                       .value = seen.value,
                                       .floor = oracle_floor(s, node, counter),
                                       .gate = seen.commit });
    return ERR_OK;
}

/* Unless the node is catching up, or the time has passed by a peer's clock, the key has the TTL that was set. */
static void check_expiry(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                         const struct changed *changed)
{
    if (change->life != LIFE_ENDS || change->at_ms <= sim_judged_ms(s, node) + 2 * s->options.skew_ms) return;
    if ((change->life_conditions & IF_IMMORTAL && changed->before.expires_ms > 0) || !past_has_all(s, node)) return;
    s->tally->checks[CHECK_READ_IN_TIME]++;
    if (changed->after.expires_ms != change->at_ms)
        oracle_fail(s, node, "READ_IN_TIME", "%s ends at %llu, expected %llu", s->registry.fates[counter].name,
                    (unsigned long long)changed->after.expires_ms, (unsigned long long)change->at_ms);
}

static void take_change(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                        const struct changed *changed)
{
    const struct past_command command = { .clears_all = change->kind == CHANGE_SET || change->kind == CHANGE_DELETE,
                                          .clears_own = change->kind == CHANGE_DRAIN,
                                          .has_value = change->kind == CHANGE_SET,
                                          .value = change->amount };
    const int64_t delta = change->kind == CHANGE_ADD ? changed->applied : 0;
    const bool sets_ttl = change->kind == CHANGE_LIFE || change->life == LIFE_ENDS || change->life == LIFE_LASTS;
    s->registry.fates[counter].may_expire |= sets_ttl || change->conditions & IF_ABSENT;
    check_expiry(s, node, counter, change, changed);
    if (change->kind == CHANGE_LIFE) return; /* it need not rewrite the counter's entry */
    if (change->kind == CHANGE_ADD && !sets_ttl) check_beginning(s, node, counter, &changed->before, &changed->after);
    note_change(s, node, counter, change->kind == CHANGE_ADD, delta);
    if (change->kind == CHANGE_ADD) past_add(s, node, counter, delta);
    if (!command.clears_all && !command.clears_own) return;
    deeds_clear(s, node, counter, command.clears_all);
    past_command(s, node, counter, &command);
}

/* By what the answer says that it found, which is judged on its own. No deadline is one that is never. */
static bool is_to_be_done(const struct change *change, const struct seen *found)
{
    const uint64_t ends_ms = found->expires_ms > 0 ? found->expires_ms : EXPIRY_NEVER;
    const int128 sum = (int128)found->value + change->amount;
    if (change->kind == CHANGE_ADD) return change->saturate || (sum >= change->lower && sum <= change->upper);
    if (change->kind == CHANGE_SET) return !(change->conditions & (found->exists ? IF_ABSENT : IF_PRESENT));
    if (!found->exists || change->kind != CHANGE_LIFE) return found->exists;
    if (change->life == LIFE_FOREVER) return ends_ms < EXPIRY_NEVER;
    if (change->conditions & (ends_ms < EXPIRY_NEVER ? IF_IMMORTAL : IF_MORTAL)) return false;
    if (change->conditions & IF_ENDS_LATER) return change->at_ms > ends_ms;
    return !(change->conditions & IF_ENDS_SOONER) || change->at_ms < ends_ms;
}

/* A sum that is beyond an int64 shows as the nearest one, so what it is exactly is not known. */
static bool is_right_amount(const struct change *change, int64_t before, int64_t applied)
{
    const int128 wanted = (int128)before + change->amount;
    const int128 bounded = wanted > change->upper ? change->upper : wanted < change->lower ? change->lower : wanted;
    return applied == bounded - before || before == INT64_MAX || before == INT64_MIN;
}

static void check_done(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                       const struct changed *changed)
{
    const struct seen *before = &changed->before, *after = &changed->after;
    const int128 sum = (int128)before->value + changed->applied;
    bool is_right = changed->done == is_to_be_done(change, before);
    if (change->kind == CHANGE_DRAIN) /* how much there was of this node's is judged by oracle_judge_drained */
        is_right = changed->done ? before->exists : changed->applied == 0;
    if (!changed->done) is_right &= before->value == after->value && before->expires_ms == after->expires_ms;
    if (changed->done && change->kind == CHANGE_ADD) is_right &= sum >= change->lower && sum <= change->upper;
    if (changed->done && change->kind == CHANGE_ADD)
        is_right &= is_right_amount(change, before->value, changed->applied);
    s->tally->checks[CHECK_CONDITION]++;
    if (!is_right)
        oracle_fail(s, node, "CONDITION", "%s had %lld until %llu, %lld were applied, %s",
                    s->registry.fates[counter].name, (long long)before->value, (unsigned long long)before->expires_ms,
                    (long long)changed->applied, changed->done ? "done" : "not done");
}

enum err oracle_change(struct sim *s, uint32_t node, struct bytes name, const struct change *change)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    const uint32_t counter = registry_counter(&s->registry, name);
    struct changed changed;
    sim_tell_clock(s, node);
    past_look(s, node, counter);
    enum err err = change_by_name(k, name, change, &changed);
    if (err != ERR_OK) return err;
    s->tally->commands++;
    ledger_fit_counter(&m->ledger, counter);
    check_shown(s, node, counter, &changed.before);
    if (change->kind == CHANGE_DRAIN) oracle_judge_drained(s, node, counter, changed.applied);
    check_done(s, node, counter, change, &changed);
    if (changed.done) take_change(s, node, counter, change, &changed);
    check_shown(s, node, counter, &changed.after);
    check_gate(s, node, counter, changed.after.commit, changed.done);
    operation_add(s, m,
                  &(struct operation){ .writes = changed.done,
                                       .counter = counter,
                                       .delta = change->kind == CHANGE_DRAIN ? -changed.applied : changed.applied,
                                       .gate = changed.after.commit });
    return ERR_OK;
}

static bool was_there(struct sim *s, uint32_t node, struct bytes name)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const uint32_t counter = registry_counter(&s->registry, name);
    struct seen seen;
    keyspace_get(k, keyspace_hash(k, name), name, &seen);
    ledger_fit_counter(&sim_machine(s, node)->ledger, counter);
    check_shown(s, node, counter, &seen);
    return seen.exists;
}

static void take_set(struct sim *s, uint32_t node, const struct named_amount *item, uint64_t commit)
{
    const uint32_t counter = registry_counter(&s->registry, item->name);
    s->registry.fates[counter].may_expire = true;
    note_change(s, node, counter, false, 0);
    deeds_clear(s, node, counter, true);
    if (!was_there(s, node, item->name))
        oracle_fail(s, node, "EXISTS", "%s was set and is not there", s->registry.fates[counter].name);
    check_gate(s, node, counter, commit, true);
    operation_add(s, sim_machine(s, node), &(struct operation){ .writes = true, .counter = counter, .gate = commit });
}

static enum err oracle_set_absent(struct sim *s, uint32_t node, const struct named_amount *items, uint32_t count)
{
    bool is_free = true, done;
    uint64_t commit;
    sim_tell_clock(s, node);
    for (uint32_t i = 0; i < count; i++) is_free &= !was_there(s, node, items[i].name);
    enum err err = keyspace_set_all(node_keyspace(sim_node(s, node)), items, count, true, &done, &commit);
    if (err != ERR_OK) return err;
    s->tally->commands++;
    s->tally->checks[CHECK_CONDITION]++;
    if (done != is_free) oracle_fail(s, node, "CONDITION", "MSETNX was %s", done ? "done" : "not done");
    for (uint32_t i = 0; i < count && done; i++) take_set(s, node, &items[i], commit);
    return ERR_OK;
}

/* All that is there when it begins is cleared. Others could be served between the slices. */
enum err oracle_flush(struct sim *s, uint32_t node, uint32_t cells_max)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    const uint32_t count = s->registry.fates_count;
    struct seen *seen = sim_grow(NULL, &(uint32_t){ 0 }, count, sizeof *seen);
    struct flush flush = { .shard = 0 };
    enum err err = ERR_OK;
    sim_tell_clock(s, node);
    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t c = 0; c < count; c++) {
            const struct bytes name = bytes_of(s->registry.fates[c].name, s->registry.fates[c].name_len);
            const bool existed = seen[c].exists;
            if (!fate_holds_value(&s->registry.fates[c])) continue;
            if (pass == 0) past_look(s, node, c);
            keyspace_get(k, keyspace_hash(k, name), name, &seen[c]);
            if (!existed || seen[c].exists) continue;
            take_end(s, node, c);
            check_shown(s, node, c, &seen[c]);
            operation_add(s, m, &(struct operation){ .writes = true, .counter = c, .gate = flush.commit });
        }
        while (pass == 0 && err == ERR_OK && !flush.has_ended) err = keyspace_flush(k, &flush, cells_max);
    }
    for (uint32_t c = 0; c < count && err == ERR_OK; c++) {
        if (seen[c].exists) oracle_fail(s, node, "EXISTS", "%s outlived a flush", s->registry.fates[c].name);
    }
    free(seen);
    return err;
}

uint64_t oracle_read(struct sim *s, uint32_t node, struct bytes name)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    struct seen seen;
    sim_tell_clock(s, node);
    keyspace_get(k, keyspace_hash(k, name), name, &seen);
    s->tally->reads++;
    uint32_t counter = registry_counter(&s->registry, name);
    ledger_fit_counter(&m->ledger, counter);
    check_shown(s, node, counter, &seen);
    check_gate(s, node, counter, seen.commit, false);
    operation_add(
        s, m,
        &(struct operation){
            .counter = counter, .value = seen.value, .floor = oracle_floor(s, node, counter), .gate = seen.commit });
    oracle_answer(s, node);
    return seen.commit;
}

/* By a read, or by an increment. */
static void answer_shows(struct sim *s, uint32_t node, const struct operation *o)
{
    int64_t *shown = &sim_machine(s, node)->ledger.shown[o->counter];
    if (!s->options.grow_only) return;
    s->tally->checks[CHECK_READ_GROWS]++;
    if (o->value < o->floor)
        oracle_fail(s, node, "READ_GROWS", "reply %llu showed %s as %lld after %lld", (unsigned long long)o->id,
                    s->registry.fates[o->counter].name, (long long)o->value, (long long)o->floor);
    if (o->value > *shown) *shown = o->value;
}

/* What it waited for was judged when it was made: check_gate. */
static void answer_write(struct sim *s, uint32_t node, const struct operation *o)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (l->is_damaged) {
        oracle_maybe(s, o);
        return;
    }
    s->registry.fates[o->counter].answered += o->delta;
}

void oracle_answer(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    uint64_t done = flush_acknowledged(&m->flush.state);
    uint32_t kept = 0;
    deeds_answer(s, node);
    for (uint32_t i = 0; i < m->waiting_count; i++) {
        const struct operation *o = &m->waiting[i];
        if (o->gate > done) {
            m->waiting[kept++] = *o;
            continue;
        }
        if (o->writes) answer_write(s, node, o);
        answer_shows(s, node, o);
    }
    m->waiting_count = kept;
}

enum err sim_add(struct sim *s, uint32_t node, const char *name, int64_t delta)
{
    enum err err = oracle_add(s, node, bytes_of_text(name), delta);
    if (err != ERR_OK) return err;
    const struct machine *m = sim_machine(s, node);
    const uint64_t commit = m->waiting[m->waiting_count - 1].gate;
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    oracle_wait(s, node, commit);
    return ERR_OK;
}

enum err sim_change(struct sim *s, uint32_t node, const char *name, const struct change *change)
{
    enum err err = oracle_change(s, node, bytes_of_text(name), change);
    if (err != ERR_OK) return err;
    const struct machine *m = sim_machine(s, node);
    const uint64_t commit = m->waiting[m->waiting_count - 1].gate;
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    oracle_wait(s, node, commit);
    return ERR_OK;
}

enum err sim_set_absent(struct sim *s, uint32_t node, const struct named_amount *items, uint32_t count)
{
    enum err err = oracle_set_absent(s, node, items, count);
    if (err == ERR_OK) sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    return err;
}

enum err sim_flush(struct sim *s, uint32_t node, uint32_t cells_max)
{
    enum err err = oracle_flush(s, node, cells_max);
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    return err;
}

void sim_get(struct sim *s, uint32_t node, const char *name)
{
    const uint64_t commit = oracle_read(s, node, bytes_of_text(name));
    oracle_wait(s, node, commit);
}

struct seen sim_look(struct sim *s, uint32_t node, const char *name)
{
    struct keyspace *k = node_keyspace(sim_machine(s, node)->node);
    struct seen seen;
    sim_tell_clock(s, node);
    keyspace_get(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &seen);
    return seen;
}

int64_t sim_value(struct sim *s, uint32_t node, const char *name)
{
    return sim_look(s, node, name).value;
}

void sim_seed(struct sim *s, uint32_t node, const char *address)
{
    struct event event = { .kind = EVENT_SEED };
    event.as.seed.address = address;
    sim_event(s, node, &event);
}

/* --- orders --- */

static void order(struct sim *s, uint32_t node, enum order_kind kind, const char *name)
{
    struct event event = { .kind = EVENT_ORDER };
    sim_machine(s, node)->orders_answered = 0;
    oracle_removes_member(s);
    event.as.order.kind = kind;
    event.as.order.ticket = kind;
    event.as.order.name = bytes_of_text(name);
    sim_event(s, node, &event);
}

void sim_forget(struct sim *s, uint32_t node, const char *member)
{
    oracle_forgets(s, node, member);
    order(s, node, ORDER_FORGET, member);
}

void sim_leave(struct sim *s, uint32_t node)
{
    order(s, node, ORDER_LEAVE, "");
}

bool sim_is_ordered(const struct sim *s, uint32_t node, enum order_result *ret_result)
{
    *ret_result = sim_machine(s, node)->order_result;
    return sim_machine(s, node)->orders_answered > 0;
}
