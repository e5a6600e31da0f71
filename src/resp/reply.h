/* SPDX-License-Identifier: Apache-2.0 */
/* reply: writes RESP2 and RESP3 values directly into the output buffer. */
#ifndef QUIPU_RESP_REPLY_H
#define QUIPU_RESP_REPLY_H

#include "base/bytes.h"

#include <stdarg.h>
#include <stdint.h>

#define REPLY_NUMBER_BYTES_MAX 24u /* type, sign, 19 digits, CR LF */

/* Error codes: the first word of an error reply. */
#define REPLY_ERRORS(X)                                                                                                \
    X(ERR)                                                                                                             \
    X(BUDGETKEY)                                                                                                       \
    X(EXECABORT)                                                                                                       \
    X(IDREUSED)                                                                                                        \
    X(INVALIDOBJ)                                                                                                      \
    X(LOADING)                                                                                                         \
    X(CLUSTERDOWN)                                                                                                     \
    X(CROSSSLOT)                                                                                                       \
    X(MISCONF)                                                                                                         \
    X(MOVED) X(NOAUTH) X(NOPERM) X(NOPROTO) X(NOSCRIPT) X(NOTBUSY) X(OOM) X(UNKILLABLE) X(WRONGPASS) X(WRONGTYPE)
#define X(name) REPLY_##name,
enum reply_error { REPLY_ERRORS(X) REPLY_ERROR_COUNT };
#undef X

/* An output buffer and the client's protocol version. */
struct reply {
    struct buffer *out;
    uint8_t version;                       /* 2 or 3 */
    uint64_t errors;                       /* written so far */
    uint64_t errors_of[REPLY_ERROR_COUNT]; /* by code, except for those of reply_error_unlisted */
    uint64_t errors_repeated;              /* the part of `errors` in which a script passed on an earlier one */
};

/* Costs one comparison if the space is already reserved. NULL if out of memory. */
static inline uint8_t *reply_room(struct reply *r, size_t len)
{
    struct buffer *out = r->out;
    if (out->cap - out->len >= len && !out->failed) return out->ptr + out->len;
    return buffer_reserve(out, len);
}

/* Appends encoded RESP, including its line end. */
static inline void reply_raw(struct reply *r, const char *text, size_t len)
{
    uint8_t *room = reply_room(r, len);
    if (!room) return;
    memcpy(room, text, len);
    r->out->len += len;
}
#define reply_literal(r, text) reply_raw((r), (text), sizeof(text) - 1)

static inline void reply_ok(struct reply *r)
{
    reply_literal(r, "+OK\r\n");
}

void reply_integer(struct reply *r, int64_t value);
void reply_null(struct reply *r);
void reply_null_array(struct reply *r); /* where an array was expected */
void reply_bulk(struct reply *r, struct bytes value);
void reply_bulk_text(struct reply *r, const char *text);
void reply_bulk_integer(struct reply *r, int64_t value);
/* A formatted number: a double in RESP3, otherwise a bulk string. */
void reply_double(struct reply *r, struct bytes text);
/* A key and its value in a map. */
void reply_pair_text(struct reply *r, const char *name, const char *value);
void reply_pair_integer(struct reply *r, const char *name, int64_t value);
/* Human-readable text, verbatim in RESP3. Releases the text; if its buffer has failed, so does the output. */
void reply_owned(struct reply *r, struct buffer *text);
void reply_status(struct reply *r, const char *text);
/* Aggregate headers; the elements follow. In RESP2 a map is an array of twice the length, and a set is an array. */
void reply_array(struct reply *r, uint64_t count);
void reply_map(struct reply *r, uint64_t count);
void reply_set(struct reply *r, uint64_t count);
/* An out-of-band push; an array in RESP2. */
void reply_push(struct reply *r, uint64_t count);
/* REPLY_ERROR_COUNT if the text does not start with a code of REPLY_ERRORS. */
enum reply_error reply_error_code(const char *text);
/* As reply_error, but the caller counts it under its code. */
void reply_error_unlisted(struct reply *r, const char *text);
/* text starts with a code of REPLY_ERRORS, as in "ERR syntax error". Line breaks become spaces. */
void reply_error(struct reply *r, const char *text);
void reply_errorf(struct reply *r, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Precision for a "%.*s" that shows at most len_max bytes of a client's argument, up to a NUL. */
int reply_shown(struct bytes text, size_t len_max);

#endif
