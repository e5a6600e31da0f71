/* SPDX-License-Identifier: Apache-2.0 */
/* replies: parses a stream of single-line RESP replies: integers, simple strings and errors. */
#ifndef QUIPU_CLI_REPLIES_H
#define QUIPU_CLI_REPLIES_H

#include "base/bytes.h"

#include <stdbool.h>

#define REPLY_TEXT_BYTES_MAX 256u

struct replies {
    /* Called for each reply. An error comes with its text, without the minus, truncated to REPLY_TEXT_BYTES_MAX. */
    void (*take)(void *context, bool is_error, struct bytes text);
    void *context;
    /* Private: the incomplete line */
    bool is_line, is_error;
    size_t text_len;
    uint8_t text[REPLY_TEXT_BYTES_MAX];
};

void replies_take(struct replies *r, struct bytes received);

#endif
