/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/memory.h"

#include "node/counters.h"
#include "sim/world/world.h"

#include <stdio.h>

#define WRITE_EVERY_MS 100u
#define TTL_MS 1000u
#define KEYS 2400u
#define KEYS_STORED_MAX 600u /* those of a minute, which allows for the grace period and a few cycles of the fault */
#define CHECK_EVERY_KEYS 100u
#define SECOND_WRITE_AFTER_KEYS 3u

enum key_use { USE_LIMITER, USE_SHARED_LIMITER, USE_CACHE, USE_HASH, USE_DELETED, USE_COUNT };

struct traffic {
    struct client *client;
    uint32_t nodes[CLIENT_NODES_MAX], nodes_count; /* the healthy ones */
};

/* A refused write is not retried. */
static void send_command(struct traffic *t, uint32_t turn, uint32_t number, struct client_command command)
{
    const uint32_t node = t->nodes[turn % t->nodes_count];
    if (!client_can_reach(t->client, node)) return;
    struct client_key key = { 0 };
    REQUIRE(snprintf(key.name, sizeof key.name, "brief:%u", number) > 0);
    struct request request = client_begin(t->client, node);
    bool is_done;
    const enum err err = client_write(t->client, &request, &key, &command, &is_done);
    REQUIRE(err == ERR_OK || is_refusal(err));
    client_end(t->client, &request);
}

static void create_key(struct traffic *t, uint32_t number)
{
    const enum key_use use = number % USE_COUNT;
    const uint32_t turn = number / USE_COUNT;
    const struct change write = { .kind = use == USE_CACHE ? CHANGE_SET : CHANGE_ADD, .amount = 1 };
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS };
    send_command(t, turn, number, (struct client_command){ .change = write, .is_on_field = use == USE_HASH });
    send_command(t, turn, number, (struct client_command){ .change = expire });
}

/* On another node than the first write. */
static void write_again(struct traffic *t, uint32_t number)
{
    const enum key_use use = number % USE_COUNT;
    const uint32_t turn = number / USE_COUNT + 1;
    const struct change add = { .kind = CHANGE_ADD, .amount = 1, .ttl = TTL_CHANGE_AFTER, .at_ms = TTL_MS };
    if (use == USE_SHARED_LIMITER) send_command(t, turn, number, (struct client_command){ .change = add });
    if (use == USE_DELETED) send_command(t, turn, number, (struct client_command){ .change.kind = CHANGE_DELETE });
}

static void count_counter(void *count, const struct visit *visit)
{
    *(uint32_t *)count += visit->name.len > 0;
}

static void check_node(struct sim *s, uint32_t node, uint32_t created, uint32_t live_keys)
{
    /* A hash has a counter for its TTL too. */
    const uint32_t limit = live_keys + KEYS_STORED_MAX + KEYS_STORED_MAX / USE_COUNT;
    uint32_t stored = 0;
    struct walk walk = { 0 };
    while (keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 64, count_counter, &stored)) continue;
    s->tally->checks[CHECK_MEMORY_LEVELS_OFF]++;
    if (stored > limit)
        oracle_fail(s, node, "MEMORY_LEVELS_OFF", "it stores %u counters after %u short-lived keys; at most %u", stored,
                    created, limit);
}

void memory_expect_bounded(struct client *c, const struct lasting_fault *fault)
{
    struct sim *s = c->sim;
    struct traffic t = { .client = c };
    for (uint32_t node = 0; node < c->nodes_count; node++) {
        if (!(fault->failing_nodes >> node & 1)) t.nodes[t.nodes_count++] = node;
    }
    REQUIRE(t.nodes_count > 0);
    uint64_t fault_at_ms = fault->step ? sim_now_ms(s) : UINT64_MAX;
    for (uint32_t number = 0; number < KEYS; number++) {
        const uint64_t write_at_ms = sim_now_ms(s) + WRITE_EVERY_MS;
        while (fault->step && fault_at_ms <= write_at_ms) {
            sim_run_ms(s, fault_at_ms - sim_now_ms(s));
            fault_at_ms += fault->step(s, fault->context);
        }
        sim_run_ms(s, write_at_ms - sim_now_ms(s));
        client_poll(c);
        create_key(&t, number);
        if (number >= SECOND_WRITE_AFTER_KEYS) write_again(&t, number - SECOND_WRITE_AFTER_KEYS);
        for (uint32_t i = 0; i < t.nodes_count && (number + 1) % CHECK_EVERY_KEYS == 0; i++)
            check_node(s, t.nodes[i], number + 1, fault->live_keys);
    }
}
