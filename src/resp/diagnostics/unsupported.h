/* SPDX-License-Identifier: Apache-2.0 */
/* unsupported: logs and counts requests that need more than a counter store offers. Many libraries swallow the error
 * reply, so the operator would not learn of it otherwise. Values are never logged. */
#ifndef QUIPU_RESP_DIAGNOSTICS_UNSUPPORTED_H
#define QUIPU_RESP_DIAGNOSTICS_UNSUPPORTED_H

#include "resp/handler.h"

void report_unsupported_command(const struct resp_session *s, struct bytes name);
void report_unsupported_lua(const struct resp_session *s, const char *library, const char *name);
/* A CLUSTER or SENTINEL request needs a setting. Some clients probe on every connection and then work without it, so
 * this raises no alert, and logs each kind at most once a minute. */
void report_missing_setting(const struct resp_session *s, const struct request *q, enum audit_kind kind);
void report_non_integer(const struct resp_session *s, const struct request *q, struct bytes key) __attribute__((cold));

#endif
