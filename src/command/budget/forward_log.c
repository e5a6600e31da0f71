/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/forward_log.h"

#include "command/atomic.h"
#include "command/forward.h"
#include "command/reserved.h"

#include <inttypes.h>
#include <stdio.h>

#define KEY_PREFIX RESERVED_PREFIX "forwarded "
#define LOG_FIELD "log"
#define VALUE_MARK '='     /* so that the value is never the text of a number */
#define LOG_TTL_MS 120000u /* it is renewed once half of it has passed */

_Static_assert(FORWARD_LOG_AGE_MS_MAX <= LOG_TTL_MS / 4, "rule (3) leaves a margin for the nodes' clocks");

struct origin_log {
    uint64_t expires_ms;
    uint64_t latest;                     /* the highest number; 0: there is none */
    uint8_t bits[FORWARD_LOG_STEPS / 8]; /* a ring, with a bit for each number */
};

struct log_name {
    char text[sizeof KEY_PREFIX + 16];
};

static struct key_ref log_key(const struct command_context *c, struct forward_origin origin, struct log_name *room)
{
    snprintf(room->text, sizeof room->text, KEY_PREFIX "%016" PRIx64, origin.node);
    return unflushed_key(c, bytes_of_text(room->text));
}

static bool log_covers(const struct origin_log *log, uint64_t number)
{
    return number > log->latest || log->latest - number < FORWARD_LOG_STEPS;
}

static bool log_includes(const struct origin_log *log, uint64_t number)
{
    return number <= log->latest && log->bits[number % FORWARD_LOG_STEPS / 8] >> number % 8 & 1;
}

static void log_include(struct origin_log *log, uint64_t number)
{
    for (uint64_t i = 0; number > log->latest && i < lesser(number - log->latest, FORWARD_LOG_STEPS); i++)
        log->bits[(number - i) % FORWARD_LOG_STEPS / 8] &= (uint8_t) ~(1u << (number - i) % 8);
    log->latest = greater(log->latest, number);
    if (log_covers(log, number)) log->bits[number % FORWARD_LOG_STEPS / 8] |= (uint8_t)(1u << number % 8);
}

/* The log of another process counts as empty. */
static enum err log_read(struct command_context *c, const struct key_ref *key, uint64_t process,
                         struct origin_log *ret_log)
{
    struct member_value field = { .name = bytes_of_text(LOG_FIELD) };
    struct read_result hash = { 0 };
    struct buffer room = { 0 };
    const enum err err = keyspace_members_read(c->service->keyspace, key, KEY_HASH, &field, 1, &room, &hash);
    struct origin_log log = { .expires_ms = hash.expires_ms };
    struct reader r = reader_of(err == ERR_OK && field.exists ? field.text : bytes_of(NULL, 0));
    command_depend_on_key(c, key->hash, hash.commit);
    if (reader_u8(&r) == VALUE_MARK && reader_u64(&r) == process &&
        reader_left(&r) == sizeof log.latest + sizeof log.bits) {
        log.latest = reader_u64(&r);
        memcpy(log.bits, reader_take(&r, sizeof log.bits), sizeof log.bits);
    }
    buffer_release(&room);
    if (err == ERR_OK) *ret_log = log;
    return err;
}

static enum err log_write(struct keyspace *k, const struct key_ref *key, uint64_t process, const struct origin_log *log)
{
    uint8_t value[1 + sizeof process + sizeof log->latest + sizeof log->bits] = { VALUE_MARK };
    little_endian_store(value + 1, process, sizeof process);
    little_endian_store(value + 1 + sizeof process, log->latest, sizeof log->latest);
    memcpy(value + sizeof value - sizeof log->bits, log->bits, sizeof log->bits);
    const bool needs_ttl = log->expires_ms < keyspace_clock_ms(k) + LOG_TTL_MS / 2;
    const struct member_write write = { CHANGE_SET, .ttl_ms = needs_ttl ? LOG_TTL_MS : 0 };
    struct member_value field = { .name = bytes_of_text(LOG_FIELD) };
    member_value_set(&field, bytes_of(value, sizeof value));
    return keyspace_members_write(k, key, KEY_HASH, &write, &field, 1, &(struct read_result){ 0 });
}

/* Whether the step has written the record that makes its next run a replay. A renewal is never one. */
static bool has_recorded(const struct budget_call *call)
{
    const enum budget_action action = budget_action_of(call->step);
    if (call->is_replayed || action == BUDGET_RENEW || !budget_step_has_id(call->step)) return false;
    if (action == BUDGET_RESERVE) return call->state == BUDGET_IS_HELD;
    if (action == BUDGET_RELEASE) return call->state == BUDGET_IS_RELEASED;
    return call->state != BUDGET_IS_REFUSED && call->state != BUDGET_IS_LIMITED && call->state != BUDGET_IS_ABSENT;
}

/* The step has taken effect, so the log is written in a section, which no limit can refuse. */
enum err forward_log_add(struct command_context *c, const struct budget_call *call)
{
    if (call->origin.node == 0 || !has_recorded(call)) return ERR_OK;
    struct log_name name;
    struct origin_log log;
    const struct key_ref key = log_key(c, call->origin, &name);
    enum err err = command_atomic_begin(c, command_lock_of(c, key.hash), NULL, NULL);
    if (err == ERR_OK) err = log_read(c, &key, call->origin.process, &log);
    if (err == ERR_OK) {
        log_include(&log, call->marks->number);
        err = log_write(c->service->keyspace, &key, call->origin.process, &log);
    }
    command_atomic_end(c);
    return err;
}

enum err forward_log_find(struct command_context *c, struct forward_origin origin, uint64_t number,
                          bool *ret_has_recorded)
{
    struct log_name name;
    struct origin_log log;
    const struct key_ref key = log_key(c, origin, &name);
    const enum err err = log_read(c, &key, origin.process, &log);
    if (err != ERR_OK) return err;
    if (!log_covers(&log, number)) return ERR_STALE;
    *ret_has_recorded = log_includes(&log, number);
    return ERR_OK;
}

bool forward_log_correct_replay(struct command_context *c, struct budget_call *call)
{
    const struct forwarded_step *step = c->forward.step;
    bool is_own_record = false;
    REQUIRE(c->forward.state == FORWARD_UNKNOWN);
    if (!call->is_replayed || !call->reports_replay) return true;
    if (waits_now_ms(c) > step->submitted_ms + FORWARD_LOG_AGE_MS_MAX) return false;
    if (forward_log_find(c, command_origin(c), step->number, &is_own_record) != ERR_OK) return false;
    call->is_replayed = !is_own_record;
    return true;
}
