/* SPDX-License-Identifier: Apache-2.0 */
/* frame: how messages lie on a link. After the greeting a link carries frames and nothing else:
 *
 *   length of the body u32 | kind u8 | check of these two u24 | XXH3-64 of the body, seeded with the kind, u64 | body
 *
 * The check is the low 24 bits of the XXH3-64 of the five bytes before it: a damaged length is found at once, and not
 * when that many bytes have come. A frame that is damaged, too long or of an unknown kind ends the link: nothing behind
 * it can be trusted. A new kind goes only to peers that say they know it (message.h, options). */
#ifndef QUIPU_CLUSTER_FRAME_H
#define QUIPU_CLUSTER_FRAME_H

#include "base/bytes.h"
#include "base/err.h"
#include "cluster/link.h"

#define FRAME_HEAD_BYTES 16u
#define FRAME_BODY_BYTES_MAX (6u << 20) /* only entries with text need more than 4 MiB */
/* Builders of bulk frames stop here: on a link of 10 KB a second one takes less than a second, so that heartbeats do
 * not wait long behind it, and who asked for it sees that it is being served. */
#define FRAME_BODY_BYTES_GOAL (8u << 10)

#define FRAME_KIND_LIST(X)                                                                                             \
    X(HELLO, 1)     /* who I am; the first frame from either side */                                                   \
    X(REFUSE, 2)    /* why this link cannot be; then it is closed */                                                   \
    X(PING, 3)      /* a heartbeat with a token */                                                                     \
    X(PONG, 4)      /* the token back */                                                                               \
    X(DIGEST, 5)    /* how much of each replica I know */                                                              \
    X(BLOCK, 6)     /* entries: a block */                                                                             \
    X(WANT, 7)      /* send me these replicas from here on */                                                          \
    X(MEMBERS, 8)   /* members I know */                                                                               \
    X(ASK, 9)       /* do you hear this member? */                                                                     \
    X(HEARD, 10)    /* yes or no */                                                                                    \
    X(GOODBYE, 11)  /* I stop now and shall be back */                                                                 \
    X(TRAIL, 12)    /* which boots wrote what I have of a replica */                                                   \
    X(LEAVE, 13)    /* I stop now and am no member any more */                                                         \
    X(CUT, 14)      /* how far I knew your entries before I wrote mine; to peers with OPTION_TIDY, as what follows */  \
    X(FLOORS, 15)   /* up to where I have dropped entries */                                                           \
    X(SPREAD, 16)   /* up to where everybody has my entries */                                                         \
    X(LZ4, 17)      /* a block, compressed */                                                                          \
    X(SCRIPTS, 18)  /* script cache exchange; to peers with OPTION_SCRIPTS */                                          \
    X(BARRIER, 19)  /* read barrier, poll or lock */                                                                   \
    X(STATUS, 20)   /* readiness and resource usage */                                                                 \
    X(RECEIPTS, 21) /* receipts of increments with an id */                                                            \
    X(OVERDUE, 22)  /* members absent for the grace period */                                                          \
    X(CHECKPOINT, 23) /* fingerprints that end a transfer */                                                           \
    X(RESYNC, 24)     /* which of these entries were collected? */                                                     \
    X(QUERY, 25)      /* a question about the running process, or its answer */                                        \
    X(RELAY, 26)      /* a message between two other members; to peers with OPTION_RELAY */

#define X(name, number) FRAME_##name = number,
enum frame_kind { FRAME_KIND_LIST(X) };
#undef X

struct frame {
    enum frame_kind kind;
    struct bytes body; /* a view into the input */
};

/* Reads the frame at the front of input. ERR_PARTIAL: more bytes are needed. ERR_CORRUPT: end the link. */
MUST_USE enum err frame_read(struct bytes input, struct frame *ret_frame, size_t *ret_bytes);
/* Fills in the head of a frame whose body follows it directly. */
void frame_seal(uint8_t head[FRAME_HEAD_BYTES], enum frame_kind kind, struct bytes body);
/* A whole frame around a copy of body; NULL without memory. */
MUST_USE struct shared *frame_new(enum frame_kind kind, struct bytes body);

/* FRAME_LZ4 is the length of a block, u32, and that in LZ4's block format. Shorter blocks gain nothing by it; longer
 * ones are refused, so that few bytes cannot ask for much. */
#define FRAME_LZ4_BYTES_MIN 512u
#define FRAME_LZ4_BYTES_MAX (64u << 10)
/* A FRAME_BLOCK as FRAME_LZ4; where that saves nothing, one more hold on the same. NULL without memory. */
MUST_USE struct shared *frame_compress(struct shared *frame);
/* Appends the block that the body of a FRAME_LZ4 stands for. ERR_CORRUPT: end the link. ERR_NOMEM. */
MUST_USE enum err frame_expand(struct bytes body, struct buffer *out);

#endif
