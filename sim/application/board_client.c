/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/board_client.h"

#include "command/jobs.h"
#include "keyspace/set/set.h"
#include "sim/world/world.h"

#include <stdio.h>

#define BLOCK_MEMBERS (KEY_ATOMIC_MEMBERS_MAX / 2 + 1)

static const char *const key_names[BOARD_KEYS] = { "monday", "tuesday", "shown", "next" };

void board_client_connect(struct board_client *c, struct boards *b)
{
    c->boards = b;
    sim_session_close(&c->session);
    sim_session_open(&c->session, b->sim, b->node);
    c->session.service.claims = &b->claims;
}

/* The model */

static uint32_t group_size(uint32_t group)
{
    return group < BOARD_BLOCKS ? BLOCK_MEMBERS : 1;
}

static uint32_t count_members(board_groups groups)
{
    uint32_t count = 0;
    for (uint32_t group = 0; group < BOARD_GROUPS; group++) count += (groups >> group & 1) * group_size(group);
    return count;
}

static void expect_count(const struct board_client *c, const char *what, uint64_t found, uint64_t expected)
{
    const struct boards *b = c->boards;
    b->sim->tally->checks[CHECK_KEY_WHOLE]++;
    if (found == expected) return;
    oracle_fail(b->sim, b->node, "KEY_WHOLE", "%s of %s is %llu, and not %llu", what, key_names[c->command.key],
                (unsigned long long)found, (unsigned long long)expected);
}

/* A listing may or may not have a member that is added meanwhile, so only the blocks are checked. */
static void check_listing(const struct board_client *c)
{
    uint32_t counts[BOARD_GROUPS] = { 0 };
    for (uint32_t i = 0; i < combiner_count(c->listing); i++)
        counts[combiner_member(c->listing, i).name.ptr[0] - 'A']++;
    for (uint32_t block = 0; block < BOARD_BLOCKS; block++) {
        const board_groups expected = c->boards->model[c->command.key] & 1u << block;
        expect_count(c, "the size of a block", counts[block], count_members(expected));
    }
}

static board_groups combine(enum combination_kind kind, board_groups a, board_groups b)
{
    return kind == COMBINE_UNION ? a | b : kind == COMBINE_INTERSECTION ? a & b : a & ~b;
}

/* At the reply. */
static void apply_to_model(struct board_client *c, enum err err)
{
    const struct board_command *q = &c->command;
    board_groups *model = c->boards->model, *key = &model[q->key], *source = &model[q->sources[0]];
    const bool copies = q->verb == BOARD_COPY || q->verb == BOARD_RENAME;
    if (err != (copies && *source == 0 ? ERR_NOT_FOUND : ERR_OK))
        oracle_fail(c->boards->sim, c->boards->node, "AS_REDIS", "a command on %s: %s", key_names[q->key],
                    err_text(err));
    if (err != ERR_OK) return;
    if (copies) *key = *source;
    if (q->verb == BOARD_RENAME) *source = 0;
    if (q->verb == BOARD_DELETE) *key = 0;
    if (q->verb == BOARD_ADD) *key |= q->added;
    if (q->verb == BOARD_LIST) check_listing(c);
    if (q->verb != BOARD_STORE) return;
    *key = combine(q->kind, *source, model[q->sources[1]]);
    expect_count(c, "the stored size", c->stored.count, count_members(*key));
}

/* The handlers */

static struct key_ref ref_of(const struct board_client *c, enum board_key key)
{
    const struct bytes name = bytes_of_text(key_names[key]);
    return key_in_db(name, keyspace_hash_key(c->session.service.keyspace, name), 0);
}

static enum err add_groups(const struct board_client *c, struct keyspace *k, const struct key_ref *key)
{
    enum err err = ERR_OK;
    for (uint32_t group = 0; group < BOARD_GROUPS; group++) {
        for (uint32_t i = 0; c->command.added >> group & 1 && i < group_size(group) && err == ERR_OK; i++) {
            char text[16];
            struct read_result seen;
            const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "%c%u", 'A' + group, i));
            err = c->boards->type == KEY_SET
                      ? keyspace_members_write(k, key, KEY_SET, &(struct member_write){ .kind = CHANGE_SET },
                                               &(struct member_value){ .name = name }, 1, &seen)
                      : keyspace_members_write(k, key, KEY_SORTED_SET, &(struct member_write){ .kind = CHANGE_SET },
                                               &(struct member_value){ .name = name, .score = i }, 1, &seen);
        }
    }
    return err;
}

static enum err handle(struct board_client *c)
{
    const struct board_command *q = &c->command;
    struct keyspace *k = c->session.service.keyspace;
    struct key_job **job = &c->session.context.jobs;
    const struct key_ref key = ref_of(c, q->key);
    const struct weighted_key sources[] = { { ref_of(c, q->sources[0]), 1 }, { ref_of(c, q->sources[1]), 1 } };
    struct combination what = { q->kind, c->boards->type, AGGREGATE_MAX, sources, .count = 2 };
    struct combine_outcome outcome;
    struct changed changed = { 0 };
    enum err err = ERR_OK;
    switch (q->verb) {
    case BOARD_COUNT:
        keyspace_get(k, key.hash, key.name, &changed.after);
        expect_count(c, "the size", (uint64_t)changed.after.value, count_members(c->boards->model[q->key]));
        break;
    case BOARD_LIST:
        what = (struct combination){ COMBINE_UNION, what.type, .sources = &(struct weighted_key){ key, 1 }, 1 };
        return keyspace_combine(k, &what, false, &outcome, &c->listing);
    case BOARD_ADD:
        return add_groups(c, k, &key);
    case BOARD_STORE:
        return keyspace_combine_store(k, &what, &key, &c->stored, &outcome, job);
    case BOARD_COPY:
    case BOARD_RENAME:
        return keyspace_copy(k, &(struct key_copy){ sources[0].key, key, true, q->verb == BOARD_RENAME, true },
                             &outcome.commit, job);
    case BOARD_DELETE:
        err =
            keyspace_change(k, key.hash, key.name,
                            &(struct change){ .kind = CHANGE_DELETE, .any_type = true, .leaves_job = true }, &changed);
        *job = changed.job;
    }
    return err;
}

/* The session */

/* What resp/claims.c derives from the command table. */
static void list_keys(struct command_context *context, const void *command)
{
    const struct board_command *q = command;
    const enum claim_mode mode = q->verb < BOARD_ADD    ? CLAIM_READ
                                 : q->verb == BOARD_ADD ? CLAIM_UPDATE
                                                        : CLAIM_EXCLUSIVE;
    const uint32_t sources = q->verb == BOARD_STORE ? 2 : q->verb == BOARD_COPY || q->verb == BOARD_RENAME;
    command_claim_key(context, bytes_of_text(key_names[q->key]), mode);
    for (uint32_t i = 0; i < sources; i++)
        command_claim_key(context, bytes_of_text(key_names[q->sources[i]]),
                          q->verb == BOARD_RENAME ? CLAIM_EXCLUSIVE : CLAIM_UPDATE);
}

static void reply(struct board_client *c, enum err err)
{
    apply_to_model(c, err);
    if (c->listing) combiner_free(c->listing);
    c->listing = NULL;
    command_release_keys(&c->session.context);
    c->state = CLIENT_IDLE;
}

static void dispatch(struct board_client *c)
{
    const struct request_profile request = {
        .use = USES_ALL_VALUES, .writes = c->command.verb >= BOARD_ADD, .list_keys = list_keys, .request = &c->command
    };
    const enum request_verdict verdict =
        c->state == CLIENT_WAITING ? sim_session_poll(&c->session) : sim_session_send(&c->session, request);
    c->state = CLIENT_WAITING;
    if (verdict == ADMIT_WAIT) return;
    REQUIRE(verdict == ADMIT_RUN);
    enum err err = handle(c);
    if (err == ERR_OK && c->listing) err = combiner_step(c->listing, &(uint64_t){ 0 });
    if (err != ERR_PARTIAL && !c->session.context.jobs) {
        reply(c, err);
        return;
    }
    command_hold_keys(&c->session.context, list_keys, &c->command);
    c->state = CLIENT_SLICING;
}

void board_client_send(struct board_client *c, struct board_command command)
{
    REQUIRE(c->state == CLIENT_IDLE);
    c->command = command;
    c->state = CLIENT_DISPATCHING;
}

void board_client_step(struct board_client *c)
{
    const struct boards *b = c->boards;
    sim_tick_clock(b->sim, b->node);
    if (c->state == CLIENT_SLICING) {
        const enum err err =
            c->listing ? combiner_step(c->listing, &(uint64_t){ 0 }) : command_step_jobs(&c->session.context);
        if (err != ERR_PARTIAL) reply(c, err);
    } else if (c->state != CLIENT_IDLE) {
        dispatch(c);
    }
    sim_session_end_feed(&c->session);
}
