/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/slowlog.h"

#include "base/alloc.h"
#include "resp/commands/counter.h"
#include "resp/shared.h"

#include <inttypes.h>
#include <stdio.h>

/* As Redis shows them. */
#define ARGUMENTS_SHOWN 32u
#define ARGUMENT_SHOWN_BYTES 128u
#define GET_DEFAULT 10

void slowlog_init(struct slowlog *l)
{
    atomic_init(&l->slower_us, 10000);
    atomic_init(&l->len_max, 128);
}

/* --- A command --- */

static void slow_put(struct slow *slow, const void *text, size_t len, const char *more)
{
    const uint32_t total = (uint32_t)(len + strlen(more));
    buffer_bytes(&slow->texts, bytes_of(&total, sizeof total));
    buffer_bytes(&slow->texts, bytes_of(text, len));
    buffer_text(&slow->texts, more);
    slow->argc++;
}

struct slow *slow_new(const struct resp_session *s, const struct request *q)
{
    struct slow *slow = mem_alloc_zero(1, sizeof *slow);
    char more[64];
    if (!slow) return NULL;
    atomic_init(&slow->holders, 1);
    slow->at_s = session_now_us(s) / 1000000;
    const uint32_t shown = q->argc > ARGUMENTS_SHOWN ? ARGUMENTS_SHOWN - 1 : q->argc;
    for (uint32_t i = 0; i < shown; i++) {
        const struct bytes arg = request_arg_is_secret(q, i) ? bytes_of_text("(redacted)") : request_arg(q, i);
        const bool is_long = arg.len > ARGUMENT_SHOWN_BYTES;
        (void)snprintf(more, sizeof more, "... (%zu more bytes)", arg.len - ARGUMENT_SHOWN_BYTES);
        slow_put(slow, arg.ptr, is_long ? ARGUMENT_SHOWN_BYTES : arg.len, is_long ? more : "");
    }
    (void)snprintf(more, sizeof more, "... (%u more arguments)", q->argc - shown);
    if (shown < q->argc) slow_put(slow, NULL, 0, more);
    memcpy(slow->address, s->context.peer->address, sizeof slow->address);
    buffer_bytes(&slow->name, buffer_view(&s->client.introduction.name));
    if (!slow->texts.failed && !slow->name.failed) return slow;
    slow_drop(slow);
    return NULL;
}

void slow_drop(struct slow *slow)
{
    if (!slow || atomic_fetch_sub(&slow->holders, 1) > 1) return;
    buffer_release(&slow->texts);
    buffer_release(&slow->name);
    mem_free(slow);
}

/* --- The log --- */

static struct slow **slowlog_at(struct slowlog *l, uint32_t age)
{
    return &l->slow[(l->first + age) % SLOWLOG_LEN_MAX];
}

/* What is beyond len_max goes, one at a time so that the lock is held briefly. */
static void slowlog_trim(struct slowlog *l, uint32_t len_max)
{
    struct slow *oldest;
    do {
        oldest = NULL;
        spinlock_take(&l->lock);
        if (l->len > len_max) oldest = *slowlog_at(l, --l->len);
        spinlock_give(&l->lock);
        slow_drop(oldest);
    } while (oldest);
}

void slowlog_release(struct slowlog *l)
{
    slowlog_trim(l, 0);
}

void slowlog_add(struct slowlog *l, struct slow *slow, uint64_t us)
{
    const uint32_t len_max = atomic_load(&l->len_max);
    if (!slow || len_max == 0) {
        slow_drop(slow);
        return;
    }
    slow->us = us;
    slowlog_trim(l, len_max - 1);
    struct slow *pushed_out = NULL;
    spinlock_take(&l->lock);
    slow->id = l->id_next++;
    if (l->len == SLOWLOG_LEN_MAX) pushed_out = *slowlog_at(l, --l->len); /* others added at the same time */
    l->first = (l->first + SLOWLOG_LEN_MAX - 1) % SLOWLOG_LEN_MAX;
    *slowlog_at(l, 0) = slow;
    l->len++;
    spinlock_give(&l->lock);
    slow_drop(pushed_out);
}

/* --- SLOWLOG --- */

static void put_slow(struct reply *r, const struct slow *slow)
{
    const uint8_t *at = slow->texts.ptr;
    reply_array(r, 6);
    reply_integer(r, (int64_t)slow->id);
    reply_integer(r, (int64_t)slow->at_s);
    reply_integer(r, (int64_t)slow->us);
    reply_array(r, slow->argc);
    for (uint32_t i = 0; i < slow->argc; i++) {
        uint32_t len;
        memcpy(&len, at, sizeof len);
        reply_bulk(r, bytes_of(at + sizeof len, len));
        at += sizeof len + len;
    }
    reply_bulk_text(r, slow->address);
    reply_bulk(r, buffer_view(&slow->name));
}

void slowlog_get(struct resp_session *s, const struct request *q)
{
    struct slowlog *l = &s->service->resp->slowlog;
    struct slow *held[SLOWLOG_LEN_MAX];
    int64_t wanted = GET_DEFAULT;
    if (q->argc > 3) {
        reply_error(&s->reply, "ERR unknown subcommand or wrong number of arguments for 'GET'. Try SLOWLOG HELP.");
        return;
    }
    if (q->argc == 3 && (bytes_to_int64(request_arg(q, 2), &wanted) != ERR_OK || wanted < -1)) {
        reply_error(&s->reply, "ERR count should be greater than or equal to -1");
        return;
    }
    uint32_t count = 0;
    spinlock_take(&l->lock);
    for (; count < l->len && (wanted < 0 || count < (uint64_t)wanted); count++) {
        held[count] = *slowlog_at(l, count);
        atomic_fetch_add(&held[count]->holders, 1);
    }
    spinlock_give(&l->lock);
    reply_array(&s->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        put_slow(&s->reply, held[i]);
        slow_drop(held[i]);
    }
}

void slowlog_len(struct resp_session *s, const struct request *q)
{
    (void)q;
    struct slowlog *l = &s->service->resp->slowlog;
    spinlock_take(&l->lock);
    const uint32_t len = l->len;
    spinlock_give(&l->lock);
    reply_integer(&s->reply, len);
}

void slowlog_reset(struct resp_session *s, const struct request *q)
{
    (void)q;
    slowlog_trim(&s->service->resp->slowlog, 0);
    reply_ok(&s->reply);
}
