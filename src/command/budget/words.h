/* SPDX-License-Identifier: Apache-2.0 */
/* words: the values that budgets store are words with one space between them. A function that takes a word consumes it
 * and that space, and returns false if it is not of the expected kind. */
#ifndef QUIPU_COMMAND_BUDGET_WORDS_H
#define QUIPU_COMMAND_BUDGET_WORDS_H

#include "command/meter/meters.h"

/* Empty at the end of the text. */
struct bytes word_take(struct bytes *text);
bool word_take_amount(struct bytes *text, decimal *ret_amount);
bool word_take_integer(struct bytes *text, int64_t *ret_integer);
bool word_take_time(struct bytes *text, int64_t *ret_ms);

/* These put a space before the word, unless the buffer is empty. */
void word_add(struct buffer *out, struct bytes word);
void word_add_amount(struct buffer *out, decimal amount);
void word_add_integer(struct buffer *out, int64_t integer);

/* For "%s". */
struct sum_text word_of_amount(decimal amount);

#endif
