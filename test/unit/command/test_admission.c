/* SPDX-License-Identifier: Apache-2.0 */
/* Every mechanism that holds or refuses a request or its reply, against RESP, HTTP, and Redis commands over HTTP. The
 * test plays the node. */
#include "test/unit/testing.h"

#include "base/alloc.h"
#include "command/admission.h"
#include "command/counter.h"
#include "command/key_locks.h"
#include "command/shard_table.h"
#include "http/session.h"
#include "http/site.h"
#include "resp/executor.h"
#include "test/unit/resp/resp_fixture.h"

#include <stdio.h>

enum protocol { RESP, HTTP, REDIS_OVER_HTTP, PROTOCOLS };

struct world {
    struct resp_fixture f;
    struct service_ops ops;
    struct barrier_rounds reads;
    struct catch_up_status catch_up;
    struct region_lock lock;
    struct bulk_gate bulk;
    struct peer_rounds events;
    struct strict_gate strict;
    struct wait_queue waits;
    struct key_claims claims;
    struct key_locks locks;
    atomic_uint lock_users;
    atomic_bool is_loading;
    struct command_context rival; /* holds a claim */
    void (*callback)(void *context);
    void *callback_context;
    struct resp_session *resp;
    struct http_session *http;
    struct buffer in, out;
    struct session_result result;
    uint64_t wait_commit;
    bool sends_script;
};

static bool starts_with(const struct buffer *b, const char *text)
{
    return b->len >= strlen(text) && memcmp(b->ptr, text, strlen(text)) == 0;
}

/* --- The server --- */

static void feed(void *world)
{
    struct world *w = world;
    do {
        if (w->resp)
            resp_session_feed(w->resp, buffer_view(&w->in), &w->out, &w->result);
        else
            http_session_feed(w->http, buffer_view(&w->in), &w->out, &w->result);
        key_locks_release(&w->f.service);
        keyspace_end_write(w->f.service.keyspace);
        buffer_drop(&w->in, w->result.consumed);
        if (w->result.wait_commit > w->wait_commit) w->wait_commit = w->result.wait_commit;
    } while (w->result.consumed > 0 && w->in.len > 0 && !w->result.wait);
}

static uint64_t now_ms(void *server)
{
    (void)server;
    return 5000;
}

static void *remember_callback(void *world, void (*call)(void *context), void *context)
{
    struct world *w = world;
    w->callback = call;
    w->callback_context = context;
    return w;
}

static void *await_clear(void *world, const atomic_bool *flag, uint32_t timeout_ms, void (*done)(void *context),
                         void *context)
{
    assert_true(atomic_load(flag));
    assert_int_equal(timeout_ms, LOADING_WAIT_MS);
    return remember_callback(world, done, context);
}

/* Rule (3) of key_claims.h: the queue is checked under the key locks. A script checks it again under its own. */
static void *waker_new(void *world, void (*call)(void *context), void *context)
{
    const struct world *w = world;
    assert_true(!key_locks_are_on(&w->f.service) || w->locks.held != 0 || w->sends_script);
    return remember_callback(world, call, context);
}

static void run_resp(struct world *w, const char *commands)
{
    struct resp_session *s = resp_session_new(&w->f.service, &w->f.peer);
    struct buffer out = { 0 };
    struct session_result result;
    for (struct bytes rest = bytes_of_text(commands); rest.len > 0;) {
        resp_session_feed(s, rest, &out, &result);
        assert_true(result.consumed > 0 && out.ptr[0] != '-');
        rest = bytes_of(rest.ptr + result.consumed, rest.len - result.consumed);
    }
    resp_session_free(s);
    buffer_release(&out);
}

static void world_init(struct world *w)
{
    static const struct site site = { .is_shared = true, .executor = &resp_executor };
    memset(w, 0, sizeof *w);
    resp_fixture_init(&w->f);
    struct service *service = &w->f.service;
    w->ops = fixture_ops;
    w->ops.await_clear = await_clear;
    w->ops.await_clear_cancel = stub_waker_ignore;
    w->ops.waker_new = waker_new;
    service->ops = &w->ops;
    service->site = &site;
    service->is_consistency_set = true;
    for (size_t i = 0; i < 3; i++) service->meter_retention_ms[i] = UINT64_C(1) << 40;
    run_resp(w, "SET k 10\r\nQUIPU.RECORD m 5\r\n");
    const struct admission admission = { &w->reads, &w->catch_up, &w->lock, &w->bulk, NULL, &w->events, NULL };
    wait_queue_init(&w->waits, &(struct wait_queue_options){ admission, &w->strict, now_ms, NULL });
    key_claims_init(&w->claims);
    w->locks.users = &w->lock_users;
    w->catch_up.current_until_ms = UINT64_MAX;
    w->rival = (struct command_context){ .service = service };
    service->waits = &w->waits;
    service->claims = &w->claims;
    service->locks = &w->locks;
    service->is_loading = &w->is_loading;
}

static void open_connection(struct world *w, enum protocol protocol)
{
    if (protocol != RESP) {
        w->http = http_session_new(&w->f.service, &w->f.peer, feed, w);
    } else {
        w->resp = resp_session_new(&w->f.service, &w->f.peer);
        resp_session_set_wake(w->resp, feed, w);
    }
}

static void add_post(struct world *w, const char *path, const char *body)
{
    buffer_printf(&w->in, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n%s", path, strlen(body),
                  body);
}

static void world_release(struct world *w)
{
    resp_session_free(w->resp);
    http_session_free(w->http);
    command_release_keys(&w->rival);
    wait_queue_close(&w->waits);
    assert_int_equal(w->lock.turns.holders + w->lock.turns.waiters, 0);
    assert_int_equal(w->strict.turns.holders + w->strict.turns.waiters, 0);
    assert_int_equal(w->strict.others.holders + w->strict.others.waiters, 0);
    assert_int_equal(w->strict.readers.holders + w->strict.readers.waiters, 0);
    assert_int_equal(w->claims.count, 0);
    undecided_keys_clear(&w->strict.proposed);
    shard_table_free(w->f.service.shard_table);
    buffer_release(&w->in);
    buffer_release(&w->out);
    resp_fixture_release(&w->f);
}

/* --- The mechanisms: each has a function that engages it, and one for each event that the client waits for --- */

typedef void action(struct world *w);

static void resume(struct world *w)
{
    assert_true(wait_queue_claim_wakeup(&w->waits));
    wait_queue_resume(&w->waits);
}

static void call_back(struct world *w)
{
    w->callback(w->callback_context);
}

static void end_round(struct world *w, struct barrier_rounds *r)
{
    r->started = r->ended = r->completed = r->wanted;
    resume(w);
}

static void loading(struct world *w)
{
    w->is_loading = true;
}

static void end_loading(struct world *w)
{
    assert_int_equal(w->lock.turns.waiters, 0); /* the lock does not move to a node that cannot use it */
    w->is_loading = false;
    call_back(w);
}

static void behind(struct world *w)
{
    w->f.service.may_be_behind = true;
    w->catch_up.current_until_ms = 0;
}

static void stalled(struct world *w)
{
    behind(w);
    w->f.service.input = INPUT_DELAYED;
}

static void abandoned(struct world *w)
{
    w->f.service.may_be_behind = true;
    w->f.service.input = INPUT_ABANDONED;
}

static void fenced(struct world *w)
{
    keyspace_refuse_writes(w->f.service.keyspace, ERR_FENCED);
}

static void catch_up(struct world *w)
{
    w->catch_up.current_until_ms = UINT64_MAX;
    keyspace_refuse_writes(w->f.service.keyspace, ERR_OK);
    end_round(w, &w->catch_up.rounds);
}

static void fresh(struct world *w)
{
    w->f.service.consistency = CONSISTENCY_FRESH;
}

static void end_barrier(struct world *w)
{
    end_round(w, &w->reads);
}

static void exact(struct world *w)
{
    w->f.service.consistency = CONSISTENCY_EXACT;
}

static void exact_by_default(struct world *w)
{
    exact(w);
    w->f.service.is_consistency_set = false;
}

static void exact_alone(struct world *w)
{
    exact(w);
    w->reads.is_alone = true;
}

static void exact_loading(struct world *w)
{
    exact(w);
    loading(w);
}

static void grant_lock(struct world *w)
{
    w->lock.valid_until_ms = UINT64_MAX;
    assert_int_equal(turn_begin(&w->lock.turns), 1);
    resume(w);
    assert_int_equal(w->lock.turns.holders, 0);
}

static void strict(struct world *w)
{
    w->f.service.consistency = CONSISTENCY_STRICT;
}

static void propose_key(struct world *w, const char *key)
{
    const uint64_t hash = keyspace_hash_key(w->f.service.keyspace, bytes_of_text(key));
    buffer_bytes(&w->strict.proposed.hashes, bytes_of(&hash, sizeof hash));
    w->strict.is_closed = w->strict.proposed.exist = true;
}

/* The turn has written the key that the requests read. */
static void undecided(struct world *w)
{
    propose_key(w, "k");
}

static void undecided_elsewhere(struct world *w)
{
    propose_key(w, "another key");
}

static void running_turn(struct world *w)
{
    w->strict.is_closed = w->strict.is_closed_to_readers = true;
}

static void admit_readers(struct world *w)
{
    assert_int_equal(turn_begin(&w->strict.readers), 1);
    resume(w);
    assert_int_equal(w->strict.readers.holders, 0);
}

static void seal_turn(struct world *w)
{
    undecided(w);
    admit_readers(w);
}

static void seal_turn_elsewhere(struct world *w)
{
    undecided_elsewhere(w);
    admit_readers(w);
}

static void exact_undecided(struct world *w)
{
    exact(w);
    undecided(w);
}

/* The worker keeps the lock while its client waits at the strict gate. */
static void grant_lock_in_turn(struct world *w)
{
    w->lock.valid_until_ms = UINT64_MAX;
    assert_int_equal(turn_begin(&w->lock.turns), 1);
    resume(w);
    assert_int_equal(w->lock.turns.holders, 1);
}

/* The next strict turn has closed the gate again already. */
static void admit_others(struct world *w)
{
    assert_int_equal(turn_begin(&w->strict.others), 1);
    resume(w);
    assert_int_equal(w->strict.others.holders, 0);
    assert_int_equal(w->lock.turns.holders, 0);
}

static void begin_turn(struct world *w)
{
    assert_int_equal(turn_begin(&w->strict.turns), 1);
    resume(w);
    assert_int_equal(w->strict.turns.holders, 0);
}

static void refuse_turn(struct world *w)
{
    w->strict.refusal = STRICT_NO_MAJORITY;
    begin_turn(w);
}

static void confirm_turn(struct world *w)
{
    w->strict.ended = w->strict.turns.begun;
    resume(w);
}

static void fail_turn(struct world *w)
{
    w->strict.failed = w->strict.turns.begun;
    confirm_turn(w);
}

/* Another shard owns every slot but the first. */
static void exact_in_other_shard(struct world *w)
{
    struct shard_table *table = w->f.service.shard_table = mem_alloc_zero(1, sizeof *table);
    table->count = 2;
    table->lines = mem_alloc_zero(2, sizeof *table->lines);
    table->lines[1].slots = (struct slot_range){ 1, ROUTING_SLOTS - 1 };
    for (struct shard_line *line = table->lines; line < table->lines + 2; line++) {
        line->listed = shard_report_of_view(line->slots, &w->f.view);
        line->report = shard_report_hold(line->listed);
    }
    exact(w);
}

static void list_rival_key(struct command_context *c, const void *name)
{
    command_claim_key(c, bytes_of_text(name), CLAIM_EXCLUSIVE);
}

static void claimed(struct world *w)
{
    w->lock_users = 1;
    command_hold_keys(&w->rival, list_rival_key, "k");
}

static void release_claim(struct world *w)
{
    command_release_keys(&w->rival);
    call_back(w);
}

static void slow_node(struct world *w)
{
    w->f.stubs.waits = true;
}

static void acknowledge(struct world *w)
{
    assert_int_equal(w->f.stubs.wanted.peers, 1);
    assert_true(w->f.stubs.wanted.commit > 0);
    w->f.stubs.acked_done(w->f.stubs.context, &(struct acked){ .peers = 1 });
}

static void slow_peer(struct world *w)
{
    slow_node(w);
    w->f.members[2].last_heard_ms = UINT32_MAX;
}

static void confirm_period(struct world *w)
{
    w->f.stubs.done(w->f.stubs.context, ADMIN_RESULT_DONE);
}

/* --- The table --- */

#define GET(path) "GET " path " HTTP/1.1\r\nHost: localhost\r\n\r\n"
#define POST(path, length, body) "POST " path " HTTP/1.1\r\nHost: localhost\r\nContent-Length: " #length "\r\n\r\n" body

struct request_forms {
    const char *text[PROTOCOLS]; /* for REDIS_OVER_HTTP, only the body */
    const char *key;
    int64_t after; /* the key's value once the request has run; -1: the key is gone */
};

static const struct request_forms
    increment = { { "INCR k\r\n", POST("/v1/counters/k/increment", 0, ""), "[\"INCR\",\"k\"]" }, "k", 11 },
    basic = { { "INCRBY k 1\r\n", POST("/increment", 15, "{\"counter\":\"k\"}"), "[\"INCRBY\",\"k\",1]" }, "k", 11 },
    bounded = { { "INCREX k UBOUND 20\r\n", POST("/v1/counters/k/increment", 12, "{\"upper\":20}"),
                  "[\"INCREX\",\"k\",\"UBOUND\",20]" },
                "k",
                11 },
    reading = { { "GET k\r\n", GET("/v1/counters/k"), "[\"GET\",\"k\"]" }, "k", 10 },
    batch = { { "EVAL \"return redis.call('incr', KEYS[1])\" 1 k\r\n",
                POST("/v1/increments", 25, "[{\"name\":\"k\",\"upper\":20}]"),
                "[\"EVAL\",\"return redis.call('incr', KEYS[1])\",1,\"k\"]" },
              "k",
              11 },
    pipeline = { { "INCR k\r\nGET k\r\n", POST("/v1/counters/k/increment", 0, "") GET("/v1/counters/k"),
                   "[[\"INCR\",\"k\"],[\"GET\",\"k\"]]" },
                 "k",
                 11 },
    ping = { { "PING\r\n", GET("/ping"), "[\"PING\"]" }, "k", 10 },
    replicated = { { "CLIENT REPLY SKIP\r\nINCR k\r\nWAIT 1 0\r\n", POST("/v1/counters/k/increment?ack=1", 0, ""),
                     "[[\"INCR\",\"k\"],[\"WAIT\",1,0]]" },
                   "k",
                   11 },
    usage = { { "QUIPU.USAGE m 2026-01-01 2026-01-02\r\n", GET("/v1/meters/m?from=2026-01-01&to=2026-01-02"),
                "[\"QUIPU.USAGE\",\"m\",\"2026-01-01\",\"2026-01-02\"]" },
              "k",
              10 },
    meter_deletion = { { "DEL m\r\n", "DELETE /v1/meters/m HTTP/1.1\r\nHost: localhost\r\n\r\n", "[\"DEL\",\"m\"]" },
                       "m",
                       -1 };

#define LIMIT_PATH "/v1/limits/l?limit=5&window=1d"
#define LIMIT_CALL "[\"QUIPU.LIMIT\",\"l\",5,\"1d\""
#define DIGEST "e3b0c44298fc1c149afbf4c8996fb924" /* of the empty Quipu-Key */

/* The value of a hash is its number of fields. */
static const struct request_forms limit = { { "QUIPU.LIMIT l 5 1d\r\n", POST(LIMIT_PATH, 0, ""), LIMIT_CALL "]" },
                                            "l",
                                            1 },
                                  local_limit = { { "QUIPU.LIMIT l 5 1d CONSISTENCY local\r\n",
                                                    POST(LIMIT_PATH "&consistency=local", 0, ""),
                                                    LIMIT_CALL ",\"CONSISTENCY\",\"local\"]" },
                                                  "l",
                                                  1 },
                                  proxied_limit = { { "QUIPU.LIMIT l:" DIGEST " 5 1d\r\n",
                                                      "GET " LIMIT_PATH
                                                      " HTTP/1.1\r\nHost: localhost\r\nQuipu-Key:\r\n\r\n",
                                                      "[\"QUIPU.LIMIT\",\"l:" DIGEST "\",5,\"1d\"]" },
                                                    "l:" DIGEST,
                                                    1 };

struct row {
    const char *name;
    action *engage;
    const struct request_forms *requests[6];
    action *before[2];    /* the events that the request waits for, in order */
    action *after;        /* the event that its reply waits for */
    const char *error[2]; /* how the reply starts, in RESP and in HTTP; NULL: it succeeds */
};

#define WRITES &increment, &basic, &bounded, &batch
#define VALUE_USERS &bounded, &reading, &batch
#define LIMITS &limit, &proxied_limit

static const struct row rows[] = {
    { "initial sync", loading, { VALUE_USERS, &local_limit }, .before = { end_loading } },
    { "initial sync spares", loading, .requests = { &increment, &basic, &ping } },
    { "initial sync lasts", loading, { VALUE_USERS, LIMITS }, { call_back }, .error = { "-LOADING", "HTTP/1.1 503" } },
    { "initial sync before lock", exact_loading, { VALUE_USERS, LIMITS }, .before = { end_loading, grant_lock } },
    { "catch-up", behind, { VALUE_USERS, &local_limit }, .before = { catch_up } },
    { "catch-up spares", behind, .requests = { &increment, &basic, &ping } },
    { "stalled pipeline", stalled, { &pipeline }, .before = { catch_up } },
    { "stall spares", stalled, .requests = { &increment, &basic, &ping } },
    { "abandoned", abandoned, { WRITES }, .error = { "-ERR request discarded", "HTTP/1.1 503" } },
    { "abandoned spares", abandoned, .requests = { &reading, &ping } },
    { "fence", fenced, { WRITES }, .before = { catch_up } },
    { "read barrier", fresh, { WRITES, &reading, &pipeline }, .before = { end_barrier } },
    { "region lock", exact, { WRITES, &reading, &pipeline }, .before = { grant_lock } },
    { "region lock spares", exact, .requests = { &ping } },
    { "default level", exact_by_default, { &increment, VALUE_USERS, &pipeline }, .before = { grant_lock } },
    { "a lone node takes no lock", exact_alone, .requests = { WRITES, &reading, &pipeline } },
    { "redirect before lock", exact_in_other_shard, { WRITES, &reading }, .error = { "-MOVED", "HTTP/1.1 307" } },
    { "strict", strict, { WRITES, &reading }, { begin_turn }, .after = confirm_turn },
    { "strict refused", strict, { WRITES, &reading }, { refuse_turn }, .error = { "-NOREPLICAS", "HTTP/1.1 503" } },
    { "strict fails", strict, { WRITES, &reading }, { begin_turn }, fail_turn, { "-UNCONFIRMED", "HTTP/1.1 424" } },
    { "strict spares", strict, .requests = { &ping } },
    { "undecided turn", undecided, { WRITES, &reading, &pipeline }, .before = { admit_others } },
    { "undecided turn after lock",
      exact_undecided,
      { WRITES, &reading },
      .before = { grant_lock_in_turn, admit_others } },
    { "undecided turn spares", undecided, .requests = { &ping } },
    { "undecided other key", undecided_elsewhere, { WRITES }, .before = { admit_others } },
    { "undecided other key spares", undecided_elsewhere, .requests = { &reading } },
    { "running turn", running_turn, { &reading }, .before = { seal_turn, admit_others } },
    { "running turn on another key", running_turn, { &reading }, .before = { seal_turn_elsewhere } },
    { "key claim", claimed, { WRITES, &reading }, .before = { release_claim } },
    { "key claim spares", claimed, .requests = { &ping } },
    { "limits take the lock", fresh, { LIMITS }, .before = { grant_lock } },
    { "a local limit takes none", exact, .requests = { &local_limit } },
    { "abandoned limits", abandoned, { LIMITS, &local_limit }, .error = { "-ERR request discarded", "HTTP/1.1 503" } },
    { "redirected limits", exact_in_other_shard, { LIMITS }, .error = { "-MOVED", "HTTP/1.1 307" } },
    { "strict limits", strict, { LIMITS }, { begin_turn }, .after = confirm_turn },
    { "strict limits refused", strict, { LIMITS }, { refuse_turn }, .error = { "-NOREPLICAS", "HTTP/1.1 503" } },
    { "strict limits fail", strict, { LIMITS }, { begin_turn }, fail_turn, { "-UNCONFIRMED", "HTTP/1.1 424" } },
    { "limits in an undecided turn", undecided, { LIMITS }, .before = { grant_lock_in_turn, admit_others } },
    { "acknowledgement", slow_node, { &replicated }, .after = acknowledge },
    { "complete period", slow_node, { &usage }, .before = { confirm_period } },
    { "deleted meter", slow_peer, { &meter_deletion }, .after = acknowledge },
};

static int64_t value_of(const struct world *w, const char *key)
{
    struct read_result result;
    assert_int_equal(command_peek(&(struct command_context){ .service = &w->f.service, .is_unrestricted = true },
                                  command_key(&w->rival, bytes_of_text(key)), &result),
                     ERR_OK);
    return result.exists ? result.value : -1;
}

/* Returns what is wrong, or NULL. */
static const char *run_case(struct world *w, const struct row *row, const struct request_forms *q,
                            enum protocol protocol)
{
    const int64_t before = value_of(w, q->key);
    row->engage(w);
    open_connection(w, protocol);
    const char *const text = q->text[protocol], *const error = row->error[protocol != RESP];
    w->sends_script = protocol != HTTP && q == &batch;
    if (protocol == REDIS_OVER_HTTP)
        add_post(w, text[1] == '[' ? "/v1/redis/pipeline" : "/v1/redis", text);
    else
        buffer_text(&w->in, text);
    feed(w);
    for (size_t i = 0; i < 2 && row->before[i]; i++) {
        if (!w->result.wait || w->out.len > 0 || value_of(w, q->key) != before) return "the request did not wait";
        row->before[i](w);
    }
    const bool runs = !error || row->after;
    if (value_of(w, q->key) != (runs ? q->after : before)) return runs ? "it has not run once" : "it has run";
    if (row->after && (!w->result.wait || w->out.len > 0)) return "the reply did not wait";
    if (row->after) row->after(w);
    if (w->result.wait || w->in.len > 0 || w->out.len == 0) return "it still waits";
    if (error) return starts_with(&w->out, error) ? NULL : "it has the wrong error";
    if (protocol == RESP ? starts_with(&w->out, "-") : !starts_with(&w->out, "HTTP/1.1 2")) return "it has failed";
    const bool has_written = q->after != before && q != &replicated; /* WAIT itself covers that commit */
    return has_written && w->wait_commit == 0 ? "the reply does not wait for its commit" : NULL;
}

static void test_all_protocols_are_admitted_alike(void **state)
{
    (void)state;
    static struct world w;
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        for (size_t i = 0; i < 6 * PROTOCOLS && row->requests[i / PROTOCOLS]; i++) {
            const struct request_forms *q = row->requests[i / PROTOCOLS];
            world_init(&w);
            const char *fault = run_case(&w, row, q, i % PROTOCOLS);
            if (fault)
                fail_msg("%s: %s:\n%s\n%.*s", row->name, fault, q->text[i % PROTOCOLS], (int)w.out.len, w.out.ptr);
            world_release(&w);
        }
    }
}

/* --- Single cases --- */

static bool has_no_memory(uint64_t bytes)
{
    (void)bytes;
    return false;
}

static void test_a_write_in_parts_is_refused_whole_under_a_memory_cap(void **state)
{
    (void)state;
    static struct world w;
    for (enum protocol protocol = RESP; protocol <= HTTP; protocol++) {
        struct buffer keys = { 0 };
        world_init(&w);
        for (uint32_t i = 0; i < 8000; i++) {
            char set[32];
            snprintf(set, sizeof set, "SET k%u 1\r\n", i);
            run_resp(&w, set);
            buffer_printf(&keys, protocol == RESP ? " k%u" : ",{\"name\":\"k%u\"}", i);
        }
        keyspace_cap_memory(w.f.service.keyspace, has_no_memory);
        open_connection(&w, protocol);
        if (protocol == RESP)
            buffer_text(&w.in, "DEL k");
        else
            buffer_printf(&w.in, "POST /v1/increments HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n%s",
                          keys.len + 14, "[{\"name\":\"k\"}");
        buffer_bytes(&w.in, buffer_view(&keys));
        buffer_text(&w.in, protocol == RESP ? "\r\n" : "]");
        feed(&w);
        assert_true(starts_with(&w.out, protocol == RESP ? "-OOM" : "HTTP/1.1 507"));
        assert_int_equal(value_of(&w, "k"), 10);
        buffer_release(&keys);
        world_release(&w);
    }
}

/* A thread sees that turn 1 has begun, and is preempted. The worker uses that turn and requests the next. The thread
 * then claims the wakeup, which by now is that of turn 2. */
static void test_a_wakeup_that_comes_too_early_is_requested_again(void **state)
{
    (void)state;
    static struct world w;
    world_init(&w);
    w.lock.turns.begun = 1;
    w.waits.lists[WAIT_LOCK].requested = turn_request(&w.lock.turns);

    wait_queue_resume(&w.waits);
    assert_false(wait_queue_claim_wakeup(&w.waits));
    (void)turn_begin(&w.lock.turns);
    assert_true(wait_queue_claim_wakeup(&w.waits));
    world_release(&w);
}

static bool waits_for_lock(bool is_set, enum protocol protocol, const char *request)
{
    static struct world w;
    world_init(&w);
    (is_set ? exact : exact_by_default)(&w);
    open_connection(&w, protocol);
    buffer_text(&w.in, request);
    feed(&w);
    const bool waits = w.result.wait;
    if (waits) grant_lock(&w);
    assert_true(w.in.len == 0 && (protocol == RESP ? !starts_with(&w.out, "-") : starts_with(&w.out, "HTTP/1.1 200")));
    world_release(&w);
    return waits;
}

#define EVENT "{\"amount\":1}"
static void test_the_basic_api_and_events_are_local_unless_a_level_is_set(void **state)
{
    (void)state;
    static const struct {
        enum protocol protocol;
        const char *plain, *chosen;
    } cases[] = {
        { HTTP, POST("/increment", 2, "{}"), POST("/increment?consistency=exact", 2, "{}") },
        { HTTP, GET("/count"), GET("/count?consistency=exact") },
        { HTTP, POST("/v1/meters/m/record", 12, EVENT), POST("/v1/meters/m/record?consistency=exact", 12, EVENT) },
        { HTTP, POST("/v1/records", 25, "[{\"name\":\"m\",\"amount\":1}]"),
          POST("/v1/records?consistency=exact", 25, "[{\"name\":\"m\",\"amount\":1}]") },
        { HTTP, POST("/v1/redis", 22, "[\"QUIPU.RECORD\",\"m\",1]"),
          POST("/v1/redis?consistency=exact", 22, "[\"QUIPU.RECORD\",\"m\",1]") },
        { RESP, "QUIPU.RECORD m 1\r\n", "QUIPU.CONSISTENCY exact\r\nQUIPU.RECORD m 1\r\n" },
        { RESP, "QUIPU.CONSISTENCY exact\r\nRESET\r\nQUIPU.RECORD m 1\r\n", "QUIPU.RECORD m 1\r\nINCR k\r\n" },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_false(waits_for_lock(false, cases[i].protocol, cases[i].plain));
        assert_true(waits_for_lock(false, cases[i].protocol, cases[i].chosen));
        assert_true(waits_for_lock(true, cases[i].protocol, cases[i].plain));
    }
}

static void test_only_a_request_that_has_something_to_wait_for_needs_a_turn(void **state)
{
    (void)state;
    static struct world w;
    world_init(&w);
    struct command_context *c = &w.rival;
    for (enum consistency level = 0; level < CONSISTENCY_COUNT; level++) {
        w.reads.is_alone = true;
        assert_int_equal(command_needs_turn(c, level), level == CONSISTENCY_STRICT);
        w.reads.is_alone = false;
        assert_int_equal(command_needs_turn(c, level), level != CONSISTENCY_LOCAL);
    }
    w.lock.valid_until_ms = UINT64_MAX;
    w.lock.is_open = w.bulk.is_paced = true;
    w.bulk.allowance = 1;
    command_note_input(c, BULK_INPUT_BYTES);
    struct request_profile request = { .level = CONSISTENCY_EXACT, .use = USES_ALL_VALUES };
    assert_int_equal(command_admit(c, &request), ADMIT_RUN);
    assert_true(command_needs_turn(c, CONSISTENCY_EXACT)); /* a read does not pass the bulk gate */
    request.writes = true;
    assert_int_equal(command_admit(c, &request), ADMIT_RUN);
    assert_false(command_needs_turn(c, CONSISTENCY_EXACT));
    command_end_feed(c, false);
    assert_true(command_needs_turn(c, CONSISTENCY_EXACT));
    world_release(&w);
}

static void send_strict_pipeline(struct world *w, const char *commands)
{
    world_init(w);
    strict(w);
    open_connection(w, RESP);
    buffer_text(&w->in, commands);
    feed(w);
}

static void test_an_unconfirmed_turn_replaces_only_the_replies_of_its_commands(void **state)
{
    (void)state;
    static struct world w;
    static const char expected[] =
        "+PONG\r\n+OK\r\n+QUEUED\r\n-" UNCONFIRMED_TEXT "\r\n+PONG\r\n-" UNCONFIRMED_TEXT "\r\n";
    send_strict_pipeline(&w, "PING\r\nMULTI\r\nINCR k\r\nEXEC\r\nPING\r\nGET k\r\n");
    begin_turn(&w);
    assert_int_equal(w.out.len, strlen("+PONG\r\n+OK\r\n+QUEUED\r\n"));
    fail_turn(&w);
    assert_true(bytes_equal(buffer_view(&w.out), bytes_of_text(expected)));
    world_release(&w);
}

static void test_a_command_in_slices_stops_after_a_failed_turn(void **state)
{
    (void)state;
    static struct world w;
    world_init(&w);
    for (uint32_t i = 0; i < 20000; i++) {
        char set[32];
        snprintf(set, sizeof set, "SET k%u 1\r\n", i);
        run_resp(&w, set);
    }
    strict(&w);
    open_connection(&w, RESP);
    buffer_text(&w.in, "FLUSHALL\r\nPING\r\n");
    feed(&w);
    begin_turn(&w);
    const uint64_t left = keyspace_count(w.f.service.keyspace);
    assert_true(left > 0);
    feed(&w);
    w.strict.failed = w.strict.ended = w.strict.turns.begun;
    begin_turn(&w);
    confirm_turn(&w);
    assert_true(bytes_equal(buffer_view(&w.out), bytes_of_text("-" UNCONFIRMED_TEXT "\r\n+PONG\r\n")));
    assert_int_equal(keyspace_count(w.f.service.keyspace), left);
    world_release(&w);
}

/* A node without peers leaves the gate open during its turns. */
static void test_the_command_after_a_strict_one_in_slices_has_its_own_reply(void **state)
{
    (void)state;
    static struct world w;
    static const char *const sliced[] = { "QUIPU.BUDGET LIST LIMIT 1000\r\n", "QUIPU.BUDGET DELETE a\r\n" };
    static const struct {
        const char *command, *reply;
    } next[] = { { "QUIPU.BUDGET GET b\r\n", "-" UNCONFIRMED_TEXT "\r\n" }, { "INCR k\r\n", ":11\r\n" } };
    for (uint32_t i = 0; i < 4; i++) {
        world_init(&w);
        for (uint32_t n = 0; n < 3500; n++) { /* more budgets and requests than fit a slice */
            char step[96];
            snprintf(step, sizeof step, "QUIPU.BUDGET RESERVE a %u 0 60000 BUDGET b%u CONSISTENCY local\r\n", n, n);
            run_resp(&w, step);
        }
        open_connection(&w, RESP);
        buffer_text(&w.in, sliced[i / 2]);
        buffer_text(&w.in, next[i % 2].command);
        for (feed(&w); w.in.len > 0; feed(&w)) {
            w.strict.ended = w.strict.turns.begun;
            if (w.strict.turns.waiters > 0) begin_turn(&w);
        }
        assert_true(w.strict.turns.begun > 1);
        fail_turn(&w);
        assert_true(starts_with(&w.out, "-" UNCONFIRMED_TEXT "\r\n"));
        const struct bytes second = bytes_after(buffer_view(&w.out), strlen("-" UNCONFIRMED_TEXT "\r\n"));
        assert_true(bytes_equal(second, bytes_of_text(next[i % 2].reply)));
        world_release(&w);
    }
}

static void test_a_client_that_disconnects_leaves_no_turn_open(void **state)
{
    (void)state;
    static struct world w;
    for (int has_run = 0; has_run < 2; has_run++) {
        send_strict_pipeline(&w, "INCR k\r\n");
        if (has_run) begin_turn(&w);
        resp_session_free(w.resp);
        w.resp = NULL;
        (has_run ? confirm_turn : begin_turn)(&w);
        assert_int_equal(value_of(&w, "k"), 10 + has_run);
        assert_int_equal(w.out.len, 0);
        world_release(&w);
    }
}

/* Ends the output with a NUL, for strstr. */
static const char *body_of(struct world *w)
{
    buffer_u8(&w->out, 0);
    return strstr((const char *)w->out.ptr, "\r\n\r\n") + 4;
}

static void test_an_unconfirmed_turn_is_reported_for_each_command_over_http(void **state)
{
    (void)state;
    static struct world w;
    static const char *const cases[][3] = {
        { "/v1/redis/pipeline", "HTTP/1.1 200", "[{\"result\":\"PONG\"},{\"error\":\"" UNCONFIRMED_TEXT "\"}]" },
        { "/v1/redis/multi-exec", "HTTP/1.1 424", "{\"error\":\"" UNCONFIRMED_TEXT "\"}" },
    };
    for (size_t i = 0; i < 2; i++) {
        world_init(&w);
        strict(&w);
        open_connection(&w, REDIS_OVER_HTTP);
        add_post(&w, cases[i][0], "[[\"PING\"],[\"INCR\",\"k\"]]");
        feed(&w);
        begin_turn(&w);
        assert_int_equal(w.out.len, 0);
        fail_turn(&w);
        assert_true(starts_with(&w.out, cases[i][1]));
        assert_string_equal(body_of(&w), cases[i][2]);
        world_release(&w);
    }
}

static void test_an_http_client_that_disconnects_leaves_no_turn_open(void **state)
{
    (void)state;
    static struct world w;
    for (int has_run = 0; has_run < 2; has_run++) {
        world_init(&w);
        open_connection(&w, REDIS_OVER_HTTP);
        add_post(&w, "/v1/redis?consistency=strict", "[\"INCR\",\"k\"]");
        feed(&w);
        if (has_run) begin_turn(&w);
        assert_false(http_session_must_finish(w.http));
        http_session_free(w.http);
        w.http = NULL;
        (has_run ? confirm_turn : begin_turn)(&w);
        assert_int_equal(value_of(&w, "k"), 10 + has_run);
        world_release(&w);
    }
}

/* WAIT suspends the transaction, and FLUSHALL runs in slices. Only the pipeline may lose its last command. */
static void test_a_write_over_http_is_completed_after_its_client_has_gone(void **state)
{
    (void)state;
    static struct world w;
    for (int is_transaction = 0; is_transaction < 2; is_transaction++) {
        world_init(&w);
        for (uint32_t i = 0; i < 20000 && !is_transaction; i++) {
            char set[32];
            snprintf(set, sizeof set, "SET k%u 1\r\n", i);
            run_resp(&w, set);
        }
        slow_node(&w);
        open_connection(&w, REDIS_OVER_HTTP);
        if (is_transaction)
            add_post(&w, "/v1/redis/multi-exec", "[[\"INCR\",\"k\"],[\"WAIT\",1,0],[\"INCR\",\"k\"]]");
        else
            add_post(&w, "/v1/redis/pipeline", "[[\"FLUSHALL\"],[\"INCR\",\"k\"]]");
        feed(&w);
        assert_true(w.result.is_working && http_session_must_finish(w.http));
        http_session_abandon(w.http);
        if (is_transaction) acknowledge(&w);
        while (http_session_must_finish(w.http)) w.f.stubs.task(w.f.stubs.task_context);
        assert_int_equal(value_of(&w, "k"), is_transaction ? 12 : -1);
        assert_int_equal(w.out.len, 0);
        world_release(&w);
    }
}

static void test_a_long_pipeline_over_http_lets_other_clients_run(void **state)
{
    (void)state;
    static struct world w;
    struct buffer body = { 0 };
    for (uint32_t i = 0; i < 10000; i++) buffer_text(&body, i == 0 ? "[[\"INCR\",\"k\"]" : ",[\"INCR\",\"k\"]");
    buffer_bytes(&body, bytes_of("]", 2));
    world_init(&w);
    open_connection(&w, REDIS_OVER_HTTP);
    add_post(&w, "/v1/redis/pipeline", (const char *)body.ptr);
    feed(&w);
    assert_in_range(value_of(&w, "k"), 11, 5000);
    while (w.result.wait) w.f.stubs.task(w.f.stubs.task_context);
    assert_non_null(strstr(body_of(&w), "{\"result\":10009},{\"result\":10010}]"));
    assert_true(w.wait_commit > 0);
    buffer_release(&body);
    world_release(&w);
}

static void test_a_long_string_over_http_lets_other_clients_run(void **state)
{
    (void)state;
    static struct world w;
    uint32_t slices = 1;
    world_init(&w);
    run_resp(&w, "SETRANGE zeros 499999 x\r\n");
    open_connection(&w, REDIS_OVER_HTTP);
    add_post(&w, "/v1/redis", "[\"GET\",\"zeros\"]");
    for (feed(&w); w.result.wait; slices++) w.f.stubs.task(w.f.stubs.task_context);
    assert_true(slices >= 3);
    assert_int_equal(strlen(body_of(&w)), 499999 * strlen("\\u0000") + strlen("{\"result\":\"x\"}"));
    world_release(&w);
}

static void test_commands_over_http_get_a_response_without_memory(void **state)
{
    (void)state;
    static struct world w;
    for (int is_transaction = 0; is_transaction < 2; is_transaction++) {
        bool has_failed = true;
        for (uint64_t nth = 1; has_failed; nth++) {
            world_init(&w);
            run_resp(&w, "SETRANGE zeros 49999 x\r\n");
            open_connection(&w, REDIS_OVER_HTTP);
            add_post(&w, is_transaction ? "/v1/redis/multi-exec" : "/v1/redis/pipeline",
                     "[[\"INCR\",\"k\"],[\"GET\",\"zeros\"],[\"ECHO\",\"\\n\"]]");
            assert_non_null(buffer_reserve(&w.out, 1u << 20)); /* the server has a buffer ready too */
            mem_fail_at(nth);
            for (feed(&w); w.result.wait;) w.f.stubs.task(w.f.stubs.task_context);
            has_failed = mem_requests() >= nth;
            mem_fail_at(0);
            if (value_of(&w, "k") != 10) {
                assert_false(w.out.failed);
                assert_true(starts_with(&w.out, "HTTP/1.1 200") || starts_with(&w.out, "HTTP/1.1 424"));
            }
            assert_true(has_failed || strstr(body_of(&w), "[{\"result\":11},{\"result\":\""));
            world_release(&w);
        }
    }
}

/* The unknown command aborts the transaction, so the increment can only run outside it. */
static void test_a_transaction_over_http_never_runs_in_parts_without_memory(void **state)
{
    (void)state;
    static struct world w;
    bool has_failed = true;
    for (uint64_t nth = 1; has_failed; nth++) {
        world_init(&w);
        open_connection(&w, REDIS_OVER_HTTP);
        add_post(&w, "/v1/redis/multi-exec", "[[\"INCR\",\"k\"],[\"UNKNOWN\"]]");
        mem_fail_at(nth);
        feed(&w);
        has_failed = mem_requests() >= nth;
        mem_fail_at(0);
        assert_int_equal(value_of(&w, "k"), 10);
        assert_true(has_failed || strstr(body_of(&w), "unknown command"));
        world_release(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_protocols_are_admitted_alike),
        cmocka_unit_test(test_a_write_in_parts_is_refused_whole_under_a_memory_cap),
        cmocka_unit_test(test_a_wakeup_that_comes_too_early_is_requested_again),
        cmocka_unit_test(test_the_basic_api_and_events_are_local_unless_a_level_is_set),
        cmocka_unit_test(test_only_a_request_that_has_something_to_wait_for_needs_a_turn),
        cmocka_unit_test(test_an_unconfirmed_turn_replaces_only_the_replies_of_its_commands),
        cmocka_unit_test(test_a_command_in_slices_stops_after_a_failed_turn),
        cmocka_unit_test(test_the_command_after_a_strict_one_in_slices_has_its_own_reply),
        cmocka_unit_test(test_a_client_that_disconnects_leaves_no_turn_open),
        cmocka_unit_test(test_an_unconfirmed_turn_is_reported_for_each_command_over_http),
        cmocka_unit_test(test_an_http_client_that_disconnects_leaves_no_turn_open),
        cmocka_unit_test(test_a_write_over_http_is_completed_after_its_client_has_gone),
        cmocka_unit_test(test_a_long_pipeline_over_http_lets_other_clients_run),
        cmocka_unit_test(test_a_long_string_over_http_lets_other_clients_run),
        cmocka_unit_test(test_commands_over_http_get_a_response_without_memory),
        cmocka_unit_test(test_a_transaction_over_http_never_runs_in_parts_without_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
