/* SPDX-License-Identifier: Apache-2.0 */
/* arguments: the options and arguments that record and usage parse themselves. */
#ifndef QUIPU_CLI_METERS_ARGUMENTS_H
#define QUIPU_CLI_METERS_ARGUMENTS_H

#include "cli/options.h"
#include "cli/output.h"

struct own_option {
    const char *name;
    const char **value; /* NULL until it is given; of a switch, its name */
    bool is_switch;
};

/* `options` ends with an entry without a name. Fills `arguments` and leaves its unused items unchanged. False after a
 * message. */
MUST_USE bool arguments_parse(const struct options *o, const struct output *out, const struct own_option *options,
                              const char **arguments, int arguments_max);
/* Reports an invalid value. Always false. */
bool arguments_refuse(const struct output *out, const char *what, const char *value, const char *allowed);

#endif
