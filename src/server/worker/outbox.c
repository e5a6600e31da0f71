/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/outbox.h"

void outbox_close(struct outbox *o, struct reply_point wanted, struct reply_point released)
{
    size_t end = o->bytes.len;
    if (o->marks_count == 0) {
        if (reply_point_is_reached(wanted, released)) {
            o->open = end;
        } else if (end > o->open) {
            o->marks[o->marks_count++] = (struct outbox_mark){ end, wanted };
        }
        return;
    }
    struct outbox_mark *last = &o->marks[o->marks_count - 1];
    if (end > last->end && !reply_point_is_reached(wanted, last->point)) {
        wanted.commit = greater(wanted.commit, last->point.commit);
        wanted.round = greater(wanted.round, last->point.round);
        if (o->marks_count < OUTBOX_MARKS_MAX) last = &o->marks[o->marks_count++];
        last->point = wanted;
    }
    last->end = end;
}

void outbox_release(struct outbox *o, struct reply_point released)
{
    uint32_t done = 0;
    while (done < o->marks_count && reply_point_is_reached(o->marks[done].point, released))
        o->open = o->marks[done++].end;
    if (done == 0) return;
    o->marks_count -= done;
    memmove(o->marks, o->marks + done, o->marks_count * sizeof *o->marks);
}

struct reply_point outbox_waits_for(const struct outbox *o)
{
    return o->marks_count > 0 ? o->marks[0].point : (struct reply_point){ 0 };
}

struct bytes outbox_ready(const struct outbox *o)
{
    size_t len = o->open - o->sent;
    return bytes_of(len > 0 ? o->bytes.ptr + o->sent : NULL, len);
}

void outbox_take(struct outbox *o, size_t sent)
{
    REQUIRE(sent <= o->open - o->sent);
    o->sent += sent;
    if (o->sent < o->bytes.len - o->sent) return; /* amortized: moves at most one byte per sent byte */
    const size_t gone = o->sent;
    buffer_drop(&o->bytes, gone);
    o->sent = 0;
    o->open -= gone;
    for (uint32_t i = 0; i < o->marks_count; i++) o->marks[i].end -= gone;
}

enum err outbox_detach(struct outbox *o, struct buffer *spare, struct buffer *ret_ready, size_t *ret_from)
{
    size_t split = o->open;
    if (o->bytes.len > split) buffer_bytes(spare, bytes_of(o->bytes.ptr + split, o->bytes.len - split));
    if (spare->failed) {
        buffer_clear(spare);
        return ERR_NOMEM;
    }
    *ret_ready = o->bytes;
    ret_ready->len = split;
    *ret_from = o->sent;
    o->bytes = *spare;
    o->sent = 0;
    o->open = 0;
    for (uint32_t i = 0; i < o->marks_count; i++) o->marks[i].end -= split;
    return ERR_OK;
}
