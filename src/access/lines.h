/* SPDX-License-Identifier: Apache-2.0 */
/* lines: the line reader for the users, secret and password files. It separates a line's content from what editors add:
 * a UTF-8 byte order mark (on any line, since files get concatenated), CRLF, and surrounding spaces and tabs. */
#ifndef QUIPU_ACCESS_LINES_H
#define QUIPU_ACCESS_LINES_H

#include "base/bytes.h"

#include <stdbool.h>

#define LINES_UTF16_ERROR "the file is encoded as UTF-16; save it as UTF-8"
#define LINES_CR_ERROR "the file has CR-only line endings and is read as one line; save it with LF or CRLF"
#define LINES_COMMENT_ERROR "comments start with #, not with ; or //"

enum line_kind { LINE_BLANK, LINE_COMMENT, LINE_VALUE };

/* Three views into the input, each contained in the previous one. */
struct line {
    struct bytes verbatim; /* without LF or CRLF; this is what release 0.2.0 uses as a peer secret */
    struct bytes padded;   /* also without a byte order mark */
    struct bytes text;     /* also without surrounding blanks */
    enum line_kind kind;   /* a comment's text starts with # */
};

/* Removes the first line from *rest. False at the end of the input. */
bool lines_next(struct bytes *rest, struct line *ret_line);
/* Whether the line's text contains no blank. */
bool line_is_one_word(const struct line *line);
/* Whether the text starts with a semicolon or two slashes, like a comment in other file formats. */
bool lines_start_foreign_comment(struct bytes text);
bool lines_are_utf16(struct bytes text);
/* Whether the text has several lines that only CR separates. lines_next returns them as one, like release 0.2.0. */
bool lines_are_cr_only(struct bytes text);

#endif
