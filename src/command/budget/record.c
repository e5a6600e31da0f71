/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/record.h"

#include "command/budget/usage.h"
#include "command/listing.h"

#include <gnutls/crypto.h>

#define DISTANT_RECORDS_MAX 4096
#define RAISED_PREFIX "raised "
#define RECORDS_PER_BLOCK 16 /* about the average */

const char *const recorded_step_names[RECORDED_STEPS] = { "settle", "release", "topup", "reserve" };

static int64_t retention_ms(const struct record *q)
{
    const uint64_t ms = q->run->context->service->budget_id_retention_ms;
    return ms > 0 ? (int64_t)ms : BUDGET_RETENTION_MS_DEFAULT;
}

/* Rule (4). */
static int64_t margin_ms(const struct record *q)
{
    return (int64_t)lesser((uint64_t)retention_ms(q) / 8, CLOCK_BUDGET_MARGIN_MS);
}

void record_init(struct record *q, struct budget_run *r)
{
    const struct bytes id = r->call->arguments[ARGUMENT_ID];
    *q = (struct record){ .run = r, .budget = r->call->budgets[0].name, .id = request_id_of(id) };
    q->key = run_request_key(r, &q->room);
}

lock_set record_locks(const struct record *q)
{
    return command_lock_of(q->run->context, q->key.hash) | parts_locks(q->run->context, q->budget, PARTS);
}

void record_close(struct record *q)
{
    buffer_release(&q->others);
}

bool record_exists(const struct record *q)
{
    bool exists = false;
    for (enum recorded_step step = 0; step < RECORDED_STEPS; step++) exists |= q->steps[step].exists;
    return exists;
}

/* --- The budgets of a request --- */

/* Of the keys of the call's first `count` budgets. */
static struct budgets_digest digest_of(const struct record *q, uint32_t count)
{
    struct key_room room;
    struct buffer *keys = run_text(q->run);
    for (uint32_t i = 0; i < 3 * count; i++) {
        if (i > 0) buffer_u8(keys, '\n');
        buffer_bytes(keys, name_join(q->run->call->budgets[i / 3].name, part_suffixes[i % 3], &room));
    }
    uint8_t sha1[20] = { 0 };
    struct budgets_digest digest = { 0 };
    if (run_note(q->run, buffer_end(keys))) REQUIRE(gnutls_hash_fast(GNUTLS_DIG_SHA1, keys->ptr, keys->len, sha1) == 0);
    hex_write(bytes_of(sha1, DIGEST_BYTES / 2), digest.text);
    return digest;
}

bool record_has_budgets(const struct record *q)
{
    const uint32_t count = q->run->call->count;
    if (!q->digest.text[0]) return count == 1 || !record_exists(q);
    return strcmp(q->digest.text, digest_of(q, count).text) == 0;
}

/* The keys of the further budgets as a JSON array, with `parts` keys for each. */
static void add_others(const struct record *q, enum budget_part parts, struct buffer *out)
{
    const struct budget_call *call = q->run->call;
    struct key_room room;
    for (uint32_t i = parts; i < parts * call->count; i++) {
        buffer_text(out, i == parts ? "[\"" : ",\"");
        const struct bytes key = name_join(call->budgets[i / parts].name, part_suffixes[i % parts], &room);
        for (const uint8_t *at = key.ptr; at < key.ptr + key.len; at++) {
            if (*at < ' ' || *at == '"' || *at == '\\')
                buffer_printf(out, "\\u%04x", *at);
            else
                buffer_u8(out, *at);
        }
        buffer_u8(out, '"');
    }
    buffer_u8(out, ']');
}

/* After a backslash. -1: the escape is not one that Lua's cjson writes. */
static int take_escape(struct reader *r)
{
    static const char letters[] = "btnfr\"\\/", bytes[] = "\b\t\n\f\r\"\\/";
    const uint8_t letter = reader_u8(r);
    const char *known = letter ? strchr(letters, letter) : NULL;
    if (known) return bytes[known - letters];
    const uint8_t *hex = letter == 'u' ? reader_take(r, 4) : NULL;
    return hex && hex[0] == '0' && hex[1] == '0' ? hex_value(hex + 2, 2) : -1;
}

/* Names need not be UTF-8, which JSON libraries demand. */
bool others_decode(struct bytes json, struct buffer *names)
{
    const struct bytes suffix = bytes_of_text(part_suffixes[PART_SPENT]);
    struct reader r = reader_of(json);
    uint8_t mark = reader_u8(&r);
    for (uint32_t count = 1; (mark == '[' || mark == ',') && reader_u8(&r) == '"'; mark = reader_u8(&r)) {
        struct key_room key;
        size_t len = 0;
        for (int byte; (byte = reader_u8(&r)) != '"'; key.bytes[len++] = (uint8_t)byte) {
            if (byte == '\\') byte = take_escape(&r);
            if (byte < 0 || r.failed || len == sizeof key.bytes) return false;
        }
        if (len <= suffix.len || !bytes_equal(bytes_of(key.bytes + len - suffix.len, suffix.len), suffix)) continue;
        if (len - suffix.len > BUDGET_NAME_BYTES_MAX || ++count > BUDGETS_MAX) return false;
        buffer_string(names, bytes_of(key.bytes, len - suffix.len));
    }
    return mark == ']' && reader_end(&r) == ERR_OK;
}

/* --- Reading. The functions that take words return false if they are malformed. --- */

static bool take_others(struct record *q, struct bytes json)
{
    buffer_clear(&q->others);
    return others_decode(json, &q->others);
}

static void add_hold_amount(struct record *q, decimal amount)
{
    for (uint32_t i = 0; i < q->hold_amounts_count; i++) {
        if (q->hold_amounts[i] == amount) return;
    }
    if (q->hold_amounts_count < HOLD_AMOUNTS_MAX) q->hold_amounts[q->hold_amounts_count++] = amount;
}

/* The first amount of `reserve` is the one that is held. After a raise or with caps, "RESERVED CAPPED" follows. */
static bool take_reservation(struct record *q, struct bytes text)
{
    decimal *reserved = &q->steps[RECORDED_RESERVE].amount;
    int64_t capped = 0;
    add_hold_amount(q, *reserved);
    if (text.len > 0 && !(word_take_amount(&text, reserved) && word_take_integer(&text, &capped))) return false;
    add_hold_amount(q, *reserved);
    q->capped = (uint32_t)capped;
    return true;
}

static void load_raises(struct record *q)
{
    struct budget_run *r = q->run;
    struct member_page page = { 0 };
    decimal amount;
    (void)run_note(r, command_scan_members(r->context, q->key, KEY_HASH, RECORDED_STEPS + 1 + HOLD_AMOUNTS_MAX, &page,
                                           &(struct read_result){ 0 }));
    for (struct member_value field; r->err == ERR_OK && member_page_next(&page, &field);) {
        if (bytes_starts_with(field.name, RAISED_PREFIX) &&
            decimal_parse(bytes_after(field.name, strlen(RAISED_PREFIX)), &amount) == ERR_OK)
            add_hold_amount(q, amount);
    }
    buffer_release(&page.bytes);
}

/* A step is "DIGEST [AMOUNT ...]", and `others` is "DIGEST KEYS". */
static bool load_hash(struct record *q, struct buffer *room)
{
    struct field fields[RECORDED_STEPS + 1] = { [RECORDED_STEPS] = FIELD("others") };
    for (size_t i = 0; i < RECORDED_STEPS; i++) fields[i].name = bytes_of_text(recorded_step_names[i]);
    q->hash = run_read_fields(q->run, q->key, fields, RECORDED_STEPS + 1, room);
    int64_t other_fields = q->hash.value;
    for (size_t i = 0; i <= RECORDED_STEPS; i++) {
        struct bytes text = fields[i].text;
        if (!text.ptr) continue;
        other_fields--;
        if (!budgets_digest_take(&text, &q->digest)) return false;
        if (i == RECORDED_STEPS && !take_others(q, text)) return false;
        if (i == RECORDED_STEPS) break;
        if (i != RECORDED_RELEASE && !word_take_amount(&text, &q->steps[i].amount)) return false;
        if (i == RECORDED_RESERVE && !take_reservation(q, text)) return false;
        q->steps[i].exists = true;
    }
    if (other_fields > 0) load_raises(q);
    return true;
}

struct bytes ended_field(struct request_id id, enum recorded_step step, uint8_t room[ENDED_FIELD_BYTES])
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint128 bits = (uint128)id.high << 64 | id.low;
    room[0] = (uint8_t)recorded_step_names[step][0];
    for (size_t i = 1; i < ENDED_FIELD_BYTES; i++, bits >>= 6) room[i] = (uint8_t)digits[bits & 63];
    return bytes_of(room, ENDED_FIELD_BYTES);
}

/* Both sides of a partition may have ended the request, even with different amounts. Nodes read those records in
 * different orders, and must choose the same one. A strict cost wins, as it does in the correction. */
static void take_step(struct step_record *known, struct step_record other)
{
    const bool wins = !known->exists                                  ? true
                      : other.is_strict_cost != known->is_strict_cost ? other.is_strict_cost
                      : other.amount != known->amount                 ? other.amount > known->amount
                                                                      : other.meters > known->meters;
    if (wins) *known = other;
}

static bool take_ended(struct record *q, const struct ended_step *ended)
{
    take_step(&q->steps[ended->step],
              (struct step_record){ true, ended->is_strict_cost, ended->meters, ended->amount });
    if (ended->was_reserved) add_hold_amount(q, ended->reserved);
    if (ended->was_reserved)
        take_step(&q->steps[RECORDED_RESERVE], (struct step_record){ true, .amount = ended->reserved });
    if (ended->budgets.text[0]) q->digest = ended->budgets;
    return ended->others.len == 0 || take_others(q, ended->others);
}

static bool take_field(struct record *q, enum recorded_step step, struct bytes text)
{
    struct ended_step ended;
    return ended_step_parse(step, text, &ended) && take_ended(q, &ended);
}

static bool take_packed(void *q, struct ended_record record)
{
    struct ended_step ended;
    return ended_step_unpack(record, &ended) && take_ended(q, &ended);
}

static bool load_fields(struct record *q, struct key key, struct buffer *room)
{
    uint8_t names[ENDING_STEPS][ENDED_FIELD_BYTES];
    struct field fields[ENDING_STEPS];
    for (enum recorded_step step = 0; step < ENDING_STEPS; step++)
        fields[step].name = ended_field(q->id, step, names[step]);
    (void)run_read_fields(q->run, key, fields, ENDING_STEPS, room);
    for (enum recorded_step step = 0; step < ENDING_STEPS; step++) {
        if (fields[step].text.ptr && !take_field(q, step, fields[step].text)) return false;
    }
    return true;
}

/* budget_call_check has made sure that the user may access all keys of the budget. */
static bool load_ended(struct record *q, struct key key, struct buffer *room, struct read_result *ret_hash)
{
    struct budget_run *r = q->run;
    const struct key_ref ref = command_key_ref(r->context, key);
    struct ended_lookup lookup = { q->id, take_packed, q, .void_until_ms = (uint64_t)(r->now_ms + margin_ms(q)) };
    const enum err err = keyspace_ended_find(r->context->service->keyspace, &ref, &lookup);
    command_depend_on_key(r->context, ref.hash, lookup.hash.commit);
    *ret_hash = lookup.hash;
    return err != ERR_CORRUPT && run_note(r, err) && (!lookup.has_other_fields || load_fields(q, key, room));
}

static void refuse_malformed(struct record *q, struct key key)
{
    (void)run_refuse(q->run, REFUSAL_INVALID, "%.*s is malformed; restore or delete the budget", SHOWN(key.name, 300));
}

void record_load(struct record *q)
{
    struct budget_run *r = q->run;
    struct buffer text = { 0 };
    (void)run_note(r, budget_guard_request(r->context->service, r->context->db, q->key.name));
    if (!load_hash(q, &text)) refuse_malformed(q, q->key);
    for (uint32_t i = 0; i < ENDED_KEYS && r->err == ERR_OK; i++) {
        const struct key key = run_key(r, q->budget, PART_ENDED + i);
        if (!load_ended(q, key, &text, &q->ended[i])) refuse_malformed(q, key);
    }
    buffer_release(&text);
    (void)run_note(r, buffer_end(&q->others));
}

/* A run of its own keeps a malformed or forbidden record from failing the caller's. */
bool record_find_cost(const struct budget_run *r, struct bytes budget, struct bytes request, decimal *ret_cost)
{
    REQUIRE(r->has_all_locks);
    if (request.len == 0 || request.len > ID_BYTES_MAX) return false;
    const size_t first_len = bytes_find(request, REQUEST_INFIX);
    struct budget_run run = { .context = r->context, .call = &(struct budget_call){ 0 }, .now_ms = r->now_ms };
    struct record q = { .run = &run,
                        .budget = first_len > 0 && first_len < request.len ? bytes_of(request.ptr, first_len) : budget,
                        .key = command_key(r->context, request),
                        .id = request_id_of(request_key_id(request)) };
    record_load(&q);
    record_close(&q);
    buffer_release(&run.text);
    if (run.err != ERR_OK || !(q.steps[RECORDED_SETTLE].exists || q.steps[RECORDED_RELEASE].exists)) return false;
    *ret_cost = q.steps[RECORDED_SETTLE].amount;
    return true;
}

/* --- Writing --- */

/* The TTL to give a key so that it lasts this long; 0 if it does already. */
static int64_t ttl_to_last(const struct record *q, const struct read_result *key, int64_t ms)
{
    return (int64_t)key->expires_ms < q->run->now_ms + ms ? ms : 0;
}

/* Starts the value of a field of the hash. */
static struct buffer *begin_field(struct record *q)
{
    const struct budgets_digest digest = digest_of(q, q->run->call->count);
    buffer_text(run_text(q->run), digest.text);
    return &q->run->text;
}

static void write_reservation(struct record *q, decimal held, decimal reserved, int64_t key_ttl_ms)
{
    word_add_amount(begin_field(q), held);
    if (held != reserved || q->capped != 0) {
        word_add_amount(&q->run->text, reserved);
        word_add_integer(&q->run->text, q->capped);
    }
    run_write_field(q->run, q->key, bytes_of_text("reserve"), key_ttl_ms);
}

static void add_reservation(struct record *q, decimal amount, int64_t key_ttl_ms)
{
    const struct budget_call *call = q->run->call;
    for (uint32_t i = 0; i < call->count; i++) q->capped |= (uint32_t)(call->budgets[i].cap.ptr != NULL) << i;
    write_reservation(q, amount, amount, key_ttl_ms);
    if (call->count == 1) return;
    buffer_u8(begin_field(q), ' ');
    add_others(q, PART_SUMS + 1, &q->run->text);
    run_write_field(q->run, q->key, bytes_of_text("others"), 0);
}

static struct bytes raised_field(decimal amount, struct key_room *room)
{
    return name_join(bytes_of_text(RAISED_PREFIX), word_of_amount(amount).text, room);
}

/* Rule (5). It always sets the TTL, since a concurrent end of the request deletes the earlier one with the key. */
static void replace_raises(struct record *q, decimal amount, int64_t key_ttl_ms)
{
    struct budget_run *r = q->run;
    struct key_room room;
    const decimal reserved = q->steps[RECORDED_RESERVE].amount;
    write_reservation(q, amount, reserved, key_ttl_ms > 0 ? key_ttl_ms : (int64_t)q->hash.expires_ms - r->now_ms);
    for (const decimal *old = q->hold_amounts; old < q->hold_amounts + q->hold_amounts_count; old++) {
        if (*old != amount && *old != reserved) run_delete_field(r, q->key, raised_field(*old, &room));
    }
    if (amount == reserved) return;
    (void)begin_field(q);
    run_write_field(r, q->key, raised_field(amount, &room), 0);
}

void record_hold(struct record *q, decimal amount, int64_t ttl_ms)
{
    const int64_t key_ttl_ms = ttl_to_last(q, &q->hash, ttl_ms + retention_ms(q));
    if (!q->steps[RECORDED_RESERVE].exists)
        add_reservation(q, amount, key_ttl_ms);
    else if (q->hold_amounts_count > 1 || amount != q->steps[RECORDED_RESERVE].amount)
        replace_raises(q, amount, key_ttl_ms);
    else
        run_set_ttl(q->run, q->key, key_ttl_ms);
}

/* Rule (2): the key that lasts longest, or a new one if that would end too soon. If a key lasts far too long, either
 * this clock is behind, and only that key will keep the record, or its writer's was ahead, and it must stop growing. */
static uint32_t choose_ended_key(const struct record *q, int64_t retention)
{
    uint32_t longest = 0;
    int64_t longest_ms = 0;
    for (uint32_t i = 0; i < ENDED_KEYS; i++) {
        const int64_t left_ms = (int64_t)q->ended[i].expires_ms - q->run->now_ms;
        const int64_t records = q->ended[i].value * RECORDS_PER_BLOCK;
        if (left_ms <= longest_ms || (left_ms > 2 * retention && records >= DISTANT_RECORDS_MAX)) continue;
        longest = i;
        longest_ms = left_ms;
    }
    for (uint32_t i = 0; i < ENDED_KEYS && longest_ms < retention; i++) {
        if (!q->ended[i].exists) return i;
    }
    return longest;
}

/* False if the step needs a field of its own. */
static bool write_packed(struct record *q, struct key key, const struct ended_step *ended)
{
    struct budget_run *r = q->run;
    struct keyspace *k = r->context->service->keyspace;
    const struct key_ref ref = command_key_ref(r->context, key);
    const struct ended_record record = ended_step_pack(ended, run_text(r));
    if (!run_note(r, buffer_end(&r->text)) || !run_note(r, command_check_key(r->context, RIGHT_WRITE, key.name)))
        return true;
    uint64_t commit = 0;
    keyspace_use_packed_steps(k);
    const enum err err = keyspace_ended_add(k, &ref, q->id, record, &commit);
    if (err == ERR_TOO_LONG) return false;
    command_depend_on(r->context, commit);
    r->has_written = true;
    (void)run_note(r, err);
    return true;
}

static void write_ended(struct record *q, const struct ended_step *ended)
{
    struct budget_run *r = q->run;
    const int64_t retention = retention_ms(q) + margin_ms(q), open_ms = retention / (ENDED_KEYS - 1) + 1;
    const uint32_t index = choose_ended_key(q, retention);
    const struct key key = run_key(r, q->budget, PART_ENDED + index);
    if (!write_packed(q, key, ended)) {
        uint8_t field[ENDED_FIELD_BYTES];
        ended_step_print(ended, run_text(r));
        run_write_field(r, key, ended_field(q->id, ended->step, field), 0);
    }
    run_set_ttl(r, key, ttl_to_last(q, &q->ended[index], retention) > 0 ? retention + open_ms : 0);
}

void record_end(struct record *q, struct ended_step ended)
{
    struct budget_run *r = q->run;
    REQUIRE(ended.step < ENDING_STEPS);
    if (q->steps[ended.step].exists) return;
    struct buffer others = { 0 };
    ended.meters = usage_digest(r->call);
    ended.was_reserved = q->steps[RECORDED_RESERVE].exists;
    ended.reserved = q->steps[RECORDED_RESERVE].amount;
    if (r->call->count > 1) ended.budgets = digest_of(q, r->call->count);
    if (r->call->count > 1 && ended.was_reserved && ended.step == RECORDED_RELEASE)
        add_others(q, PART_SPENT + 1, &others);
    ended.others = buffer_view(&others);
    if (run_note(r, buffer_end(&others))) write_ended(q, &ended);
    buffer_release(&others);
    if (q->hash.exists) (void)run_delete_key(r, q->key);
}
