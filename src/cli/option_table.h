/* SPDX-License-Identifier: Apache-2.0 */
/* option_table: every option of the client subcommands. Parsing, the checks for misplaced options and the help all read
 * this table. To add an option, add a row and a field of struct option_flags. */
#ifndef QUIPU_CLI_OPTION_TABLE_H
#define QUIPU_CLI_OPTION_TABLE_H

#include <stddef.h>

struct option_row {
    const char *subcommand; /* the one that owns it, or NULL for a common option */
    const char *name;
    const char *value_name; /* NULL: it is a switch */
    size_t offset;          /* in struct options: of a bool for a switch, otherwise of a string */
    unsigned traits;        /* see subcommand.h */
    const char *help;
};

/* In the order of the help. The last row has no name. */
extern const struct option_row option_table[];

#endif
