/* SPDX-License-Identifier: Apache-2.0 */
/* Up to release 0.9.0, a client could store anything in a budget's keys. Each line of the input goes into one of
 * those places, or is an argument. Every step must then reply, and one that fails must leave the balance, its limit
 * and its meter as they were. So must an import's dry run, whose reply must be that of the import. */
#include "command/budget/credits.h"
#include "command/budget/record.h"
#include "fuzz/harness.h"
#include "resp/handler.h"
#include "test/unit/resp/resp_fixture.h"

#include <stdio.h>

/* The record of the ended request `e`, the mark of the hold `r` and the time and revocation of the top-up `t`. Their
 * names contain a hash. */
static char ended_place[64], mark_place[64], time_place[64], revocation_place[64];

/* A line starts with the byte of its place, from `a`, and the rest of it is the command's last argument. */
static const char *const places[] = {
    "SET a:spent",
    "HSET a:sums version",
    "HSET a:sums cache",
    "HSET a:sums credits",
    "HSET a:sums cap",
    "HSET a:sums terms",
    "HSET a:sums allowance",
    "HSET a:sums expiring",
    "ZADD a:entries 1",
    "ZADD a:entries 1e13",
    "ZADD a:entries inf",
    "ZADD a:entries:history 1",
    "ZADD a:entries:history -1",
    "HSET a:request:r reserve",
    "HSET a:request:r settle",
    "HSET a:request:r release",
    "HSET a:request:r topup",
    "HSET a:request:r others",
    "QUIPU.BUDGET HISTORY a LIMIT 2 CURSOR",
    "QUIPU.BUDGET LIST LIMIT 1 CURSOR",
    "QUIPU.BUDGET SET a 5 month START",
    "QUIPU.BUDGET SET a 5 hour TZ",
    ended_place,
    "HSET a:sums carried",
    "HSET a:sums origin",
    "HSET a:sums topup~a:request:t",
    "HSET a:sums revoke~a:request:t",
    "HSET a:sums refund~a:request:r",
    mark_place,
    "QUIPU.BUDGET SET a 5 quarter START",
    "QUIPU.BUDGET RESERVE a h 0 9 MAX_HOLDS",
    "QUIPU.BUDGET SETTLE a s 1 LIMIT l 5 1s COST",
    "QUIPU.BUDGET SETTLE a s 1 METER m",
    "SET l",
    "SET m",
    "HSET a:sums cap_paid",
    "HSET a:entries:ended:0 #",
    "HSET a:sums plan_order",
    "HSET a:sums revoked",
    "HSET a:sums topup_spent",
    time_place,
    "QUIPU.BUDGET SET a 5 month RESTART START",
    "QUIPU.BUDGET SET a 6 month RESTART START 2026-10-31 AS_OF",
    "QUIPU.BUDGET REFUND a f 1 TO",
    "QUIPU.BUDGET LIST BELOW",
    "QUIPU.BUDGET IMPORT a UPDATE ALLOWANCE 5 PERIOD day START",
    "QUIPU.BUDGET IMPORT a UPDATE TZ",
    "QUIPU.BUDGET IMPORT b ALLOWANCE 5 PERIOD month BALANCE 2 PERIOD_SPENT",
    "QUIPU.BUDGET IMPORT b BALANCE",
    "HSET a:sums deducted",
    revocation_place,
    "HSET a:request:r raised~2",
    "QUIPU.BUDGET RENEW a r 9 AMOUNT",
    "QUIPU.BUDGET TOPUP a y 3 EXPIRES_AT",
    "QUIPU.BUDGET REVOKE a t REVOKE_ID v AMOUNT",
    "HSET a:sums plan~#1",
    "HSET a:sums plan~#2",
    "ZADD a:entries:history 0.5",
};
#define PLACES (sizeof places / sizeof *places)

static const char *const steps[] = {
    "HISTORY a",
    "LIST",
    "LIST BELOW 3",
    "IMPORT a BALANCE 1",
    "IMPORT a UPDATE ALLOWANCE 3 START renewal",
    "IMPORT b ALLOWANCE 4 PERIOD day PERIOD_SPENT 5 BALANCE 3",
    "RENEW a r 9",
    "RESERVE a r 1 9 CAP 2 MAX_HOLDS 99 LIMIT l 5 1s",
    "RESERVE a q 1 9",
    "RENEW a r 9 AMOUNT 2",
    "RELEASE a r",
    "SETTLE a r 3 LIMIT l 5 1s METER m 3",
    "SETTLE a e 1 METER m 1",
    "RELEASE a e",
    "REFUND a r 1 METER m 1",
    "CHARGE a c 1 BUDGET b LIMIT l 5 1s METER m 1",
    "TOPUP a t 4",
    "TOPUP a x 2 TTL_MS 9",
    "SET a 0 day",
    "REVOKE a x AMOUNT 1 REVOKE_ID v",
    "REVOKE a t AMOUNT 1 REVOKE_ID v",
    "TOPUP a n -4",
    "REVOKE a x",
    "REVOKE a t",
    "REFUND a u 2 TO topups",
    "SET a 9 year START 2040-02-29",
    "SETTLE a q 1",
    "SET a 7 week",
    "SET a 8 month RESTART START 2026-11-22T23:00Z",
    "SET a 8 day RESTART START 2026-11-23T00:01Z AS_OF 2026-11-23",
    "SET a 0 day START renewal AS_OF 2026-11-23",
    "IMPORT a UPDATE PERIOD hour",
    "HISTORY a",
    "DELETE a",
};

struct caller {
    struct resp_session *session;
    struct outcome outcome;
};

/* Sends the words, with a space for each ~, and `last` unless its ptr is NULL. The reply is valid until the next call.
 */
static struct bytes ask(struct caller *c, const char *words, struct bytes last)
{
    struct buffer arguments = { 0 }, input = { 0 };
    uint32_t count = 0;
    for (struct bytes rest = bytes_of_text(words); rest.len > 0 || last.ptr; count++) {
        struct bytes word = last;
        const bool is_word = rest.len > 0;
        if (is_word)
            word = word_take(&rest);
        else
            last.ptr = NULL;
        buffer_printf(&arguments, "$%zu\r\n", word.len);
        for (size_t i = 0; i < word.len; i++) buffer_u8(&arguments, is_word && word.ptr[i] == '~' ? ' ' : word.ptr[i]);
        buffer_text(&arguments, "\r\n");
    }
    buffer_printf(&input, "*%u\r\n", count);
    buffer_bytes(&input, buffer_view(&arguments));
    REQUIRE(buffer_end(&arguments) == ERR_OK && buffer_end(&input) == ERR_OK);
    buffer_clear(&c->outcome.out);
    c->outcome.consumed = 0;
    resp_feed_all(c->session, fence_copy(0, buffer_view(&input)), &c->outcome);
    REQUIRE(!c->outcome.close && c->outcome.out.len > 0 && !keyspace_in_section());
    buffer_release(&arguments);
    buffer_release(&input);
    return buffer_view(&c->outcome.out);
}

static struct bytes run_step(struct caller *c, const char *step, const char *flags)
{
    char words[96];
    snprintf(words, sizeof words, "QUIPU.BUDGET %s%s", step, flags);
    return ask(c, words, bytes_of(NULL, 0));
}

static void read_state(struct caller *c, struct buffer *state)
{
    static const char *const reads[] = { "QUIPU.BUDGET INFO a", "QUIPU.BUDGET INFO b", "HGETALL l",
                                         "QUIPU.USAGE m 2026-11-22 2026-11-25" };
    buffer_clear(state);
    for (size_t i = 0; i < sizeof reads / sizeof *reads; i++) buffer_bytes(state, ask(c, reads[i], bytes_of(NULL, 0)));
}

static void require_state(struct caller *c, const struct buffer *expected)
{
    struct buffer state = { 0 };
    read_state(c, &state);
    REQUIRE(bytes_equal(buffer_view(expected), buffer_view(&state)));
    buffer_release(&state);
}

static void check_step(struct caller *c, const char *step)
{
    struct buffer before = { 0 }, predicted = { 0 };
    const bool is_import = bytes_starts_with(bytes_of_text(step), "IMPORT");
    read_state(c, &before);
    if (is_import) {
        buffer_bytes(&predicted, run_step(c, step, " DRY_RUN"));
        require_state(c, &before);
    }
    const struct bytes reply = run_step(c, step, "");
    REQUIRE(!is_import || bytes_equal(reply, buffer_view(&predicted)));
    if (bytes_starts_with(reply, "-")) require_state(c, &before);
    buffer_release(&before);
    buffer_release(&predicted);
}

static void check_parsers(struct bytes text)
{
    struct credits first, second = { 0 };
    struct buffer once = { 0 }, twice = { 0 };
    if (credits_decode(text, &first) == ERR_OK) {
        credits_encode(&first, &once);
        REQUIRE(credits_decode(buffer_view(&once), &second) == ERR_OK && second.count == first.count);
        credits_encode(&second, &twice);
        REQUIRE(bytes_equal(buffer_view(&once), buffer_view(&twice)));
    }
    buffer_clear(&once);
    buffer_clear(&twice);
    if (carried_decode(text, &first.carried)) {
        carried_encode(&first.carried, &once);
        REQUIRE(carried_decode(buffer_view(&once), &second.carried));
        carried_encode(&second.carried, &twice);
        REQUIRE(bytes_equal(buffer_view(&once), buffer_view(&twice)));
    }
    buffer_clear(&once);
    (void)others_decode(text, &once);
    credits_release(&first);
    credits_release(&second);
    buffer_release(&once);
    buffer_release(&twice);
}

/* The first byte holds the flags. */
static void check_packed_step(struct bytes text)
{
    struct ended_step first, second;
    struct buffer packed = { 0 };
    if (text.len == 0 || !ended_step_unpack((struct ended_record){ text.ptr[0], bytes_after(text, 1) }, &first)) return;
    REQUIRE(ended_step_unpack(ended_step_pack(&first, &packed), &second));
    REQUIRE(first.step == second.step && first.amount == second.amount && first.reserved == second.reserved);
    REQUIRE(first.meters == second.meters && strcmp(first.budgets.text, second.budgets.text) == 0);
    REQUIRE(bytes_equal(first.others, second.others));
    buffer_release(&packed);
}

static void store_lines(struct caller *c, struct bytes input)
{
    snprintf(mark_place, sizeof mark_place, "HSET a:sums mark~%lld",
             (long long)request_key_hash(bytes_of_text("a:request:r")));
    snprintf(time_place, sizeof time_place, "HSET a:sums at~topup~%lld",
             (long long)request_key_hash(bytes_of_text("a:request:t")));
    snprintf(revocation_place, sizeof revocation_place, "HSET a:sums revocation~%lld",
             (long long)request_key_hash(bytes_of_text("a:request:t")));
    uint8_t room[ENDED_FIELD_BYTES];
    const struct bytes field = ended_field(request_id_of(bytes_of_text("e")), RECORDED_SETTLE, room);
    snprintf(ended_place, sizeof ended_place, "HSET a:entries:ended:0 %.*s", (int)field.len, (const char *)field.ptr);
    REQUIRE(bytes_starts_with(run_step(c, "SETTLE a e 1", ""), "*1"));
    while (input.len > 1) {
        const size_t place = (uint8_t)(input.ptr[0] - 'a') % PLACES;
        const uint8_t *end = memchr(input.ptr + 1, '\n', input.len - 1);
        const struct bytes text = bytes_of(input.ptr + 1, (end ? (size_t)(end - input.ptr) : input.len) - 1);
        check_parsers(fence_copy(1, text));
        check_packed_step(fence_copy(1, text));
        c->session->context.writes_budget_keys = true;
        (void)ask(c, places[place], text);
        c->session->context.writes_budget_keys = false;
        input = bytes_after(input, 1 + text.len + (end != NULL));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct resp_fixture f;
    resp_fixture_init(&f);
    for (uint32_t i = 0; i < RESOLUTIONS; i++) f.service.meter_retention_ms[i] = 7 * DAY_MS;
    struct caller c = { .session = resp_session_new(&f.service, &f.peer) };
    REQUIRE(c.session);
    store_lines(&c, bytes_of(data, size));
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) check_step(&c, steps[i]);
    REQUIRE(bytes_equal(ask(&c, "EXISTS a:spent a:entries a:sums", bytes_of(NULL, 0)), bytes_of_text(":0\r\n")));
    resp_session_free(c.session);
    buffer_release(&c.outcome.out);
    resp_fixture_release(&f);
    return 0;
}
