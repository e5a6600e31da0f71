/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/run.h"

#include "sim/world/faults.h"
#include "sim/world/lives.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define PLAN_CLIENT 2000u
#define LENGTH_S_MIN 10u
#define LENGTH_S_SPREAD 40u
/* Slower ones do as well (SIM-10), but what is asked for takes longer than the wait before it is asked for again. */
#define LINK_BYTES_PER_MS_MIN 6u
#define APART_MS_MAX 60000u
#define STOPPED_AFTER_MS 2000u
#define AWAITED_MS 40000u /* who may have what damage took from all here (chase.c) */
#define HOT_COUNTERS 3u
#define SMALL_COUNTERS_MAX 20u
#define BUSY_MS_MAX 8000u
#define FIRM_MS_MAX 60000u /* after that boots are firm, and what resets left behind goes */
#define REST_WINDOW_MS 10000u
#define LATE_WINDOWS_MAX 60u
#define REST_BEFORE_MS 60000u             /* links that are doubled end, boots become firm */
#define NODE_BYTES_MOST (1280u << 10)     /* tables, buffers, the megabyte that the journal keeps for its next write */
#define REST_GROWTH_BYTES_MOST (8u << 10) /* of each node */
#define LINK_BYTES_MOST (16u << 10)
#define ID_BYTES_MOST 128u
#define PLACE_BYTES_MOST 40u              /* a place and the room of a row that has doubled */
#define CONTROL_BYTES_PER_SECOND_MAX 400u /* for each peer: heartbeats and their answers, now and then a question */

uint32_t run_draw(struct run *r, uint32_t below)
{
    return (uint32_t)random_below(&r->random, below);
}

/* --- drawing a run --- */

/* The first that is drawn of a seed. */
static void draw_clients(struct run *r)
{
    static const uint32_t counters[] = { 1, 3, 20, 100, 1000 };
    random_init(&r->random, r->options.seed * 7919 + 1);
    r->counters = counters[run_draw(r, 5)];
    r->op_every_ms = 10u << run_draw(r, 6);
    r->read_percent = run_draw(r, 50);
    r->name_bytes = run_draw(r, 4) == 0 ? 40 + run_draw(r, 200) : 0;
    r->delta_max = run_draw(r, 8) == 0 ? INT64_C(1) << 40 : 9;
    r->grow_only = run_draw(r, 2) == 0;
    r->burst_one_in = run_draw(r, 2) == 0 ? 16u << run_draw(r, 7) : 0;
}

static void draw_world(struct run *r)
{
    uint32_t slow = run_draw(r, 4) == 0 ? 300 : 20;
    bool small_pieces = run_draw(r, 3) == 0;
    struct sim_options options = { .nodes = r->options.nodes ? r->options.nodes : 2 + run_draw(r, 5),
                                   .seed = r->options.seed,
                                   .async = run_draw(r, 2) == 0,
                                   .grow_only = r->grow_only,
                                   .relays = run_has_relays(r->options.seed),
                                   .barriers = r->options.seed % 4 == 3,
                                   .latency_ms_max = 1 + run_draw(r, slow),
                                   .write_ms_max = run_draw(r, 10),
                                   .sync_ms_max = 1 + run_draw(r, slow),
                                   .link_bytes_per_ms = run_draw(r, 4) == 0
                                                            ? LINK_BYTES_PER_MS_MIN + run_draw(r, 8u << run_draw(r, 6))
                                                            : 0,
                                   .piece_bytes_max = small_pieces ? 1 + run_draw(r, 2000) : 0,
                                   .segment_bytes = 4096u << run_draw(r, 6),
                                   .snapshot_bytes = 5000u << run_draw(r, 6),
                                   .backoff_ms_max = SIM_BACKOFF_MS_MAX >> run_draw(r, 6),
                                   .seeds = 1 + run_draw(r, 3) };
    if (options.seed % 3 == 2) options.grace_ms = 500u << options.seed % 5;
    if (options.seed % 7 < 3) options.retention_ms = 1 + (uint32_t)(options.seed % 7) * 20000;
    if (options.seeds > options.nodes) options.seeds = options.nodes;
    r->nodes_max = options.nodes + 1 + run_draw(r, 3);
    r->disks_lost_max = 1 + run_draw(r, 3);
    r->sim = sim_new(&options);
    r->sim->tally = r->options.tally;
}

/* What this run is like, for whoever reads its trace. */
static void tell_conditions(const struct run *r)
{
    static const char *const forces[] = {
#define X(name, text) #name,
        FORCE_LIST(X)
#undef X
    };
    const struct sim_options *o = &r->sim->options;
    printf("nodes %u, %s, %s, latency to %u ms, write to %u, sync to %u, pieces to %u, segments of %u, %u counters\n",
           o->nodes, o->async ? "async" : "sync", r->grow_only ? "grow-only" : "both signs", o->latency_ms_max,
           o->write_ms_max, o->sync_ms_max, o->piece_bytes_max, o->segment_bytes, r->counters);
    printf("faults, each in so many ms:");
    for (uint32_t i = 0; i < FAULT_COUNT; i++) {
        if (r->every_ms[i] > 0) printf(" %s %u", fault_name(i), r->every_ms[i]);
    }
    printf("\nforced, one in so many:");
    for (uint32_t i = 0; i < FORCE_COUNT; i++) {
        if (r->one_in[i] > 0) printf(" %s %u", forces[i], r->one_in[i]);
    }
    printf("\n");
}

/* --- clients --- */

/* Spreads the counters over all forms of stored names: other databases, fields of hashes, and escaped keys. A field
 * has no TTL of its own, so runs with TTLs leave hashes to sim/application. */
static void scope_name(uint32_t counter, bool has_ttls, char name[320])
{
    struct name_buffer room;
    struct name_parts parts = { .db = (counter + 1) % 3, .key = bytes_of_text(name) };
    if (counter % 2 == 0 && !has_ttls)
        parts = (struct name_parts){ NAME_FIELD, parts.db, bytes_of_text("hash"), parts.key };
    else if (counter % 4 == 1)
        name[parts.key.len++] = (char)NAME_SUFFIX;
    const struct bytes stored = name_encode(&parts, room.bytes);
    memmove(name, stored.ptr, stored.len);
    name[stored.len] = '\0';
}

static void client_name(const struct run *r, uint32_t counter, char name[320])
{
    uint32_t len = 2;
    for (uint32_t rest = counter; rest >= 10; rest /= 10) len++;
    name[0] = 'c';
    for (uint32_t i = len - 1, rest = counter; i > 0; i--, rest /= 10) name[i] = (char)('0' + rest % 10);
    for (uint32_t i = len; i < r->name_bytes; i++) name[len++] = (char)('a' + (counter + i) % 26);
    name[len] = '\0';
    if (r->has_scoped_names) scope_name(counter, r->sim->options.skew_ms > 0, name);
}

static void client_changes(struct run *r, uint32_t node, const char *name)
{
    if (command_runs(r, node, name)) return;
    int64_t delta = 1 + (int64_t)random_below(&r->random, (uint64_t)r->delta_max);
    if (!r->grow_only && run_draw(r, 3) == 0) delta = -delta;
    enum err err = sim_add(r->sim, node, name, delta);
    REQUIRE(err == ERR_OK || err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED || err == ERR_RANGE);
}

/* More than a commit takes at a stretch. (The node may fall in the middle of it.) */
void run_burst(struct run *r, uint32_t node)
{
    char name[320];
    uint32_t count = 1 + run_draw(r, r->counters);
    for (uint32_t i = 0; i < count && sim_is_up(r->sim, node) && !sim_machine(r->sim, node)->paused; i++) {
        client_name(r, i, name);
        client_changes(r, node, name);
    }
}

static void client_acts(struct run *r, uint32_t node)
{
    char name[320];
    if (r->burst_one_in > 0 && run_draw(r, r->burst_one_in) == 0) {
        run_burst(r, node);
        return;
    }
    const bool is_hot = r->counters > HOT_COUNTERS && r->hot_percent > 0 && run_draw(r, 100) < r->hot_percent;
    client_name(r, run_draw(r, 1 + run_draw(r, is_hot ? HOT_COUNTERS : r->counters)), name);
    if (run_draw(r, 100) < r->read_percent) {
        sim_get(r->sim, node, name);
        return;
    }
    client_changes(r, node, name);
}

static void planned(void *context, uint32_t what, uint32_t node)
{
    struct run *r = context;
    if (what != PLAN_CLIENT) {
        fault_strikes(r, what, node);
        return;
    }
    for (uint32_t i = 0; i < r->sim->options.nodes && !r->quiet; i++) {
        const struct machine *m = sim_machine(r->sim, i);
        if (m->up && !m->paused) client_acts(r, i);
        if (m->up && !m->paused && r->options.seed % 8 == 6 && run_draw(r, 8) == 0) oracle_query_request(r->sim, i);
    }
    sim_plan_at(r->sim, 1 + run_draw(r, 2 * r->op_every_ms), PLAN_CLIENT, 0);
}

/* --- healing --- */

static bool takes_part(const struct sim *s, uint32_t node)
{
    return sim_machine(s, node)->up && !sim_machine(s, node)->outside;
}

enum acquaintance { STRANGER, FORGOTTEN, KNOWN };

static enum acquaintance knows(struct sim *s, uint32_t node, uint32_t other)
{
    const struct view *view = sim_view(s, node);
    enum acquaintance found = STRANGER;
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (strcmp(m->node, sim_machine(s, other)->name) == 0) found = m->state == MEMBER_LEFT ? FORGOTTEN : KNOWN;
    }
    view_drop(view);
    return found;
}

/* Two that were told to forget each other find together only if somebody says so. */
static void reconcile(struct sim *s, uint32_t count)
{
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = 0; b < a; b++) {
            if (!takes_part(s, a) || !takes_part(s, b)) continue;
            enum acquaintance there = knows(s, a, b), back = knows(s, b, a);
            if (there != KNOWN && back != KNOWN && (there == FORGOTTEN || back == FORGOTTEN))
                sim_seed(s, a, sim_machine(s, b)->name);
        }
    }
}

/* Whoever knows of each other, in whichever direction, finds together. An operator introduces only those to the first
 * node that are of another crowd: a number below `count` for each. */
static void find_crowds(struct sim *s, uint32_t *crowd, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) crowd[i] = i;
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = 0; b < count; b++) {
            if (crowd[a] == crowd[b] || !takes_part(s, a) || !takes_part(s, b)) continue;
            if (knows(s, a, b) != KNOWN) continue;
            uint32_t from = crowd[b], to = crowd[a];
            for (uint32_t i = 0; i < count; i++) crowd[i] = crowd[i] == from ? to : crowd[i];
        }
    }
}

static void introduce(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = s->options.nodes, first = UINT32_MAX;
    reconcile(s, count);
    uint32_t *crowd = sim_grow(NULL, &(uint32_t){ 0 }, count, sizeof *crowd);
    find_crowds(s, crowd, count);
    for (uint32_t i = 0; i < count; i++) {
        if (!takes_part(s, i)) continue;
        if (first == UINT32_MAX) first = i;
        if (crowd[i] == crowd[first]) continue;
        sim_seed(s, i, sim_machine(s, first)->name);
        uint32_t joined = crowd[i];
        for (uint32_t k = 0; k < count; k++) crowd[k] = crowd[k] == joined ? crowd[first] : crowd[k];
    }
    free(crowd);
}

static void mend_between(struct sim *s)
{
    for (uint32_t a = 0; a < s->options.nodes; a++) {
        for (uint32_t b = 0; b < s->options.nodes; b++) {
            if (!sim_machine(s, a)->outside && !sim_machine(s, b)->outside) sim_mend(s, a, b);
        }
    }
    network_mended(s);
}

/* In order, or to leave. */
static bool is_stopping(struct sim *s, uint32_t node)
{
    return sim_is_up(s, node) && keyspace_writes_refused(node_keyspace(sim_node(s, node))) == ERR_CLOSED;
}

/* The nodes that are not `outside` are healed; the others stay as dead as they are, or are cut off. */
void run_heal(struct run *r)
{
    struct sim *s = r->sim;
    faults_end(r);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        struct machine *m = sim_machine(s, i);
        if (m->outside) {
            sim_isolate(s, i);
            continue;
        }
        m->blow = BLOW_NONE;
        m->stalls = false;
        disk_calm(m->disk);
        sim_resume(s, i);
        if (is_stopping(s, i) || disk_is_dark(m->disk)) sim_kill(s, i); /* it would be gone in a moment */
        if (!m->up) sim_start(s, i);
    }
    mend_between(s);
    introduce(r);
}

static bool is_agreed(struct sim *s)
{
    char problem[PROBLEM_BYTES];
    return oracle_members_agree(s, problem) && oracle_is_at_rest(s, problem);
}

void run_agree(struct run *r, const char *who)
{
    struct sim *s = r->sim;
    uint64_t began = s->now_ms;
    sim_moment(s, 0, who, 0, 0);
    uint64_t limit_ms = RUN_AGREE_MS_FOR(s->options.backoff_ms_max);
    const uint64_t carry_ms =
        s->options.link_bytes_per_ms > 0 ? sim_carry_ms(s) : 0;                  /* of fast ones it seldom counts */
    if (s->options.skew_ms > 0) limit_ms += TTL_MS_MAX + 2 * s->options.skew_ms; /* near a deadline clocks disagree */
    if (s->damaged) limit_ms += (s->options.tidies ? 2 : 1) * AWAITED_MS;
    bool agreed = sim_run_until(s, is_agreed, limit_ms + carry_ms);
    if (!agreed && s->options.forget_after_ms > 0) { /* a node without peers may be forgotten before it is dialled */
        introduce(r);
        agreed = sim_run_until(s, is_agreed, limit_ms + carry_ms);
    }
    const uint64_t carry_all_ms = agreed ? 0 : sim_carry_ms(s); /* two histories that met are more than either was */
    if (carry_all_ms > carry_ms) agreed = sim_run_until(s, is_agreed, carry_all_ms - carry_ms);
    oracle_check_rest(s);
    oracle_check_members(s);
    REQUIRE(agreed);
    uint64_t took = s->now_ms - began;
    if (took > s->tally->converged_ms_max) s->tally->converged_ms_max = took;
}

static void choose_healed(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = s->options.nodes, chosen = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct machine *m = sim_machine(s, i);
        m->outside = m->stopped_for_good || run_draw(r, 3) == 0;
        chosen += !m->outside;
    }
    for (uint32_t i = 0; i < count && chosen == 0; i++) {
        struct machine *m = sim_machine(s, i);
        if (m->stopped_for_good) continue;
        m->outside = false;
        chosen++;
    }
}

/* --- at rest --- */

static void rest_for_a_while(struct sim *s, uint64_t *sent)
{
    uint64_t before = 0, after = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) before += sim_bytes_sent(s, i);
    sim_run_ms(s, REST_WINDOW_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) after += sim_bytes_sent(s, i);
    *sent = after - before;
}

/* Invariant (10): what nodes hold beside their counters is bounded by links and replica ids, and by the recent places,
 * of which a replica has at most as many as entries. */
static void check_memory(struct run *r)
{
    struct sim *s = r->sim;
    uint64_t nodes = 0, counters = 0, entries = deeds_count(&s->deeds), ids = s->registry.lines_count;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) continue;
        nodes++;
        counters += keyspace_bytes(node_keyspace(sim_node(s, i)));
        uint32_t met = replicas_count(node_replicas(sim_node(s, i))); /* with those that the registry does not know */
        if (met > ids) ids = met;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        uint64_t seqs = sim_is_up(s, i) ? oracle_seqs_of(s, i) : 0;
        if (seqs > entries) entries = seqs; /* deeds are not always followed */
    }
    uint64_t most =
        nodes * (NODE_BYTES_MOST + nodes * (LINK_BYTES_MOST + ids * ID_BYTES_MOST) + entries * PLACE_BYTES_MOST);
    uint64_t beside = mem_held() - r->held_before - counters;
    s->tally->checks[CHECK_MEMORY_BOUNDED]++;
    if (beside > most)
        oracle_fail(s, 0, "MEMORY_BOUNDED", "%llu bytes beside the counters, at most %llu", (unsigned long long)beside,
                    (unsigned long long)most);
}

/* Invariant (10): what is said at rest does not grow with what was said before. */
static void check_control(struct run *r)
{
    struct sim *s = r->sim;
    uint64_t first, second, nodes = s->options.nodes;
    const uint64_t most = nodes * nodes * CONTROL_BYTES_PER_SECOND_MAX * (REST_WINDOW_MS / 1000);
    sim_run_ms(s, s->options.tidies ? 2 * REST_BEFORE_MS : REST_BEFORE_MS); /* boots are firm before bases go */
    rest_for_a_while(s, &first);
    /* What a node has from elsewhere meanwhile may still come over a slow link, but it ends. */
    for (uint32_t i = 0; i < LATE_WINDOWS_MAX && first > most; i++) rest_for_a_while(s, &first);
    uint64_t held = mem_held();
    rest_for_a_while(s, &second);
    if (mem_held() > held + nodes * REST_GROWTH_BYTES_MOST)
        oracle_fail(s, 0, "MEMORY_BOUNDED", "%llu bytes more after a while at rest",
                    (unsigned long long)(mem_held() - held));
    s->tally->checks[CHECK_CONTROL_CONSTANT]++;
    if (second > most || second > first + first / 2 + 1000 * nodes)
        oracle_fail(s, 0, "CONTROL_CONSTANT", "%llu bytes at rest, then %llu, at most %llu", (unsigned long long)first,
                    (unsigned long long)second, (unsigned long long)most);
    oracle_check_rest(s);
}

/* A cluster that starts as a whole finds itself. */
static void start_all_anew(struct run *r)
{
    struct sim *s = r->sim;
    bool power = run_draw(r, 2) == 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (power)
            sim_power_cut(s, i);
        else if (sim_is_up(s, i))
            sim_kill(s, i);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->stopped_for_good) sim_start(s, i);
    }
}

/* Who said goodbye and comes back knowing nobody is found by the others. */
static void replace_one(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t node = run_draw(r, s->options.nodes);
    if (!sim_is_up(s, node)) return;
    sim_stop(s, node);
    sim_run_ms(s, STOPPED_AFTER_MS);
    REQUIRE(!sim_is_up(s, node));
    sim_lose_disk(s, node);
    sim_start(s, node);
}

/* In the end some clusters go through a restart, and nothing has become of what was there. */
static void start_anew(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t story = run_draw(r, 8);
    uint64_t before = oracle_entries_of_all(s);
    if (story > 1) return;
    s->options.no_seeds = true;
    if (story == 0)
        start_all_anew(r);
    else
        replace_one(r);
    run_agree(r, "after a restart");
    if (s->damaged && s->lossy) return; /* what was damaged everywhere is gone when it is read again */
    if (s->histories) return;           /* an empty disk is filled with either of them */
    s->tally->checks[CHECK_FOUND_AGAIN]++;
    if (oracle_entries_of_all(s) != before) oracle_fail(s, 0, "FOUND_AGAIN", "other entries than before the restart");
}

/* --- the phases --- */

static void be_unsafe(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t length_s = r->options.length_s ? r->options.length_s : LENGTH_S_MIN + run_draw(r, LENGTH_S_SPREAD);
    r->quiet = r->calm = false;
    faults_begin(r);
    forces_begin(r);
    sim_run_ms(s, length_s * 1000u);
    forces_end();
    r->calm = true;
}

/* Half of the time clients go on while those who were away catch up. */
static void stay_busy(struct run *r)
{
    r->quiet = run_draw(r, 2) == 0;
    if (!r->quiet) sim_run_ms(r->sim, run_draw(r, BUSY_MS_MAX));
    r->quiet = true;
}

/* One of the rest, by which it can meet them all. */
static bool knows_a_third(struct sim *s, uint32_t node, uint32_t other)
{
    bool is_known = false;
    for (uint32_t i = 0; i < s->options.nodes; i++)
        is_known |= i != node && i != other && takes_part(s, i) && knows(s, node, i) == KNOWN;
    return is_known;
}

/* Sometimes two of them cannot reach each other, and hear of each other by the rest. */
static void cut_a_pair(struct run *r)
{
    struct sim *s = r->sim;
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) count += takes_part(s, i);
    if (count < 3 || run_draw(r, 2) > 0) return;
    const uint32_t a = run_draw(r, s->options.nodes), b = run_draw(r, s->options.nodes);
    if (a == b || !takes_part(s, a) || !takes_part(s, b)) return;
    if (!knows_a_third(s, a, b) || !knows_a_third(s, b, a)) return;
    sim_cut_both(s, a, b);
    s->is_bridged = true;
}

/* Faults strike, then some nodes are healed, and then all. */
static void live(struct run *r)
{
    struct sim *s = r->sim;
    be_unsafe(r);
    choose_healed(r);
    run_heal(r);
    cut_a_pair(r);
    stay_busy(r);
    run_agree(r, "some are healed");
    if (run_draw(r, 4) == 0) sim_run_ms(s, run_draw(r, APART_MS_MAX));
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_machine(s, i)->outside = sim_machine(s, i)->stopped_for_good;
    s->is_bridged = false;
    run_heal(r);
    stay_busy(r);
    run_agree(r, "all are healed");
}

static void add_to_some(struct run *r, uint32_t node, uint32_t count)
{
    char name[320];
    for (uint32_t i = 0; i < count && sim_is_up(r->sim, node); i++) {
        client_name(r, run_draw(r, r->counters), name);
        client_changes(r, node, name);
        sim_run_ms(r->sim, run_draw(r, 100));
    }
}

/* In a cluster that is seldom written to a disk goes back, and its node is asked as often as in the time that it has
 * lost. Where the two histories are equally long no block ever shows that they are two. */
static void go_back_at_rest(struct run *r)
{
    struct sim *s = r->sim;
    if (r->every_ms[FAULT_DISK_OLD] == 0 || s->disks_old >= DISKS_OLD_MAX) return;
    if (s->options.tidies) return; /* commands_end wants every replica with its owner, and has an old disk of its own */
    const uint32_t node = run_draw(r, s->options.nodes), count = 1 + run_draw(r, 3);
    if (!sim_is_up(s, node)) return;
    sim_keep_image(s, node);
    add_to_some(r, node, count);
    sim_run_ms(s, run_draw(r, 3000));
    sim_kill(s, node);
    sim_restore_image(s, node);
    s->tally->faults[FAULT_DISK_OLD]++;
    sim_isolate(s, node);
    sim_start(s, node);
    add_to_some(r, node, count);
    run_heal(r);
    run_agree(r, "a disk went back at rest");
}

bool run_is_small(uint64_t seed)
{
    struct run r = { .options.seed = seed };
    draw_clients(&r);
    return r.counters <= SMALL_COUNTERS_MAX;
}

static void draw_all(struct run *r)
{
    draw_clients(r);
    draw_world(r);
    faults_draw(r);
    forces_draw(r);
    if (r->options.shape) {
        r->options.shape(r);
        return;
    }
    commands_draw(r);
    if (r->options.seed % 2 == 0) r->sim->options.forget_after_ms = r->every_ms[FAULT_FORGET];
}

bool run_has_deadlines(uint64_t seed, uint32_t nodes)
{
    struct tally unused = { 0 };
    struct run r = { .options = { .seed = seed, .nodes = nodes, .tally = &unused } };
    draw_all(&r);
    const bool has_deadlines = r.sim->options.skew_ms > 0;
    sim_free(r.sim);
    return has_deadlines;
}

void run_seed(const struct run_options *options)
{
    struct run r = { .options = *options, .held_before = mem_held() };
    draw_all(&r);
    if (options->tally->tells) tell_conditions(&r);
    if (run_draw(&r, 2) == 0) r.hot_percent = 50;
    sim_plan(r.sim, planned, &r);
    for (uint32_t i = 0; i < r.sim->options.nodes; i++) sim_start(r.sim, i);
    sim_plan_at(r.sim, 1, PLAN_CLIENT, 0);
    live(&r);
    /* Once more, now that boots are firm and something was let go of. */
    if (r.sim->disks_old + r.sim->disks_copied == 0 && run_draw(&r, 2) == 0) {
        sim_run_ms(r.sim, run_draw(&r, FIRM_MS_MAX));
        live(&r);
    }
    go_back_at_rest(&r);
    commands_end(&r);
    check_control(&r);
    check_memory(&r);
    start_anew(&r);
    r.sim->tally->runs++;
    r.sim->tally->excused += r.sim->histories || r.sim->guessed > 0;
    sim_free(r.sim);
    REQUIRE(mem_held() == r.held_before);
}

/* As the clients of other runs, but at an even pace: exactly 100 increments a second and node, all at the same time. */
static void speed_planned(void *context, uint32_t what, uint32_t node)
{
    struct run *r = context;
    client_acts(r, node);
    sim_plan_at(r->sim, r->op_every_ms, what, node);
}

/* With snapshots, as in any other run: a journal that only grows would measure how fast the machine hands out memory.
 */
void run_speed(uint64_t seed, uint32_t seconds, enum speed_kind kind, struct tally *tally)
{
    struct run r = { .options = { .seed = seed, .tally = tally }, .counters = 1000, .op_every_ms = 10, .delta_max = 9 };
    random_init(&r.random, seed);
    r.sim = sim_new(&(struct sim_options){ .nodes = 5,
                                           .seed = seed,
                                           .latency_ms_max = 2,
                                           .sync_ms_max = 8,
                                           .snapshot_bytes = 1u << 20,
                                           .no_waits = kind != SPEED_WITH_WAITS,
                                           .unchecked = kind == SPEED_UNCHECKED });
    r.sim->tally = tally;
    sim_plan(r.sim, speed_planned, &r);
    sim_start_all(r.sim);
    for (uint32_t i = 0; i < r.sim->options.nodes; i++) sim_plan_at(r.sim, 1, PLAN_CLIENT, i);
    sim_run_ms(r.sim, seconds * 1000u);
    sim_free(r.sim);
}
