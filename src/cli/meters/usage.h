/* SPDX-License-Identifier: Apache-2.0 */
/* usage: what `quipu record --replace` shares with `quipu usage`. */
#ifndef QUIPU_CLI_METERS_USAGE_H
#define QUIPU_CLI_METERS_USAGE_H

#include "cli/output.h"

/* Writes the first dates of the month and of the next one. False after a message. */
MUST_USE bool usage_read_month(const struct output *out, const char *month, char ret_from[32], char ret_to[32]);

#endif
