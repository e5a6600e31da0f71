/* SPDX-License-Identifier: Apache-2.0 */
/* outbox: one connection's pending replies, in order. Some must wait until the watermark reaches a commit, or until
 * a peer has their events. Later ones wait behind them.
 *
 *     0        sent       open                 len
 *     | sent   | ready    | waiting for commits |
 *
 *  (1) sent <= open <= bytes.len, and open == bytes.len if and only if there are no marks.
 *  (2) Marks increase in end, and each waits for all that the one before it does; the last one ends at bytes.len.
 *  (3) If more commits are pending than there are marks, the last mark absorbs the new replies. That delays some, but
 *      releases none early. */
#ifndef QUIPU_SERVER_WORKER_OUTBOX_H
#define QUIPU_SERVER_WORKER_OUTBOX_H

#include "base/bytes.h"

#include <stdint.h>

#define OUTBOX_MARKS_MAX 4

/* What replies wait for, or how far the node is. As in session_result, 0 is reached from the start. */
struct reply_point {
    uint64_t commit, round;
};

static inline bool reply_point_is_reached(struct reply_point wanted, struct reply_point released)
{
    return wanted.commit <= released.commit && wanted.round <= released.round;
}

struct outbox_mark {
    size_t end;
    struct reply_point point;
};

/* Zero-initialized is empty. The session appends replies to `bytes`, and outbox_close follows. */
struct outbox {
    struct buffer bytes;
    size_t sent, open;
    struct outbox_mark marks[OUTBOX_MARKS_MAX];
    uint32_t marks_count;
};

/* Makes the bytes appended since the last call wait for `wanted`. `released` is the current point. */
void outbox_close(struct outbox *o, struct reply_point wanted, struct reply_point released);
/* Releases the replies up to that point. */
void outbox_release(struct outbox *o, struct reply_point released);
/* What the next reply waits for; zero if none waits. */
struct reply_point outbox_waits_for(const struct outbox *o);
/* The bytes that may be sent. */
struct bytes outbox_ready(const struct outbox *o);
void outbox_take(struct outbox *o, size_t sent);
/* Hands over the ready bytes along with their buffer. The waiting replies move to `spare`, an empty buffer that the
 * outbox takes over. ERR_NOMEM: nothing changed, and the caller keeps spare. */
MUST_USE enum err outbox_detach(struct outbox *o, struct buffer *spare, struct buffer *ret_ready, size_t *ret_from);

static inline bool outbox_is_empty(const struct outbox *o)
{
    return o->sent == o->bytes.len;
}
static inline size_t outbox_bytes(const struct outbox *o)
{
    return o->bytes.len - o->sent;
}

#endif
