/* SPDX-License-Identifier: Apache-2.0 */
/* A limit's key is an ordinary hash, so a client can store anything in it. Each line of the input is a field,
 * "=NAME VALUE", or a request, "LIMIT WINDOW [COST]", which a leading "!" forces. Replies must be in range, and only an
 * admission may write. */
#include "command/limit.h"
#include "command/members.h"
#include "fuzz/harness.h"
#include "test/unit/resp/resp_fixture.h"

/* Removes the text up to the separator from *rest, and returns it. */
static struct bytes take_until(struct bytes *rest, char separator)
{
    const uint8_t *end = rest->len > 0 ? memchr(rest->ptr, separator, rest->len) : NULL;
    const struct bytes text = bytes_of(rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len);
    *rest = bytes_after(*rest, text.len + (end != NULL));
    return text;
}

static void store(struct command_context *c, struct key key, struct bytes line)
{
    struct member_value field = { .name = take_until(&line, ' ') };
    member_value_set(&field, line);
    const enum err err = command_members_write(c, key, KEY_HASH, &(struct member_write){ .kind = CHANGE_SET }, &field,
                                               1, &(struct read_result){ 0 });
    REQUIRE(err == ERR_OK || err == ERR_TOO_LONG || err == ERR_VALUE_TOO_LONG);
}

static void ask(struct command_context *c, struct key key, struct bytes line)
{
    struct limit_batch batch = { .is_forced = bytes_take_byte(&line, '!') }, described;
    const struct bytes limit = fence_copy(0, take_until(&line, ' ')), window = fence_copy(1, take_until(&line, ' '));
    const struct limit_arguments arguments = { limit, window, line.len > 0 ? fence_copy(2, line) : bytes_of(NULL, 0) };
    if (limit_batch_add(&batch, key.name, arguments)) return;
    const struct limit_request r = batch.items[0].request;
    REQUIRE(r.limit >= 1 && r.window_ms >= 1 && (batch.is_forced || (r.cost >= 0 && r.cost <= r.limit)));
    struct read_result before, after;
    struct limit_batch reading = batch;
    reading.items[0].request.cost = 0;
    REQUIRE(command_peek(c, key, &before) == ERR_OK);
    const enum err read_err = command_limit(c, &reading);
    REQUIRE(command_limit_describe(c, key, &described) == read_err);
    const enum err err = command_limit(c, &batch);
    const struct limit_result read = reading.items[0].result, result = batch.items[0].result;
    REQUIRE(command_peek(c, key, &after) == ERR_OK && !c->is_atomic);
    REQUIRE(err == read_err ||
            (read_err == ERR_OK && (err == ERR_NOT_INTEGER || err == ERR_RANGE || err == ERR_WINDOWS)));
    const bool counts = err == ERR_OK && result.is_allowed && r.cost != 0;
    REQUIRE(counts || (after.value == before.value && after.expires_ms == before.expires_ms));
    if (err != ERR_OK) return;
    REQUIRE(result.is_allowed == (batch.is_forced || r.cost <= read.remaining));
    REQUIRE(result.remaining >= 0 && result.remaining <= r.limit);
    REQUIRE(result.reset_ms >= (result.remaining < r.limit) && result.reset_ms <= r.window_ms);
    if (counts && r.cost > 0) REQUIRE(after.expires_ms > 0 && result.remaining <= read.remaining);
    if (counts && r.cost < 0) REQUIRE(result.used <= read.used && result.used >= read.used + r.cost);
    if (counts) return;
    REQUIRE(result.remaining == read.remaining);
    REQUIRE(command_limit(c, &reading) == ERR_OK && reading.items[0].result.reset_ms == read.reset_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct resp_fixture f;
    resp_fixture_init(&f);
    struct command_context c = { .service = &f.service, .peer = &f.peer };
    command_set_user(&c, &user_default);
    const struct key key = command_key(&c, bytes_of_text("k"));
    for (struct bytes rest = bytes_of(data, size); rest.len > 0;) {
        const struct bytes line = take_until(&rest, '\n');
        if (bytes_starts_with(line, "="))
            store(&c, key, bytes_after(line, 1));
        else
            ask(&c, key, line);
    }
    resp_fixture_release(&f);
    return 0;
}
