/* SPDX-License-Identifier: Apache-2.0 */
/* zadd_options: the words between ZADD's key and its first score, which dispatch needs too. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_ZADD_OPTIONS_H
#define QUIPU_RESP_COMMANDS_ZADD_OPTIONS_H

#include "resp/handler.h"

enum zadd_option { ZADD_NX = 1, ZADD_XX = 2, ZADD_GT = 4, ZADD_LT = 8, ZADD_CH = 16, ZADD_INCR = 32 };

static inline uint32_t zadd_option_of(struct bytes arg)
{
    static const char *const words[] = { "nx", "xx", "gt", "lt", "ch", "incr" };
    if (arg.len < 2 || arg.ptr[0] < 'A') return 0; /* nearly every score */
    for (uint32_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (arg_is(arg, words[i])) return 1u << i;
    }
    return 0;
}

/* Adds to *options, and returns the position of the first score. */
static inline uint32_t zadd_read_options(const struct request *q, uint32_t *options)
{
    uint32_t at = 2;
    for (uint32_t option; at < q->argc && (option = zadd_option_of(request_arg(q, at))) != 0; at++) *options |= option;
    return at;
}

#endif
