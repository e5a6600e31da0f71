/* SPDX-License-Identifier: Apache-2.0 */
/* row_reader: turns the bytes of a file into rows. It detects gzip, the encoding, the line ending and the format. It
 * does no I/O, and its result does not depend on how the bytes are divided among the calls. */
#ifndef QUIPU_CLI_TRANSFER_ROW_READER_H
#define QUIPU_CLI_TRANSFER_ROW_READER_H

#include "cli/transfer/delimited.h"
#include "cli/transfer/gunzip.h"
#include "cli/transfer/json_items.h"

#include <iconv.h>

struct row_reader {
    struct input *in;
    const char *encoding; /* NULL: no conversion */
    bool has_started, has_content, converts, is_gzip;
    struct gunzip gzip;
    iconv_t converter;
    uint8_t line_end;        /* 0: not known yet */
    struct buffer raw, text; /* unprocessed input, before and after conversion */
    struct delimited table;
    struct json_items items;
};

/* `encoding` is a name that iconv knows, or NULL. A byte order mark overrides it. */
void row_reader_init(struct row_reader *r, struct input *in, const char *encoding);
void row_reader_release(struct row_reader *r);
/* An empty chunk ends the file. After false, see in->error. */
MUST_USE bool row_reader_feed(struct row_reader *r, struct bytes chunk);

#endif
