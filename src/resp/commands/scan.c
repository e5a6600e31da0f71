/* SPDX-License-Identifier: Apache-2.0 */
/* Which counters there are: SCAN, KEYS and RANDOMKEY.
 *
 * A cursor says where the walk through the keyspace goes on, and nothing is kept for it. Counters keep their cells
 * while the process lives, so each that is there throughout is shown exactly once. */
#include "base/random.h"
#include "resp/commands/counter.h"
#include "resp/sieve.h"
#include "resp/transaction.h"

#include <inttypes.h>
#include <stdio.h>

#define SLICE_CELLS 1024u     /* of KEYS, and what makes a SCAN a long one */
#define RANDOMKEY_CELLS 256u  /* in a slice; most need but one */
#define SCAN_CELLS_MAX 16384u /* that one SCAN looks at, however few exist and however many are asked for */

struct names {
    const struct user *user;
    struct sieve *sieve;
    int64_t count;
    uint64_t commit;
};

/* That a counter is gone is shown as well. */
static void note_name(void *context, const struct visit *visit)
{
    struct names *names = context;
    if (visit->commit > names->commit) names->commit = visit->commit;
    if (!visit->exists || !user_has_name(names->user, visit->name)) return;
    sieve_put(names->sieve, visit->name);
    names->count++;
}

/* Goes on until count names are there, the end was reached or it was enough for one turn. False at the end. *left: of
 * the cells that it may look at. */
static bool look_on(struct resp_session *s, struct walk *walk, struct names *names, uint32_t *left, int64_t count)
{
    struct sieve *sieve = names->sieve;
    const uint32_t portion = sieve_portion(sieve);
    bool goes_on = true;
    sieve->steps = 0;
    while (goes_on && *left > 0 && names->count < count && !sieve_is_tired(sieve)) {
        const int64_t wanted = count - names->count;
        uint32_t cells = portion < *left ? portion : *left;
        if (wanted < cells) cells = (uint32_t)wanted;
        goes_on = keyspace_walk(s->keyspace, walk, cells, note_name, names);
        sieve_shake(sieve);
        *left -= cells;
    }
    return goes_on;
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
    gate_raise(s, c->commit);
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
    struct names names = { .user = s->user, .sieve = &c->sieve };
    uint32_t left = SCAN_CELLS_MAX;
    if (look_on(s, &scan.walk, &names, &left, scan.count)) c->walk = scan.walk;
    c->commit = names.commit;
    if (scan.is_of_others) sieve_forget(&c->sieve);
    if (sieve_is_tired(&c->sieve) || SCAN_CELLS_MAX - left >= SLICE_CELLS || transaction_is_running(s)) {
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
    struct names names = { .user = s->user, .sieve = &c->sieve, .commit = c->commit };
    uint32_t left = SLICE_CELLS;
    const bool goes_on = look_on(s, &c->walk, &names, &left, INT64_MAX);
    c->commit = names.commit;
    if (goes_on && !sieve_has_failed(&c->sieve)) return false;
    gate_raise(s, c->commit);
    sieve_reply(&c->sieve, s);
    return true;
}

void scan_keys(struct resp_session *s, const struct request *q)
{
    if (chore_look_for(s, request_arg(q, 1))) chore_begin(s, keys_slice);
}

/* RANDOMKEY */

struct one {
    struct buffer *name;
    uint64_t commit;
};

static void note_one(void *context, const struct visit *visit)
{
    struct one *one = context;
    buffer_bytes(one->name, visit->name);
    one->commit = visit->commit;
}

/* Deleted counters may be all that there is for long; others are served meanwhile. */
static bool randomkey_slice(struct resp_session *s)
{
    struct buffer name = { 0 };
    struct one one = { .name = &name };
    const bool is_found = keyspace_visit_any(s->keyspace, &s->chore.walk, RANDOMKEY_CELLS, note_one, &one);
    if (!is_found && keyspace_count(s->keyspace) > 0) return false;
    if (!is_found) {
        reply_null(&s->reply);
    } else if (name.failed) {
        reply_refused(s, ERR_NOMEM);
    } else {
        gate_raise(s, one.commit);
        reply_bulk(&s->reply, buffer_view(&name));
    }
    buffer_release(&name);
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
