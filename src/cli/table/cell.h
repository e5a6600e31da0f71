/* SPDX-License-Identifier: Apache-2.0 */
/* cell: a cell of a table, and what its text looks like. */
#ifndef QUIPU_CLI_TABLE_CELL_H
#define QUIPU_CLI_TABLE_CELL_H

#include "base/bytes.h"

#define CELL_NOT_UTF8 "is not UTF-8; name the encoding, as in --encoding windows-1252"

enum file_format { FILE_DETECT, FILE_JSONL, FILE_CSV, FILE_TSV };

/* A cell of CSV or TSV, or a member of a JSON object. The former has its own text as its title, since its row may be a
 * header. */
struct cell {
    struct bytes title, text;
    enum { CELL_TEXT, CELL_NUMBER, CELL_NULL, CELL_OTHER } kind; /* the last: JSON's booleans, objects and arrays */
    bool is_nested;
};

struct cells {
    const struct cell *items;
    size_t count;
};

/* Also removes the no-break and other Unicode spaces that come with text copied from web pages. */
struct bytes text_trim(struct bytes text);
/* Whether the list, in which a space follows each word, has this word in any letter case. */
bool text_is_listed(struct bytes word, const char *list);
static inline bool byte_is_among(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte);
}

/* Without a leading plus, hyphen or minus sign. */
struct bytes cell_without_sign(struct bytes text);
/* Whether the text is meant as a number, even if it is not a valid one. */
bool cell_is_numeric(struct bytes text);
/* Whether it has the form 1.23457E+17, which a spreadsheet gives to a long run of digits. */
bool cell_is_rounded(struct bytes text);
/* Whether the text is not UTF-8, or has control characters that a CSV file must not hold as they are. */
bool cell_is_binary(struct bytes text);

#endif
