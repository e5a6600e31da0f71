/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/tampering.h"

#include "command/members.h"
#include "sim/world/world.h"

#include <stdio.h>

#define KEY_BYTES 64u

/* They repeat the reference, so that the check does not depend on the server's list. */
static const char *const suffixes[] = { ":spent",           ":entries",         ":sums",          ":entries:history",
                                        ":entries:ended:0", ":entries:ended:4", ":request:unused" };
#define SUFFIXES (sizeof suffixes / sizeof *suffixes)

enum tampering { TAMPER_DELETE, TAMPER_EXPIRE, TAMPER_INCREMENT, TAMPER_FIELD, TAMPER_RENAME, TAMPERINGS };

static struct key key_of(const struct command_context *c, uint32_t budget, const char *suffix, char room[KEY_BYTES])
{
    snprintf(room, KEY_BYTES, BUDGET_NAME_FORMAT "%s", budget, suffix);
    return command_key(c, bytes_of_text(room));
}

static enum err write_key(struct command_context *c, struct key key, enum tampering kind)
{
    static const struct change deletion = { .kind = CHANGE_DELETE, .any_type = true };
    static const struct change expiry = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1, .any_type = true };
    if (kind == TAMPER_INCREMENT) return command_add(c, key, -1, &(struct read_result){ 0 });
    if (kind == TAMPER_FIELD) return command_field_add(c, key, bytes_of_text("field"), 1, &(int64_t){ 0 });
    if (kind == TAMPER_RENAME)
        return command_copy(c, &(struct copy_request){ key, command_key(c, bytes_of_text("renamed")), c->db,
                                                       .replaces = true, .moves = true });
    return command_apply(c, key, kind == TAMPER_DELETE ? &deletion : &expiry, &(struct changed){ 0 });
}

/* Only steps write NAME:sums in a run, so the budget exists if that key does. */
void tampering_try(struct sim *s, struct sim_session *session, const struct budget_step_sent *step, uint32_t number)
{
    struct command_context *c = &session->context;
    char name[KEY_BYTES];
    struct read_result sums;
    REQUIRE(command_peek(c, key_of(c, step->budgets[0], ":sums", name), &sums) == ERR_OK);
    if (!sums.exists) return;
    const struct key key = key_of(c, step->budgets[0], suffixes[number % SUFFIXES], name);
    const enum err err = write_key(c, key, number % TAMPERINGS);
    if (err != ERR_BUDGET_KEY)
        oracle_fail(s, session->node, "BUDGET_KEY", "a client's write to %s is not refused: %s", name, err_text(err));
    s->tally->checks[CHECK_BUDGET_KEY]++;
}
