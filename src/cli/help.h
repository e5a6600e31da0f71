/* SPDX-License-Identifier: Apache-2.0 */
/* help: the output of `quipu help`, at most 80 columns wide.
 *
 * The shell completions and tools/man.py parse it. A section is a heading that ends with a colon and its entries, up to
 * an empty line. An entry starts with two spaces, and its description follows after two more or on lines that are
 * indented further. Completions of older releases need the heading "verbs:" and one line per subcommand. */
#ifndef QUIPU_CLI_HELP_H
#define QUIPU_CLI_HELP_H

#include "cli/subcommand.h"

void help_overview(struct buffer *out, const struct subcommand *subcommands, size_t count);
void help_subcommand(struct buffer *out, const struct subcommand *subcommand);

#endif
