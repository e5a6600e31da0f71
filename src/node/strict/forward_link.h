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
    FORWARD_PROPOSED,  /* from the runner: the results that hold if this proposal is chosen */
    FORWARD_VOTED,     /* ... and later, that its own vote for it is on disk */
};

/* Which of the last two messages the link has carried for the current turn. */
enum early_stage { EARLY_NONE, EARLY_PROPOSED, EARLY_VOTED };

/* What an origin keeps of the latest FORWARD_PROPOSED. */
struct early_results {
    enum early_stage stage;
    struct vote_id id;
    struct buffer results;
    uint64_t last_step; /* of those results; it stays until the next such message */
};

struct origin_link {
    uint64_t offer_until_ms, avoid_until_ms;
    uint32_t unanswered;   /* steps */
    struct vote_id permit; /* the latest that was sent */
    uint64_t last_step;    /* likewise */
    struct early_results early;
};

struct runner_link {
    struct vote_id permit;
    struct buffer queue;   /* the steps that wait for a turn, for read_step */
    struct buffer results; /* of the current turn, as they will be sent */
    struct buffer marks;   /* node/step_marks.h */
    uint64_t broken;       /* the latest step that has been returned, or whose turn has failed */
    uint32_t missed_turns; /* in a row */
    enum early_stage early;
};

static inline void origin_link_release(struct origin_link *link)
{
    buffer_release(&link->early.results);
}

static inline void runner_link_release(struct runner_link *link)
{
    buffer_release(&link->queue);
    buffer_release(&link->results);
    buffer_release(&link->marks);
}

#endif
