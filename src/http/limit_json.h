/* SPDX-License-Identifier: Apache-2.0 */
/* limit_json: rate limits in responses. */
#ifndef QUIPU_HTTP_LIMIT_JSON_H
#define QUIPU_HTTP_LIMIT_JSON_H

#include "command/limit.h"

/* Writes the members name, window, limit, used, remaining and reset_ms, without braces. */
void limit_write(struct buffer *out, const struct limit_item *item);
/* For a key that holds a limit, adds the member "limits". Each of them has a summary for people. */
MUST_USE enum err limits_write_usage(struct command_context *c, struct buffer *out, struct key key);

#endif
