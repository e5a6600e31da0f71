/* SPDX-License-Identifier: Apache-2.0 */
/* limit_json: rate limits in responses. */
#ifndef QUIPU_HTTP_LIMIT_JSON_H
#define QUIPU_HTTP_LIMIT_JSON_H

#include "command/limit.h"
#include "http/answer.h"

/* The whole response to a batch, with its headers. Without the list, the body has only the decisive limit's numbers. */
void limits_answer(struct answer *a, const struct limit_batch *batch, enum fault rejection, bool has_list);
/* Ends an open object in the body with the member "limits", and sets the headers. */
void limits_end_answer(struct answer *a, const struct limit_batch *batch);
/* For a key that holds a limit, adds the member "limits". Each of them has a summary for people. */
MUST_USE enum err limits_write_usage(struct command_context *c, struct buffer *out, struct key key);

#endif
