/* SPDX-License-Identifier: Apache-2.0 */
/* subscriptions: a session's channels and patterns. Keyspace notifications follow Redis: __keyspace@0__:name carries
 * the event, and __keyevent@0__:event carries the key name. */
#ifndef QUIPU_RESP_PUBSUB_SUBSCRIPTIONS_H
#define QUIPU_RESP_PUBSUB_SUBSCRIPTIONS_H

#include "resp/handler.h"

/* 0 for a session that has never subscribed. */
uint32_t session_channel_count(const struct resp_session *s);
uint32_t session_pattern_count(const struct resp_session *s);
static inline bool session_is_subscribed(const struct resp_session *s)
{
    return s->subscriptions && session_channel_count(s) + session_pattern_count(s) > 0;
}
size_t subscriptions_bytes(const struct subscriptions *subscriptions);
/* Appends the pending messages to the session's output, unless an EXEC is in progress. */
void subscriptions_flush(struct resp_session *s);
/* Unsubscribes from everything. */
void subscriptions_clear(struct resp_session *s);
void subscriptions_release(struct resp_session *s);

#endif
