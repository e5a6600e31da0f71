/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/help.h"

#include "cli/option_table.h"
#include "config/help_text.h"
#include "config/settings.h"

#define SUMMARY_INDENT 17
#define OPTION_INDENT 24

static void put_option(struct buffer *out, const char *name, const char *value_name, const char *help)
{
    buffer_printf(out, "  %s%s%s", name, value_name ? " " : "", value_name ? value_name : "");
    help_text_wrap(out, OPTION_INDENT, bytes_of_text(help));
}

/* Lists the subcommand's own options, and the common ones with these traits. */
static void put_options(struct buffer *out, const char *subcommand, unsigned traits)
{
    for (const struct option_row *row = option_table; row->name; row++) {
        if (row->subcommand ? strcmp(row->subcommand, subcommand) == 0 : (row->traits & traits) != 0)
            put_option(out, row->name, row->value_name, row->help);
    }
}

static void put_general_options(struct buffer *out, unsigned traits)
{
    put_option(out, "--", NULL, "end of options");
    put_option(out, "-h, --help", NULL, "show this help");
    put_option(out, "-V, --version", NULL, "print the version");
    if (!(traits & CONNECTS)) return;
    buffer_text(out, "\nconnection options:\n");
    put_options(out, "", CONNECTS);
}

void help_overview(struct buffer *out, const struct subcommand *subcommands, size_t count)
{
    buffer_text(out, "usage: quipu SUBCOMMAND [ARGUMENT...] [OPTION...]\n\n"
                     "  quipu serve              run a node on localhost:8000\n"
                     "  quipu incr hits 5        add 5 to a counter\n"
                     "  quipu get hits           print its value\n"
                     "  quipu help incr          show a subcommand's arguments, options and examples\n\n"
                     "To form a cluster, give each node its own address and that of any other:\n"
                     "  NODE_ID=localhost:8001 PEERS=localhost:8000 quipu serve\n\n"
                     "A node's port serves Redis clients, HTTP and a dashboard. Rate limits have no\n"
                     "subcommand; these count a request against a limit of 100 a minute:\n"
                     "  curl -X POST 'localhost:8000/v1/limits/user:42?limit=100&window=1m'\n"
                     "  redis-cli -p 8000 QUIPU.LIMIT user:42 100 1m\n\n"
                     "verbs:\n");
    for (size_t i = 0; i < count; i++)
        buffer_printf(out, "  %-*s%s\n", SUMMARY_INDENT - 2, subcommands[i].name, subcommands[i].summary);
    buffer_text(out, "\noptions:\n");
    put_options(out, "", TAKES_DB | TAKES_JSON);
    put_general_options(out, CONNECTS);
    buffer_text(out, "\nexit status: 0 (success), 1 (failure), 2 (usage error)\n");
}

void help_subcommand(struct buffer *out, const struct subcommand *subcommand)
{
    buffer_printf(out, "usage: quipu %s%s%s\n\n%s\n\n", subcommand->name, subcommand->arguments[0] ? " " : "",
                  subcommand->arguments, subcommand->summary);
    if (subcommand->details) {
        help_text_wrap(out, 0, bytes_of_text(subcommand->details));
        buffer_u8(out, '\n');
    }
    buffer_printf(out, "examples:\n%s", subcommand->examples);
    if (subcommand->traits & TAKES_SETTINGS) {
        settings_help(out);
        return;
    }
    buffer_text(out, "\noptions:\n");
    put_options(out, subcommand->name, subcommand->traits & ~(unsigned)CONNECTS);
    put_general_options(out, subcommand->traits);
}
