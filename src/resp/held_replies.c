/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/held_replies.h"

#include "resp/handler.h"

void held_replies_release(struct held_replies *h)
{
    buffer_release(&h->bytes);
    buffer_release(&h->bounds);
}

static void add_bound(struct resp_session *s)
{
    struct held_replies *h = &s->held;
    const size_t at = h->bytes.len + s->reply.out->len - h->out_start;
    buffer_bytes(&h->bounds, bytes_of(&at, sizeof at));
    h->is_open = !h->is_open;
}

void held_replies_open(struct resp_session *s)
{
    struct held_replies *h = &s->held;
    REQUIRE(!h->is_open);
    if (h->bytes.len + h->bounds.len == 0) h->out_start = s->reply.out->len;
    add_bound(s);
}

void held_replies_close(struct resp_session *s)
{
    if (s->held.is_open) add_bound(s);
}

static void write_unconfirmed(struct resp_session *s)
{
    const struct held_replies *h = &s->held;
    const size_t *bounds = (const void *)h->bounds.ptr;
    size_t at = 0;
    for (size_t i = 0; i < h->bounds.len / sizeof *bounds; i += 2) {
        if (bounds[i] == bounds[i + 1]) continue; /* its reply is suppressed, or it will run again */
        buffer_bytes(s->reply.out, bytes_of(h->bytes.ptr + at, bounds[i] - at));
        reply_error(&s->reply, UNCONFIRMED_TEXT);
        stats_add(s->service->stats, STAT_strict_unconfirmed, 1);
        at = bounds[i + 1];
    }
    if (at < h->bytes.len) buffer_bytes(s->reply.out, bytes_of(h->bytes.ptr + at, h->bytes.len - at));
}

/* A session that keeps the turn, or is in the middle of a reply, has to go on first. */
static bool must_go_on(const struct resp_session *s)
{
    return s->held.is_open || command_holds_strict_turn(&s->context);
}

static bool try_to_release(struct resp_session *s)
{
    struct held_replies *h = &s->held;
    const enum reply_verdict verdict = command_release_replies(&s->context, s->last_commit, !s->pause.waits);
    if (verdict == REPLIES_WAIT) return false;
    if (h->bytes.failed || h->bounds.failed)
        s->reply.out->failed = true;
    else if (verdict == REPLIES_LEAVE)
        buffer_move(s->reply.out, &h->bytes);
    else
        write_unconfirmed(s);
    held_replies_release(h);
    /* Not command_depend_on: a majority has the turn on disk, so the append that publishes it need not be synced. */
    s->context.wait_commit = greater(s->context.wait_commit, s->last_commit);
    return true;
}

bool held_replies_begin_feed(struct resp_session *s)
{
    return must_go_on(s) || try_to_release(s);
}

bool held_replies_end_feed(struct resp_session *s, bool has_run)
{
    struct held_replies *h = &s->held;
    struct buffer *out = s->reply.out;
    if (out->len > h->out_start) buffer_bytes(&h->bytes, bytes_of(out->ptr + h->out_start, out->len - h->out_start));
    out->len = h->out_start;
    return has_run && !must_go_on(s) && try_to_release(s);
}
