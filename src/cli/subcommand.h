/* SPDX-License-Identifier: Apache-2.0 */
/* subcommand: a row of the table in dispatch.c, which drives dispatch, the checks of arguments, and the help. */
#ifndef QUIPU_CLI_SUBCOMMAND_H
#define QUIPU_CLI_SUBCOMMAND_H

#include "cli/options.h"
#include "cli/output.h"

enum subcommand_trait {
    CONNECTS = 1 << 0,       /* takes the connection options */
    NEEDS_ONE_NODE = 1 << 1, /* refuses a list of nodes */
    TAKES_JSON = 1 << 2,
    TAKES_DB = 1 << 3,
    TAKES_HASH = 1 << 4,
    TAKES_ID = 1 << 5,
    TAKES_TTL = 1 << 6,
    TAKES_MATCH = 1 << 7,
    TAKES_CHECK = 1 << 8,
    TAKES_REPLACE = 1 << 9,
    TAKES_SETTINGS = 1 << 10,
    TAKES_TYPES = 1 << 11,
    TAKES_SORT = 1 << 12,
    /* A common option has one of the traits above, and applies to the subcommands that have it too. The following are
     * for a subcommand's own options. */
    ONLY_ONCE = 1 << 13,     /* repeating it is an error; otherwise the last value is used */
    NEEDS_FILE = 1 << 14,    /* it applies only if the input is a file */
    NEEDS_URL = 1 << 15,     /* it applies only if the input is a Redis URL */
    NEEDS_REPLACE = 1 << 16, /* it applies only with record --replace */
    REPEATS = 1 << 17,       /* its field is an array of all its values, which ends with NULL */
    NEEDS_NO_FILE = 1 << 18, /* it does not apply to budget import */
};

struct subcommand {
    const char *name, *arguments;
    int (*run)(const struct options *o, struct output *out);
    int words_min, words_max;
    unsigned traits;
    const char *summary;  /* one line of the overview */
    const char *details;  /* or NULL */
    const char *examples; /* lines, already indented */
};

#endif
