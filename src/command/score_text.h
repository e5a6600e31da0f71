/* SPDX-License-Identifier: Apache-2.0 */
/* score_text: scores as clients write them, by the rules of Redis. score_format prints them. */
#ifndef QUIPU_COMMAND_SCORE_TEXT_H
#define QUIPU_COMMAND_SCORE_TEXT_H

#include "node/counters.h"

/* What strtod reads, except NaN, leading space, and numbers that overflow or underflow to 0. */
MUST_USE bool score_parse(struct bytes text, double *ret_score);
/* For the end of a range, which may be any of those but NaN, or empty. */
MUST_USE bool score_parse_bound(struct bytes text, double *ret_score);

#endif
