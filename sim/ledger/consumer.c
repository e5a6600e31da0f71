/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/consumer.h"

#include "command/budget/words.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define TIMEOUT_MS 5000u
#define CONCLUSION_MS_MAX 120000u
#define COLLECTION_MS_MAX 300000u
#define POLL_MS 5u
#define MACHINE_BYTES_PER_ROW (8u * QUEUE_ROW_BYTES)

static uint32_t draw(struct consumer *c, uint32_t below)
{
    return (uint32_t)random_below(&c->random, below);
}

struct consumer *consumer_new(struct sim *s, uint32_t home_nodes, unsigned options)
{
    struct consumer *c = calloc(1, sizeof *c);
    REQUIRE(c);
    c->sim = c->store.sim = s;
    c->home_nodes = home_nodes;
    random_init(&c->random, s->options.seed * 32452843 + 17);
    c->think_ms_max = 20u << draw(c, 6);
    c->stall_ms_max = 4000 * draw(c, 3);
    c->next_mode.is_enabled = true;
    if (options & CONSUMER_SWITCHES && draw(c, 3) == 0) {
        c->enables_late = c->is_ready = true;
        c->admin.due_ms = s->now_ms + draw(c, 15000);
        c->switch_ms_max = 6000 * draw(c, 2);
    }
    if (options & CONSUMER_SUMMARIZES && draw(c, 3) == 0) {
        s->machine_bytes = (uint64_t)MACHINE_BYTES_PER_ROW * (4u << draw(c, 5));
        c->next_mode.may_refuse = options & CONSUMER_REFUSES && draw(c, 3) == 0;
        c->next_mode.may_summarize = !c->next_mode.may_refuse;
    }
    return c;
}

void consumer_free(struct consumer *c)
{
    row_page_release(&c->admin.page);
    for (uint32_t i = 0; i < EXPORTERS; i++) row_page_release(&c->exporters[i].page);
    row_store_release(&c->store);
    free(c);
}

bool consumer_lists_all(const struct consumer *c)
{
    return !c->enables_late && !c->next_mode.may_summarize;
}

/* --- One request --- */

static bool is_running(const struct consumer *c, uint32_t node)
{
    const struct machine *m = sim_machine(c->sim, node);
    return m->up && !m->paused && !m->is_stopping;
}

static void end_request(struct consumer_client *client, bool has_succeeded)
{
    sim_session_close(&client->session);
    client->stage = CONSUMER_IDLE;
    client->has_succeeded = has_succeeded;
}

/* To a random one of the nodes, which may be down. */
static void send_request(struct consumer *c, struct consumer_client *client, uint32_t nodes)
{
    const uint32_t node = draw(c, c->sim->options.nodes);
    const bool writes = client->task != CALL_READ && client->task != CALL_READ_DUE;
    client->has_succeeded = false;
    if (!(nodes >> node & 1) || !is_running(c, node)) return;
    sim_session_open(&client->session, c->sim, node);
    client->stage = CONSUMER_WAITING;
    client->due_ms = c->sim->now_ms + TIMEOUT_MS;
    (void)sim_session_send(
        &client->session, (struct request_profile){ .level = client->level, .use = USES_ALL_VALUES, .writes = writes });
}

static bool run_request(struct consumer *c, struct consumer_client *client)
{
    struct sim_session *session = &client->session;
    struct row_page *page = &client->page;
    sim_tick_clock(c->sim, session->node);
    sim_trace(c->sim, session->node, "ledger: task, rows", client->task, page->count);
    if (command_has_undecided_keys(&session->context)) return false; /* as for any request that can read all keys */
    switch (client->task) {
    case CALL_READ:
        return ledger_call_read(session, c->is_concluded ? LEDGER_PAGE_ROWS_MAX : 1u << draw(c, 9), page);
    case CALL_ACKNOWLEDGE:
        return ledger_call_acknowledge(session, page->keys, page->count);
    case CALL_READ_DUE:
        if (client->level == CONSISTENCY_STRICT) c->mode = ledger_call_read_mode(session);
        return ledger_call_read_due(session, client->level, page);
    case CALL_CONFIGURE:
        c->next_mode.number++;
        return ledger_call_configure(session, c->next_mode);
    default:
        return ledger_call_discard(session);
    }
}

static void await_admission(struct consumer *c, struct consumer_client *client)
{
    struct sim_session *session = &client->session;
    const enum request_verdict verdict = sim_session_poll(session);
    if (verdict == ADMIT_WAIT || gate_is_closed(keyspace_merge_gate(session->service.keyspace))) return;
    const bool has_run = verdict == ADMIT_RUN && run_request(c, client);
    sim_session_end_feed(session);
    client->stage = CONSUMER_HELD;
    if (!has_run) end_request(client, false);
}

static void await_reply(const struct consumer *c, struct consumer_client *client)
{
    struct sim_session *session = &client->session;
    const enum reply_verdict verdict = sim_session_reply(session);
    if (verdict == REPLIES_WAIT) return;
    const uint64_t acknowledged = flush_acknowledged(&sim_machine(c->sim, session->node)->flush.state);
    if (verdict != REPLIES_LEAVE || acknowledged >= session->context.wait_commit)
        end_request(client, verdict == REPLIES_LEAVE);
}

/* Returns whether the request has ended. The node may crash in any stage. */
static bool advance(struct consumer *c, struct consumer_client *client)
{
    const struct sim_session *session = &client->session;
    if (client->stage == CONSUMER_IDLE) return true;
    if (sim_session_is_open(session) && sim_machine(c->sim, session->node)->paused) return false;
    if (!sim_session_is_open(session) || !is_running(c, session->node) || c->sim->now_ms > client->due_ms)
        end_request(client, false);
    else if (client->stage == CONSUMER_WAITING)
        await_admission(c, client);
    else
        await_reply(c, client);
    return client->stage == CONSUMER_IDLE;
}

/* --- During the run --- */

static void store_page(struct consumer *c, const struct row_page *page)
{
    for (uint32_t i = 0; i < page->count; i++) row_store_add(&c->store, &page->rows[i], &page->topups);
}

/* The nodes may be behind, so only the rows of each budget among themselves can be checked. */
static void check_due_page(const struct consumer *c, const struct row_page *page)
{
    for (uint32_t i = 1; i < page->count; i++) {
        const struct stored_row *previous = &page->rows[i - 1], *row = &page->rows[i];
        if (row->budget == previous->budget &&
            (row->position.seq != previous->position.seq + 1 || row->balance != previous->balance + row->change))
            row_store_fail(&c->store, row, "LEDGER_CHAIN", "it does not follow the due row before it");
    }
}

/* An exporter that crashes begins with a read again. It may have acknowledged a part of its page. */
static void choose_next_task(struct consumer *c, struct consumer_client *client)
{
    const bool has_page = client->task == CALL_READ && client->has_succeeded && client->page.count > 0;
    const bool stores = has_page && draw(c, 16) > 0;
    const bool resends = client->task == CALL_ACKNOWLEDGE && draw(c, client->has_succeeded ? 16 : 2) == 0;
    if (client->task == CALL_READ_DUE && client->has_succeeded) check_due_page(c, &client->page);
    if (stores) store_page(c, &client->page);
    if (stores && draw(c, 8) == 0) client->page.count = 1 + draw(c, client->page.count);
    client->task = resends || (stores && draw(c, 8) > 0) ? CALL_ACKNOWLEDGE
                   : draw(c, 16) == 0                    ? CALL_READ_DUE
                                                         : CALL_READ;
    const bool stalls = c->stall_ms_max > 0 && draw(c, 32) == 0;
    client->due_ms = c->sim->now_ms + draw(c, stalls ? c->stall_ms_max : c->think_ms_max);
}

/* A write whose outcome is unknown is sent again. */
static void choose_next_mode(struct consumer *c, struct consumer_client *client)
{
    client->due_ms = c->sim->now_ms + draw(c, 200);
    if (!client->has_succeeded) return;
    c->is_ready = true;
    client->due_ms = c->switch_ms_max > 0 ? c->sim->now_ms + draw(c, c->switch_ms_max) : UINT64_MAX;
    if (c->switch_ms_max > 0) c->next_mode.is_enabled = !c->next_mode.is_enabled;
}

/* Returns whether a request has just ended. */
static bool step_client(struct consumer *c, struct consumer_client *client, uint32_t nodes)
{
    if (client->stage == CONSUMER_IDLE && c->sim->now_ms < client->due_ms) return false;
    if (client->stage == CONSUMER_IDLE) send_request(c, client, nodes);
    return advance(c, client);
}

static void disconnect(struct consumer *c)
{
    if (c->admin.stage != CONSUMER_IDLE) end_request(&c->admin, false);
    for (uint32_t i = 0; i < EXPORTERS; i++) {
        if (c->exporters[i].stage != CONSUMER_IDLE) end_request(&c->exporters[i], false);
    }
}

void consumer_step(struct consumer *c, bool is_resting)
{
    if (c->is_concluded) return;
    if (is_resting) {
        disconnect(c);
        return;
    }
    c->admin.task = CALL_CONFIGURE;
    c->admin.level = CONSISTENCY_STRICT;
    if (step_client(c, &c->admin, c->home_nodes)) choose_next_mode(c, &c->admin);
    for (struct consumer_client *client = c->exporters; client < c->exporters + EXPORTERS; client++) {
        client->level = CONSISTENCY_LOCAL;
        if (step_client(c, client, UINT32_MAX)) choose_next_task(c, client);
    }
}

static void step_as_planned(void *context, uint32_t what, uint32_t node)
{
    struct consumer *c = context;
    consumer_step(c, false);
    sim_plan_at(c->sim, POLL_MS, what, node);
}

static void wait_for(const struct consumer *c, uint64_t began_ms, const char *what)
{
    if (c->sim->now_ms > began_ms + CONCLUSION_MS_MAX) oracle_fail(c->sim, 0, "LEDGER_DRAINED", "%s", what);
    sim_run_ms(c->sim, POLL_MS);
}

void consumer_start(struct consumer *c)
{
    sim_plan(c->sim, step_as_planned, c);
    sim_plan_at(c->sim, 0, 0, 0);
    for (const uint64_t began_ms = c->sim->now_ms; !c->is_ready;) wait_for(c, began_ms, "the ledger is not enabled");
}

/* --- At the end --- */

static void complete_task(struct consumer *c, enum consumer_task task, enum consistency level, uint32_t nodes)
{
    struct consumer_client *client = &c->exporters[0];
    const uint64_t began_ms = c->sim->now_ms;
    client->task = task;
    client->level = level;
    for (client->has_succeeded = false; !client->has_succeeded;) {
        wait_for(c, began_ms, "healed nodes refuse a request for the ledger");
        if (client->stage == CONSUMER_IDLE) send_request(c, client, nodes);
        (void)advance(c, client);
    }
}

static bool has_waiting_rows(const struct consumer *c, uint32_t nodes)
{
    for (uint32_t node = 0; node < c->sim->options.nodes; node++) {
        if (nodes >> node & 1 && sim_is_up(c->sim, node) && ledger_waiting_rows(c->sim, node) > 0) return true;
    }
    return false;
}

/* It uses one node, so the others must learn of its acknowledgements. */
static void drain(struct consumer *c, uint32_t nodes)
{
    uint32_t node = draw(c, c->sim->options.nodes);
    while (!(nodes >> node & 1) || !sim_is_up(c->sim, node)) node = draw(c, c->sim->options.nodes);
    for (const uint64_t began_ms = c->sim->now_ms; has_waiting_rows(c, nodes);) {
        complete_task(c, CALL_READ, CONSISTENCY_LOCAL, 1u << node);
        store_page(c, &c->exporters[0].page);
        complete_task(c, CALL_ACKNOWLEDGE, CONSISTENCY_LOCAL, 1u << node);
        wait_for(c, began_ms, "acknowledged rows still wait");
    }
    c->sim->tally->checks[CHECK_LEDGER_DRAINED]++;
}

static void switch_ledger(struct consumer *c, bool is_enabled, uint32_t nodes)
{
    c->next_mode.is_enabled = is_enabled;
    complete_task(c, CALL_CONFIGURE, CONSISTENCY_STRICT, nodes & c->home_nodes);
}

static void read_due_rows(struct consumer *c, uint32_t nodes)
{
    complete_task(c, CALL_READ_DUE, CONSISTENCY_STRICT, nodes & c->home_nodes);
    c->due_ms = c->exporters[0].page.time_ms;
}

static bool is_any_member_away(const struct sim *s)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node) || sim_machine(s, node)->is_excluded) return true;
    }
    return false;
}

bool consumer_conclude(struct consumer *c, uint32_t nodes)
{
    const struct row_page *page = &c->exporters[0].page;
    consumer_resume(c);
    c->is_concluded = true;
    disconnect(c);
    read_due_rows(c, nodes); /* its node now has every step */
    if (c->mode.number == 0 && is_any_member_away(c->sim)) return false;
    if (!c->mode.is_enabled) switch_ledger(c, true, nodes);
    drain(c, nodes);
    read_due_rows(c, nodes);
    store_page(c, page);
    c->sim->tally->checks[CHECK_LEDGER_DUE] += page->count;
    row_store_check_chains(&c->store);
    return true;
}

void consumer_expect_balance(const struct consumer *c, uint32_t budget, decimal balance)
{
    const struct stored_row *latest = row_store_latest(&c->store, budget);
    const bool exists = c->exporters[0].page.budgets >> budget & 1;
    if ((latest && exists ? latest->balance : 0) == balance) return;
    if (latest) row_store_print(&c->store, latest);
    oracle_fail(c->sim, 0, "LEDGER_BALANCE", "the last row of budget %u does not have its balance of %s", budget,
                word_of_amount(balance).text);
}

static void count_row(void *context, const struct visit *visit)
{
    *(uint32_t *)context += visit->name.len > 0 && ledger_name_is_of_row(visit->name);
}

static uint32_t count_rows_in_memory(struct sim *s, uint32_t node)
{
    uint32_t count = 0;
    struct walk walk = { 0 };
    while (sim_is_up(s, node) && keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 64, count_row, &count))
        continue;
    return count;
}

uint32_t consumer_count_rows(const struct consumer *c)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < STORED_BUDGETS_MAX; i++) count += c->store.budgets[i].count;
    return count;
}

uint32_t consumer_count_kept(const struct consumer *c)
{
    uint32_t most = 0;
    sim_run_ms(c->sim, COLLECTION_MS_MAX);
    for (uint32_t node = 0; node < c->sim->options.nodes; node++)
        most = (uint32_t)greater(most, count_rows_in_memory(c->sim, node));
    return most;
}

void consumer_expect_freed(const struct consumer *c, uint32_t kept_max)
{
    struct sim *s = c->sim;
    const uint64_t deadline_ms = s->now_ms + COLLECTION_MS_MAX;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        for (uint32_t count; (count = count_rows_in_memory(s, node)) > kept_max; sim_run_ms(s, 1000)) {
            if (s->now_ms > deadline_ms)
                oracle_fail(s, node, "LEDGER_FREED", "%u acknowledged rows still take memory", count);
        }
    }
    s->tally->checks[CHECK_LEDGER_FREED]++;
}

void consumer_resume(struct consumer *c)
{
    row_store_drop_due(&c->store);
    c->exporters[0].task = CALL_READ;
    c->is_concluded = false;
}

void consumer_discard(struct consumer *c, uint32_t nodes)
{
    c->is_concluded = true;
    disconnect(c);
    switch_ledger(c, false, nodes);
    complete_task(c, CALL_DISCARD, CONSISTENCY_STRICT, nodes & c->home_nodes);
}
