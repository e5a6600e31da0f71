/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/transactions.h"

#include "command/atomic.h"
#include "command/hyperloglog.h"
#include "command/members.h"
#include "command/meter/meters.h"
#include "command/sorted_sets.h"
#include "sim/oracle/registry.h"

#define MALFORMED (-1)         /* a value that no operation writes */
#define UNIT (DECIMAL_ONE / 4) /* of decimals */
#define TEXT_BYTES 32u
#define METER_RETENTION_MS (7 * DAY_MS)

/* One key, in one operation. */
struct target {
    struct command_context *context;
    const struct history_keys *keys;
    const struct strict_op *op;
    struct key key;
};

void history_key_name(const struct history_keys *keys, uint32_t key, char ret_name[HISTORY_KEY_BYTES])
{
    snprintf(ret_name, HISTORY_KEY_BYTES, STRICT_KEY_PREFIX "%u:%u", keys->number, key);
}

static uint64_t expiry_ms(const struct history_keys *keys, uint32_t ttl)
{
    return keys->began_ms + DAY_MS + ttl;
}

static struct request_id id_of(const struct strict_op *op)
{
    return request_id_of(bytes_of(&op->id, sizeof op->id));
}

/* Applies the change with that TTL, unless it is 0. */
static struct changed apply(const struct target *t, struct change change, uint32_t ttl, const struct request_id *id)
{
    struct changed changed;
    if (ttl > 0) change.ttl = TTL_CHANGE_AT;
    if (ttl > 0) change.at_ms = expiry_ms(t->keys, ttl);
    REQUIRE(command_apply_once(t->context, t->key, &change, id, &changed) == ERR_OK);
    return changed;
}

static bool delete_key(const struct target *t)
{
    return apply(t, (struct change){ .kind = CHANGE_DELETE, .any_type = true }, 0, NULL).done;
}

static void expire(const struct target *t, uint32_t ttl, uint32_t conditions)
{
    if (ttl > 0) apply(t, (struct change){ .kind = CHANGE_TTL, .any_type = true, .conditions = conditions }, ttl, NULL);
}

/* --- Counters, decimals and strings --- */

static decimal unit_of(const struct target *t)
{
    return t->keys->type == DATA_DECIMAL ? UNIT : DECIMAL_ONE;
}

static int32_t read_scalar(const struct target *t)
{
    struct buffer text = { 0 };
    struct read_result reading;
    struct decimal_text room;
    decimal number = 0;
    REQUIRE(command_read(t->context, t->key, &reading, &text) == ERR_OK);
    struct bytes bytes = reading_bytes(&reading, &text, &room);
    if (t->keys->type == DATA_STRING && bytes.len > 0) bytes = bytes_of(bytes.ptr + 1, bytes.len - 1);
    const struct value value = value_of_bytes(bytes);
    const bool is_number = value_number(&value, &number) == ERR_OK && number % unit_of(t) == 0;
    buffer_release(&text);
    return is_number ? (int32_t)(number / unit_of(t)) : MALFORMED;
}

static bool set_scalar(const struct target *t, int32_t value, uint32_t ttl, uint32_t conditions)
{
    char text[TEXT_BYTES];
    struct change change = { .kind = CHANGE_SET, .ttl = TTL_CHANGE_PERSIST, .conditions = conditions };
    snprintf(text, sizeof text, "v%d", value);
    const bool is_text = t->keys->type == DATA_STRING;
    change_set_value(&change, is_text ? value_of_bytes(bytes_of_text(text)) : value_of_decimal(value * unit_of(t)));
    return apply(t, change, ttl, NULL).done;
}

static void write_scalar(const struct target *t, int32_t from, int32_t to)
{
    (void)from;
    REQUIRE(set_scalar(t, to, 0, 0));
}

/* INCREX with UBOUND, ENX and ID. */
static enum strict_effect add_number(const struct target *t)
{
    const struct strict_op *op = t->op;
    const struct request_id id = id_of(op);
    const decimal upper = op->limit * unit_of(t);
    struct change change = { .kind = CHANGE_ADD,
                             .amount = op->amount,
                             .lower = INT64_MIN,
                             .upper = decimal_whole(upper),
                             .upper_fraction = decimal_fraction(upper),
                             .ttl_conditions = IF_NO_TTL };
    if (t->keys->type == DATA_DECIMAL) change_set_decimal(&change, op->amount * UNIT);
    const struct changed changed = apply(t, change, op->ttl, op->id != 0 ? &id : NULL);
    return changed.is_replay ? EFFECT_REPLAYED : changed.done ? EFFECT_APPLIED : EFFECT_NONE;
}

/* --- Hashes: one field is incremented and the other assigned, and they must agree --- */

static int32_t read_hash(const struct target *t)
{
    struct member_value fields[] = { { .name = bytes_of_text("sum") }, { .name = bytes_of_text("copy") } };
    struct read_result hash;
    REQUIRE(command_members_read(t->context, t->key, KEY_HASH, fields, 2, NULL, &hash) == ERR_OK);
    return fields[0].value == fields[1].value ? (int32_t)fields[0].value : MALFORMED;
}

static void write_hash(const struct target *t, int32_t from, int32_t to)
{
    const struct member_write write = { .kind = CHANGE_SET };
    struct member_value copy = { .name = bytes_of_text("copy"), .value = to };
    struct read_result hash;
    int64_t sum;
    REQUIRE(command_field_add(t->context, t->key, bytes_of_text("sum"), to - from, &sum) == ERR_OK);
    REQUIRE(command_members_write(t->context, t->key, KEY_HASH, &write, &copy, 1, &hash) == ERR_OK);
}

/* --- Sets and sorted sets: they grow by members that are new, and shrink by pops --- */

static int32_t read_size(const struct target *t)
{
    struct read_result reading;
    REQUIRE(command_stat(t->context, t->key, &reading) == ERR_OK);
    return (int32_t)reading.value;
}

static struct bytes new_member(const struct target *t, int32_t number, char name[TEXT_BYTES])
{
    snprintf(name, TEXT_BYTES, "%llu:%d", (unsigned long long)t->op->sent, number);
    return bytes_of_text(name);
}

static void write_set(const struct target *t, int32_t from, int32_t to)
{
    char name[TEXT_BYTES];
    struct read_result set;
    for (int32_t i = from; i < to; i++) {
        struct member_value member = { .name = new_member(t, i, name) };
        REQUIRE(command_members_write(t->context, t->key, KEY_SET, &(struct member_write){ .kind = CHANGE_SET },
                                      &member, 1, &set) == ERR_OK);
    }
    if (to >= from) return;
    struct member_page popped = { 0 };
    REQUIRE(command_set_pop(t->context, t->key, (uint64_t)(from - to), &popped) == ERR_OK);
    buffer_release(&popped.bytes);
}

static void write_sorted_set(const struct target *t, int32_t from, int32_t to)
{
    char name[TEXT_BYTES];
    struct read_result set;
    for (int32_t i = from; i < to; i++) {
        const struct member_write write = { .kind = i % 2 ? CHANGE_ADD : CHANGE_SET };
        struct member_value member = { .name = new_member(t, i, name), .score = i };
        REQUIRE(command_members_write(t->context, t->key, KEY_SORTED_SET, &write, &member, 1, &set) == ERR_OK);
    }
    if (to >= from) return;
    const struct sorted_range lowest = { .kind = RANGE_BY_RANK, .high.rank = from - to - 1 };
    struct scored_page popped = { 0 };
    REQUIRE(command_range_remove(t->context, t->key, &lowest, true, &popped) == ERR_OK);
    scored_page_release(&popped);
}

/* --- HyperLogLogs: of the first numbers, for which the estimate is exact --- */

static int32_t read_hyperloglog(const struct target *t)
{
    struct read_result reading;
    REQUIRE(command_hll_count(t->context, t->key, &reading) == ERR_OK);
    return (int32_t)reading.value;
}

static void write_hyperloglog(const struct target *t, int32_t from, int32_t to)
{
    if (to < from) REQUIRE(delete_key(t));
    for (int32_t i = 0; i < to; i++) {
        const struct bytes element = bytes_of(&i, sizeof i);
        const struct hll_write write = { .elements = &element, .count = 1 };
        struct read_result reading;
        bool has_changed;
        REQUIRE(command_hll_write(t->context, t->key, &write, &has_changed, &reading) == ERR_OK);
    }
}

/* --- Meters --- */

static int32_t read_meter(const struct target *t)
{
    const uint64_t day_ms = t->keys->began_ms / DAY_MS * DAY_MS;
    uint64_t bounds_ms[] = { day_ms - DAY_MS, day_ms + 2 * DAY_MS };
    decimal sum = 0;
    struct meter_query query = { .range = { .count = 1, .bounds_ms = bounds_ms, .sums = &sum },
                                 .completeness = INCOMPLETE_RANGE_NOT_ENDED };
    enum err err;
    do err = command_usage(t->context, t->key, &query);
    while (err == ERR_PARTIAL);
    REQUIRE(err == ERR_OK);
    return (int32_t)decimal_whole(sum);
}

static enum strict_effect record(const struct target *t, int32_t amount, bool has_id)
{
    const struct meter_event event = { .amount = amount * DECIMAL_ONE,
                                       .at_ms = t->keys->has_timed_events ? t->keys->began_ms : METER_NOW,
                                       .has_id = has_id,
                                       .id = id_of(t->op) };
    struct record_result result;
    REQUIRE(command_record(t->context, t->key, &event, &result) == ERR_OK);
    return result.is_replay ? EFFECT_REPLAYED : EFFECT_APPLIED;
}

static void write_meter(const struct target *t, int32_t from, int32_t to)
{
    REQUIRE(record(t, to - from, false) == EFFECT_APPLIED);
}

/* QUIPU.RECORD has no bound. */
static enum strict_effect add_event(const struct target *t)
{
    REQUIRE(t->op->limit == INT32_MAX);
    const enum strict_effect effect = record(t, t->op->amount, t->op->id != 0);
    if (effect == EFFECT_APPLIED) expire(t, t->op->ttl, IF_NO_TTL);
    return effect;
}

/* --- All types --- */

static const struct {
    int32_t (*read)(const struct target *t);                         /* of a key that exists */
    void (*write)(const struct target *t, int32_t from, int32_t to); /* `to` is above 0 */
    enum strict_effect (*add)(const struct target *t);               /* NULL: it has no increment with an id */
} types[] = {
    [DATA_COUNTER] = { read_scalar, write_scalar, add_number },
    [DATA_DECIMAL] = { read_scalar, write_scalar, add_number },
    [DATA_STRING] = { read_scalar, write_scalar, NULL },
    [DATA_HASH] = { read_hash, write_hash, NULL },
    [DATA_ZSET] = { read_size, write_sorted_set, NULL },
    [DATA_SET] = { read_size, write_set, NULL },
    [DATA_HYPERLOGLOG] = { read_hyperloglog, write_hyperloglog, NULL },
    [DATA_METER] = { read_meter, write_meter, add_event },
};
_Static_assert(sizeof types / sizeof *types == DATA_TYPES_COUNT, "a row for each type");

bool transaction_takes_id(enum data_type type)
{
    return types[type].add != NULL;
}

static struct model_key read_key(const struct target *t)
{
    struct read_result reading;
    REQUIRE(command_stat(t->context, t->key, &reading) == ERR_OK);
    if (!reading.exists) return (struct model_key){ 0 };
    const int32_t value = types[t->keys->type].read(t);
    const uint64_t ttl = reading.expires_ms > 0 ? reading.expires_ms - expiry_ms(t->keys, 0) : 0;
    return (struct model_key){ value > 0 ? value : MALFORMED, (uint32_t)ttl };
}

static enum strict_effect run_script(const struct target targets[HISTORY_KEYS], const struct strict_op *op)
{
    struct model_key next[HISTORY_KEYS];
    memcpy(next, op->seen, sizeof next);
    if (!model_apply(next, op)) return EFFECT_NONE;
    for (uint32_t i = 0; i < HISTORY_KEYS; i++) {
        const struct target *t = &targets[i];
        if (i != op->key && (i != op->to || op->kind != OP_TRANSFER)) continue;
        if (next[i].value <= 0) {
            REQUIRE(delete_key(t));
            continue;
        }
        types[t->keys->type].write(t, op->seen[i].value, next[i].value);
        expire(t, next[i].ttl, 0);
    }
    return EFFECT_APPLIED;
}

static enum strict_effect run_command(const struct target targets[HISTORY_KEYS], const struct strict_op *op)
{
    const struct target *t = &targets[op->key];
    const enum data_type type = t->keys->type;
    if (op->kind == OP_ADD && types[type].add) return types[type].add(t);
    if (op->kind == OP_DELETE) return delete_key(t) ? EFFECT_APPLIED : EFFECT_NONE;
    if (op->kind == OP_CREATE && data_type_is_scalar(type))
        return set_scalar(t, op->amount, op->ttl, IF_ABSENT) ? EFFECT_APPLIED : EFFECT_NONE;
    return run_script(targets, op);
}

static enum err refuse_writes(void *context, struct write_limits limits)
{
    (void)context;
    return limits.refuses_ttls ? ERR_SKEWED : ERR_NOMEM;
}

lock_set transaction_locks(const struct command_context *c, const struct history_keys *keys)
{
    char name[HISTORY_KEY_BYTES];
    lock_set locks = 0;
    for (uint32_t i = 0; i < HISTORY_KEYS; i++) {
        history_key_name(keys, i, name);
        locks |= command_lock_of(c, command_hash(c, bytes_of_text(name)));
    }
    return locks;
}

void transaction_open_session(struct sim_session *x, struct sim *s, uint32_t node)
{
    sim_session_open(x, s, node);
    for (uint32_t i = 0; i <= RESOLUTION_DAY; i++) x->service.meter_retention_ms[i] = METER_RETENTION_MS;
    x->service.meter_id_retention_ms = METER_RETENTION_MS;
}

struct model_key transaction_read(struct command_context *c, const struct history_keys *keys, uint32_t key)
{
    char name[HISTORY_KEY_BYTES];
    history_key_name(keys, key, name);
    return read_key(&(struct target){ c, keys, NULL, command_key(c, bytes_of_text(name)) });
}

void transaction_execute(struct command_context *c, const struct history_keys *keys, struct strict_op *op)
{
    char names[HISTORY_KEYS][HISTORY_KEY_BYTES];
    struct target targets[HISTORY_KEYS];
    for (uint32_t i = 0; i < HISTORY_KEYS; i++) {
        history_key_name(keys, i, names[i]);
        targets[i] = (struct target){ c, keys, op, command_key(c, bytes_of_text(names[i])) };
        op->seen[i] = read_key(&targets[i]);
    }
    if (op->kind != OP_READ && command_atomic_begin_writes(c, refuse_writes, NULL) != ERR_OK) {
        op->kind = OP_READ;
        op->id = 0;
    }
    op->effect = run_command(targets, op);
}
