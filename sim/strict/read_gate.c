/* SPDX-License-Identifier: Apache-2.0 */
/* What the readers of a node see while its strict turn runs, votes or is undone (node/strict_gate.h). */
#include "sim/strict/strict.h"

#include "command/budget/call.h"
#include "command/members.h"
#include "keyspace/proposal.h"
#include "node/context.h"
#include "node/strict/turns.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/world.h"

#define KEY(name) STRICT_KEY_PREFIX name
#define CALM_KEY KEY("calm")
#define BUDGET KEY("budget")
#define OTHER_DB 5u
#define TTL_MS 3600000u
#define SLOW_SYNC_MS 1000u /* longer than a vote may take */
#define UNSYNCED_MS 40u    /* longer than the region lock takes to move */
#define RELAY_MS_MAX 200u  /* a turn takes a few milliseconds */

enum write_kind { WRITE_ADD, WRITE_CREATE, WRITE_TTL, WRITE_DELETE, WRITE_FIELD };

/* Each key is 1, or a hash whose field is 1, unless the turn creates it. */
static const struct written_key {
    const char *name;
    uint32_t db;
    enum write_kind kind;
} written_keys[] = {
    { KEY("added"), 0, WRITE_ADD },
    { KEY("created"), 0, WRITE_CREATE },
    { KEY("expiring"), 0, WRITE_TTL },
    { KEY("deleted"), 0, WRITE_DELETE },
    { KEY("hash"), 0, WRITE_FIELD },
    { KEY("elsewhere"), OTHER_DB, WRITE_ADD },
    { KEY("hash elsewhere"), OTHER_DB, WRITE_FIELD },
    { BUDGET ":spent", 0, WRITE_ADD },
};
#define WRITTEN_KEYS (sizeof written_keys / sizeof *written_keys)
static const struct written_key calm_key = { CALM_KEY, 0, WRITE_ADD };

struct read_gate {
    struct strict_clients clients;
    struct sim_session writer, readers[WRITTEN_KEYS], budget_reader, script, exact_reader, passing;
};

static void start(struct read_gate *g, uint64_t seed, struct tally *tally)
{
    *g = (struct read_gate){ 0 };
    increments_start(&g->clients, (struct sim_options){ .seed = seed }, tally);
}

static void finish(struct read_gate *g)
{
    struct sim_session *sessions[] = { &g->writer, &g->budget_reader, &g->script, &g->exact_reader, &g->passing };
    for (uint32_t i = 0; i < sizeof sessions / sizeof *sessions; i++) sim_session_close(sessions[i]);
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) sim_session_close(&g->readers[i]);
    sim_heal_all(g->clients.sim);
    increments_finish(&g->clients);
}

/* --- Commands --- */

static void write_key(struct command_context *c, const struct written_key *w, enum write_kind kind)
{
    static const struct change changes[] = {
        [WRITE_ADD] = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX },
        [WRITE_CREATE] = { .kind = CHANGE_SET, .amount = 1 },
        [WRITE_TTL] = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS },
        [WRITE_DELETE] = { .kind = CHANGE_DELETE },
    };
    struct changed changed;
    int64_t sum;
    c->db = w->db;
    const struct key key = command_key(c, bytes_of_text(w->name));
    if (kind == WRITE_FIELD)
        REQUIRE(command_field_add(c, key, bytes_of_text("field"), 1, &sum) == ERR_OK);
    else
        REQUIRE(command_apply_once(c, key, &changes[kind], NULL, &changed) == ERR_OK && changed.done);
}

static void fill(struct read_gate *g)
{
    increments_admit_session(&g->clients, &g->writer, PROPOSER, CONSISTENCY_LOCAL);
    write_key(&g->writer.context, &calm_key, WRITE_ADD);
    for (const struct written_key *w = written_keys; w < written_keys + WRITTEN_KEYS; w++) {
        if (w->kind != WRITE_CREATE) write_key(&g->writer.context, w, w->kind == WRITE_FIELD ? WRITE_FIELD : WRITE_ADD);
    }
    sim_session_end_feed(&g->writer);
    strict_clients_serve(&g->clients, 50);
}

static bool shows_write(struct sim_session *x, const struct written_key *w)
{
    struct command_context *c = &x->context;
    struct member_value field = { .name = bytes_of_text("field") };
    struct read_result reading;
    c->db = w->db;
    const struct key key = command_key(c, bytes_of_text(w->name));
    if (w->kind == WRITE_FIELD) {
        REQUIRE(command_members_read(c, key, KEY_HASH, &field, 1, NULL, &reading) == ERR_OK);
        return field.value != 1;
    }
    REQUIRE(command_stat(c, key, &reading) == ERR_OK);
    return w->kind == WRITE_CREATE ? reading.exists : reading.value != 1 || reading.expires_ms > 0;
}

static bool avoids_key(struct command_context *c, const void *name)
{
    return !command_key_is_proposed(c, bytes_of_text(name));
}

static bool avoids_budget(struct command_context *c, const void *name)
{
    const struct budget_call call = { .budgets = { { .name = bytes_of_text(name) } }, .count = 1 };
    return !command_budget_is_proposed(c, &call);
}

/* True: the read is admitted. Otherwise the client is blocked, and its feed has ended. */
static bool send_read(struct read_gate *g, struct sim_session *x, struct request_profile profile)
{
    if (!sim_session_is_open(x)) sim_session_open(x, g->clients.sim, PROPOSER);
    profile.use = USES_ALL_VALUES;
    if (sim_session_send(x, profile) == ADMIT_RUN) return true;
    sim_session_end_feed(x);
    return false;
}

static struct request_profile read_of(const char *name)
{
    return (struct request_profile){ .avoids_proposal = avoids_key, .request = name };
}

static struct request_profile budget_read_of(const char *name)
{
    return (struct request_profile){ .avoids_proposal = avoids_budget, .request = name };
}

/* True: the read is admitted. */
static bool poll_read(struct sim_session *x)
{
    if (sim_session_poll(x) == ADMIT_RUN) return true;
    sim_session_end_feed(x);
    return false;
}

static void await_read(struct read_gate *g, struct sim_session *x)
{
    const uint64_t deadline_ms = g->clients.sim->now_ms + RECOVERY_MS;
    while (!poll_read(x)) {
        scenario_expect(g->clients.sim, g->clients.sim->now_ms < deadline_ms, "a read is answered after the turn");
        increments_step(&g->clients);
    }
}

/* --- One turn --- */

static void expect_passing_reads(struct read_gate *g)
{
    struct sim *s = g->clients.sim;
    scenario_expect(s, send_read(g, &g->passing, read_of(CALM_KEY)) && !shows_write(&g->passing, &calm_key),
                    "an unwritten key is read while the turn is open");
    const uint64_t proposed = sim_node(s, PROPOSER)->commits.proposed;
    scenario_expect(s, proposed == 0 || g->passing.context.wait_commit < proposed,
                    "that read does not wait for the turn's sync");
    scenario_expect(s, send_read(g, &g->passing, budget_read_of(KEY("other budget"))),
                    "an unwritten budget is read too");
    sim_session_end_feed(&g->passing);
}

static void expect_waiting_reads(struct read_gate *g)
{
    struct sim *s = g->clients.sim;
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) {
        const bool is_shown = poll_read(&g->readers[i]) && shows_write(&g->readers[i], &written_keys[i]);
        scenario_expect(s, !is_shown, "no read shows an undecided write");
    }
    scenario_expect(s, !poll_read(&g->budget_reader), "a budget is not read while one of its keys is undecided");
    scenario_expect(s, !poll_read(&g->script), "a request that does not name its keys waits for the outcome");
    scenario_expect(s, !poll_read(&g->exact_reader), "an exact read waits for the outcome");
}

/* The readers of the written keys have each read another key first, in the same pipeline. */
static void send_waiting_reads(struct read_gate *g)
{
    struct request_profile exact = read_of(CALM_KEY);
    exact.level = CONSISTENCY_EXACT;
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) {
        scenario_expect(g->clients.sim, send_read(g, &g->readers[i], read_of(CALM_KEY)), "a pipeline begins");
        (void)send_read(g, &g->readers[i], read_of(written_keys[i].name));
    }
    (void)send_read(g, &g->budget_reader, budget_read_of(BUDGET));
    (void)send_read(g, &g->script, (struct request_profile){ 0 });
    (void)send_read(g, &g->exact_reader, exact);
}

static void run_turn(uint64_t seed, struct tally *tally, enum reply_verdict outcome)
{
    struct read_gate g;
    start(&g, seed, tally);
    struct sim *s = g.clients.sim;
    fill(&g);
    increments_admit_session(&g.clients, &g.writer, PROPOSER, CONSISTENCY_STRICT);
    sim_machine(s, PROPOSER)->extra_sync_ms = SLOW_SYNC_MS;
    for (uint32_t peer = 0; peer < PROPOSER; peer++) sim_partition_one_way(s, PROPOSER, peer);
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) write_key(&g.writer.context, &written_keys[i], written_keys[i].kind);
    scenario_expect(s, !send_read(&g, &g.passing, read_of(CALM_KEY)), "no read runs among the commands of a turn");
    sim_session_end_feed(&g.writer);
    scenario_expect(s, poll_read(&g.passing), "a read that has waited for the commands does not wait for the vote");
    sim_session_end_feed(&g.passing);
    send_waiting_reads(&g);
    const uint64_t began_ms = s->now_ms;
    while (sim_session_reply(&g.writer) == REPLIES_WAIT) {
        scenario_expect(s, s->now_ms < began_ms + RECOVERY_MS, "the turn ends");
        expect_passing_reads(&g);
        expect_waiting_reads(&g);
        if (outcome == REPLIES_LEAVE && s->now_ms == began_ms + 20) sim_heal_all(s);
        increments_step(&g.clients);
    }
    scenario_expect(s, outcome == REPLIES_LEAVE || keyspace_is_proposing(g.writer.service.keyspace),
                    "the undo waits for the slow disk");
    while (keyspace_is_proposing(g.writer.service.keyspace)) {
        scenario_expect(s, s->now_ms < began_ms + RECOVERY_MS, "the undo ends");
        expect_passing_reads(&g);
        expect_waiting_reads(&g);
        increments_step(&g.clients);
    }
    sim_machine(s, PROPOSER)->extra_sync_ms = 0;
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) {
        await_read(&g, &g.readers[i]);
        scenario_expect(s, shows_write(&g.readers[i], &written_keys[i]) == (outcome == REPLIES_LEAVE),
                        "a read that has waited shows the outcome");
        sim_session_end_feed(&g.readers[i]);
    }
    finish(&g);
}

/* --- Consecutive turns --- */

/* A reader has entered during one turn's vote, and is slow. */
static void run_slow_reader(uint64_t seed, struct tally *tally)
{
    struct read_gate g;
    start(&g, seed, tally);
    struct sim *s = g.clients.sim;
    const struct strict_client *client = increments_admit(&g.clients, PROPOSER);
    while (client->stage == CLIENT_RUNNING) strict_clients_step(&g.clients);
    scenario_expect(s, send_read(&g, &g.passing, read_of(CALM_KEY)) && poll_read(&g.passing),
                    "an unwritten key is read during the vote");
    scenario_expect(s, increments_await_reply(&g.clients, client) == REQUEST_ACKNOWLEDGED, "the vote ends meanwhile");
    client = increments_send(&g.clients, PROPOSER);
    strict_clients_serve(&g.clients, 50);
    scenario_expect(s, client->stage == CLIENT_WAITING, "the next turn waits for the read");
    sim_session_end_feed(&g.passing);
    scenario_expect(s, turns_wait_cause(sim_node(s, PROPOSER)) != CAUSE_SCRIPT, "the turn begins when the read ends");
    scenario_expect(s, increments_await_reply(&g.clients, client) == REQUEST_ACKNOWLEDGED, "it is confirmed");
    scenario_expect(s, send_read(&g, &g.passing, read_of(INCREMENTS_KEY)), "its key can then be read");
    sim_session_end_feed(&g.passing);
    finish(&g);
}

/* Two readers take turns, and each sends its next read before the other has finished. */
static void run_overlapping_readers(uint64_t seed, struct tally *tally)
{
    struct read_gate g;
    start(&g, seed, tally);
    struct sim *s = g.clients.sim;
    bool is_waiting[2] = { false, false };
    for (uint32_t turn = 0, next = 0; turn < 5; turn++) {
        const uint64_t deadline_ms = s->now_ms + RELAY_MS_MAX;
        const struct strict_client *client = increments_send(&g.clients, PROPOSER);
        for (; client->stage != CLIENT_THINKING; next = 1 - next) {
            struct sim_session *x = &g.readers[next], *previous = &g.readers[1 - next];
            scenario_expect(s, s->now_ms < deadline_ms, "readers do not starve a turn");
            is_waiting[next] = !(is_waiting[next] ? poll_read(x) : send_read(&g, x, read_of(CALM_KEY)));
            if (sim_session_is_open(previous)) sim_session_end_feed(previous);
            increments_step(&g.clients);
        }
        scenario_expect(s, client->last_end == REQUEST_ACKNOWLEDGED, "it is confirmed");
    }
    finish(&g);
}

/* --- Syncs --- */

static bool awaits_sync(struct read_gate *g, uint32_t node, const struct written_key *w, bool *ret_shows_write)
{
    increments_admit_session(&g->clients, &g->passing, node, CONSISTENCY_LOCAL);
    *ret_shows_write = shows_write(&g->passing, w);
    const bool awaits = g->passing.context.wait_commit > sim_node(g->clients.sim, node)->commits.synced;
    sim_session_close(&g->passing);
    return awaits;
}

/* Keys may share their marks, so only one of several unwritten keys has to be read at once. */
static void expect_waits_for_sync(struct read_gate *g, uint32_t node)
{
    static const struct written_key others[] = { { .name = CALM_KEY }, { .name = KEY("a") }, { .name = KEY("b") } };
    struct sim *s = g->clients.sim;
    bool is_shown, do_all_wait = true;
    for (const struct written_key *w = written_keys; w < written_keys + WRITTEN_KEYS; w++) {
        const bool awaits = awaits_sync(g, node, w, &is_shown);
        scenario_expect(s, is_shown, "the next holder of the lock has the writes");
        scenario_expect(s, awaits, "a reply that shows an unsynced write waits for a sync");
    }
    for (uint32_t i = 0; i < sizeof others / sizeof *others; i++)
        do_all_wait &= awaits_sync(g, node, &others[i], &is_shown);
    scenario_expect(s, !do_all_wait, "a read of another key waits for no sync");
}

/* The region lock moves to n0 before any disk has synced its holder's writes (node/replication/early_release.h). */
static void run_unsynced_writes(uint64_t seed, struct tally *tally)
{
    struct read_gate g;
    start(&g, seed, tally);
    struct sim *s = g.clients.sim;
    fill(&g);
    for (uint32_t i = 0; i < 2 * (PROPOSER + 1); i++) {
        increments_add(&g.clients, i % (PROPOSER + 1)); /* each node writes its boot marker */
        strict_clients_serve(&g.clients, 50);
    }
    increments_admit_session(&g.clients, &g.writer, PROPOSER, CONSISTENCY_EXACT);
    sim_session_open(&g.exact_reader, s, 0);
    REQUIRE(!send_read(&g, &g.exact_reader, (struct request_profile){ .level = CONSISTENCY_EXACT }));
    strict_clients_serve(&g.clients, 20);
    for (uint32_t node = 0; node <= PROPOSER; node++) sim_machine(s, node)->extra_sync_ms = UNSYNCED_MS;
    for (uint32_t i = 0; i < WRITTEN_KEYS; i++) write_key(&g.writer.context, &written_keys[i], written_keys[i].kind);
    sim_session_end_feed(&g.writer);
    await_read(&g, &g.exact_reader);
    sim_session_end_feed(&g.exact_reader);
    expect_waits_for_sync(&g, 0);
    expect_waits_for_sync(&g, PROPOSER);
    finish(&g);
}

void scenario_strict_read_gate(uint64_t seed, struct tally *tally)
{
    run_turn(seed, tally, REPLIES_LEAVE);
    run_turn(seed, tally, REPLIES_UNCONFIRMED);
    run_slow_reader(seed, tally);
    run_overlapping_readers(seed, tally);
    run_unsynced_writes(seed, tally);
}
