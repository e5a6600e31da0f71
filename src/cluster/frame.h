/* SPDX-License-Identifier: Apache-2.0 */
/* frame: the framing of messages. After the greeting a link carries only frames:
 *
 *   body length u32 | kind u8 | header check u24 | XXH3-64 of the body, seeded with the kind, u64 | body
 *
 * The header check is the low 24 bits of the XXH3-64 of the first five bytes, so a corrupt length is detected without
 * waiting for that many bytes. A frame that is corrupt, too long or of an unknown kind closes the link, since nothing
 * after it can be trusted. A new kind is sent only to peers that announce it in their options (message.h). */
#ifndef QUIPU_CLUSTER_FRAME_H
#define QUIPU_CLUSTER_FRAME_H

#include "base/bytes.h"
#include "base/err.h"
#include "cluster/link.h"

#define FRAME_HEADER_BYTES 16u
#define FRAME_BODY_BYTES_MAX (6u << 20) /* only entries with text need more than 4 MiB */
/* The target size of bulk frames. At 10 KB/s one takes under a second, so heartbeats are not delayed for long and the
 * requester sees progress. */
#define FRAME_BODY_BYTES_GOAL (8u << 10)

#define FRAME_KIND_LIST(X)                                                                                             \
    X(HELLO, 1)         /* identity; the first frame from either side */                                               \
    X(REFUSE, 2)        /* why the link is refused; then it is closed */                                               \
    X(PING, 3)          /* a heartbeat with a token */                                                                 \
    X(PONG, 4)          /* echoes the token */                                                                         \
    X(DIGEST, 5)        /* version vector */                                                                           \
    X(BLOCK, 6)         /* a block of entries */                                                                       \
    X(RANGE_REQUEST, 7) /* asks for entries */                                                                         \
    X(MEMBERS, 8)       /* membership gossip */                                                                        \
    X(ASK, 9)           /* indirect probe: is this member reachable? */                                                \
    X(HEARD, 10)        /* the answer to ASK */                                                                        \
    X(GOODBYE, 11)      /* the sender stops, and stays a member */                                                     \
    X(HISTORY, 12)      /* the incarnation history of a replica */                                                     \
    X(LEAVE, 13)        /* the sender stops and leaves the cluster */                                                  \
    X(STABLE, 14)       /* stability watermark; needs OPTION_GC, like the next two */                                  \
    X(HORIZONS, 15)     /* GC horizons */                                                                              \
    X(REPLICATED, 16)   /* how far all members have the sender's entries */                                            \
    X(LZ4, 17)          /* a block, compressed */                                                                      \
    X(SCRIPTS, 18)      /* script cache exchange; to peers with OPTION_SCRIPTS */                                      \
    X(BARRIER, 19)      /* read barrier, poll or lock */                                                               \
    X(STATUS, 20)       /* readiness and resource usage */                                                             \
    X(RECEIPTS, 21)     /* receipts of increments with an id */                                                        \
    X(OVERDUE, 22)      /* members absent for the grace period */                                                      \
    X(CHECKPOINT, 23)   /* fingerprints that end a transfer */                                                         \
    X(RESYNC, 24)       /* which of these entries were collected? */                                                   \
    X(QUERY, 25)        /* a question about the running process, or its answer */                                      \
    X(RELAY, 26)        /* a message between two other members */                                                      \
    X(VOTE, 27)         /* a request for a vote on a strict turn, or the reply; to peers with OPTION_STRICT */         \
    X(UNSYNCED, 28)     /* the next block may be on no disk; to peers with OPTION_UNSYNCED */                          \
    X(PART, 29)         /* a block that does not end at a commit boundary */                                           \
    X(FORWARD, 30)      /* forwarded budget steps */                                                                   \
    X(CLUSTER, 31)      /* a claim (cluster_id.h); to peers whose HELLO shows that they have cluster IDs */

#define X(name, number) FRAME_##name = number,
enum frame_kind { FRAME_KIND_LIST(X) };
#undef X

struct frame {
    enum frame_kind kind;
    struct bytes body; /* a view into the input */
};

/* Reads the frame at the front of input. ERR_PARTIAL: more bytes are needed. ERR_CORRUPT: end the link. */
MUST_USE enum err frame_read(struct bytes input, struct frame *ret_frame, size_t *ret_bytes);
/* Fills in the header of a frame whose body follows it directly. */
void frame_seal(uint8_t header[FRAME_HEADER_BYTES], enum frame_kind kind, struct bytes body);
/* A complete frame with a copy of body; NULL without memory. */
MUST_USE struct shared *frame_new(enum frame_kind kind, struct bytes body);

/* The body of FRAME_LZ4 is the block's length, u32, and the block in LZ4's block format. Shorter blocks do not benefit.
 * Longer ones are refused, so that a small frame cannot demand a large allocation. */
#define FRAME_LZ4_BYTES_MIN 512u
#define FRAME_LZ4_BYTES_MAX (64u << 10)
/* Converts a FRAME_BLOCK to FRAME_LZ4, or returns a new reference to it if that saves nothing. NULL without memory. */
MUST_USE struct shared *frame_compress(struct shared *frame);
/* Appends the decompressed body of a FRAME_LZ4. ERR_CORRUPT: close the link. ERR_NOMEM. */
MUST_USE enum err frame_expand(struct bytes body, struct buffer *out);

/* The body of FRAME_PART is the seq of a later commit boundary, u64, and then the kind, u8, and the body of a
 * FRAME_BLOCK or FRAME_LZ4. This wraps one of those two. NULL without memory. */
MUST_USE struct shared *frame_part_new(const struct shared *frame, uint64_t boundary);
/* ERR_CORRUPT: close the link. */
MUST_USE enum err frame_part_read(struct bytes body, uint64_t *ret_boundary, struct frame *ret_frame);

#endif
