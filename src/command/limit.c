/* SPDX-License-Identifier: Apache-2.0 */
#include "command/limit.h"

#include "command/admission.h"
#include "command/atomic.h"
#include "command/members.h"
#include "command/skipped_syncs.h"

#define BUCKETS_PER_LIMIT 10
#define FEW_BUCKETS 16u     /* below this, a changed limit opens a bucket, so that the key records it */
#define CROWDED_BUCKETS 40u /* a constant limit needs at most 23, unless costs are forced */

_Static_assert(LIMITS_MAX == LIMIT_WINDOWS_MAX, "a batch can use, and describe, all windows of a key");

/* --- Arguments --- */

static bool integer_parse(struct bytes text, int64_t min, int64_t max, int64_t *ret_value)
{
    return bytes_to_int64(text, ret_value) == ERR_OK && *ret_value >= min && *ret_value <= max;
}

const char *limit_batch_add(struct limit_batch *batch, struct bytes key, struct limit_arguments arguments)
{
    struct limit_request r = { .cost = 1 };
    if (batch->count == LIMITS_MAX) return LIMITS_COUNT_TEXT;
    if (!integer_parse(arguments.limit, 1, LIMIT_MAX, &r.limit))
        return "limit must be an integer from 1 to 999999999999999";
    if (!limit_window_parse(arguments.window, &r.window_ms))
        return "window must be from 1ms to 366d: an integer with the unit ms, s, m, h or d, as in 60s";
    if (arguments.cost.ptr && !integer_parse(arguments.cost, -LIMIT_MAX, LIMIT_MAX, &r.cost))
        return "cost must be an integer of up to 15 digits";
    if (r.cost < 0 && !batch->is_forced) return "cost must be 0 or more; a negative cost needs the option force";
    if (r.cost > r.limit && !batch->is_forced)
        return "cost exceeds the limit, so the request could never be admitted; the option force counts it anyway";
    for (const struct limit_item *other = batch->items; other < batch->items + batch->count; other++) {
        if (other->request.window_ms == r.window_ms && bytes_equal(other->key.name, key))
            return "two limits have the same name and window, so they would share one count";
    }
    batch->items[batch->count++] = (struct limit_item){ .key.name = key, .request = r };
    return NULL;
}

/* --- The amount in use --- */

static int64_t clamp(int128 n, int64_t max)
{
    return n < 0 ? 0 : n > max ? max : (int64_t)n;
}

static enum err read_state(struct limit_state *s, struct limit_item *item)
{
    s->item = item;
    const enum err err = limit_hash_read(&s->hash, s->context, item->key, item->request.window_ms);
    if (err != ERR_OK) return err;
    const struct limit_buckets live = limit_buckets_in(&s->hash.live);
    int128 deficit = 0; /* concurrent refunds have overdrawn a bucket, so the rest comes from older ones */
    s->now_ms = s->hash.clock_ms;
    for (size_t i = live.count; i-- > 0;) {
        struct limit_bucket *b = &live.items[i];
        const int64_t ahead_ms = b->start_ms - s->hash.clock_ms;
        if (ahead_ms > CLOCK_SPREAD_MS && ahead_ms >= b->window_ms) s->hash.live.len -= sizeof *b;
        if (ahead_ms <= CLOCK_SPREAD_MS && b->start_ms > s->now_ms) s->now_ms = b->start_ms;
        const int128 count = b->count - deficit;
        b->count = clamp(count, INT64_MAX);
        deficit = b->count - count;
    }
    return ERR_OK;
}

/* A legacy bucket lapses evenly during its second window. */
static int64_t amount_at(const struct limit_state *s, int64_t at_ms)
{
    const struct limit_buckets live = limit_buckets_in(&s->hash.live);
    int128 sum = 0;
    for (size_t i = 0; i < live.count; i++) {
        const struct limit_bucket *b = &live.items[i];
        const int64_t left_ms = limit_bucket_end_ms(b) - at_ms, ms = b->window_ms;
        if (left_ms > 0) sum += b->limit > 0 || left_ms >= ms ? b->count : ((int128)b->count * left_ms + ms - 1) / ms;
    }
    return clamp(sum, INT64_MAX);
}

/* The time until the amount in use has fallen to `target`, which it exceeds now. A binary search. */
static int64_t wait_ms(const struct limit_state *s, int64_t target)
{
    int64_t too_short = 0, enough = s->item->request.window_ms;
    while (enough - too_short > 1) {
        const int64_t middle = (too_short + enough) / 2;
        if (amount_at(s, s->hash.clock_ms + middle) > target)
            too_short = middle;
        else
            enough = middle;
    }
    return enough;
}

static void set_result(const struct limit_state *s, bool is_allowed)
{
    const struct limit_request *r = &s->item->request;
    const int64_t used = amount_at(s, s->now_ms), remaining = clamp(r->limit - used, r->limit);
    const int64_t awaited = is_allowed ? remaining + 1 : r->cost;
    s->item->result =
        (struct limit_result){ is_allowed, used, remaining, awaited > r->limit ? 0 : wait_ms(s, r->limit - awaited) };
}

/* --- Counting --- */

/* The TTL that the key needs, or 0 if its own is enough. It ends at a multiple of the window, so that it is written
 * once in each. A key that has lost its TTL needs one for its longest window. */
static uint64_t needed_ttl_ms(const struct limit_state *s)
{
    int64_t ms = s->item->request.window_ms;
    for (uint32_t i = 0; s->hash.key.expires_ms == 0 && i < s->hash.windows_count; i++)
        ms = s->hash.windows_ms[i] > ms ? s->hash.windows_ms[i] : ms;
    const int64_t expires_ms = (s->now_ms / ms + 2) * ms;
    return s->hash.key.expires_ms < (uint64_t)expires_ms ? (uint64_t)(expires_ms - s->hash.clock_ms) : 0;
}

/* Forced costs and refunds could open any number of buckets, so a crowded key groups its requests by time alone. */
static bool may_join(const struct limit_state *s, const struct limit_bucket *b, size_t buckets)
{
    const struct limit_request *r = &s->item->request;
    const int64_t parts = buckets < CROWDED_BUCKETS ? 2 : CROWDED_BUCKETS;
    if (b->limit == 0 || b->start_ms * parts / r->window_ms != s->now_ms * parts / r->window_ms) return false;
    if (buckets >= CROWDED_BUCKETS) return true;
    if (b->limit != r->limit && buckets < FEW_BUCKETS) return false;
    return b->count > 0 && b->count + r->cost <= (r->limit + BUCKETS_PER_LIMIT - 1) / BUCKETS_PER_LIMIT;
}

/* The bucket for the request, with its cost as the count. */
static struct limit_bucket choose_bucket(const struct limit_state *s)
{
    const struct limit_request *r = &s->item->request;
    struct limit_buckets live = limit_buckets_in(&s->hash.live);
    while (live.count > 0 && live.items[live.count - 1].start_ms > s->now_ms) live.count--;
    const struct limit_bucket *newest = live.count > 0 ? &live.items[live.count - 1] : NULL;
    if (newest && may_join(s, newest, live.count))
        return (struct limit_bucket){ r->window_ms, newest->start_ms, newest->limit, r->cost };
    return (struct limit_bucket){ r->window_ms, s->now_ms, r->limit, r->cost };
}

static enum err write_bucket(struct limit_state *s, const struct limit_bucket *b, struct member_write write)
{
    char room[LIMIT_NAME_BYTES];
    struct member_value field = { .name = limit_bucket_name(b, room), .value = b->count };
    return command_members_write(s->context, s->item->key, KEY_HASH, &write, &field, 1, &s->hash.key);
}

/* It deletes last, because a hash without fields would lose its TTL. */
static enum err add_cost(struct limit_state *s)
{
    const struct limit_bucket added = choose_bucket(s);
    const struct limit_buckets lapsed = limit_buckets_in(&s->hash.lapsed);
    buffer_bytes(&s->hash.live, bytes_of(&added, sizeof added)); /* for the reply */
    if (s->hash.live.failed) return ERR_NOMEM;
    s->item->bucket_ms = added.start_ms;
    const struct member_write add = { .kind = CHANGE_ADD, .ttl_ms = needed_ttl_ms(s) };
    enum err err = write_bucket(s, &added, add);
    REQUIRE(added.start_ms <= s->now_ms && limit_bucket_end_ms(&added) > s->now_ms);
    for (size_t i = 0; err == ERR_OK && i < lapsed.count; i++)
        err = write_bucket(s, &lapsed.items[i], (struct member_write){ .kind = CHANGE_DELETE });
    return err;
}

/* A refund with a bucket of its own would outlast the estimate, and raise the limit. It comes from the newest buckets,
 * which keeps the first half of (1) whichever bucket has the estimate. */
static enum err refund_cost(struct limit_state *s)
{
    const struct limit_buckets live = limit_buckets_in(&s->hash.live);
    enum err err = ERR_OK;
    int64_t rest = -s->item->request.cost;
    for (size_t i = live.count; err == ERR_OK && i-- > 0;) {
        struct limit_bucket change = live.items[i];
        if (s->item->bucket_ms > 0 && change.start_ms != s->item->bucket_ms) continue;
        change.count = -clamp(change.count, rest);
        live.items[i].count += change.count;
        rest += change.count;
        if (change.count < 0) err = write_bucket(s, &change, (struct member_write){ .kind = CHANGE_ADD });
    }
    return err;
}

/* --- A call --- */

/* What the first pass over a batch has found. */
struct limit_plan {
    bool writes, creates_key;
};

static enum err plan_item(const struct limit_state *s, bool is_forced, struct limit_plan *plan)
{
    const struct limit_request *r = &s->item->request;
    const int64_t used = amount_at(s, s->now_ms);
    s->item->result.is_allowed = is_forced || r->cost == 0 || used <= r->limit - r->cost;
    if (r->cost == 0 || !s->item->result.is_allowed) return ERR_OK;
    plan->writes = true;
    if (r->cost < 0) return s->hash.write_error;
    plan->creates_key |= !s->hash.key.exists;
    return s->hash.live.len == 0 && s->hash.windows_count == LIMIT_WINDOWS_MAX ? ERR_WINDOWS : s->hash.write_error;
}

/* A key that exists goes on at the memory limit, since the number of its buckets is bounded. */
static enum err preflight(void *context, struct write_limits limits)
{
    const struct limit_plan *plan = context;
    return limits.refuses_new_keys && plan->creates_key ? ERR_NOMEM : ERR_OK;
}

/* -1 after a rejection. */
static int64_t requests_left(const struct limit_item *item)
{
    return item->result.is_allowed ? item->result.remaining / (item->request.cost > 0 ? item->request.cost : 1) : -1;
}

static bool is_tighter(const struct limit_item *a, const struct limit_item *b)
{
    if (requests_left(a) != requests_left(b)) return requests_left(a) < requests_left(b);
    return a->result.reset_ms > b->result.reset_ms;
}

static enum right right_of(const struct limit_item *item)
{
    if (item->request.cost == 0) return RIGHT_READ;
    return item->request.cost > 0 || item->bucket_ms > 0 ? RIGHT_SPEND : RIGHT_WRITE;
}

const char *limit_denial(const struct command_context *c, const struct limit_batch *batch)
{
    for (uint32_t i = 0; i < batch->count && user_may(c->user, RIGHT_SPEND); i++) {
        if (!user_may(c->user, right_of(&batch->items[i])))
            return "a spender may not pass a negative cost, except to give back its estimate when it settles a hold";
    }
    return NULL;
}

/* Every answer depends on the time. But a transaction or script that has begun to write must run to its end. */
enum err command_limit_check(struct limit_state *s, struct limit_batch *batch)
{
    REQUIRE(s->context->is_atomic);
    batch->decisive = 0;
    if (keyspace_ttls_refused(s->context->service->keyspace) && !s->context->has_atomic_writes) return ERR_SKEWED;
    struct limit_plan plan = { 0 };
    enum err err = ERR_OK;
    batch->is_rejected = false;
    for (uint32_t i = 0; err == ERR_OK && i < batch->count; i++) {
        struct limit_item *item = &batch->items[batch->decisive = i];
        err = command_check_key(s->context, right_of(item), item->key.name);
        if (err == ERR_OK) err = read_state(s, item);
        if (err == ERR_OK) err = plan_item(s, batch->is_forced, &plan);
        batch->is_rejected |= !item->result.is_allowed;
    }
    if (err == ERR_OK && plan.writes && !batch->is_rejected)
        err = command_atomic_begin_writes(s->context, preflight, &plan);
    return err;
}

enum err command_limit_finish(struct limit_state *s, struct limit_batch *batch)
{
    const bool was_spending = s->context->is_spending;
    enum err err = ERR_OK;
    s->context->is_spending = true; /* the check has covered the right that each cost needs */
    for (uint32_t i = 0; err == ERR_OK && i < batch->count; i++) {
        struct limit_item *item = &batch->items[i];
        if (s->item != item) err = read_state(s, item); /* an earlier item may have written to the same key */
        if (err == ERR_OK && !batch->is_rejected && item->request.cost != 0)
            err = item->request.cost > 0 ? add_cost(s) : refund_cost(s);
        if (err == ERR_OK) set_result(s, item->result.is_allowed);
        if (i == 0 || err != ERR_OK || is_tighter(item, &batch->items[batch->decisive])) batch->decisive = i;
    }
    s->context->is_spending = was_spending;
    if (err == ERR_OK && batch->is_rejected)
        command_record_rejection(s->context, batch->items[batch->decisive].key.name);
    return err;
}

lock_set command_limit_locks(const struct command_context *c, struct limit_batch *batch)
{
    lock_set locks = 0;
    for (struct limit_item *item = batch->items; item < batch->items + batch->count; item++) {
        item->key = command_key(c, item->key.name);
        locks |= command_lock_of(c, item->key.hash);
    }
    return locks;
}

enum err command_limit(struct command_context *c, struct limit_batch *batch)
{
    REQUIRE(batch->count > 0 && batch->count <= LIMITS_MAX);
    const bool has_own_section = !c->is_atomic;
    const uint64_t wait_commit = c->wait_commit;
    const lock_set locks = command_limit_locks(c, batch);
    enum err err = has_own_section ? command_atomic_begin(c, locks, NULL, NULL) : ERR_OK;
    if (err != ERR_OK) return err;
    struct limit_state s = { .context = c };
    err = command_limit_check(&s, batch);
    if (err == ERR_OK) err = command_limit_finish(&s, batch);
    limit_hash_release(&s.hash);
    /* This error returns no count, so it need not wait for a commit that the full disk holds up. */
    if (err == ERR_FULL && has_own_section)
        c->wait_commit = wait_commit;
    else if (batch->skips_sync)
        command_skip_sync(c, wait_commit);
    if (has_own_section) command_atomic_end(c);
    return err;
}

enum err command_limit_describe(struct command_context *c, struct key key, struct limit_batch *ret_batch)
{
    struct limit_state s = { .context = c };
    enum err err = limit_hash_read(&s.hash, c, key, 0);
    struct limit_batch batch = { .count = s.hash.windows_count };
    for (uint32_t i = 0; i < batch.count; i++)
        batch.items[i] = (struct limit_item){ .key = key, .request.window_ms = s.hash.windows_ms[i] };
    for (uint32_t i = 0; err == ERR_OK && i < batch.count; i++) {
        err = read_state(&s, &batch.items[i]);
        const struct limit_buckets live = limit_buckets_in(&s.hash.live);
        if (err != ERR_OK || live.count == 0) continue;
        batch.items[i].request.limit = live.items[live.count - 1].limit;
        set_result(&s, true);
    }
    limit_hash_release(&s.hash);
    if (err == ERR_OK) *ret_batch = batch;
    return err;
}
