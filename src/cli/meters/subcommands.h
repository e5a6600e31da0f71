/* SPDX-License-Identifier: Apache-2.0 */
/* subcommands: record and usage, which work on meters. */
#ifndef QUIPU_CLI_METERS_SUBCOMMANDS_H
#define QUIPU_CLI_METERS_SUBCOMMANDS_H

#include "cli/dispatch.h"

int subcommand_record(const struct options *o, struct output *out);
int subcommand_usage(const struct options *o, struct output *out);

#endif
