/* SPDX-License-Identifier: Apache-2.0 */
/* parser: turns the bytes of a file into lines of UTF-8, and passes them to the parser of their format. It detects
 * gzip, a byte order mark, the line ending and the format. */
#ifndef QUIPU_CLI_TABLE_PARSER_H
#define QUIPU_CLI_TABLE_PARSER_H

#include "cli/table/delimited.h"
#include "cli/table/gunzip.h"
#include "cli/table/json_items.h"

#include <iconv.h>

struct table_parser {
    struct table *t;
    const char *encoding; /* NULL: no conversion */
    bool has_started, has_content, converts, is_gzip;
    struct gunzip gzip;
    iconv_t converter;
    uint8_t line_end;        /* 0: not known yet */
    struct buffer raw, text; /* unprocessed input, before and after conversion */
    struct delimited delimited;
    struct json_items items;
};

void table_parser_init(struct table_parser *r, struct table *t);
void table_parser_release(struct table_parser *r);
/* An empty chunk ends the file; set t->end before it. After false, see t->error. */
MUST_USE bool table_parser_feed(struct table_parser *r, struct bytes chunk);

#endif
