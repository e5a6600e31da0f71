/* SPDX-License-Identifier: Apache-2.0 */
/* score_text: scores as clients write them, by the rules of Redis. score_format prints them. */
#ifndef QUIPU_COMMAND_SCORE_TEXT_H
#define QUIPU_COMMAND_SCORE_TEXT_H

#include "node/counters.h"

/* Accepts strtod's syntax, except NaN, leading space, and numbers that overflow or underflow to 0. */
MUST_USE bool score_parse(struct bytes text, double *ret_score);
/* For a range bound, which also allows leading space, overflow, underflow and an empty string, but not NaN. */
MUST_USE bool score_parse_bound(struct bytes text, double *ret_score);

#endif
