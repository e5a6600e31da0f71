/* SPDX-License-Identifier: Apache-2.0 */
/* A read of any type waits for the sync of its own key's unsynced entries, and not for those of other keys. */
#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

#include "node/meters.h"

#include <stdio.h>

#define READS_MAX 6

/* Each command is the text before the key, and that after it. */
struct command_text {
    const char *before, *after;
};

static const struct {
    struct command_text write, reads[READS_MAX];
} types[KEY_TYPES] = {
    [KEY_COUNTER] = { { "INCR", "" },
                      { { "GET", "" }, { "MGET", "" }, { "STRLEN", "" }, { "EXISTS", "" }, { "TTL", "" } } },
    [KEY_HASH] = { { "HINCRBY", "f 1" },
                   { { "HGET", "f" }, { "HGETALL", "" }, { "HLEN", "" }, { "HSCAN", "0" }, { "HRANDFIELD", "" } } },
    [KEY_SORTED_SET] = { { "ZINCRBY", "1 m" },
                         { { "ZSCORE", "m" }, { "ZRANGE", "0 -1" }, { "ZCOUNT", "0 9" }, { "ZRANK", "m" } } },
    [KEY_SET] = { { "SADD", "m" }, { { "SISMEMBER", "m" }, { "SMEMBERS", "" }, { "SCARD", "" } } },
    [KEY_HYPERLOGLOG] = { { "PFADD", "m" }, { { "PFCOUNT", "" } } },
    [KEY_METER] = { { "QUIPU.RECORD", "1" }, { { "QUIPU.USAGE", "1795392000000 1795478400000" }, { "TYPE", "" } } },
};

struct world {
    struct resp_fixture f;
    struct resp_session *session;
    uint64_t commit, seq;
};

/* Returns the commit that the reply waits for. */
static uint64_t run(struct world *w, struct command_text command, const char *key)
{
    char line[96];
    struct buffer out = { 0 };
    struct session_result result;
    assert_true(snprintf(line, sizeof line, "%s %s %s\r\n", command.before, key, command.after) > 0);
    resp_session_feed(w->session, bytes_of_text(line), &out, &result);
    assert_true(out.len > 0);
    if (out.ptr[0] == '-') fail_msg("%s gets %.*s", line, (int)out.len, out.ptr);
    buffer_release(&out);
    return result.wait_commit;
}

static void publish(struct world *w, bool is_synced)
{
    struct keyspace *k = w->f.service.keyspace;
    struct batch batch = { 0 };
    struct buffer out = { 0 };
    struct block_writer block;
    block_begin(
        &block, &out,
        &(struct block_header){ .kind = BLOCK_DELTA, .replica = { { 1 } }, .incarnation_id = 5, .from = w->seq });
    assert_ok(keyspace_take(k, ++w->commit, w->seq + 1, &batch, &block));
    w->seq += batch.count;
    keyspace_expect_unsynced(k, is_synced ? 0 : w->commit);
    keyspace_publish(k, &batch);
    batch_release(&batch);
    buffer_release(&out);
}

static void check_type(enum key_type type, const char *db)
{
    struct world w = { 0 };
    resp_fixture_init(&w.f);
    for (uint32_t i = 0; i < RESOLUTIONS; i++) w.f.service.meter_retention_ms[i] = 7 * DAY_MS;
    w.session = resp_session_new(&w.f.service, &w.f.peer);
    assert_non_null(w.session);
    run(&w, (struct command_text){ "SELECT", "" }, db);
    run(&w, types[type].write, "synced");
    publish(&w, true);
    run(&w, types[type].write, "unsynced");
    publish(&w, false);
    assert_int_equal(run(&w, (struct command_text){ "KEYS", "" }, "*"), w.commit);
    assert_non_null(types[type].reads[0].before);
    for (const struct command_text *read = types[type].reads; read->before; read++) {
        if (run(&w, *read, "unsynced") != w.commit) fail_msg("%s does not wait for its key", read->before);
        if (run(&w, *read, "synced") == w.commit) fail_msg("%s waits for another key", read->before);
    }
    keyspace_note_synced(w.f.service.keyspace, w.commit);
    assert_int_equal(keyspace_unsynced_commit(w.f.service.keyspace), 0);
    resp_session_free(w.session);
    resp_fixture_release(&w.f);
}

static void test_a_read_waits_only_for_the_unsynced_entries_of_its_key(void **state)
{
    (void)state;
    for (enum key_type type = 0; type < KEY_TYPES; type++) {
        check_type(type, "0");
        check_type(type, "7");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_read_waits_only_for_the_unsynced_entries_of_its_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
