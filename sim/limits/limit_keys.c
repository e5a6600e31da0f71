/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/limits/limit_keys.h"

#include "sim/application/client.h"
#include "sim/world/world.h"

#define FIELDS_MAX 40u        /* for one window length */
#define FORCED_FIELDS_MAX 81u /* one more for each fortieth that a window overlaps */

struct limit_view {
    int64_t expires_ms;
    uint32_t fields;
    uint64_t digest;
    int64_t used[LIMIT_KEY_WINDOWS_MAX];
};

static void expect(const struct limit_key *key, uint32_t node, enum check check, bool holds, const char *otherwise)
{
    struct sim *s = key->logs[0].sim;
    s->tally->checks[check]++;
    if (!holds) oracle_fail(s, node, "LIMIT", "%s (%s)", otherwise, key->name);
}

static struct limit_item item_of(const struct limit_log *log, int64_t cost)
{
    return (struct limit_item){ .key.name = bytes_of_text(log->name), .request = { log->limit, log->window_ms, cost } };
}

static struct limit_view view_of(const struct limit_key *key, struct command_context *context)
{
    struct keyspace *k = context->service->keyspace;
    const struct bytes name = bytes_of_text(key->name);
    const struct key_ref ref = key_in_db(name, keyspace_hash_key(k, name), 0);
    struct member_page page = { 0 };
    struct read_result hash;
    REQUIRE(keyspace_scan_members(k, &ref, KEY_HASH, UINT32_MAX, &page, &hash) == ERR_OK && page.cursor == 0);
    struct limit_view v = { .expires_ms = (int64_t)hash.expires_ms };
    for (struct member_value field; member_page_next(&page, &field); v.fields++)
        v.digest += keyspace_hash_key(k, field.name) * (2 * (uint64_t)field.value + 1);
    buffer_release(&page.bytes);
    return v;
}

/* These reads are the oracle's: the client's reply does not wait for them, and the node does not refuse them. */
static void read_used(const struct limit_key *key, struct command_context *context, struct limit_view *v)
{
    const uint64_t wait_commit = context->wait_commit;
    const bool lacks_time = keyspace_ttls_refused(context->service->keyspace);
    keyspace_refuse_ttls(context->service->keyspace, false);
    for (uint32_t i = 0; i < key->logs_count; i++) {
        struct limit_batch read = { .count = 1, .items = { item_of(&key->logs[i], 0) } };
        REQUIRE(command_limit(context, &read) == ERR_OK);
        v->used[i] = read.items[0].result.used;
    }
    keyspace_refuse_ttls(context->service->keyspace, lacks_time);
    context->wait_commit = wait_commit;
}

/* (2) */
static void check_decisive(const struct limit_key *key, uint32_t node, const struct limit_batch *batch)
{
    const struct limit_item *d = &batch->items[batch->decisive];
    for (const struct limit_item *i = batch->items; i < batch->items + batch->count; i++) {
        if (!i->result.is_allowed)
            expect(key, node, CHECK_LIMIT_SEVERAL, !d->result.is_allowed && d->result.reset_ms >= i->result.reset_ms,
                   "the result is not that of the longest wait");
        else if (d->result.is_allowed && d->request.cost > 0 && i->request.cost > 0)
            expect(key, node, CHECK_LIMIT_SEVERAL,
                   d->result.remaining / d->request.cost <= i->result.remaining / i->request.cost,
                   "the result is not that of the limit with the least room");
    }
}

/* (4) */
static uint32_t fields_max(const struct limit_key *key, int64_t true_ms)
{
    const uint32_t writers = key->is_concurrent ? key->logs[0].sim->options.nodes : 1;
    const uint32_t max = writers * (key->takes_forced ? FORCED_FIELDS_MAX : FIELDS_MAX);
    uint32_t sum = 0;
    for (uint32_t i = 0; i < key->logs_count; i++) {
        const uint32_t live = limit_log_count_live(&key->logs[i], true_ms);
        sum += live < max ? live : max;
    }
    return sum;
}

/* Logs the parts that name the key, and checks the key. `batch` is NULL after an error. */
static void record_key(struct limit_key *key, struct limit_parts *parts, const struct limit_batch *batch,
                       struct limit_call call, const struct limit_view *before, const struct limit_view *after)
{
    bool adds = false, writes[LIMIT_KEY_WINDOWS_MAX] = { false }, writes_any = false;
    for (uint32_t i = 0; batch && i < parts->count; i++) {
        struct limit_part *p = &parts->items[i];
        if (p->key != key) continue;
        const size_t window = (size_t)(p->log - key->logs);
        call.cost = p->cost;
        call.estimate = p->call;
        call.result = batch->items[i].result;
        call.used_before = before->used[window];
        call.used_after = after->used[window];
        p->call = limit_log_add(p->log, call);
        writes[window] = call.is_admitted && p->cost != 0;
        writes_any |= writes[window];
        if (!call.is_admitted || p->cost <= 0) continue;
        const int64_t ttl_ms = 2 * p->log->window_ms + p->log->skew_ms;
        if (call.true_ms + ttl_ms > key->expires_ms_max) key->expires_ms_max = call.true_ms + ttl_ms;
        adds = true;
    }
    for (uint32_t i = 0; i < key->logs_count; i++)
        expect(key, call.node, CHECK_LIMIT_EFFECT, writes[i] || before->used[i] == after->used[i],
               "a call changes a limit in which it counts nothing");
    if (!writes_any)
        expect(key, call.node, CHECK_LIMIT_EFFECT,
               before->digest == after->digest && before->expires_ms == after->expires_ms,
               "a call that counts nothing changes the key");
    if (adds || (call.is_after_healing && after->fields > 0))
        expect(key, call.node, CHECK_LIMIT_BOUNDED, after->expires_ms > 0 && after->expires_ms <= key->expires_ms_max,
               "the TTL is missing or too long");
    if (adds)
        expect(key, call.node, CHECK_LIMIT_BOUNDED, after->fields <= fields_max(key, call.true_ms),
               "fields accumulate");
}

static bool begins_key(const struct limit_parts *parts, uint32_t i)
{
    return i == 0 || parts->items[i].key != parts->items[i - 1].key;
}

bool limit_parts_run(struct limit_parts *parts, struct command_context *context, struct limit_call call)
{
    struct limit_batch batch = { parts->is_forced, parts->skips_sync, .count = parts->count };
    struct limit_view before[LIMIT_PARTS_MAX] = { 0 };
    for (uint32_t i = 0; i < parts->count; i++) {
        batch.items[i] = item_of(parts->items[i].log, parts->items[i].cost);
        if (!begins_key(parts, i)) continue;
        before[i] = view_of(parts->items[i].key, context);
        read_used(parts->items[i].key, context, &before[i]);
    }
    const enum err err = command_limit(context, &batch);
    REQUIRE(err == ERR_OK || is_refusal(err) || err == ERR_SKEWED);
    if (err == ERR_OK && batch.count > 1) check_decisive(parts->items[0].key, call.node, &batch);
    parts->decisive = batch.decisive;
    call.is_forced = parts->is_forced;
    call.is_admitted = err == ERR_OK && batch.items[batch.decisive].result.is_allowed;
    sim_trace(parts->items[0].log->sim, call.node, "limit: parts, is admitted", parts->count, call.is_admitted);
    for (uint32_t i = 0; i < parts->count; i++) {
        if (!begins_key(parts, i)) continue;
        struct limit_key *key = parts->items[i].key;
        struct limit_view after = view_of(key, context);
        memcpy(after.used, before[i].used, sizeof after.used);
        if (after.digest != before[i].digest) read_used(key, context, &after);
        record_key(key, parts, err == ERR_OK ? &batch : NULL, call, &before[i], &after);
    }
    return err == ERR_OK;
}
