/* SPDX-License-Identifier: Apache-2.0 */
/* ears: the channels and patterns that a session listens to. The channels there are tell which counters have changed,
 * in Redis's words: __keyspace@0__:name says what happened, __keyevent@0__:event to which counter. */
#ifndef QUIPU_RESP_EARS_H
#define QUIPU_RESP_EARS_H

#include "resp/handler.h"

/* How many it listens to; 0 for a session that never did. */
uint32_t ears_channels(const struct resp_session *s);
uint32_t ears_patterns(const struct resp_session *s);
static inline bool ears_are_open(const struct resp_session *s)
{
    return s->ears && ears_channels(s) + ears_patterns(s) > 0;
}
size_t ears_bytes(const struct ears *ears);
/* Appends what was heard to the session's output; while an EXEC is under way, that waits for its end. */
void ears_take(struct resp_session *s);
/* Listens to nothing any more. */
void ears_close(struct resp_session *s);
void ears_release(struct resp_session *s);

#endif
