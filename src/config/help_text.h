/* SPDX-License-Identifier: Apache-2.0 */
/* help_text: word wrapping for the help of subcommands and settings. */
#ifndef QUIPU_CONFIG_HELP_TEXT_H
#define QUIPU_CONFIG_HELP_TEXT_H

#include "base/bytes.h"

#define HELP_COLUMNS 80u

/* Appends ASCII text and a line feed, breaking at spaces to fit HELP_COLUMNS. The text begins at column `indent`, on
 * the buffer's unfinished last line if there is room. */
void help_text_wrap(struct buffer *out, size_t indent, struct bytes text);

#endif
