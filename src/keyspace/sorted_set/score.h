/* SPDX-License-Identifier: Apache-2.0 */
/* score: converts between the doubles that clients see and the stored values of a sorted set's members. */
#ifndef QUIPU_KEYSPACE_SORTED_SET_SCORE_H
#define QUIPU_KEYSPACE_SORTED_SET_SCORE_H

#include "crdt/value.h"

struct score_text {
    char bytes[32];
};

/* Any double as Redis 7.2 prints it: the fewest digits that read back the same. The result may borrow *room. */
struct bytes score_format(double score, struct score_text *room);

/* The nearest double. It is never NaN: text that is not a number reads as 0. */
double score_of_value(const struct value *v);
/* The score of a member with this value, whose assignment has that text, or a NULL pointer. With increments, the value
 * has the text rounded to a decimal; the score has it unrounded. */
double score_of_member(const struct value *v, struct bytes assigned);
/* A value that reads back as this score, but -0 as 0. It may borrow *room. */
struct value value_of_score(double score, struct score_text *room);
/* The shortest decimal that reads back as this score, or else the nearest. False if the score is infinite, so large
 * that a sum of two could overflow, or so small that rounding would leave fewer than six digits. */
bool score_to_decimal(double score, decimal *ret_decimal);
/* Whether increments can be added to the stored value of this score. */
bool score_takes_increments(double score);

#endif
