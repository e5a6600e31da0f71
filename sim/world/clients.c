/* SPDX-License-Identifier: Apache-2.0 */
/* Simulated clients: their commands and the release of replies. As in the server, a reply is sent once its commit is
 * written (`async`) or synced (`sync`). */
#include "sim/world/by_name.h"
#include "sim/world/world.h"

#include <stdlib.h>

static void operation_add(struct sim *s, uint32_t node, const struct operation *o)
{
    struct machine *m = sim_machine(s, node);
    m->waiting = sim_grow(m->waiting, &m->waiting_cap, m->waiting_count, sizeof *m->waiting);
    m->waiting[m->waiting_count] = *o;
    m->waiting[m->waiting_count].watermark = sim_reply_commit(s, node, o->watermark);
    m->waiting[m->waiting_count++].id = ++s->operations;
}

static void check_shown(struct sim *s, uint32_t node, uint32_t counter, const struct read_result *reading)
{
    if (s->options.unchecked) return;
    if (s->options.commands) {
        oracle_check_read(s, node, counter, reading->value, reading->exists, false);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    int64_t expected = oracle_value(s, node, counter);
    if (reading->value != expected)
        oracle_fail(s, node, "READ_EXACT", "%s shows %lld, expected %lld", s->registry.counters[counter].name,
                    (long long)reading->value, (long long)expected);
}

static bool is_on_a_disk(const struct sim *s, const struct fact *entry)
{
    bool is_found = entry->seq <= s->registry.origins[entry->origin].synced;
    for (uint32_t i = 0; i < s->options.nodes && !is_found; i++) {
        const struct ledger *l = &sim_machine(s, i)->ledger;
        is_found = entry->origin < l->origins_cap && entry->seq <= l->durable[entry->origin];
    }
    return is_found;
}

/* The node's latest append with an entry of the counter that a power loss of all nodes could destroy; 0: none. The
 * answer is unknown once a disk is gone, or a block has arrived without the frames that preceded it. */
static uint64_t append_at_risk(const struct sim *s, const struct ledger *l, uint32_t counter)
{
    if (s->options.unchecked || s->disks_lost > 0 || s->has_stale_frames || !s->has_boot_markers) return 0;
    for (uint32_t i = l->appends_count; i-- > 0;) {
        const struct append_facts *a = &l->appends[i];
        for (uint32_t k = 0; !a->synced && k < a->facts_merged; k++) {
            if (a->facts[k].counter == counter && !is_on_a_disk(s, &a->facts[k])) return a->number;
        }
    }
    return 0;
}

/* A reply must wait for the commit that holds the local writes it shows: the next commit, or the last one that included
 * the counter. The ledger tracks the latter only in checked runs. The same goes for peers' entries that are on no disk.
 */
static void check_watermark(struct sim *s, uint32_t node, uint32_t counter, uint64_t watermark, bool is_change)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint64_t taken = l->taken_by[counter], done = sim_machine(s, node)->synced;
    bool is_next = is_change || (!s->options.unchecked && l->changed[counter]);
    uint64_t least = is_next ? l->append_last + 1 : !s->options.unchecked && taken > done ? taken : 0;
    const uint64_t at_risk = append_at_risk(s, l, counter);
    if (at_risk > least) least = at_risk;
    watermark = sim_key_reply_commit(s, node, s->registry.counters[counter].name, watermark);
    s->tally->checks[CHECK_REPLY_DURABLE]++;
    if (watermark < least)
        oracle_fail(s, node, "REPLY_DURABLE", "a reply about %s waits for commit %llu, and should for %llu",
                    s->registry.counters[counter].name, (unsigned long long)watermark, (unsigned long long)least);
}

/* Records a change to the node's own entry. adds: it was an increment, possibly by 0. */
static void note_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    op_log_change(s, node, counter, adds, delta);
    ledger_fit_counter(l, counter);
    l->total[counter] += delta;
    if (s->options.unchecked) return;
    l->changed_count += !l->changed[counter];
    l->changed[counter] = 1;
}

/* Records that the node has cleared the counter, as DEL does. */
static void record_delete(struct sim *s, uint32_t node, uint32_t counter)
{
    note_change(s, node, counter, false, 0);
    op_log_clear(s, node, counter, true);
    reset_oracle_command(s, node, counter, &(struct reset_oracle_command){ .clears_all = true });
}

/* A newly created counter must not inherit an earlier TTL, unless the node that set it had seen writes that this one
 * lacks. */
static void check_created(struct sim *s, uint32_t node, uint32_t counter, const struct read_result *before,
                          const struct read_result *after)
{
    if (before->exists || s->options.skew_ms == 0) return;
    s->tally->checks[CHECK_READ_TTL]++;
    if (after->expires_ms == 0 || !reset_oracle_has_all(s, node)) return;
    oracle_explain(s, node, counter);
    oracle_fail(s, node, "READ_TTL", "%s is new, but expires at %llu", s->registry.counters[counter].name,
                (unsigned long long)after->expires_ms);
}

enum err oracle_add(struct sim *s, uint32_t node, struct bytes name, int64_t delta)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    struct read_result before = { .exists = true }, reading;
    REQUIRE(delta != 0);
    sim_tick_clock(s, node);
    if (s->options.skew_ms > 0) keyspace_get(k, keyspace_hash(k, name), name, &before);
    enum err err = add_by_name(k, name, delta, &reading);
    if (err != ERR_OK) return err;
    s->tally->increments++;
    uint32_t counter = registry_counter(&s->registry, name);
    check_created(s, node, counter, &before, &reading);
    note_change(s, node, counter, true, delta);
    if (s->options.commands) reset_oracle_add(s, node, counter, delta);
    check_shown(s, node, counter, &reading);
    check_watermark(s, node, counter, reading.commit, true);
    operation_add(s, node,
                  &(struct operation){ .writes = true,
                                       .counter = counter,
                                       .delta = delta,
                                       .value = reading.value,
                                       .lower_bound = oracle_lower_bound(s, node, counter),
                                       .watermark = reading.commit });
    return ERR_OK;
}

/* Unless the node is catching up, or the time has passed by a peer's clock, the key has the TTL that was set. */
static void check_expiry(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                         const struct changed *changed)
{
    if (change->ttl != TTL_CHANGE_AT || change->at_ms <= sim_expiry_clock_ms(s, node) + 2 * s->options.skew_ms) return;
    if ((change->ttl_conditions & IF_NO_TTL && changed->before.expires_ms > 0) || !reset_oracle_has_all(s, node))
        return;
    s->tally->checks[CHECK_READ_TTL]++;
    if (changed->after.expires_ms != change->at_ms)
        oracle_fail(s, node, "READ_TTL", "%s expires at %llu, expected %llu", s->registry.counters[counter].name,
                    (unsigned long long)changed->after.expires_ms, (unsigned long long)change->at_ms);
}

static void record_change(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                          const struct changed *changed)
{
    const struct reset_oracle_command command = { .clears_all =
                                                      change->kind == CHANGE_SET || change->kind == CHANGE_DELETE,
                                                  .clears_own = change->kind == CHANGE_DRAIN,
                                                  .has_value = change->kind == CHANGE_SET,
                                                  .value = change->amount };
    const int64_t delta = change->kind == CHANGE_ADD ? changed->applied : 0;
    const bool sets_ttl = change->kind == CHANGE_TTL || change->ttl == TTL_CHANGE_AT || change->ttl == TTL_CHANGE_AFTER;
    s->registry.counters[counter].may_expire |= sets_ttl || change->conditions & IF_ABSENT;
    check_expiry(s, node, counter, change, changed);
    if (change->kind == CHANGE_TTL) return; /* it need not rewrite the counter's entry */
    if (change->kind == CHANGE_ADD && !sets_ttl) check_created(s, node, counter, &changed->before, &changed->after);
    note_change(s, node, counter, change->kind == CHANGE_ADD, delta);
    if (change->kind == CHANGE_ADD) reset_oracle_add(s, node, counter, delta);
    if (!command.clears_all && !command.clears_own) return;
    op_log_clear(s, node, counter, command.clears_all);
    reset_oracle_command(s, node, counter, &command);
}

/* Whether the change must apply, given the state that the reply reports (which is checked separately). No TTL counts as
 * an infinite one. */
static bool should_apply(const struct change *change, const struct read_result *found)
{
    const uint64_t expiry_ms = found->expires_ms > 0 ? found->expires_ms : EXPIRY_NEVER;
    const int128 sum = (int128)found->value + change->amount;
    if (change->kind == CHANGE_ADD) return change->saturate || (sum >= change->lower && sum <= change->upper);
    if (change->kind == CHANGE_SET) return !(change->conditions & (found->exists ? IF_ABSENT : IF_PRESENT));
    if (!found->exists || change->kind != CHANGE_TTL) return found->exists;
    if (change->ttl == TTL_CHANGE_PERSIST) return expiry_ms < EXPIRY_NEVER;
    if (change->conditions & (expiry_ms < EXPIRY_NEVER ? IF_NO_TTL : IF_HAS_TTL)) return false;
    if (change->conditions & IF_EXPIRES_LATER) return change->at_ms > expiry_ms;
    return !(change->conditions & IF_EXPIRES_SOONER) || change->at_ms < expiry_ms;
}

/* A sum outside int64 is shown saturated, so its exact value is unknown. */
static bool is_correct_amount(const struct change *change, int64_t before, int64_t applied)
{
    const int128 wanted = (int128)before + change->amount;
    const int128 bounded = wanted > change->upper ? change->upper : wanted < change->lower ? change->lower : wanted;
    return applied == bounded - before || before == INT64_MAX || before == INT64_MIN;
}

static void check_done(struct sim *s, uint32_t node, uint32_t counter, const struct change *change,
                       const struct changed *changed)
{
    const struct read_result *before = &changed->before, *after = &changed->after;
    const int128 sum = (int128)before->value + changed->applied;
    bool is_right = changed->done == should_apply(change, before);
    if (change->kind == CHANGE_DRAIN) /* oracle_check_drained checks the amount */
        is_right = changed->done ? before->exists : changed->applied == 0;
    if (!changed->done) is_right &= before->value == after->value && before->expires_ms == after->expires_ms;
    if (changed->done && change->kind == CHANGE_ADD) is_right &= sum >= change->lower && sum <= change->upper;
    if (changed->done && change->kind == CHANGE_ADD)
        is_right &= is_correct_amount(change, before->value, changed->applied);
    s->tally->checks[CHECK_CONDITION]++;
    if (!is_right)
        oracle_fail(s, node, "CONDITION", "%s had %lld until %llu, %lld were applied, %s",
                    s->registry.counters[counter].name, (long long)before->value,
                    (unsigned long long)before->expires_ms, (long long)changed->applied,
                    changed->done ? "done" : "not done");
}

enum err oracle_change(struct sim *s, uint32_t node, struct bytes name, const struct change *change)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    const uint32_t counter = registry_counter(&s->registry, name);
    struct changed changed;
    sim_tick_clock(s, node);
    reset_oracle_prepare(s, node, counter);
    enum err err = change_by_name(k, name, change, &changed);
    if (err != ERR_OK) return err;
    s->tally->commands++;
    ledger_fit_counter(&m->ledger, counter);
    check_shown(s, node, counter, &changed.before);
    if (change->kind == CHANGE_DRAIN) oracle_check_drained(s, node, counter, changed.applied);
    check_done(s, node, counter, change, &changed);
    if (changed.done) record_change(s, node, counter, change, &changed);
    check_shown(s, node, counter, &changed.after);
    check_watermark(s, node, counter, changed.after.commit, changed.done);
    operation_add(s, node,
                  &(struct operation){ .writes = changed.done,
                                       .counter = counter,
                                       .delta = change->kind == CHANGE_DRAIN ? -changed.applied : changed.applied,
                                       .watermark = changed.after.commit });
    return ERR_OK;
}

static bool read_exists(struct sim *s, uint32_t node, struct bytes name)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const uint32_t counter = registry_counter(&s->registry, name);
    struct read_result reading;
    keyspace_get(k, keyspace_hash(k, name), name, &reading);
    ledger_fit_counter(&sim_machine(s, node)->ledger, counter);
    check_shown(s, node, counter, &reading);
    return reading.exists;
}

static void record_set(struct sim *s, uint32_t node, const struct named_amount *item, uint64_t commit)
{
    const uint32_t counter = registry_counter(&s->registry, item->name);
    s->registry.counters[counter].may_expire = true;
    note_change(s, node, counter, false, 0);
    op_log_clear(s, node, counter, true);
    if (!read_exists(s, node, item->name))
        oracle_fail(s, node, "EXISTS", "%s was set but does not exist", s->registry.counters[counter].name);
    check_watermark(s, node, counter, commit, true);
    operation_add(s, node, &(struct operation){ .writes = true, .counter = counter, .watermark = commit });
}

static enum err oracle_set_absent(struct sim *s, uint32_t node, const struct named_amount *items, uint32_t count)
{
    bool is_free = true, done;
    uint64_t commit;
    sim_tick_clock(s, node);
    for (uint32_t i = 0; i < count; i++) is_free &= !read_exists(s, node, items[i].name);
    enum err err = keyspace_set_all(node_keyspace(sim_node(s, node)), items, count, true, &done, &commit, NULL);
    if (err != ERR_OK) return err;
    s->tally->commands++;
    s->tally->checks[CHECK_CONDITION]++;
    if (done != is_free) oracle_fail(s, node, "CONDITION", "MSETNX was %s", done ? "done" : "not done");
    for (uint32_t i = 0; i < count && done; i++) record_set(s, node, &items[i], commit);
    return ERR_OK;
}

/* Every key that exists at the start must be cleared. The flush runs in slices, as in the server. */
enum err oracle_flush(struct sim *s, uint32_t node, uint32_t cells_max)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    const uint32_t count = s->registry.counters_count;
    struct read_result *reading = sim_grow(NULL, &(uint32_t){ 0 }, count, sizeof *reading);
    struct flush flush = { .stripe = 0 };
    enum err err = ERR_OK;
    sim_tick_clock(s, node);
    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t c = 0; c < count; c++) {
            const struct bytes name = bytes_of(s->registry.counters[c].name, s->registry.counters[c].name_len);
            const bool existed = reading[c].exists;
            if (!counter_record_holds_value(&s->registry.counters[c])) continue;
            if (pass == 0) reset_oracle_prepare(s, node, c);
            keyspace_get(k, keyspace_hash(k, name), name, &reading[c]);
            if (!existed || reading[c].exists) continue;
            record_delete(s, node, c);
            check_shown(s, node, c, &reading[c]);
            operation_add(s, node, &(struct operation){ .writes = true, .counter = c, .watermark = flush.commit });
        }
        while (pass == 0 && err == ERR_OK && !flush.has_ended) err = keyspace_flush(k, &flush, cells_max);
    }
    for (uint32_t c = 0; c < count && err == ERR_OK; c++) {
        if (reading[c].exists) oracle_fail(s, node, "EXISTS", "%s outlived a flush", s->registry.counters[c].name);
    }
    free(reading);
    return err;
}

uint64_t oracle_read(struct sim *s, uint32_t node, struct bytes name)
{
    struct machine *m = sim_machine(s, node);
    struct keyspace *k = node_keyspace(m->node);
    struct read_result reading;
    sim_tick_clock(s, node);
    keyspace_get(k, keyspace_hash(k, name), name, &reading);
    s->tally->reads++;
    uint32_t counter = registry_counter(&s->registry, name);
    ledger_fit_counter(&m->ledger, counter);
    check_shown(s, node, counter, &reading);
    check_watermark(s, node, counter, reading.commit, false);
    operation_add(s, node,
                  &(struct operation){ .counter = counter,
                                       .value = reading.value,
                                       .lower_bound = oracle_lower_bound(s, node, counter),
                                       .watermark = reading.commit });
    oracle_release_replies(s, node);
    return reading.commit;
}

/* Checks that the reply to a read or an increment is monotonic. */
static void check_monotonic(struct sim *s, uint32_t node, const struct operation *o)
{
    int64_t *shown = &sim_machine(s, node)->ledger.shown[o->counter];
    if (!s->options.grow_only) return;
    s->tally->checks[CHECK_READ_MONOTONIC]++;
    if (o->value < o->lower_bound)
        oracle_fail(s, node, "READ_MONOTONIC", "reply %llu showed %s as %lld after %lld", (unsigned long long)o->id,
                    s->registry.counters[o->counter].name, (long long)o->value, (long long)o->lower_bound);
    if (o->value > *shown) *shown = o->value;
}

/* check_watermark has already checked which commit the reply waited for. */
static void acknowledge_write(struct sim *s, uint32_t node, const struct operation *o)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (l->is_corrupted) {
        oracle_outcome_unknown(s, o);
        return;
    }
    s->registry.counters[o->counter].acknowledged += o->delta;
}

void oracle_release_replies(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    uint64_t done = flush_acknowledged(&m->flush.state);
    uint32_t kept = 0;
    op_log_acknowledge(s, node);
    for (uint32_t i = 0; i < m->waiting_count; i++) {
        const struct operation *o = &m->waiting[i];
        if (o->watermark > done) {
            m->waiting[kept++] = *o;
            continue;
        }
        if (o->writes) acknowledge_write(s, node, o);
        check_monotonic(s, node, o);
    }
    m->waiting_count = kept;
}

enum err sim_add(struct sim *s, uint32_t node, const char *name, int64_t delta)
{
    enum err err = oracle_add(s, node, bytes_of_text(name), delta);
    if (err != ERR_OK) return err;
    const struct machine *m = sim_machine(s, node);
    const uint64_t commit = m->waiting[m->waiting_count - 1].watermark;
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    oracle_wait(s, node, commit);
    return ERR_OK;
}

enum err sim_change(struct sim *s, uint32_t node, const char *name, const struct change *change)
{
    enum err err = oracle_change(s, node, bytes_of_text(name), change);
    if (err != ERR_OK) return err;
    const struct machine *m = sim_machine(s, node);
    const uint64_t commit = m->waiting[m->waiting_count - 1].watermark;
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

struct read_result sim_read(struct sim *s, uint32_t node, const char *name)
{
    struct keyspace *k = node_keyspace(sim_machine(s, node)->node);
    struct read_result reading;
    sim_tick_clock(s, node);
    keyspace_get(k, keyspace_hash(k, bytes_of_text(name)), bytes_of_text(name), &reading);
    return reading;
}

int64_t sim_value(struct sim *s, uint32_t node, const char *name)
{
    return sim_read(s, node, name).value;
}

void sim_seed(struct sim *s, uint32_t node, const char *address)
{
    struct event event = { .kind = EVENT_SEED };
    event.as.seed.address = address;
    sim_event(s, node, &event);
}

void sim_discover(struct sim *s, uint32_t node, uint32_t found)
{
    struct event event = { .kind = EVENT_SEED };
    event.as.seed.address = sim_machine(s, found)->name;
    event.as.seed.from_discovery = true;
    sim_event(s, node, &event);
}

/* --- admin requests --- */

static void send_admin_request(struct sim *s, uint32_t node, enum admin_request_kind kind, const char *name)
{
    struct event event = { .kind = EVENT_ADMIN_REQUEST };
    sim_machine(s, node)->admin_replies = 0;
    oracle_removes_member(s);
    event.as.admin.kind = kind;
    event.as.admin.ticket = kind;
    event.as.admin.name = bytes_of_text(name);
    sim_event(s, node, &event);
}

void sim_forget(struct sim *s, uint32_t node, const char *member)
{
    oracle_forgets(s, node, member);
    send_admin_request(s, node, ADMIN_FORGET, member);
}

void sim_override_vote(struct sim *s, uint32_t node, const char *member)
{
    oracle_forgets(s, node, member);
    send_admin_request(s, node, ADMIN_FORGET_OVERRIDING, member);
}

void sim_leave(struct sim *s, uint32_t node)
{
    s->ids_forced++; /* a node that runs on after its handover takes a new ID */
    send_admin_request(s, node, ADMIN_LEAVE, "");
}

bool sim_admin_result(const struct sim *s, uint32_t node, enum admin_result *ret_result)
{
    *ret_result = sim_machine(s, node)->admin_result;
    return sim_machine(s, node)->admin_replies > 0;
}
