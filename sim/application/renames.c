/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/renames.h"

#include "base/alloc.h"
#include "command/copy_recovery.h"
#include "command/counter.h"
#include "command/jobs.h"
#include "sim/application/cluster.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#include <inttypes.h>

#define NODES_MAX 3u
#define MOVED (KEY_ATOMIC_MEMBERS_MAX + 100) /* the source's members; the old target has some of them, and others */
#define MEMBERS (MOVED + 600)
#define LATER_WRITES 40u
#define TTL_MS 3600000u
#define WAIT_MS_MAX 120000u
#define ABSENT INT64_MIN

enum { RENAMER, PEER };
enum side { SOURCE, TARGET, SIDES };
enum sequel { ONLY_WRITES, RETRY, DELETE_TARGET, RENAME_ONTO_TARGET, DELETE_SOURCE, SEQUELS };

static const char *const key_names[] = { "source", "target", "other" };

enum later_write { UNTOUCHED, INCREMENTED, ASSIGNED };

struct member_model {
    enum later_write write; /* each member gets at most one */
    enum side side;
    int64_t amount;
    int64_t seen[SIDES]; /* by the peer's clients, after their last write */
    bool was_in_target;  /* as they saw it, before or after they replaced that key */
};

/* What the server has on its first worker. */
struct resumer {
    struct sim_session session;
    struct service_ops ops;
    struct key_claims claims;
    struct copy_recovery recovery;
    enum recovery_state state;
};

struct renames_run {
    struct run run;
    enum key_type type;
    enum sequel sequel;
    bool is_replicated; /* the peer has got a part of the rename */
    bool has_ended;     /* on its node, before the failure */
    uint64_t expires_ms;
    struct resumer resumers[NODES_MAX];
    struct sim_session client;
    struct member_model members[MEMBERS];
};

static uint32_t draw(struct renames_run *r, uint32_t below)
{
    return run_draw(&r->run, below);
}

static void expect(struct renames_run *r, uint32_t node, bool holds, const char *what, uint32_t member)
{
    r->run.sim->tally->checks[CHECK_KEY_WHOLE]++;
    if (!holds) oracle_fail(r->run.sim, node, "KEY_WHOLE", "%s (member %u, sequel %d)", what, member, r->sequel);
}

/* The keys */

static struct keyspace *keyspace_of(const struct renames_run *r, uint32_t node)
{
    sim_tick_clock(r->run.sim, node);
    return node_keyspace(sim_node(r->run.sim, node));
}

static struct key_ref ref_of(struct keyspace *k, uint32_t key)
{
    const struct bytes name = bytes_of_text(key_names[key]);
    return key_in_db(name, keyspace_hash_key(k, name), 0);
}

static void commit(struct renames_run *r, uint32_t node)
{
    sim_event(r->run.sim, node, &(struct event){ .kind = EVENT_DIRTY });
}

/* The members of a set all read as 0. */
static int64_t stored_amount(const struct renames_run *r, int64_t amount)
{
    return r->type == KEY_SET ? 0 : amount;
}

static void write_member(struct renames_run *r, uint32_t node, uint32_t key, uint32_t number, bool adds, int64_t amount)
{
    struct keyspace *k = keyspace_of(r, node);
    const struct key_ref ref = ref_of(k, key);
    struct member_value member = { bytes_of(&number, sizeof number), .value = amount, .score = (double)amount };
    const struct member_write write = { .kind = adds && r->type != KEY_SET ? CHANGE_ADD : CHANGE_SET };
    const enum err err = keyspace_members_write(k, &ref, r->type, &write, &member, 1, &(struct read_result){ 0 });
    expect(r, node, err == ERR_OK, "a write is refused", number);
}

static int64_t read_member(struct renames_run *r, uint32_t node, uint32_t key, uint32_t number)
{
    struct keyspace *k = keyspace_of(r, node);
    const struct key_ref ref = ref_of(k, key);
    struct member_value member = { .name = bytes_of(&number, sizeof number) };
    const enum err err = keyspace_members_read(k, &ref, r->type, &member, 1, NULL, &(struct read_result){ 0 });
    expect(r, node, err == ERR_OK, "a read is refused", number);
    return !member.exists ? ABSENT : r->type == KEY_SORTED_SET ? (int64_t)member.score : member.value;
}

static struct read_result change_key(struct renames_run *r, uint32_t node, uint32_t key, struct change change)
{
    struct keyspace *k = keyspace_of(r, node);
    const struct key_ref ref = ref_of(k, key);
    struct changed changed;
    change.any_type = true;
    expect(r, node, keyspace_change(k, ref.hash, ref.name, &change, &changed) == ERR_OK, "a change is refused", 0);
    return changed.after;
}

static void note_open(void *count, const struct open_copy *copy)
{
    (void)copy;
    ++*(uint32_t *)count;
}

static bool has_open_copy(struct renames_run *r, uint32_t node)
{
    uint32_t count = 0;
    REQUIRE(keyspace_visit_open_copies(keyspace_of(r, node), note_open, &count) == ERR_OK);
    return count > 0;
}

static void fill(struct renames_run *r)
{
    const uint32_t stale = draw(r, 2) == 0 ? 0 : 1 + draw(r, 2000), writers = 1 + draw(r, 2);
    for (uint32_t i = 0; i < MOVED; i++) write_member(r, draw(r, writers), SOURCE, i, draw(r, 2), i + 1);
    for (uint32_t i = 0; i < stale; i++) write_member(r, draw(r, 2), TARGET, MEMBERS - 300 - i, draw(r, 2), -1000000);
    commit(r, RENAMER);
    commit(r, PEER);
    run_converge(&r->run, "the keys are filled");
    const struct change ttl = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS };
    if (draw(r, 2) == 0) r->expires_ms = change_key(r, RENAMER, SOURCE, ttl).expires_ms;
    if (draw(r, 2) == 0) (void)change_key(r, RENAMER, TARGET, ttl);
    commit(r, RENAMER);
    run_converge(&r->run, "the keys have their TTLs");
}

/* The nodes */

static const struct view *view_of(void *session)
{
    const struct sim_session *x = session;
    return sim_view(x->sim, x->node);
}

static void step_resumer(void *context)
{
    struct resumer *x = context;
    sim_tick_clock(x->session.sim, x->session.node);
    x->recovery.context.blocked.is_awake = true;
    x->state = copy_recovery_step(&x->recovery);
    x->recovery.context.blocked.is_awake = false;
}

static void open_resumer(struct renames_run *r, uint32_t node)
{
    struct resumer *x = &r->resumers[node];
    sim_session_open(&x->session, r->run.sim, node);
    key_claims_init(&x->claims);
    x->ops = *x->session.service.ops;
    x->ops.view = view_of;
    x->session.service.ops = &x->ops;
    x->session.service.claims = &x->claims;
    x->session.service.may_be_behind = true;
    copy_recovery_init(&x->recovery, &x->session.service, step_resumer, x);
}

static void close_resumer(struct resumer *x)
{
    if (!sim_session_is_open(&x->session)) return;
    copy_recovery_release(&x->recovery);
    sim_session_close(&x->session);
}

/* One iteration of each worker. Returns whether a copy is open on a running node. */
static bool take_turn(struct renames_run *r)
{
    bool is_open = false;
    for (struct resumer *x = r->resumers; x < r->resumers + NODES_MAX; x++) {
        if (!sim_session_is_open(&x->session)) continue;
        (void)sim_session_poll(&x->session);
        if (x->state != RECOVERY_BLOCKED || !x->recovery.context.blocked.handle) step_resumer(x);
        sim_session_end_feed(&x->session);
        is_open |= has_open_copy(r, x->session.node);
    }
    sim_run_ms(r->run.sim, 1 + draw(r, 8));
    return is_open;
}

static void fail_renamer(struct renames_run *r)
{
    static void (*const faults[])(struct sim *, uint32_t) = { sim_kill, sim_power_cut, sim_stop };
    struct sim *s = r->run.sim;
    close_resumer(&r->resumers[RENAMER]);
    faults[draw(r, 3)](s, RENAMER);
    for (const uint64_t since_ms = sim_now_ms(s); sim_is_up(s, RENAMER); sim_run_ms(s, 100))
        expect(r, RENAMER, sim_now_ms(s) - since_ms < WAIT_MS_MAX, "a node does not stop", 0);
    sim_run_ms(s, 1000 + draw(r, 8000));
}

/* The clients */

static void begin_rename(struct renames_run *r, uint32_t node, uint32_t from, bool replaces)
{
    struct command_context *c = &r->client.context;
    sim_session_open(&r->client, r->run.sim, node);
    sim_tick_clock(r->run.sim, node);
    const struct copy_request request = { command_key(c, bytes_of_text(key_names[from])),
                                          command_key(c, bytes_of_text(key_names[TARGET])), 0, replaces, true };
    expect(r, node, command_copy(c, &request) == ERR_OK, "a rename is refused", 0);
}

static void step_rename(struct renames_run *r)
{
    sim_tick_clock(r->run.sim, r->client.node);
    const enum err err = command_step_jobs(&r->client.context);
    expect(r, r->client.node, err == ERR_OK || err == ERR_PARTIAL, "a step fails", 0);
    sim_session_end_feed(&r->client);
    sim_run_ms(r->run.sim, draw(r, 12));
}

static void rename_on_peer(struct renames_run *r, uint32_t from, bool replaces)
{
    begin_rename(r, PEER, from, replaces);
    while (r->client.context.jobs) step_rename(r);
    sim_session_close(&r->client);
}

/* Returns whether the peer is left with half of it. The clients of an unreplicated rename see none of it. */
static bool interrupt_rename(struct renames_run *r)
{
    struct command_context *c = &r->client.context;
    begin_rename(r, RENAMER, SOURCE, true);
    step_rename(r);
    if (draw(r, 8) > 0) sim_run_ms(r->run.sim, 500);
    for (uint32_t steps = draw(r, 20); steps > 0 && c->jobs; steps--) step_rename(r);
    r->has_ended = !c->jobs;
    if (c->jobs) key_job_pop(&c->jobs);
    sim_session_close(&r->client);
    fail_renamer(r);
    return has_open_copy(r, PEER);
}

static void write_later(struct renames_run *r)
{
    for (uint32_t count = draw(r, LATER_WRITES); count > 0; count--) {
        const uint32_t number = draw(r, 4) == 0 ? MEMBERS - 1 - draw(r, 600) : draw(r, MOVED);
        struct member_model *m = &r->members[number];
        if (m->write != UNTOUCHED) continue;
        *m = (struct member_model){ draw(r, 2) ? INCREMENTED : ASSIGNED, draw(r, SIDES), .amount = 10000 + count };
        /* An increment cannot be separated from the old value to which the client has seen it added. */
        if (m->side == TARGET && read_member(r, PEER, TARGET, number) == -1000000) m->write = ASSIGNED;
        write_member(r, PEER, m->side, number, m->write == INCREMENTED, m->amount);
    }
}

static void use_peer(struct renames_run *r)
{
    r->sequel = draw(r, SEQUELS);
    if (r->sequel == DELETE_TARGET && !change_key(r, PEER, TARGET, (struct change){ 0 }).exists) r->sequel = RETRY;
    for (uint32_t i = 0; i < MEMBERS; i++) r->members[i].was_in_target = read_member(r, PEER, TARGET, i) != ABSENT;
    if (r->sequel <= RETRY) write_later(r);
    if (r->sequel == RETRY) rename_on_peer(r, SOURCE, draw(r, 2));
    if (r->sequel == DELETE_TARGET || r->sequel == DELETE_SOURCE)
        (void)change_key(r, PEER, r->sequel == DELETE_TARGET ? TARGET : SOURCE,
                         (struct change){ .kind = CHANGE_DELETE });
    for (uint32_t i = 0; r->sequel == RENAME_ONTO_TARGET && i < 50; i++)
        write_member(r, PEER, SIDES, draw(r, MEMBERS), false, 7);
    if (r->sequel == RENAME_ONTO_TARGET) rename_on_peer(r, SIDES, true);
    for (uint32_t i = 0; r->sequel == DELETE_SOURCE && i < 50; i++)
        write_member(r, PEER, SOURCE, draw(r, MEMBERS), draw(r, 2), 7);
    commit(r, PEER);
    for (uint32_t i = 0; i < MEMBERS; i++) {
        for (enum side side = 0; side < SIDES; side++) r->members[i].seen[side] = read_member(r, PEER, side, i);
        r->members[i].was_in_target |= r->members[i].seen[TARGET] != ABSENT;
    }
    sim_run_ms(r->run.sim, 500 + draw(r, 8000));
}

/* The oracle */

static bool is_moved(const struct renames_run *r, const struct member_model *m, int64_t original, const int64_t *found)
{
    const int64_t amount = stored_amount(r, m->amount), sum = (original == ABSENT ? 0 : original) + amount;
    if (m->write == UNTOUCHED) return found[SOURCE] == ABSENT && found[TARGET] == original;
    if (m->side == TARGET) return found[SOURCE] == ABSENT && found[TARGET] == (m->write == ASSIGNED ? amount : sum);
    if (r->sequel == RETRY) return found[SOURCE] == ABSENT && found[TARGET] == (m->write == ASSIGNED ? amount : sum);
    if (m->write == ASSIGNED && r->type != KEY_SET)
        return found[SOURCE] == amount && (found[TARGET] == ABSENT || found[TARGET] == original);
    if (original == ABSENT) return found[SOURCE] == amount && found[TARGET] == ABSENT;
    if (found[SOURCE] == ABSENT || found[TARGET] == ABSENT) return found[found[SOURCE] == ABSENT] == sum;
    return found[SOURCE] == amount && found[TARGET] == original;
}

static void check_member(struct renames_run *r, uint32_t node, uint32_t number)
{
    const struct member_model *m = &r->members[number];
    const int64_t original = number < MOVED ? stored_amount(r, number + 1) : ABSENT;
    const int64_t found[SIDES] = { read_member(r, node, SOURCE, number), read_member(r, node, TARGET, number) };
    if (r->sequel <= RETRY) {
        if (is_moved(r, m, original, found)) return;
        oracle_fail(r->run.sim, node, "KEY_WHOLE",
                    "member %u of a %s has %" PRId64 " in the source and %" PRId64
                    " in the target, after write %d of %" PRId64 " to the %s%s",
                    number, key_types[r->type].name, found[SOURCE], found[TARGET], m->write, m->amount,
                    key_names[m->side], r->sequel == RETRY ? " and a retry" : "");
    } else if (r->sequel == DELETE_SOURCE) {
        expect(r, node, found[SOURCE] == m->seen[SOURCE], "a replaced source has changed", number);
        expect(r, node, found[TARGET] == original || found[TARGET] == ABSENT, "the target is mixed", number);
    } else if (r->has_ended && m->seen[SOURCE] != ABSENT && found[SOURCE] == ABSENT) {
        /* Nothing is resumed then, and its last commits arrive like any unreplicated write. */
        expect(r, node, found[TARGET] == (m->seen[TARGET] == ABSENT ? original : m->seen[TARGET]) || m->was_in_target,
               "a member is lost", number);
    } else {
        /* As after any RENAME, a write to the target hides an unreplicated copy of the same member. */
        const bool is_hidden = m->was_in_target && found[SOURCE] == ABSENT;
        expect(r, node, found[TARGET] == m->seen[TARGET], "a replaced target has changed", number);
        expect(r, node, found[SOURCE] == m->seen[SOURCE] || is_hidden, "the source has changed", number);
    }
}

static void check_node(struct renames_run *r, uint32_t node)
{
    const struct read_result source = change_key(r, node, SOURCE, (struct change){ 0 });
    const struct read_result target = change_key(r, node, TARGET, (struct change){ 0 });
    if (!r->is_replicated && source.value == MOVED) return; /* no disk had its first commit */
    for (uint32_t i = 0; i < MEMBERS; i++) check_member(r, node, i);
    if (r->sequel <= RETRY) expect(r, node, target.expires_ms == r->expires_ms, "the target has another TTL", 0);
}

static void resume(struct renames_run *r)
{
    struct sim *s = r->run.sim;
    for (uint32_t failures = draw(r, 3); failures > 0; failures--) {
        sim_start(s, RENAMER);
        open_resumer(r, RENAMER);
        const struct resumer *x = &r->resumers[RENAMER];
        for (uint32_t steps = draw(r, 12); steps > 0 && take_turn(r);) steps -= x->recovery.context.jobs != NULL;
        fail_renamer(r);
    }
    sim_start(s, RENAMER);
    open_resumer(r, RENAMER);
    const uint64_t since_ms = sim_now_ms(s);
    while (take_turn(r)) expect(r, RENAMER, sim_now_ms(s) - since_ms < WAIT_MS_MAX, "a rename stays unfinished", 0);
}

void scenario_renames(uint64_t seed, struct tally *tally)
{
    static const enum key_type types[] = { KEY_HASH, KEY_HASH, KEY_SET, KEY_SORTED_SET };
    struct renames_run *r = mem_alloc_zero(1, sizeof *r);
    REQUIRE(r);
    r->run = (struct run){ .options = { .seed = seed, .tally = tally }, .faults_stopped = true };
    random_init(&r->run.random, seed * 67867967 + 13);
    cluster_draw(&r->run, 2 + draw(r, NODES_MAX - 1), &(struct client){ 0 });
    struct sim *s = r->run.sim;
    r->type = types[draw(r, 4)];
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    fill(r);
    for (uint32_t node = PEER; node < s->options.nodes; node++) open_resumer(r, node);
    r->is_replicated = interrupt_rename(r);
    if (r->is_replicated) use_peer(r);
    resume(r);
    for (uint32_t node = 0; node < s->options.nodes; node++) close_resumer(&r->resumers[node]);
    run_converge(&r->run, "the rename is finished");
    for (uint32_t node = 0; node < s->options.nodes; node++) check_node(r, node);
    sim_free(s);
    mem_free(r);
}
