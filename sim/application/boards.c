/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/boards.h"

#include "sim/application/board_client.h"
#include "sim/application/cluster.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define CLIENTS 6u
#define REPLACEMENTS 6u /* each writes thousands of members on every node */
#define TURN_MS 2u
#define REPLY_MS_MAX 60000u

struct boards_run {
    struct run run;
    struct boards boards;
    struct board_client clients[CLIENTS];
    uint32_t replacements;
};

static uint32_t draw(struct boards_run *r, uint32_t below)
{
    return run_draw(&r->run, below);
}

/* Set algebra may or may not see an update to a source that is not its target. So clients update only the board that is
 * shown, and that is a source only of itself. */
static struct board_command draw_replacement(struct boards_run *r)
{
    const enum board_key key = draw(r, 3) == 0 ? BOARD_NEXT : BOARD_SHOWN, day = (enum board_key)draw(r, 2);
    const enum board_key other = draw(r, 2) == 0 ? key : (enum board_key)(1 - day);
    const uint32_t odds = draw(r, 10);
    r->replacements++;
    if (odds < 3 && r->boards.model[BOARD_NEXT] != 0)
        return (struct board_command){ BOARD_RENAME, BOARD_SHOWN, .sources = { BOARD_NEXT } };
    if (odds < 5) return (struct board_command){ BOARD_COPY, odds < 3 ? BOARD_NEXT : key, .sources = { day } };
    if (odds == 5) return (struct board_command){ BOARD_DELETE, .key = key };
    return (struct board_command){ BOARD_STORE, key, { other, day }, .kind = draw(r, 2) ? COMBINE_UNION : draw(r, 3) };
}

static struct board_command draw_command(struct boards_run *r)
{
    const uint32_t odds = draw(r, 16);
    if (odds == 0) return draw_replacement(r);
    if (odds < 3) {
        const board_groups member = 1u << (BOARD_BLOCKS + draw(r, BOARD_GROUPS - BOARD_BLOCKS));
        return (struct board_command){ BOARD_ADD, BOARD_SHOWN, .added = member };
    }
    return (struct board_command){ odds < 5 ? BOARD_LIST : BOARD_COUNT, .key = draw(r, 4) ? BOARD_SHOWN : BOARD_NEXT };
}

static void disturb_peer(struct boards_run *r)
{
    static void (*const faults[])(struct sim *, uint32_t) = { sim_kill, sim_pause, sim_isolate };
    struct sim *s = r->run.sim;
    const uint32_t peer = 1 + draw(r, s->options.nodes - 1);
    run_heal(&r->run);
    if (draw(r, 2) == 0) faults[draw(r, 3)](s, peer);
}

/* Returns whether a client is busy. */
static bool take_turn(struct boards_run *r, bool sends)
{
    bool is_busy = false;
    for (struct board_client *c = r->clients; c < r->clients + CLIENTS; c++) {
        if (sends && c->state == CLIENT_IDLE && draw(r, 8) == 0) board_client_send(c, draw_command(r));
        if (draw(r, c->listing ? 12 : 2) == 0) board_client_step(c); /* so that a job can overtake a listing */
        is_busy |= c->state != CLIENT_IDLE;
    }
    sim_run_ms(r->run.sim, TURN_MS);
    return is_busy;
}

static void expect_progress(struct boards_run *r, uint64_t since_ms)
{
    if (sim_now_ms(r->run.sim) - since_ms > REPLY_MS_MAX)
        oracle_fail(r->run.sim, r->boards.node, "KEY_WHOLE", "a client waits for a key forever");
}

static void await_replies(struct boards_run *r)
{
    for (const uint64_t since_ms = sim_now_ms(r->run.sim); take_turn(r, false);) expect_progress(r, since_ms);
}

static void ask(struct boards_run *r, struct board_command command)
{
    board_client_send(r->clients, command);
    await_replies(r);
}

/* A client begins a listing while another computes the key's replacement, and then stalls. */
static void overtake_listing(struct boards_run *r)
{
    struct board_client *reader = &r->clients[0], *writer = &r->clients[1];
    const struct board_command store = {
        BOARD_STORE, BOARD_MONDAY, { BOARD_MONDAY, BOARD_TUESDAY }, .kind = COMBINE_DIFFERENCE
    };
    board_client_send(writer, store);
    board_client_step(writer);
    board_client_send(reader, (struct board_command){ BOARD_LIST, .key = BOARD_MONDAY });
    board_client_step(reader);
    for (uint32_t turn = 0; turn < 100; turn++) {
        board_client_step(writer);
        sim_run_ms(r->run.sim, TURN_MS);
    }
    await_replies(r);
}

static void connect_clients(struct boards_run *r, uint32_t node)
{
    r->boards.node = node;
    for (uint32_t i = 0; i < CLIENTS; i++) board_client_connect(&r->clients[i], &r->boards);
}

void scenario_boards(uint64_t seed, struct tally *tally)
{
    struct boards_run r = { .run = { .options = { .seed = seed, .tally = tally }, .faults_stopped = true } };
    random_init(&r.run.random, seed * 49979687 + 11);
    cluster_draw(&r.run, 2, &(struct client){ 0 });
    struct sim *s = r.boards.sim = r.run.sim;
    r.boards.type = draw(&r, 2) == 0 ? KEY_SET : KEY_SORTED_SET;
    key_claims_init(&r.boards.claims);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    connect_clients(&r, 0);
    ask(&r, (struct board_command){ BOARD_ADD, BOARD_MONDAY, .added = 1 | 2 });
    ask(&r, (struct board_command){ BOARD_ADD, BOARD_TUESDAY, .added = 2 | 4 });
    for (const uint64_t since_ms = sim_now_ms(s); r.replacements < REPLACEMENTS; expect_progress(&r, since_ms)) {
        if (draw(&r, 200) == 0) disturb_peer(&r);
        (void)take_turn(&r, true);
    }
    await_replies(&r);
    run_heal(&r.run);
    run_converge(&r.run, "the boards are rebuilt");
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        connect_clients(&r, node);
        for (enum board_key key = BOARD_SHOWN; key < BOARD_KEYS; key++) {
            ask(&r, (struct board_command){ BOARD_COUNT, .key = key });
            ask(&r, (struct board_command){ BOARD_LIST, .key = key });
        }
    }
    overtake_listing(&r);
    sim_free(s);
}
