/* SPDX-License-Identifier: Apache-2.0 */
/* arguments: the options for the layout of a file, which import, export and record share. */
#ifndef QUIPU_CLI_TRANSFER_ARGUMENTS_H
#define QUIPU_CLI_TRANSFER_ARGUMENTS_H

#include "cli/options.h"
#include "cli/output.h"
#include "cli/transfer/columns.h"

/* Sets in->format and in->skip from their options. False after a message. */
MUST_USE bool arguments_read_layout(const struct option_flags *flags, const struct output *out, struct input *in);

#endif
