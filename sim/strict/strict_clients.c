/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict_clients.h"

#include "node/context.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define WORD_BITS 60u
#define WRITES_MAX (WRITE_WORDS * WORD_BITS - 1)

static bool has_write(const struct write_set *set, uint32_t write)
{
    return set->words[write / WORD_BITS] >> write % WORD_BITS & 1;
}

static void add_write(struct write_set *set, uint32_t write)
{
    set->words[write / WORD_BITS] |= UINT64_C(1) << write % WORD_BITS;
}

static void name_word(uint32_t word, char name[24])
{
    snprintf(name, 24, "strict:%u", word);
}

static void check_acknowledged(struct strict_clients *c, uint32_t node, const struct strict_client *client)
{
    c->sim->tally->checks[CHECK_STRICT]++;
    for (uint32_t word = 0; word < WRITE_WORDS; word++) {
        const uint64_t missed = client->expected.words[word] & ~client->shown.words[word];
        if (missed != 0)
            oracle_fail(c->sim, node, "STRICT", "a command misses write %u, which an earlier reply has shown",
                        word * WORD_BITS + (uint32_t)__builtin_ctzll(missed));
        c->shown.words[word] |= client->shown.words[word];
    }
    if (client->write == 0) return;
    for (uint32_t other = 1; other <= c->writes; other++) {
        if (!has_write(&c->acknowledged, other) || has_write(&client->shown, other)) continue;
        if (!has_write(&c->seen_by[other], client->write))
            oracle_fail(c->sim, node, "STRICT", "writes %u and %u are acknowledged, and neither saw the other", other,
                        client->write);
    }
    c->seen_by = sim_grow(c->seen_by, &c->seen_by_cap, client->write, sizeof *c->seen_by);
    c->seen_by[client->write] = client->shown;
    add_write(&c->acknowledged, client->write);
}

static void reply(struct strict_clients *c, uint32_t node, struct strict_client *client, enum strict_reply result)
{
    sim_trace(c->sim, node, "strict reply: kind, write", result, client->write);
    if (result == REPLY_ACKNOWLEDGED) {
        check_acknowledged(c, node, client);
        c->acknowledged_ms[node] = c->sim->now_ms;
    }
    if (c->observe) c->observe(c, node, client->sent_ms, &result);
    client->stage = CLIENT_THINKING;
    client->due_ms = c->sim->now_ms + 1 + sim_random(c->sim, c->think_ms_max);
}

static void read_all(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    char name[24];
    client->expected = c->shown;
    client->shown = (struct write_set){ 0 };
    for (uint32_t word = 0; word <= c->writes / WORD_BITS; word++) {
        name_word(word, name);
        client->shown.words[word] = (uint64_t)sim_value(c->sim, node, name);
    }
}

static void maybe_write(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    char name[24];
    const uint32_t write = c->writes + 1;
    if (write > WRITES_MAX || sim_random(c->sim, 3) == 0) return;
    name_word(write / WORD_BITS, name);
    if (oracle_add(c->sim, node, bytes_of_text(name), INT64_C(1) << write % WORD_BITS) != ERR_OK) return;
    client->write = c->writes = write;
    add_write(&client->shown, write);
}

static void send_request(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    const struct request_profile request = { .level = CONSISTENCY_STRICT, .use = USES_ALL_VALUES, .writes = true };
    if (!sim_session_is_open(&client->session)) sim_session_open(&client->session, c->sim, node);
    client->stage = CLIENT_WAITING;
    client->sent_ms = c->sim->now_ms;
    client->write = 0;
    (void)sim_session_send(&client->session, request);
}

static void await_admission(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    struct sim *s = c->sim;
    const enum request_verdict verdict = sim_session_poll(&client->session);
    if (verdict == ADMIT_RUN) {
        client->stage = CLIENT_RUNNING;
        client->due_ms = s->now_ms + (sim_random(s, 99) == 0 ? sim_random(s, c->script_ms_max) : 0);
    } else if (verdict != ADMIT_WAIT) {
        sim_trace(s, node, "strict refusal: verdict, cause", verdict, client->session.context.waits.refusal);
        reply(c, node, client, REPLY_NOREPLICAS);
    }
}

/* The node may crash in any stage. */
static void advance(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    const bool is_due = c->sim->now_ms >= client->due_ms;
    if (client->stage == CLIENT_THINKING && is_due) send_request(c, node, client);
    if (client->stage == CLIENT_WAITING) {
        await_admission(c, node, client);
    } else if (client->stage == CLIENT_RUNNING && is_due) {
        read_all(c, node, client);
        maybe_write(c, node, client);
        client->stage = CLIENT_HELD;
        if (sim_session_is_open(&client->session)) sim_session_end_feed(&client->session);
    } else if (client->stage == CLIENT_HELD) {
        const enum reply_verdict verdict = sim_session_reply(&client->session);
        if (verdict != REPLIES_WAIT)
            reply(c, node, client, verdict == REPLIES_LEAVE ? REPLY_ACKNOWLEDGED : REPLY_UNCONFIRMED);
    }
}

/* The server closes its connections before it stops the node. */
static void disconnect(struct strict_client *client)
{
    sim_session_close(&client->session);
    client->stage = CLIENT_THINKING;
}

void strict_clients_step(struct strict_clients *c)
{
    struct sim *s = c->sim;
    REQUIRE(s->options.nodes <= STRICT_NODES_MAX);
    for (uint32_t i = 0; i < 2 * s->options.nodes; i++) {
        const uint32_t node = i / 2;
        const struct machine *m = sim_machine(s, node);
        struct strict_client *client = &c->clients[i];
        if (!sim_session_is_open(&client->session)) client->stage = CLIENT_THINKING;
        if (!m->up || m->paused || c->idle_nodes >> node & 1) continue;
        if (m->node->stopping || c->is_resting)
            disconnect(client);
        else
            advance(c, node, client);
        if (client->stage != CLIENT_THINKING && c->observe) c->observe(c, node, client->sent_ms, NULL);
    }
}

void strict_clients_release(struct strict_clients *c)
{
    free(c->seen_by);
}
