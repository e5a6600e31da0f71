/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats one hot-path operation COUNT times, for instruction counting (test/process/test_instructions.py). Setup costs
 * cancel out in the difference between two runs. One thread, no socket, no disk. */
#include "test/unit/resp/resp_fixture.h"

#include "command/budget/call.h"
#include "command/context.h"
#include "command/shard_table.h"
#include "crdt/block.h"
#include "keyspace/format_gate.h"
#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/replica.h"

#include <stdio.h>
#include <stdlib.h>

#define COUNTERS 4096u
#define PIPELINE 64u
#define FIELDS 8u /* of each hash */
#define CUSTOMERS 512u
#define NODES_MAX 3u
#define ID_WINDOW_MS 600000u

struct bench {
    struct resp_fixture fixture;
    struct keyspace *keyspace;
    struct sample sample;
    struct resp_session *session;
    struct buffer pipelines[COUNTERS / PIPELINE]; /* together they cover all counters */
    struct buffer out, block;
    struct batch batch;
    struct id128 own;
    uint64_t commit, seq, receipts_sent;
};

struct name {
    char text[16];
    struct bytes bytes;
    uint64_t hash;
};
static struct name names[COUNTERS];

static void make_names(const struct keyspace *k)
{
    for (uint32_t i = 0; i < COUNTERS; i++) {
        const int len = snprintf(names[i].text, sizeof names[i].text, "key:%010u", i);
        names[i].bytes = bytes_of(names[i].text, (size_t)len);
        names[i].hash = keyspace_hash(k, names[i].bytes);
    }
}

static struct bench *bench_new(uint8_t node)
{
    struct bench *b = calloc(1, sizeof *b);
    uint32_t replica;
    REQUIRE(b);
    resp_fixture_init(&b->fixture);
    b->keyspace = b->fixture.service.keyspace;
    b->own = b->fixture.view.replica;
    b->own.bytes[1] += node;
    REQUIRE(replicas_intern(b->fixture.replicas, &b->own, &replica) == ERR_OK);
    keyspace_set_own(b->keyspace, replica);
    return b;
}

/* Commits the changed counters, as the node loop does. */
static void take_and_publish(struct bench *b)
{
    struct block_writer w;
    buffer_clear(&b->block);
    b->batch.count = 0;
    block_begin(&w, &b->block,
                &(struct block_header){ .kind = BLOCK_DELTA, .replica = b->own, .incarnation_id = 1, .from = b->seq });
    REQUIRE(keyspace_take(b->keyspace, ++b->commit, b->seq + 1, &b->batch, &w) == ERR_OK);
    b->seq += b->batch.count;
    block_end(&w, b->seq);
    keyspace_publish(b->keyspace, &b->batch);
}

typedef void request_writer(struct buffer *out, uint32_t i);

static void write_echo(struct buffer *out, uint32_t i)
{
    (void)i;
    buffer_printf(out, "*2\r\n$4\r\nECHO\r\n$14\r\n%s\r\n", names[0].text);
}

static void write_incr(struct buffer *out, uint32_t i)
{
    buffer_printf(out, "*2\r\n$4\r\nINCR\r\n$14\r\n%s\r\n", names[i].text);
}

static void write_incr_first(struct buffer *out, uint32_t i)
{
    (void)i;
    write_incr(out, 0);
}

static void write_incr_expire(struct buffer *out, uint32_t i)
{
    write_incr(out, i);
    buffer_printf(out, "*3\r\n$6\r\nEXPIRE\r\n$14\r\n%s\r\n$4\r\n3600\r\n", names[i].text);
}

static void write_set(struct buffer *out, uint32_t i)
{
    buffer_printf(out, "*3\r\n$3\r\nSET\r\n$14\r\n%s\r\n$2\r\n42\r\n", names[i].text);
}

static void write_hincrby(struct buffer *out, uint32_t i)
{
    buffer_printf(out, "*4\r\n$7\r\nHINCRBY\r\n$9\r\nhash:%04u\r\n$2\r\nf%u\r\n$1\r\n1\r\n", i / FIELDS, i % FIELDS);
}

enum commits { NO_COMMITS, COMMIT_EACH_PIPELINE };

static void feed(struct bench *b, request_writer *write_request, enum commits commits, uint32_t count)
{
    for (uint32_t i = 0; i < COUNTERS; i++) write_request(&b->pipelines[i / PIPELINE], i);
    for (uint32_t i = 0; i < count; i += PIPELINE) {
        const struct buffer *pipeline = &b->pipelines[i / PIPELINE % (COUNTERS / PIPELINE)];
        struct session_result result;
        buffer_clear(&b->out);
        resp_session_feed(b->session, buffer_view(pipeline), &b->out, &result);
        REQUIRE(result.consumed == pipeline->len && !result.close && b->out.ptr[0] != '-');
        if (commits == COMMIT_EACH_PIPELINE) take_and_publish(b);
    }
}

/* As on a node with --shards-file, which finds the slot of every key. */
static void feed_routed(struct bench *b, uint32_t count)
{
    static struct shard_table table = { .own_slots = { 0, ROUTING_SLOTS - 1 } };
    b->fixture.service.shard_table = &table;
    feed(b, write_incr, NO_COMMITS, count);
}

/* Each change becomes an entry of the next commit, 64 at a time. */
static void encode(struct bench *b, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct name *name = &names[i % COUNTERS];
        struct read_result reading;
        REQUIRE(keyspace_add(b->keyspace, name->hash, name->bytes, 1, &reading) == ERR_OK);
        if (i % PIPELINE == PIPELINE - 1) take_and_publish(b);
    }
}

typedef struct entry entry_maker(const struct bench *b, uint64_t seq);

static struct entry make_increment(const struct bench *b, uint64_t seq)
{
    (void)b;
    return (struct entry){ .seq = seq, .net = seq };
}

/* As after INCR and EXPIRE. */
static struct entry make_increment_with_ttl(const struct bench *b, uint64_t seq)
{
    const uint64_t now_us = keyspace_clock_us(b->keyspace);
    struct entry e = { .seq = seq, .net = seq, .generation = generation_make(now_us, ORIGIN_WITHOUT_TTL) };
    const struct extras x = { .add_seq = seq, .ttls.current = { e.generation, now_us + seq, now_us / 1000 + 3600000 } };
    REQUIRE(extras_copy(&x, &e.extras) == ERR_OK);
    return e;
}

/* Merges a peer's entries, each newer than its counter's last, in batches as gossip.c does. */
static void merge(struct bench *b, entry_maker *make_entry, uint32_t count)
{
    static const struct id128 peer = { { 0xcd, 1 } };
    uint32_t replica;
    REQUIRE(replicas_intern(b->fixture.replicas, &peer, &replica) == ERR_OK);
    for (uint32_t first = 0; first < count; first += PREFETCH_COUNT_MAX) {
        const struct name *name = &names[first % COUNTERS];
        uint64_t hashes[PREFETCH_COUNT_MAX];
        cell_ref cells[PREFETCH_COUNT_MAX];
        for (uint32_t i = 0; i < PREFETCH_COUNT_MAX; i++) hashes[i] = name[i].hash;
        keyspace_prefetch(b->keyspace, hashes, PREFETCH_COUNT_MAX, cells);
        for (uint32_t i = 0; i < PREFETCH_COUNT_MAX; i++) {
            struct entry e = make_entry(b, first + i + 1);
            REQUIRE(keyspace_merge_with_images(b->keyspace, replica, hashes[i], name[i].bytes, &e, NULL, 0,
                                               &cells[i]) == ERR_OK);
        }
    }
}

/* As on a node that serves 50,000 requests a second. */
static void load_sample(struct bench *b)
{
    struct command_context context = { .service = &b->fixture.service };
    REQUIRE(sample_init(&b->sample) == ERR_OK);
    b->fixture.service.sample = &b->sample;
    for (uint32_t i = 0; i < 50 * SAMPLE_SLOT_MS; i++)
        command_record_request(&context, bytes_of_text("key:0000000000"));
}

/* Commits increments of counters that a peer has written too. */
static void feed_shared(struct bench *b, entry_maker *make_entry, uint32_t count)
{
    merge(b, make_entry, COUNTERS);
    feed(b, write_incr, COMMIT_EACH_PIPELINE, count);
}

static void write_limit(struct buffer *out, uint32_t i)
{
    (void)i;
    buffer_text(out, "*4\r\n$11\r\nQUIPU.LIMIT\r\n$3\r\nrps\r\n$7\r\n1000000\r\n$2\r\n1s\r\n");
}

/* First opens buckets 100 ms apart. The last ten are live, and the others are deleted but not collected. */
static void feed_limit(struct bench *b, uint32_t buckets, uint32_t count)
{
    for (uint32_t i = 0; i < buckets; i++) {
        struct session_result result;
        keyspace_set_clock(b->keyspace, keyspace_clock_us(b->keyspace) + 100000);
        resp_session_feed(b->session, bytes_of_text("QUIPU.LIMIT rps 1000000 1s COST 60000\r\n"), &b->out, &result);
        take_and_publish(b);
    }
    REQUIRE(keyspace_count(b->keyspace) == COUNTERS + lesser(buckets, 10));
    feed(b, write_limit, COMMIT_EACH_PIPELINE, count);
}

/* Merges the last commit of `from`: its receipts, and then its entries. */
static void merge_commit(struct bench *b, const struct bench *from, struct bytes receipts)
{
    struct block_reader reader;
    struct bytes name;
    struct entry e;
    uint32_t replica;
    if (receipts.len > 0)
        REQUIRE(receipt_batch_merge(b->keyspace, receipts, keyspace_clock_ms(b->keyspace),
                                    &(struct batch_extent){ 0 }) == ERR_OK);
    REQUIRE(replicas_intern(b->fixture.replicas, &from->own, &replica) == ERR_OK);
    REQUIRE(block_open(&reader, buffer_view(&from->block)) == ERR_OK);
    while (block_next(&reader, b->fixture.replicas, &name, &e) == ERR_OK)
        REQUIRE(keyspace_merge_with_images(b->keyspace, replica, keyspace_hash(b->keyspace, name), name, &e, NULL, 0,
                                           &(cell_ref){ 0 }) == ERR_OK);
}

/* A random node runs the step, 2 ms after the last, and commits it. The others merge it. */
static void run_step(struct bench **nodes, uint32_t count, struct budget_call *call)
{
    struct bench *b = nodes[random_below(&nodes[0]->fixture.random, count)];
    struct command_context context = { .service = &b->fixture.service, .peer = &b->fixture.peer };
    struct receipts *r = keyspace_receipts(b->keyspace);
    for (uint32_t i = 0; i < count; i++)
        keyspace_set_clock(nodes[i]->keyspace, keyspace_clock_us(nodes[i]->keyspace) + 2000);
    context.is_unrestricted = true;
    call->level = CONSISTENCY_STRICT;
    REQUIRE(budget_call_check(&context, call) == ERR_OK && budget_call_run(&context, call) == ERR_OK);
    budget_call_release(call);
    take_and_publish(b);
    buffer_clear(&b->out);
    if (r->own[LOG_STEPS]) (void)receipt_batch_write(r, r->own[LOG_STEPS], &b->receipts_sent, &b->out);
    for (uint32_t i = 0; i < count; i++) {
        if (nodes[i] != b) merge_commit(nodes[i], b, buffer_view(&b->out));
    }
}

static struct customer {
    char budget[20], limit[20], meter[20];
} customers[CUSTOMERS];

/* The request of paid_request.py, for a random customer. */
static void charge(struct bench **nodes, uint32_t count)
{
    char id[] = "0000000000000000-0000-0000-000000000";
    const uint32_t customer = (uint32_t)random_below(&nodes[0]->fixture.random, CUSTOMERS);
    const uint64_t number = random_u64(&nodes[0]->fixture.random);
    hex_write(bytes_of(&number, sizeof number), id);
    struct budget_call call = {
        &budget_steps[BUDGET_CHARGE],
        .arguments = { [ARGUMENT_ID] = bytes_of_text(id), [ARGUMENT_AMOUNT] = bytes_of_text("2.75") },
        .budgets[0].name = bytes_of_text(customers[customer].budget),
        .limits[0] = { bytes_of_text(customers[customer].limit),
                       { .limit = bytes_of_text("10000"), .window = bytes_of_text("1d") } },
        .meters[0] = { bytes_of_text(customers[customer].meter), .text = bytes_of_text("1200") },
        .count = 1,
        .limits_count = 1,
        .meters_count = 1,
    };
    run_step(nodes, count, &call);
    REQUIRE(call.state == BUDGET_IS_CHARGED);
}

static void add_customer(struct bench **nodes, uint32_t count, uint32_t customer)
{
    struct customer *c = &customers[customer];
    snprintf(c->budget, sizeof c->budget, "budget:%012u", customer);
    snprintf(c->limit, sizeof c->limit, "limit:%012u", customer);
    snprintf(c->meter, sizeof c->meter, "tokens:%012u", customer);
    struct budget_call call = {
        &budget_steps[BUDGET_TOPUP],
        .arguments = { [ARGUMENT_ID] = bytes_of_text("payment"), [ARGUMENT_AMOUNT] = bytes_of_text("1000000") },
        .budgets[0].name = bytes_of_text(c->budget),
        .count = 1,
    };
    run_step(nodes, count, &call);
}

/* A request is so long that the paths count a tenth of one as an operation, which keeps the test short. */
static void paid_requests(uint32_t nodes_count, uint32_t count)
{
    struct bench *nodes[NODES_MAX];
    for (uint32_t i = 0; i < nodes_count; i++) {
        nodes[i] = bench_new((uint8_t)i);
        struct keyspace *k = nodes[i]->keyspace;
        keyspace_receipts(k)->own_writer = nodes[i]->own;
        keyspace_receipts(k)->own_incarnation_id = i + 1u;
        keyspace_limit_ids(k, ID_WINDOW_MS, ID_MEMORY_DEFAULT);
        keyspace_support_format_8(k, true);
        keyspace_end_recovery(k);
    }
    for (uint32_t i = 0; i < CUSTOMERS; i++) add_customer(nodes, nodes_count, i);
    for (uint32_t i = 0; i < count; i++) charge(nodes, nodes_count);
}

/* False if the path is unknown. */
static bool run(struct bench *b, const char *path, uint32_t count)
{
    if (strcmp(path, "parse") == 0)
        feed(b, write_echo, NO_COMMITS, count);
    else if (strcmp(path, "increment-one") == 0)
        feed(b, write_incr_first, NO_COMMITS, count);
    else if (strcmp(path, "increment-many") == 0)
        feed(b, write_incr, NO_COMMITS, count);
    else if (strcmp(path, "increment-routed") == 0)
        feed_routed(b, count);
    else if (strcmp(path, "field-commit") == 0)
        feed(b, write_hincrby, COMMIT_EACH_PIPELINE, count);
    else if (strcmp(path, "expire-commit") == 0)
        feed(b, write_incr_expire, COMMIT_EACH_PIPELINE, count);
    else if (strcmp(path, "set-commit") == 0)
        feed(b, write_set, COMMIT_EACH_PIPELINE, count);
    else if (strcmp(path, "shared-commit") == 0)
        feed_shared(b, make_increment, count);
    else if (strcmp(path, "shared-ttl-commit") == 0)
        feed_shared(b, make_increment_with_ttl, count);
    else if (strcmp(path, "limit-one-bucket") == 0)
        feed_limit(b, 1, count);
    else if (strcmp(path, "limit-ten-buckets") == 0)
        feed_limit(b, 10, count);
    else if (strcmp(path, "limit-tombstones") == 0)
        feed_limit(b, 1000, count);
    else if (strcmp(path, "encode") == 0)
        encode(b, count);
    else if (strcmp(path, "join") == 0)
        merge(b, make_increment, count);
    else if (strcmp(path, "join-expire") == 0)
        merge(b, make_increment_with_ttl, count);
    else if (strcmp(path, "paid-commit-tenth") == 0)
        paid_requests(1, count / 10);
    else if (strcmp(path, "paid-replicated-tenth") == 0)
        paid_requests(NODES_MAX, count / 10);
    else
        return false;
    return true;
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fputs("usage: hot_paths PATH COUNT, with a path from bench/instructions.txt\n", stderr);
        return 2;
    }
    struct bench *b = bench_new(0);
    load_sample(b);
    b->session = resp_session_new(&b->fixture.service, &b->fixture.peer);
    REQUIRE(b->session);
    make_names(b->keyspace);
    encode(b, COUNTERS); /* creates all counters */
    return run(b, argv[1], (uint32_t)strtoul(argv[2], NULL, 10)) ? 0 : 2;
}
