/* SPDX-License-Identifier: Apache-2.0 */
/* Sequential commands on connected nodes behave as on one Redis server. Random histories use counters and hashes under
 * the same names, with garbage collection and failing allocations in between. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/keys/named_members.h"

#include <stdio.h>

#define HISTORIES 150u
#define KEYS 3u
#define FIELDS 4u

static const char *const key_names[KEYS] = { "a", "a key that does not fit in a cell", "a" };
static const uint32_t key_dbs[KEYS] = { 0, 0, 7 };
static const char *const field_names[FIELDS] = { "f", "", "thirteen byte", "a field that does not fit in a cell" };

/* A counter is field 0. */
struct redis_key {
    enum key_type type;
    bool has[FIELDS];
    int64_t values[FIELDS];
    uint64_t expires_ms;
};

struct history {
    struct cluster cluster;
    struct random random;
    struct redis_key keys[KEYS];
    uint64_t seed;
    uint32_t step;
};

struct command {
    struct history *h;
    struct keyspace *k;
    uint32_t index; /* of the key */
    struct redis_key *model;
    int64_t amount;
    uint64_t ttl_ms, at_ms; /* 0: the command has no TTL */
};

#define expect(h, actual, expected)                                                                                    \
    do {                                                                                                               \
        const long long got = (long long)(actual), want = (long long)(expected);                                       \
        if (got != want)                                                                                               \
            fail_msg("seed %d, step %u: %s is %lld, not %lld", (int)(h)->seed, (h)->step, #actual, got, want);         \
    } while (0)

static uint32_t draw(struct history *h, uint32_t below)
{
    return (uint32_t)random_below(&h->random, below);
}

static uint32_t length(const struct redis_key *key)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < FIELDS; i++) count += key->has[i];
    return count;
}

static struct key_ref key_on(const struct keyspace *k, uint32_t index)
{
    const struct bytes name = bytes_of_text(key_names[index]);
    return key_in_db(name, keyspace_hash_key(k, name), key_dbs[index]);
}

/* Commands */

static enum err run(const struct command *c, struct change change)
{
    const struct key_ref key = key_on(c->k, c->index);
    struct name_buffer room;
    struct changed changed;
    if (c->ttl_ms > 0 && change.kind != CHANGE_DELETE) {
        change.ttl = TTL_CHANGE_AFTER;
        change.at_ms = c->ttl_ms;
    }
    change.any_type = change.kind != CHANGE_ADD;
    return keyspace_change(c->k, key.hash, key_stored_name(&key, &room), &change, &changed);
}

static bool is_wrong_type(const struct command *c, enum key_type type, enum err err)
{
    const bool is_wrong = length(c->model) > 0 && c->model->type != type;
    expect(c->h, err, is_wrong ? ERR_WRONG_TYPE : ERR_OK);
    if (!is_wrong) c->model->type = type;
    return is_wrong;
}

static void command_incrby(const struct command *c)
{
    const struct key_ref key = key_on(c->k, c->index);
    struct name_buffer room;
    struct read_result reading;
    const enum err err = c->ttl_ms > 0
                             ? run(c, (struct change){ CHANGE_ADD, c->amount, .lower = INT64_MIN, .upper = INT64_MAX })
                             : keyspace_add(c->k, key.hash, key_stored_name(&key, &room), c->amount, &reading);
    if (is_wrong_type(c, KEY_COUNTER, err)) return;
    c->model->has[0] = true;
    c->model->values[0] += c->amount;
    if (c->ttl_ms > 0)
        c->model->expires_ms = c->at_ms;
    else
        expect(c->h, reading.value, c->model->values[0]);
}

static void command_set(const struct command *c)
{
    const bool keeps_ttl = c->ttl_ms == 0 && draw(c->h, 2), if_absent = draw(c->h, 3) == 0;
    assert_ok(run(c, (struct change){ CHANGE_SET, c->amount, .ttl = keeps_ttl ? TTL_CHANGE_KEEP : TTL_CHANGE_PERSIST,
                                      .conditions = if_absent ? IF_ABSENT : 0 }));
    if (if_absent && length(c->model) > 0) return;
    *c->model = (struct redis_key){ KEY_COUNTER, { true }, { c->amount }, keeps_ttl ? c->model->expires_ms : c->at_ms };
}

static void command_del(const struct command *c)
{
    assert_ok(run(c, (struct change){ .kind = CHANGE_DELETE }));
    *c->model = (struct redis_key){ 0 };
}

static void command_expire_or_persist(const struct command *c)
{
    assert_ok(run(c, (struct change){ CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST }));
    c->model->expires_ms = c->at_ms;
}

static void command_hincrby(const struct command *c)
{
    const struct key_ref key = key_on(c->k, c->index);
    const uint32_t i = draw(c->h, FIELDS);
    struct read_result reading;
    if (is_wrong_type(c, KEY_HASH, keyspace_field_add(c->k, &key, bytes_of_text(field_names[i]), c->amount, &reading)))
        return;
    c->model->has[i] = true;
    expect(c->h, reading.value, c->model->values[i] += c->amount);
}

/* HSET, HSETNX, HSETEX and HDEL. */
static void command_write_fields(const struct command *c)
{
    const struct key_ref key = key_on(c->k, c->index);
    const bool sets = draw(c->h, 2), if_absent = sets && draw(c->h, 2);
    const uint32_t first = draw(c->h, FIELDS), count = 1 + draw(c->h, FIELDS - first);
    const struct member_write write = { sets ? CHANGE_SET : CHANGE_DELETE, if_absent ? IF_ABSENT : 0,
                                        .ttl_ms = sets ? c->ttl_ms : 0 };
    struct member_value fields[FIELDS];
    struct read_result reading;
    for (uint32_t i = 0; i < FIELDS; i++)
        fields[i] = (struct member_value){ bytes_of_text(field_names[i]), .value = c->amount };
    if (is_wrong_type(c, KEY_HASH,
                      keyspace_members_write(c->k, &key, KEY_HASH, &write, fields + first, count, &reading)))
        return;
    for (uint32_t i = first; i < first + count; i++) {
        expect(c->h, fields[i].exists, c->model->has[i]);
        if (if_absent && c->model->has[i]) continue;
        c->model->has[i] = sets;
        c->model->values[i] = sets ? c->amount : 0;
        if (write.ttl_ms > 0) c->model->expires_ms = c->at_ms;
    }
}

/* COPY, RENAME and RENAMENX. */
static void command_copy(const struct command *c)
{
    const uint32_t to = (c->index + 1 + draw(c->h, KEYS - 1)) % KEYS;
    const bool replaces = draw(c->h, 2), moves = draw(c->h, 2);
    uint64_t commit;
    const enum err err = keyspace_copy(
        c->k, &(struct key_copy){ key_on(c->k, c->index), key_on(c->k, to), replaces, .moves = moves }, &commit, NULL);
    const bool is_taken = !replaces && length(&c->h->keys[to]) > 0;
    expect(c->h, err, length(c->model) == 0 ? ERR_NOT_FOUND : is_taken ? ERR_EXISTS : ERR_OK);
    if (err != ERR_OK) return;
    c->h->keys[to] = *c->model;
    if (moves) *c->model = (struct redis_key){ 0 };
}

/* Comparing */

static void compare_fields(const struct history *h, struct keyspace *k, uint32_t index)
{
    const struct key_ref key = key_on(k, index);
    const struct redis_key *model = &h->keys[index];
    struct member_page page = { 0 };
    struct read_result reading;
    for (uint32_t i = 0; i < FIELDS; i++) {
        struct member_value field = { .name = bytes_of_text(field_names[i]) };
        assert_ok(keyspace_members_read(k, &key, KEY_HASH, &field, 1, NULL, &reading));
        expect(h, field.exists, model->has[i]);
        expect(h, field.value, model->values[i]);
    }
    assert_ok(keyspace_scan_members(k, &key, KEY_HASH, FIELDS, &page, &reading));
    expect(h, page.count, length(model));
    buffer_release(&page.bytes);
}

static void compare(const struct history *h, struct keyspace *k)
{
    uint64_t keys = 0, volatile_keys = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        const struct redis_key *model = &h->keys[i];
        const struct key_ref key = key_on(k, i);
        struct name_buffer room;
        struct read_result reading;
        keyspace_get(k, key.hash, key_stored_name(&key, &room), &reading);
        expect(h, reading.exists, length(model) > 0);
        expect(h, reading.expires_ms, model->expires_ms);
        if (reading.exists) expect(h, reading.type, model->type);
        expect(h, reading.value, model->type == KEY_HASH ? length(model) : model->values[0]);
        if (!reading.exists || model->type == KEY_HASH) compare_fields(h, k, i);
        keys += reading.exists;
        volatile_keys += reading.expires_ms > 0;
    }
    const struct key_counts in_0 = keyspace_count_keys(k, 0), in_7 = keyspace_count_keys(k, 7);
    expect(h, in_0.keys + in_7.keys, keys);
    expect(h, keyspace_count_keys(k, ALL_DATABASES).keys, keys);
    expect(h, in_0.with_ttl + in_7.with_ttl, volatile_keys);
}

/* Histories */

static void model_expire(struct history *h)
{
    for (uint32_t i = 0; i < KEYS; i++) {
        struct redis_key *key = &h->keys[i];
        if (length(key) == 0 || (key->expires_ms > 0 && key->expires_ms <= h->cluster.now_us / 1000))
            *key = (struct redis_key){ 0 };
    }
}

static void run_random_command(struct history *h, struct node *n)
{
    static void (*const commands[])(const struct command *) = {
        command_incrby,       command_incrby,       command_set, command_hincrby,           command_hincrby,
        command_write_fields, command_write_fields, command_del, command_expire_or_persist, command_expire_or_persist,
        command_copy,
    };
    struct command c = { .h = h, .k = n->keyspace, .index = h->seed % 2 ? draw(h, KEYS) : 0 };
    const uint64_t now_ms = cluster_advance_clock(&h->cluster, n);
    c.model = &h->keys[c.index];
    c.amount = (int64_t)draw(h, 20) - 5;
    c.ttl_ms = draw(h, 3) ? 1 + draw(h, draw(h, 2) ? 10 : 200) : 0;
    c.at_ms = c.ttl_ms > 0 ? now_ms + c.ttl_ms : 0;
    model_expire(h);
    commands[draw(h, sizeof commands / sizeof *commands)](&c);
    model_expire(h);
    compare(h, n->keyspace);
}

static void run_history(struct history *h)
{
    struct cluster *c = &h->cluster;
    random_init(&h->random, h->seed);
    cluster_start_all(c, 3);
    const uint32_t collects_in = 1 + draw(h, 12);
    for (h->step = 0; h->step < 20 + h->seed % 150; h->step++) {
        struct node *n = &c->nodes[draw(h, c->count)];
        do {
            c->now_us += 20 + (draw(h, 3) ? 0 : draw(h, 12000));
            run_random_command(h, n);
            if (draw(h, 4) == 0) cluster_take(c, n, ++c->commits);
        } while (draw(h, 3) == 0);
        for (uint32_t i = 0; i < c->count; i++) c->nodes[i].fail_at = h->seed % 4 == 0 ? draw(h, 6) : 0;
        cluster_sync(c);
        for (uint32_t i = 0; i < c->count; i++) {
            if (draw(h, collects_in) == 0) cluster_collect(c, &c->nodes[i]);
            compare(h, c->nodes[i].keyspace);
        }
        cluster_check(c);
    }
    for (uint32_t i = 0; i < c->count; i++) c->nodes[i].fail_at = 0;
    expect(h, cluster_flush_frees_everything(c), true);
    cluster_release(c);
}

static void test_connected_nodes_behave_like_one_redis(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= HISTORIES; seed++) run_history(&(struct history){ .seed = seed });
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_connected_nodes_behave_like_one_redis),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
