/* SPDX-License-Identifier: Apache-2.0 */
/* selection: the names that the arguments of list, hashes, watch and top select. The node filters only by name and by
 * prefix, so the client asks for a pattern's literal prefix and matches the rest itself.
 *
 * An argument is a name, or a prefix if it ends with *. If it has a * before another character, it also selects the
 * names that match it as a glob pattern. ?, [ and \ alone do not make a pattern, since URLs and IPv6 addresses in names
 * contain them. The value of --match is always a pattern. */
#ifndef QUIPU_CLI_SELECTION_H
#define QUIPU_CLI_SELECTION_H

#include "cli/options.h"

enum literal_kind { LITERAL_NONE, LITERAL_NAME, LITERAL_PREFIX };

struct selector {
    enum literal_kind literal_kind;
    struct bytes literal;
    const char *pattern; /* or NULL */
};

/* One selector per argument. Without arguments there is one, for --match or for all names. */
int selection_count(const struct options *o);
struct selector selection_at(const struct options *o, int index);
bool selection_matches(const struct options *o, struct bytes name);

bool selector_matches(const struct selector *s, struct bytes name);
/* The prefix that all selected names have. */
struct bytes selector_prefix(const struct selector *s);

#endif
