/* SPDX-License-Identifier: Apache-2.0 */
/* forward_link: what origin.h and runner.h keep for one link (FRAME_FORWARD). Private to src/node. */
#ifndef QUIPU_NODE_STRICT_FORWARD_LINK_H
#define QUIPU_NODE_STRICT_FORWARD_LINK_H

#include "node/strict/vote_link.h"

/* Beyond these limits, the origin runs a step itself. */
#define FORWARD_STEPS_MAX 256u /* open at once */
#define FORWARD_STEP_BYTES_MAX (8u << 10)

enum forward_message {
    FORWARD_OFFER = 1, /* from the runner */
    FORWARD_PERMIT,    /* from the origin, with at most one new step */
    FORWARD_RESULTS,   /* from the runner */
    FORWARD_DECLINED,  /* likewise, and the origin is to run its next steps itself */
};

struct origin_link {
    uint64_t offer_until_ms, avoid_until_ms;
    uint32_t unanswered;   /* steps */
    struct vote_id permit; /* the latest that was sent */
};

struct runner_link {
    struct vote_id permit;
    struct buffer queue;   /* the steps that wait for a turn, for read_step */
    struct buffer results; /* of the current turn, as they will be sent */
    struct buffer marks;   /* node/step_marks.h */
    uint64_t broken;       /* the latest step that has been returned, or whose turn has failed */
    uint32_t missed_turns; /* in a row */
};

static inline void runner_link_release(struct runner_link *link)
{
    buffer_release(&link->queue);
    buffer_release(&link->results);
    buffer_release(&link->marks);
}

#endif
