/* SPDX-License-Identifier: Apache-2.0 */
/* The EXPIRE and TTL families, and the TTL options of other commands. */
#include "resp/commands/expiry.h"

#include "resp/commands/counter.h"
#include "resp/consistency.h"

#define SECOND 1000

/* How to interpret a time argument: its unit, and whether it counts from the Unix epoch or from now. */
struct time_format {
    int64_t unit_ms;
    bool is_absolute;
};

static const struct time_format in_seconds = { SECOND, false }, in_ms = { 1, false }, at_second = { SECOND, true },
                                at_ms = { 1, true };

static void reply_bad_time(struct resp_session *s, const struct request *q)
{
    reply_errorf(&s->reply, "ERR invalid expire time in '%.*s' command", q->command->name_len, q->command->name);
}

/* Clients often compute an expiry time from their clock. If the request was delayed by a stall, other clients may have
 * set a later time in the same way, and the stale one would erase their increments. So a time that is earlier than the
 * key's by no more than the delay leaves the TTL as it is. */
__attribute__((cold, noinline)) static void keep_newer_expiry(struct resp_session *s, const struct request *q,
                                                              struct time_format format, struct change *change)
{
    struct read_result reading;
    if (command_peek(&s->context, command_key(&s->context, request_arg(q, 1)), &reading) != ERR_OK) return;
    if (!reading.exists || reading.expires_ms <= change->at_ms) return;
    if (reading.expires_ms - change->at_ms <= s->service->input_delay_ms + (uint64_t)format.unit_ms)
        change->at_ms = reading.expires_ms;
}

/* Sets the change's expiry. A number that is not positive becomes the Unix epoch. False on overflow. */
static bool set_expiry(struct resp_session *s, const struct request *q, struct time_format format, int64_t number,
                       struct change *change)
{
    int64_t now_ms = format.is_absolute ? 0 : (int64_t)keyspace_clock_ms(s->service->keyspace), ms, end_ms;
    if (__builtin_mul_overflow(number, format.unit_ms, &ms) || __builtin_add_overflow(ms, now_ms, &end_ms))
        return false;
    change->ttl = format.is_absolute || ms <= 0 ? TTL_CHANGE_AT : TTL_CHANGE_AFTER;
    change->at_ms = ms > 0 ? (uint64_t)ms : 0;
    if (format.is_absolute && s->service->input == INPUT_DELAYED) keep_newer_expiry(s, q, format, change);
    return true;
}

/* Options */

bool expiry_take(struct expiry *e, const struct request *q, uint32_t *index)
{
    static const struct {
        const char *word;
        enum expiry_option option;
    } options[] = { { "ex", EXPIRY_EX },     { "px", EXPIRY_PX },           { "exat", EXPIRY_EXAT },
                    { "pxat", EXPIRY_PXAT }, { "persist", EXPIRY_PERSIST }, { "keepttl", EXPIRY_KEEPTTL } };
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        const enum expiry_option option = options[i].option;
        if (!arg_is(request_arg(q, *index), options[i].word)) continue;
        if (e->option != EXPIRY_NONE && e->option != option) return false;
        if (option <= EXPIRY_PXAT) {
            if (*index + 1 == q->argc) return false;
            e->time = request_arg(q, ++*index);
        }
        e->option = option;
        return true;
    }
    return false;
}

enum expiry_fault { EXPIRY_IS_VALID, EXPIRY_IS_NO_INTEGER, EXPIRY_IS_OUT_OF_RANGE };

static enum expiry_fault expiry_read(struct resp_session *s, const struct request *q, const struct expiry *e,
                                     struct change *change)
{
    static const struct time_format *const formats[] = {
        [EXPIRY_EX] = &in_seconds, [EXPIRY_PX] = &in_ms, [EXPIRY_EXAT] = &at_second, [EXPIRY_PXAT] = &at_ms
    };
    if (e->option == EXPIRY_NONE) return EXPIRY_IS_VALID;
    if (e->option > EXPIRY_PXAT) {
        change->ttl = e->option == EXPIRY_PERSIST ? TTL_CHANGE_PERSIST : TTL_CHANGE_KEEP;
        return EXPIRY_IS_VALID;
    }
    int64_t number;
    if (bytes_to_int64(e->time, &number) != ERR_OK) return EXPIRY_IS_NO_INTEGER;
    const bool is_valid = number > 0 && set_expiry(s, q, *formats[e->option], number, change);
    return is_valid ? EXPIRY_IS_VALID : EXPIRY_IS_OUT_OF_RANGE;
}

bool expiry_try_apply(struct resp_session *s, const struct request *q, const struct expiry *e, struct change *change)
{
    return expiry_read(s, q, e, change) == EXPIRY_IS_VALID;
}

bool expiry_apply(struct resp_session *s, const struct request *q, const struct expiry *e, struct change *change)
{
    const enum expiry_fault fault = expiry_read(s, q, e, change);
    if (fault == EXPIRY_IS_NO_INTEGER) reply_error(&s->reply, "ERR value is not an integer or out of range");
    if (fault == EXPIRY_IS_OUT_OF_RANGE) reply_bad_time(s, q);
    return fault == EXPIRY_IS_VALID;
}

/* EXPIRE */

static bool conditions_read(struct resp_session *s, const struct request *q, uint32_t *ret_conditions)
{
    uint32_t all = 0;
    for (uint32_t i = 3; i < q->argc; i++) {
        struct bytes word = request_arg(q, i);
        if (arg_is(word, "nx")) {
            all |= IF_NO_TTL;
        } else if (arg_is(word, "xx")) {
            all |= IF_HAS_TTL;
        } else if (arg_is(word, "gt")) {
            all |= IF_EXPIRES_LATER;
        } else if (arg_is(word, "lt")) {
            all |= IF_EXPIRES_SOONER;
        } else {
            reply_errorf(&s->reply, "ERR Unsupported option %.*s", reply_shown(word, 512), (const char *)word.ptr);
            return false;
        }
    }
    if (all & IF_NO_TTL && all != IF_NO_TTL) {
        reply_error(&s->reply, "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if (all & IF_EXPIRES_LATER && all & IF_EXPIRES_SOONER) {
        reply_error(&s->reply, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    *ret_conditions = all;
    return true;
}

/* The key may have just been created through another node, and the client will not send this command again. So a miss
 * takes the read barrier, and if that cannot rule such a key out, it leaves a deferred TTL. A transaction or script
 * that finds the key has usually written it itself. */
static inline void change_ttl(struct resp_session *s, const struct request *q, struct change *change)
{
    struct changed changed;
    change->may_lack_writes = command_may_lack_writes(&s->context) && !command_needs_barrier(&s->context);
    change->may_miss_version = command_has_absent_member(&s->context) && !s->context.is_atomic;
    if (!counter_change(s, q, change, &changed)) return;
    if (changed.done || changed.before.exists || !consistency_retries(s)) reply_integer(&s->reply, changed.done);
}

static void expire(struct resp_session *s, const struct request *q, struct time_format format)
{
    struct change change = { .kind = CHANGE_TTL, .any_type = true };
    int64_t number;
    if (!conditions_read(s, q, &change.conditions) || !read_integer(s, request_arg(q, 2), &number)) return;
    if (!set_expiry(s, q, format, number, &change)) {
        reply_bad_time(s, q);
        return;
    }
    change_ttl(s, q, &change);
}

void expiry_expire(struct resp_session *s, const struct request *q)
{
    expire(s, q, in_seconds);
}

void expiry_pexpire(struct resp_session *s, const struct request *q)
{
    expire(s, q, in_ms);
}

void expiry_expireat(struct resp_session *s, const struct request *q)
{
    expire(s, q, at_second);
}

void expiry_pexpireat(struct resp_session *s, const struct request *q)
{
    expire(s, q, at_ms);
}

void expiry_persist(struct resp_session *s, const struct request *q)
{
    struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST, .any_type = true };
    change_ttl(s, q, &change);
}

/* TTL */

/* Replies with the expiry time or the TTL. Seconds are rounded as in Redis. */
static void reply_expiry(struct resp_session *s, const struct request *q, struct time_format format)
{
    struct read_result reading;
    if (!key_lookup(s, q, &reading)) return;
    if (!reading.exists || reading.expires_ms == 0) {
        reply_integer(&s->reply, reading.exists ? -1 : -2);
        return;
    }
    const uint64_t now_ms = format.is_absolute ? 0 : keyspace_clock_ms(s->service->keyspace);
    const uint64_t left_ms = reading.expires_ms > now_ms ? reading.expires_ms - now_ms : 0;
    const uint64_t unit_ms = (uint64_t)format.unit_ms;
    reply_integer(&s->reply, (int64_t)((left_ms + unit_ms / 2) / unit_ms));
}

void expiry_ttl(struct resp_session *s, const struct request *q)
{
    reply_expiry(s, q, in_seconds);
}

void expiry_pttl(struct resp_session *s, const struct request *q)
{
    reply_expiry(s, q, in_ms);
}

void expiry_expiretime(struct resp_session *s, const struct request *q)
{
    reply_expiry(s, q, at_second);
}

void expiry_pexpiretime(struct resp_session *s, const struct request *q)
{
    reply_expiry(s, q, at_ms);
}
