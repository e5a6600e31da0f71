/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/run.h"

#include "command/atomic.h"
#include "command/meter/calendar.h"

#include <stdarg.h>
#include <stdio.h>

#define TIME_MS_MIN INT64_C(31536000000)     /* 1971; an earlier time was given in seconds */
#define TIME_MS_MAX INT64_C(253370764800000) /* 9999; in any zone, an earlier time can be stored */
#define AMOUNT_LIMIT decimal_make(INT64_C(1000000000000000), 0)

struct bytes name_join(struct bytes name, const char *suffix, struct key_room *room)
{
    const size_t len = strlen(suffix);
    REQUIRE(name.len > 0 && name.len + len < sizeof room->bytes);
    memcpy(room->bytes, name.ptr, name.len);
    memcpy(room->bytes + name.len, suffix, len + 1);
    return bytes_of(room->bytes, name.len + len);
}

struct key run_key(struct budget_run *r, struct bytes name, enum budget_part part)
{
    return command_key(r->context, name_join(name, part_suffixes[part], &r->room));
}

struct key run_request_key(const struct budget_run *r, struct key_room *room)
{
    const struct bytes id = r->call->arguments[ARGUMENT_ID];
    const struct bytes prefix = name_join(r->call->budgets[0].name, REQUEST_INFIX, room);
    REQUIRE(prefix.len + id.len <= ID_BYTES_MAX);
    memcpy(room->bytes + prefix.len, id.ptr, id.len);
    return command_key(r->context, bytes_of(room->bytes, prefix.len + id.len));
}

lock_set parts_locks(const struct command_context *c, struct bytes name, enum budget_part end)
{
    struct key_room room;
    lock_set locks = 0;
    for (enum budget_part part = 0; part < end; part++)
        locks |= command_lock_of(c, command_hash(c, name_join(name, part_suffixes[part], &room)));
    return locks;
}

struct bytes request_key_id(struct bytes request)
{
    const size_t at = bytes_find(request, REQUEST_INFIX);
    return at < request.len ? bytes_after(request, at + strlen(REQUEST_INFIX)) : request;
}

/* Two first budgets may use one id. The braces that an import adds to a name do not change the hash. */
int64_t request_key_hash(struct bytes request)
{
    const size_t id_at = request.len - request_key_id(request).len;
    struct key_room room;
    size_t len = 0;
    for (size_t i = 0; i < request.len && len < sizeof room.bytes; i++) {
        if (i >= id_at || (request.ptr[i] != '{' && request.ptr[i] != '}')) room.bytes[len++] = request.ptr[i];
    }
    return (int64_t)(request_id_of(bytes_of(room.bytes, len)).low >> 2) + 1;
}

/* --- The section --- */

bool run_note(struct budget_run *r, enum err err)
{
    if (r->err == ERR_OK) r->err = err;
    return r->err == ERR_OK;
}

bool run_refuse(struct budget_run *r, enum budget_refusal refusal, const char *format, ...)
{
    if (r->err != ERR_OK) return false;
    va_list args;
    va_start(args, format);
    vsnprintf(r->call->detail, sizeof r->call->detail, format, args);
    va_end(args);
    r->call->refusal = refusal;
    return run_note(r, ERR_INVALID);
}

void run_refuse_stored(struct budget_run *r, struct bytes name, enum budget_part part, struct bytes text,
                       const char *expected)
{
    (void)run_refuse(r, REFUSAL_INVALID, "%.*s%s holds \"%.*s\" instead of %s", SHOWN(name, 245), part_suffixes[part],
                     SHOWN(text, 40), expected);
}

bool run_has_met_damage(const struct budget_run *r)
{
    return r->err == ERR_INVALID || r->err == ERR_WRONG_TYPE;
}

const char *run_damage_text(const struct budget_run *r)
{
    return r->err == ERR_INVALID ? r->call->detail : "one of its keys holds another type";
}

void run_read_amount(struct budget_run *r, struct bytes text, const char *label, bool may_be_negative, decimal *amount)
{
    if (!text.ptr) return;
    if (text.len == 0) (void)run_refuse(r, REFUSAL_INVALID, "the %s must not be empty", label);
    if (decimal_parse(text, amount) != ERR_OK || *amount >= AMOUNT_LIMIT || *amount <= -AMOUNT_LIMIT)
        (void)run_refuse(r, REFUSAL_INVALID, "the %s must be a decimal number below 10^15, not \"%.*s\"", label,
                         SHOWN(text, 40));
    if (*amount < 0 && !may_be_negative)
        (void)run_refuse(r, REFUSAL_INVALID, "the %s must not be negative: %.*s", label, SHOWN(text, 40));
}

bool budget_parse_time(struct bytes text, int64_t *ret_ms)
{
    struct parsed_time time = { 0 };
    const bool is_valid = calendar_parse(text, &time) && time.ms >= TIME_MS_MIN && time.ms < TIME_MS_MAX;
    *ret_ms = time.ms;
    return is_valid;
}

void run_check_precondition(struct budget_run *r, bool exists)
{
    if (exists ? r->call->fails_if_present : r->call->fails_if_absent)
        (void)run_refuse(r, REFUSAL_PRECONDITION, "the precondition is false: the budget %s",
                         exists ? "exists" : "does not exist");
}

static void list_keys(struct command_context *c, const void *request)
{
    const struct budget_call *call = request;
    struct key_room room;
    for (uint32_t i = 0; i < call->count; i++) {
        for (enum budget_part part = 0; part < PARTS; part++)
            command_claim_key(c, name_join(call->budgets[i].name, part_suffixes[part], &room),
                              call->step->writes && part <= PART_SUMS ? CLAIM_EXCLUSIVE : CLAIM_READ);
    }
    for (uint32_t i = 0; i < call->limits_count; i++) command_claim_key(c, call->limits[i].name, CLAIM_UPDATE);
    for (uint32_t i = 0; i < call->meters_count; i++) command_claim_key(c, call->meters[i].name, CLAIM_UPDATE);
}

/* Holds and periods end by this node's clock. */
static enum err check_clock(void *context, struct write_limits limits)
{
    (void)context;
    return limits.refuses_ttls ? ERR_SKEWED : ERR_OK;
}

void run_begin(struct budget_run *r, lock_set locks, bool writes)
{
    struct command_context *c = r->context;
    r->has_all_locks = r->needs_all_locks || locks == LOCKS_ALL;
    REQUIRE(command_atomic_begin(c, r->has_all_locks ? LOCKS_ALL : locks, NULL, NULL) == ERR_OK);
    r->now_ms = (int64_t)keyspace_clock_ms(c->service->keyspace);
    r->writes = writes;
    c->is_spending = writes && budget_step_only_spends(r->call->step);
    if (writes && r->call->level == CONSISTENCY_STRICT) r->ledger = ledger_settings_read(c);
    const bool may_wait = !r->call->survey && key_claims_exist(c->service);
    const enum err waited = may_wait ? command_await_keys(c, list_keys, r->call) : ERR_OK;
    if (run_note(r, waited == ERR_PARTIAL ? ERR_LOCKED : waited) && writes)
        (void)run_note(r, command_atomic_begin_writes(c, check_clock, NULL));
}

bool run_require_all_locks(struct budget_run *r)
{
    r->needs_all_locks = true;
    return run_note(r, r->has_all_locks ? ERR_OK : ERR_LOCKED);
}

enum err run_end(struct budget_run *r)
{
    r->context->is_spending = false;
    command_atomic_end(r->context);
    buffer_release(&r->text);
    limit_hash_release(&r->limit.hash);
    return r->err;
}

void run_require_memory(struct budget_run *r)
{
    if (r->err != ERR_OK || !keyspace_is_full(r->context->service->keyspace)) return;
    command_audit_refusal(r->context, ERR_NOMEM);
    r->err = ERR_NOMEM;
}

/* --- Keys --- */

struct buffer *run_text(struct budget_run *r)
{
    buffer_clear(&r->text);
    return &r->text;
}

struct read_result run_read_fields(struct budget_run *r, struct key key, struct field *fields, uint32_t count,
                                   struct buffer *room)
{
    struct member_value values[RUN_FIELDS_MAX];
    struct read_result hash = { 0 };
    REQUIRE(count <= RUN_FIELDS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        values[i] = (struct member_value){ .name = fields[i].name };
        fields[i].text = bytes_of(NULL, 0);
    }
    buffer_clear(room);
    if (r->err != ERR_OK || !run_note(r, command_members_read(r->context, key, KEY_HASH, values, count, room, &hash)))
        return (struct read_result){ 0 };
    /* The texts lie in the buffer in order. The integers are printed after them, which may move it. */
    size_t starts[RUN_FIELDS_MAX], at = 0;
    for (uint32_t i = 0; i < count; at += values[i++].text.len) {
        const bool is_integer = values[i].exists && values[i].form == VALUE_INTEGER;
        starts[i] = is_integer ? room->len : at;
        if (is_integer) buffer_decimal(room, values[i].value);
        fields[i].text.len = is_integer ? room->len - starts[i] : values[i].text.len;
    }
    const bool is_whole = run_note(r, buffer_end(room));
    for (uint32_t i = 0; i < count; i++) {
        const size_t len = is_whole ? fields[i].text.len : 0;
        fields[i].text = bytes_of(len > 0 ? room->ptr + starts[i] : NULL, len);
    }
    return hash;
}

void run_write_field(struct budget_run *r, struct key key, struct bytes field, int64_t ttl_ms)
{
    if (!run_note(r, buffer_end(&r->text))) return;
    const struct member_write write = { .kind = CHANGE_SET, .ttl_ms = (uint64_t)ttl_ms };
    struct member_value value = { .name = field };
    r->has_written = true;
    member_value_set(&value, buffer_view(&r->text));
    (void)run_note(r, command_members_write(r->context, key, KEY_HASH, &write, &value, 1, &(struct read_result){ 0 }));
}

void run_delete_field(struct budget_run *r, struct key key, struct bytes field)
{
    const struct member_write write = { .kind = CHANGE_DELETE };
    struct member_value value = { .name = field };
    if (r->err == ERR_OK)
        (void)run_note(r,
                       command_members_write(r->context, key, KEY_HASH, &write, &value, 1, &(struct read_result){ 0 }));
}

int64_t run_count_field(struct budget_run *r, struct key key, const char *field)
{
    int64_t sum = 0;
    const enum err err = r->err != ERR_OK ? r->err : command_field_add(r->context, key, bytes_of_text(field), 1, &sum);
    if (r->err != ERR_OK || (err != ERR_NOT_INTEGER && err != ERR_RANGE)) return run_note(r, err) ? sum : 0;
    word_add_integer(run_text(r), 1); /* a client has damaged it, and the step has made its other writes */
    run_write_field(r, key, bytes_of_text(field), 0);
    return 1;
}

uint32_t run_count_scores(struct budget_run *r, struct key key, double low, double high, int64_t *ret_length)
{
    const struct sorted_range range = { RANGE_BY_SCORE, .low.score = low, .high.score = high };
    struct rank_span span = { 0 };
    struct read_result set = { 0 };
    if (r->err == ERR_OK && run_note(r, command_range_locate(r->context, key, &range, &span, &set)) && ret_length)
        *ret_length = set.value;
    return span.count;
}

void run_visit(struct budget_run *r, struct key key, const struct sorted_range *range, member_visitor *visit,
               void *context)
{
    struct scored_page page = { 0 };
    enum err err =
        r->err != ERR_OK ? r->err : command_range_read(r->context, key, range, &page, &(struct read_result){ 0 });
    for (; run_note(r, err); err = scored_page_advance(&page)) {
        for (struct member_value member; scored_page_next(&page, &member);) visit(context, member);
        if (!page.rest) break;
    }
    scored_page_release(&page);
}

struct member_value run_find_member(struct budget_run *r, struct key key, struct bytes name)
{
    struct member_value member = { .name = name };
    if (run_note(r, buffer_end(&r->text)))
        (void)run_note(
            r, command_members_read(r->context, key, KEY_SORTED_SET, &member, 1, NULL, &(struct read_result){ 0 }));
    return member;
}

void run_remove_first(struct budget_run *r, struct key key, uint32_t count)
{
    const struct sorted_range range = { RANGE_BY_RANK, .high.rank = (int64_t)count - 1 };
    struct scored_page page = { 0 };
    REQUIRE(count > 0);
    if (r->err == ERR_OK) (void)run_note(r, command_range_remove(r->context, key, &range, false, &page));
    scored_page_release(&page);
}

struct member_value run_write_member(struct budget_run *r, struct key key, struct member_write write, struct bytes name,
                                     double score)
{
    struct member_value member = { .name = name, .score = score };
    r->has_written = true;
    if (run_note(r, buffer_end(&r->text)))
        (void)run_note(
            r, command_members_write(r->context, key, KEY_SORTED_SET, &write, &member, 1, &(struct read_result){ 0 }));
    return member;
}

void run_set_ttl(struct budget_run *r, struct key key, int64_t ttl_ms)
{
    const struct change change = { CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = (uint64_t)ttl_ms, .any_type = true };
    if (r->err == ERR_OK && ttl_ms > 0)
        (void)run_note(r, command_apply(r->context, key, &change, &(struct changed){ 0 }));
}

bool run_delete_key(struct budget_run *r, struct key key)
{
    static const struct change deletion = { .kind = CHANGE_DELETE, .any_type = true };
    struct changed changed = { 0 };
    return r->err == ERR_OK && run_note(r, command_apply(r->context, key, &deletion, &changed)) && changed.done;
}

bool budget_is_permitted(const struct command_context *c, struct bytes name)
{
    struct key_room room;
    const bool is_valid = name.len > 0 && name.len <= BUDGET_NAME_BYTES_MAX;
    const struct bytes prefix = is_valid ? name_join(name, ":", &room) : name;
    return c->is_unrestricted ? !key_is_reserved(prefix) : command_authorize_key(c, prefix);
}
