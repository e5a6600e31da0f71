/* SPDX-License-Identifier: Apache-2.0 */
/* resp: a client's session in the Redis protocol. It turns input bytes into output bytes, without a socket or clock. */
#ifndef QUIPU_RESP_SESSION_H
#define QUIPU_RESP_SESSION_H

#include "base/bytes.h"
#include "base/err.h"
#include "command/service.h"

struct resp_session;

/* service and peer must outlive the session. NULL if out of memory. */
MUST_USE struct resp_session *resp_session_new(const struct service *service, const struct peer_info *peer);
/* The same for a session that CLIENT LIST and CLIENT KILL do not see. */
MUST_USE struct resp_session *resp_session_new_unlisted(const struct service *service, const struct peer_info *peer);
/* wake is called on the worker's loop when a pending reply (session_result.wait) is ready. Feed the session again then,
 * even without input. Blocking commands require a wake function. */
typedef void resp_wake(void *context);
void resp_session_set_wake(struct resp_session *s, resp_wake *wake, void *context);
/* Whether CLIENT KILL has selected this session (service_ops.end_killed). */
bool resp_session_is_killed(const struct resp_session *s);
/* Whether authentication is required and has not happened yet. */
bool resp_session_needs_login(const struct resp_session *s);
/* Whether a reload has removed or changed the session's user. */
bool resp_session_is_revoked(const struct resp_session *s);
/* Whether this node's disk is stuck, and the client would find another node if its connection closed. */
bool resp_session_must_move(const struct resp_session *s);
/* Whether the session holds no resource of its worker, and so can move to another worker's service. */
bool resp_session_can_move(const struct resp_session *s);
void resp_session_move(struct resp_session *s, const struct service *service);
void resp_session_free(struct resp_session *s); /* accepts NULL; cancels pending operations */

/* Executes the complete commands at the front of input, up to about 64 KiB per call, and appends their replies to out.
 * input must start at the first byte that the last call did not consume. The caller must close the connection if
 * out->failed is set. */
void resp_session_feed(struct resp_session *s, struct bytes input, struct buffer *out,
                       struct session_result *ret_result);

/* Whether an all-or-nothing write (EXEC, FLUSHALL) is in progress. The session must then be fed until it completes,
 * even if the client has gone. */
bool resp_session_must_finish(const struct resp_session *s);
/* Reports that the client has gone. Queued commands that only read are skipped from now on. */
void resp_session_abandon(struct resp_session *s);

#endif
