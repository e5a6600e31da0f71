/* SPDX-License-Identifier: Apache-2.0 */
/* Feeds a RESP session until it has written all its replies. */
#ifndef QUIPU_TEST_UNIT_RESP_RESP_OUTCOME_H
#define QUIPU_TEST_UNIT_RESP_RESP_OUTCOME_H

#include "resp/session.h"

/* The accumulated result of resp_feed_all, which feeds until the session needs more input or closes. */
struct outcome {
    struct buffer out;
    uint64_t wait_commit;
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
        if (result.wait_commit > o->wait_commit) o->wait_commit = result.wait_commit;
        o->close = result.close;
        if (result.wait) continue; /* each call runs one slice of an incremental command */
        if (result.close || result.consumed == 0 || o->consumed == input.len) return;
    }
}

#endif
