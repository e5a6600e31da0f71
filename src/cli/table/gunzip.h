/* SPDX-License-Identifier: Apache-2.0 */
/* gunzip: decompresses a gzip file, which may have several members, in chunks. It does no I/O. A member's checksum is
 * at its end, so the sink may get corrupt bytes before the error.
 *
 * gzread would not do. It reports success if anything but gzip follows a member, and drops the rest of the file. It
 * also holds back a pipe's rows until its buffer is full. */
#ifndef QUIPU_CLI_TABLE_GUNZIP_H
#define QUIPU_CLI_TABLE_GUNZIP_H

#include "base/bytes.h"

#define ZLIB_CONST
#include <zlib.h>

#define GZIP_SIGNATURE "\x1f\x8b"

/* Zero-initialized, it is at the start of a file. */
struct gunzip {
    z_stream stream;
    enum { GUNZIP_NEW, GUNZIP_IN_MEMBER, GUNZIP_AFTER_MEMBER } state;
    const char *error; /* NULL if the sink has stopped it */
};

/* The bytes are never empty. False stops. */
typedef bool gunzip_sink(void *context, struct bytes bytes);
/* An empty chunk ends the file. Without a sink, it only checks the file. */
MUST_USE bool gunzip_feed(struct gunzip *g, struct bytes chunk, gunzip_sink *sink, void *context);
void gunzip_release(struct gunzip *g);

#endif
