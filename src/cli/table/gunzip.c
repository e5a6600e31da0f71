/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/gunzip.h"

#define GZIP_WINDOW_BITS (16 + MAX_WBITS)

static bool fail(struct gunzip *g, const char *error)
{
    g->error = error;
    return false;
}

/* Until the input is used up or the member ends. */
static bool inflate_member(struct gunzip *g, gunzip_sink *sink, void *context)
{
    uint8_t text[1 << 16];
    int result;
    do {
        g->stream.next_out = text;
        g->stream.avail_out = sizeof text;
        result = inflate(&g->stream, Z_NO_FLUSH);
        const size_t len = sizeof text - g->stream.avail_out;
        g->stream.next_out = NULL;
        if (sink && len > 0 && !sink(context, bytes_of(text, len))) return false;
    } while (result == Z_OK);
    g->state = result == Z_STREAM_END ? GUNZIP_AFTER_MEMBER : GUNZIP_IN_MEMBER;
    if (result == Z_STREAM_END || result == Z_BUF_ERROR) return true;
    return fail(g, result == Z_MEM_ERROR ? err_text(ERR_NOMEM) : "the gzip data is corrupt; get the file again");
}

bool gunzip_feed(struct gunzip *g, struct bytes chunk, gunzip_sink *sink, void *context)
{
    REQUIRE(chunk.len <= UINT32_MAX);
    if (chunk.len == 0)
        return g->state == GUNZIP_AFTER_MEMBER || fail(g, "the gzip data is truncated; get the complete file");
    if (g->state == GUNZIP_NEW && inflateInit2(&g->stream, GZIP_WINDOW_BITS) != Z_OK)
        return fail(g, err_text(ERR_NOMEM));
    while (chunk.len > 0) {
        if (g->state == GUNZIP_AFTER_MEMBER && bytes_take_byte(&chunk, 0)) continue; /* padding to a block size */
        g->stream.next_in = chunk.ptr;
        g->stream.avail_in = (uInt)chunk.len;
        if (g->state == GUNZIP_AFTER_MEMBER) REQUIRE(inflateReset(&g->stream) == Z_OK);
        g->state = GUNZIP_IN_MEMBER;
        if (!inflate_member(g, sink, context)) return false;
        chunk = bytes_of(g->stream.next_in, g->stream.avail_in);
    }
    return true;
}

void gunzip_release(struct gunzip *g)
{
    if (g->state != GUNZIP_NEW) REQUIRE(inflateEnd(&g->stream) == Z_OK);
}
