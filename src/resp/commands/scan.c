/* SPDX-License-Identifier: Apache-2.0 */
/* Which counters there are: SCAN, KEYS and RANDOMKEY. */
#include "command/scan.h"
#include "base/random.h"
#include "resp/commands/counter.h"
#include "resp/sieve.h"

#include <inttypes.h>
#include <stdio.h>

#define SLICE_CELLS 1024u     /* of KEYS, and what makes a SCAN a long one */
#define SCAN_CELLS_MAX 16384u /* that one SCAN looks at, however few exist and however many are asked for */

struct matcher {
    struct sieve *sieve;
    int64_t names_left;
};

static bool match_name(void *context, struct bytes name, const struct seen *seen)
{
    (void)seen;
    struct matcher *m = context;
    if (m->names_left == 0 || sieve_is_tired(m->sieve)) return false;
    m->names_left--;
    sieve_match(m->sieve, name);
    return true;
}

/* Passes up to count names through the sieve, within one slice of work. False at the end of the scan. */
static bool match_names(struct resp_session *s, struct key_scan *keys, int64_t count)
{
    struct matcher m = { &s->chore.sieve, count };
    m.sieve->steps = 0;
    return command_scan(&s->context, keys, match_name, &m);
}

/* SCAN */

struct scan {
    struct walk walk;
    int64_t count;
    bool is_of_others; /* of another type than counters have */
    struct bytes pattern;
};

/* An empty one is 0, as in Redis. */
static bool cursor_read(struct bytes text, struct walk *ret_walk)
{
    uint64_t cursor = 0;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t digit = (uint8_t)(text.ptr[i] - '0');
        if (digit > 9 || __builtin_mul_overflow(cursor, 10, &cursor) || __builtin_add_overflow(cursor, digit, &cursor))
            return false;
    }
    *ret_walk = (struct walk){ .shard = (uint32_t)(cursor >> 32), .cell = (uint32_t)cursor };
    return true;
}

static bool scan_read(struct resp_session *s, const struct request *q, struct scan *scan)
{
    if (!cursor_read(request_arg(q, 1), &scan->walk)) {
        reply_error(&s->reply, "ERR invalid cursor");
        return false;
    }
    for (uint32_t i = 2; i < q->argc; i += 2) {
        const struct bytes word = request_arg(q, i);
        const struct bytes value = i + 1 < q->argc ? request_arg(q, i + 1) : bytes_of(NULL, 0);
        bool is_sound = value.ptr != NULL;
        if (is_sound && arg_is(word, "count")) {
            if (!read_integer(s, value, &scan->count)) return false;
            is_sound = scan->count >= 1;
        } else if (is_sound && arg_is(word, "match")) {
            if (!pattern_is_sound(s, value.len)) return false;
            scan->pattern = value;
        } else if (is_sound && arg_is(word, "type")) {
            scan->is_of_others = !arg_is(value, "string");
        } else {
            is_sound = false;
        }
        if (is_sound) continue;
        reply_syntax_error(s);
        return false;
    }
    return true;
}

static void scan_reply(struct resp_session *s)
{
    struct chore *c = &s->chore;
    if (sieve_has_failed(&c->sieve)) {
        reply_refused(s, ERR_NOMEM);
        return;
    }
    char cursor[24];
    snprintf(cursor, sizeof cursor, "%" PRIu64, (uint64_t)c->walk.shard << 32 | c->walk.cell);
    reply_array(&s->reply, 2);
    reply_bulk_text(&s->reply, cursor);
    sieve_reply(&c->sieve, s);
}

/* All is done but the reply, for which others are served first. */
static bool scan_slice(struct resp_session *s)
{
    if (!s->chore.turns) return false;
    scan_reply(s);
    return true;
}

/* One is short enough, but a pipeline may be full of them; and so may a transaction, which keeps all others out. */
void scan_scan(struct resp_session *s, const struct request *q)
{
    struct scan scan = { .count = 10, .pattern = bytes_of_text("*") };
    if (!scan_read(s, q, &scan)) return;
    struct chore *c = &s->chore;
    c->sieve.pattern = scan.pattern;
    struct key_scan keys = { .cursor = scan.walk, .cells_left = SCAN_CELLS_MAX };
    if (match_names(s, &keys, scan.count)) c->walk = keys.cursor;
    if (scan.is_of_others) sieve_forget(&c->sieve);
    if (sieve_is_tired(&c->sieve) || SCAN_CELLS_MAX - keys.cells_left >= SLICE_CELLS || s->context.is_atomic) {
        chore_begin(s, scan_slice);
    } else {
        scan_reply(s);
        chore_release(s);
    }
}

/* KEYS */

static bool keys_slice(struct resp_session *s)
{
    struct chore *c = &s->chore;
    struct key_scan keys = { .cursor = c->walk, .cells_left = SLICE_CELLS };
    const bool goes_on = match_names(s, &keys, INT64_MAX);
    c->walk = keys.cursor;
    if (goes_on && !sieve_has_failed(&c->sieve)) return false;
    sieve_reply(&c->sieve, s);
    return true;
}

void scan_keys(struct resp_session *s, const struct request *q)
{
    if (chore_look_for(s, request_arg(q, 1))) chore_begin(s, keys_slice);
}

/* RANDOMKEY */

/* Deleted counters may be all that there is for long; others are served meanwhile. */
static bool randomkey_slice(struct resp_session *s)
{
    struct listed counter;
    const enum err err = command_random_key(&s->context, &s->chore.walk, &counter);
    if (err == ERR_PARTIAL) return false;
    if (err == ERR_NOT_FOUND)
        reply_null(&s->reply);
    else if (succeeded(s, err))
        reply_bulk(&s->reply, bytes_of(counter.name, counter.name_len));
    return true;
}

void scan_randomkey(struct resp_session *s, const struct request *q)
{
    (void)q;
    const uint64_t random = random_u64(s->service->random);
    s->chore.walk = (struct walk){ .shard = (uint32_t)random, .cell = (uint32_t)(random >> 32) };
    if (randomkey_slice(s))
        chore_release(s);
    else
        chore_begin(s, randomkey_slice);
}
