/* SPDX-License-Identifier: Apache-2.0 */
/* table_feed: reads a fuzzer's input as a file, for the three commands that read tables. */
#ifndef QUIPU_FUZZ_TABLE_FEED_H
#define QUIPU_FUZZ_TABLE_FEED_H

#include "cli/table/parser.h"

static inline void table_check_message(const struct table *t, const char *label, struct bytes text)
{
    REQUIRE(t->line > 0 && (label || text.len > 0));
    for (size_t i = 0; i < text.len; i++) REQUIRE(text.ptr[i] >= ' ');
}

/* In chunks of `step` bytes. Only an error may stop the reader. */
static inline bool table_feed(struct table *t, struct bytes text, size_t step)
{
    struct table_parser parser;
    bool ok = true;
    t->options.tell = table_check_message;
    table_parser_init(&parser, t);
    for (size_t at = 0; ok && at < text.len; at += step)
        ok = table_parser_feed(&parser, bytes_of(text.ptr + at, lesser(text.len - at, step)));
    ok = ok && table_parser_feed(&parser, bytes_of_text(""));
    REQUIRE(ok == (t->error[0] == '\0'));
    table_parser_release(&parser);
    return ok;
}

#endif
