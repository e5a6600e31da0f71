/* SPDX-License-Identifier: Apache-2.0 */
/* outbox: one connection's pending replies, in order. Some must wait until the watermark reaches a commit, and later
 * ones wait behind them.
 *
 *     0        sent       open                 len
 *     | sent   | ready    | waiting for commits |
 *
 *  (1) sent <= open <= bytes.len, and open == bytes.len if and only if there are no marks.
 *  (2) Marks increase in both end and commit; the last one ends at bytes.len.
 *  (3) If more commits are pending than there are marks, the last mark absorbs the new replies. That delays some, but
 *      releases none early. */
#ifndef QUIPU_SERVER_WORKER_OUTBOX_H
#define QUIPU_SERVER_WORKER_OUTBOX_H

#include "base/bytes.h"

#include <stdint.h>

#define OUTBOX_MARKS_MAX 4

struct outbox_mark {
    size_t end;
    uint64_t commit;
};

/* Zero-initialized is empty. The session appends replies to `bytes`, and outbox_close follows. */
struct outbox {
    struct buffer bytes;
    size_t sent, open;
    struct outbox_mark marks[OUTBOX_MARKS_MAX];
    uint32_t marks_count;
};

/* Makes the bytes appended since the last call wait for commit (0: none). `released` is the current watermark. */
void outbox_close(struct outbox *o, uint64_t commit, uint64_t released);
/* Releases the replies up to that watermark. */
void outbox_release(struct outbox *o, uint64_t released);
/* The next commit that a reply waits for, or 0. */
uint64_t outbox_waits_for(const struct outbox *o);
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
