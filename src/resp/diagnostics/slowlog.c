/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/slowlog.h"

#include "base/alloc.h"
#include "resp/commands/counter.h"
#include "resp/shared.h"

#include <stdio.h>

/* The same limits as in Redis. */
#define ARGUMENTS_SHOWN 32u
#define ARGUMENT_SHOWN_BYTES 128u
#define GET_DEFAULT 10

void slowlog_init(struct slowlog *l)
{
    atomic_init(&l->threshold_us, 10000);
    atomic_init(&l->len_max, 128);
}

/* --- Entries --- */

static void entry_add_text(struct slowlog_entry *entry, const void *text, size_t len, const char *more)
{
    buffer_varint(&entry->texts, len + strlen(more));
    buffer_bytes(&entry->texts, bytes_of(text, len));
    buffer_text(&entry->texts, more);
    entry->argc++;
}

struct slowlog_entry *slowlog_entry_new(const struct resp_session *s, const struct request *q)
{
    struct slowlog_entry *entry = mem_alloc_zero(1, sizeof *entry);
    char more[64];
    if (!entry) return NULL;
    atomic_init(&entry->refs, 1);
    entry->at_s = session_now_us(s) / 1000000;
    const uint32_t shown = q->argc > ARGUMENTS_SHOWN ? ARGUMENTS_SHOWN - 1 : q->argc;
    for (uint32_t i = 0; i < shown; i++) {
        const struct bytes arg = request_arg_is_secret(q, i) ? bytes_of_text("(redacted)") : request_arg(q, i);
        const bool is_long = arg.len > ARGUMENT_SHOWN_BYTES;
        (void)snprintf(more, sizeof more, "... (%zu more bytes)", arg.len - ARGUMENT_SHOWN_BYTES);
        entry_add_text(entry, arg.ptr, is_long ? ARGUMENT_SHOWN_BYTES : arg.len, is_long ? more : "");
    }
    (void)snprintf(more, sizeof more, "... (%u more arguments)", q->argc - shown);
    if (shown < q->argc) entry_add_text(entry, NULL, 0, more);
    memcpy(entry->address, s->context.peer->address, sizeof entry->address);
    buffer_bytes(&entry->name, buffer_view(&s->client.labels.name));
    if (!entry->texts.failed && !entry->name.failed) return entry;
    slowlog_entry_drop(entry);
    return NULL;
}

void slowlog_entry_drop(struct slowlog_entry *entry)
{
    if (!entry || atomic_fetch_sub(&entry->refs, 1) > 1) return;
    buffer_release(&entry->texts);
    buffer_release(&entry->name);
    mem_free(entry);
}

/* --- The log --- */

static struct slowlog_entry **slowlog_at(struct slowlog *l, uint32_t age)
{
    return &l->entries[(l->first + age) % SLOWLOG_LEN_MAX];
}

/* Drops the entries beyond len_max, one at a time so that the lock is held briefly. */
static void slowlog_trim(struct slowlog *l, uint32_t len_max)
{
    struct slowlog_entry *oldest;
    do {
        oldest = NULL;
        spinlock_take(&l->lock);
        if (l->len > len_max) oldest = *slowlog_at(l, --l->len);
        spinlock_give(&l->lock);
        slowlog_entry_drop(oldest);
    } while (oldest);
}

void slowlog_release(struct slowlog *l)
{
    slowlog_trim(l, 0);
}

void slowlog_add(struct slowlog *l, struct slowlog_entry *entry, uint64_t us)
{
    const uint32_t len_max = atomic_load(&l->len_max);
    if (!entry || len_max == 0) {
        slowlog_entry_drop(entry);
        return;
    }
    entry->us = us;
    slowlog_trim(l, len_max - 1);
    struct slowlog_entry *evicted = NULL;
    spinlock_take(&l->lock);
    entry->id = l->id_next++;
    if (l->len == SLOWLOG_LEN_MAX) evicted = *slowlog_at(l, --l->len); /* filled by concurrent adds */
    l->first = (l->first + SLOWLOG_LEN_MAX - 1) % SLOWLOG_LEN_MAX;
    *slowlog_at(l, 0) = entry;
    l->len++;
    spinlock_give(&l->lock);
    slowlog_entry_drop(evicted);
}

/* --- SLOWLOG --- */

static void put_entry(struct reply *r, const struct slowlog_entry *entry)
{
    struct reader texts = reader_of(buffer_view(&entry->texts));
    reply_array(r, 6);
    reply_integer(r, (int64_t)entry->id);
    reply_integer(r, (int64_t)entry->at_s);
    reply_integer(r, (int64_t)entry->us);
    reply_array(r, entry->argc);
    for (uint32_t i = 0; i < entry->argc; i++) reply_bulk(r, reader_string(&texts, SIZE_MAX));
    reply_bulk_text(r, entry->address);
    reply_bulk(r, buffer_view(&entry->name));
}

void slowlog_get(struct resp_session *s, const struct request *q)
{
    struct slowlog *l = &s->service->resp->slowlog;
    struct slowlog_entry *held[SLOWLOG_LEN_MAX];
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
        atomic_fetch_add(&held[count]->refs, 1);
    }
    spinlock_give(&l->lock);
    reply_array(&s->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        put_entry(&s->reply, held[i]);
        slowlog_entry_drop(held[i]);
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
