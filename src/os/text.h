/* SPDX-License-Identifier: Apache-2.0 */
/* text: escapes untrusted bytes for display, formats errors, and suggests corrections for misspelled words. */
#ifndef QUIPU_OS_TEXT_H
#define QUIPU_OS_TEXT_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>

/* The length of the first character if it is printable UTF-8. 0 for control characters (including C1 and bidirectional
 * controls), invalid UTF-8 and empty text. */
size_t text_shown_bytes(struct bytes text);

#define TEXT_CHARACTER_BYTES_MAX 4
/* Removes one character from *rest, which must not be empty, and writes its escaped form: the character itself, \\ for
 * a backslash, or \xHH for one unprintable byte. Returns the bytes written, without a NUL. */
size_t text_show_next(struct bytes *rest, char ret_shown[TEXT_CHARACTER_BYTES_MAX]);

/* Escapes text into at most cap bytes including the NUL, truncating with "...". cap is at least 8. */
void text_show(struct bytes text, char *ret_shown, size_t cap);

/* The same, at a length that suits a value in a message. Pass `text_brief(value).text` straight to the formatter. */
struct brief {
    char text[72];
};
struct brief text_brief(const char *value);

#define TEXT_ERROR_BYTES 512
/* Formats a message about invalid input. Always ERR_INVALID. */
MUST_USE enum err text_fail(char ret_error[TEXT_ERROR_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Reverses the escaping of text_show_next. False: an invalid escape, or the result exceeds cap bytes. */
MUST_USE bool text_read_shown(struct bytes shown, uint8_t *ret_text, size_t cap, size_t *ret_len);

/* The name that is closest to a misspelled word; NULL if none is close. */
const char *text_nearest(const char *word, const char *const *names, size_t count);

#endif
