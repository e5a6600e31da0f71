/* SPDX-License-Identifier: Apache-2.0 */
/* Feeding a session of the Redis protocol until it has said all. */
#ifndef QUIPU_TEST_UNIT_RESP_OUTCOME_H
#define QUIPU_TEST_UNIT_RESP_OUTCOME_H

#include "resp/session.h"

/* What a connection came to; resp_feed_all feeds until the session needs more input or ends. */
struct outcome {
    struct buffer out;
    uint64_t gate;
    size_t consumed;
    bool close;
};

static inline void resp_feed_all(struct resp_session *s, struct bytes input, struct outcome *o)
{
    for (;;) {
        struct session_result result;
        struct bytes rest = bytes_of(input.ptr + o->consumed, input.len - o->consumed);
        resp_session_feed(s, rest, &o->out, &result);
        REQUIRE(result.consumed <= rest.len);
        o->consumed += result.consumed;
        if (result.gate > o->gate) o->gate = result.gate;
        o->close = result.close;
        if (result.wait) continue; /* long work goes on with each call */
        if (result.close || result.consumed == 0 || o->consumed == input.len) return;
    }
}

#endif
