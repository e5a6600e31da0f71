/* SPDX-License-Identifier: Apache-2.0 */
/* parser: splits a client's input into commands. Arguments are spans of the input and are not copied.
 *
 *  (1) The result depends only on the bytes, never on how they were split across reads.
 *  (2) It resumes where it stopped, so a command that arrives byte by byte costs no more than one that arrives whole.
 *  (3) It stores 8 bytes per argument, and the text of one inline command. The limits below bound both. */
#ifndef QUIPU_RESP_PARSER_H
#define QUIPU_RESP_PARSER_H

#include "base/bytes.h"
#include "base/err.h"
#include "base/short.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define LINE_BYTES_MAX (64u * 1024)
#define ARGUMENT_BYTES_MAX (1024u * 1024)
#define ARGUMENT_LIMIT_TEXT "an argument has a fixed limit of 1 MiB (proto-max-bulk-len)"
#define ARGUMENTS_MAX (1024u * 1024)
/* Limits on an array from an unauthenticated client. */
#define PRE_AUTH_ARGUMENT_BYTES_MAX (16u * 1024)
#define PRE_AUTH_ARGUMENTS_MAX 10u
/* Enough for over 100,000 keys of maximum length, with their framing. */
#define COMMAND_BYTES_MAX (128u << 20)

/* An argument's position, relative to the base of its command. */
struct span {
    uint32_t at, len;
};

enum parsed {
    PARSED_COMMAND,
    PARSED_INLINE,  /* an inline command */
    PARSED_EMPTY,   /* an empty line or array, which gets no reply */
    PARSED_PARTIAL, /* more input is needed */
    PARSED_ERROR,   /* protocol error: call parser_put_error, then close the connection */
    PARSED_NOMEM,
};

/* Zero-initialised is ready for use. A returned command is identified by its first span, and is valid until
 * parser_recycle. The base of an inline command is valid only until the next parser_next. */
struct parser {
    struct span *spans; /* of the returned commands, then of the incomplete one */
    uint32_t count, cap;
    uint32_t first;    /* first span of the incomplete command */
    uint32_t left;     /* its missing arguments */
    uint32_t bulk_len; /* length of the argument whose header has been read */
    bool in_array, in_bulk;
    size_t at; /* bytes of the incomplete command that are already parsed */
    struct buffer inline_text;
    const char *error;
    uint8_t error_byte;
};

struct parsed_command {
    const uint8_t *base;
    uint32_t first, argc; /* in the parser's spans */
    size_t bytes;         /* input consumed; also set for PARSED_EMPTY */
};

void parser_release(struct parser *p);
/* input begins where the last command ended. */
enum parsed parser_next(struct parser *p, struct bytes input, struct parsed_command *ret_command);
/* Whether the next command differs from the previous one only in the bytes of its last argument, as in most pipelines.
 * If so, it has the same spans and length. Otherwise call parser_next. */
static inline bool parser_is_similar(const struct parser *p, struct bytes input, const struct parsed_command *previous)
{
    if (input.len < previous->bytes) return false;
    const struct span last = p->spans[previous->first + previous->argc - 1];
    const uint8_t *after = input.ptr + last.at + last.len;
    return after[0] == '\r' && after[1] == '\n' && short_equal(input.ptr, previous->base, last.at);
}

/* These check the limits for unauthenticated clients, on a returned array and on the incomplete one. After false, the
 * parser is in the same state as after PARSED_ERROR. */
MUST_USE bool parser_limit(struct parser *p, uint32_t first, uint32_t argc);
MUST_USE bool parser_limit_rest(struct parser *p);
/* Discards the returned commands and keeps the incomplete one. */
void parser_recycle(struct parser *p);
/* Discards all state, so that the input can be parsed again from the end of an earlier command. */
void parser_rewind(struct parser *p);
/* The reply to PARSED_ERROR. */
void parser_put_error(const struct parser *p, struct buffer *out);

#endif
