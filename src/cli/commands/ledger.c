/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommand ledger: checks the operands and options, and runs an action of ledger/actions.h. */
#include "cli/dispatch.h"
#include "cli/ledger/actions.h"
#include "cli/ledger/database.h"
#include "cli/subcommand.h"

#include <stdlib.h>

#define ACTION_NAMES "enable, disable, status, export, statement, balances, copy or erase"
#define ACTION_OPTIONS_MAX 9

struct action {
    const char *name;
    ledger_action *run;
    bool has_database, has_budget, has_target, is_offline;
    const char *options[ACTION_OPTIONS_MAX];
};

static const struct action actions[] = {
    { "enable", ledger_enable, .options = { "--when-full" } },
    { "disable", ledger_disable, .options = { "--discard" } },
    { "status", ledger_show_status, .options = { "--check", "--max-age" } },
    { "export", ledger_export, .has_database = true,
      .options = { "--follow", "--take-over", "--reopen", "--timeout" } },
    { "statement", ledger_statement, .has_database = true, .has_budget = true, .is_offline = true,
      .options = { "--month", "--from", "--to", "--tz", "--format", "--db", "--check", "--by", "--id" } },
    { "balances", ledger_balances, .has_database = true, .is_offline = true,
      .options = { "--at", "--tz", "--format", "--db", "--check", "--by" } },
    { "copy", ledger_copy, .has_database = true, .has_target = true, .is_offline = true },
    { "erase", ledger_erase, .has_database = true, .has_budget = true, .is_offline = true, .options = { "--db" } },
};

static const struct action *find_action(const struct options *o)
{
    for (size_t i = 0; o->words_count > 0 && i < sizeof actions / sizeof *actions; i++) {
        if (strcmp(o->words[0], actions[i].name) == 0) return &actions[i];
    }
    return NULL;
}

bool subcommand_ledger_is_offline(const struct options *o)
{
    const struct action *action = find_action(o);
    return action && action->is_offline;
}

static bool takes_option(const struct action *action, const char *name)
{
    for (size_t i = 0; i < ACTION_OPTIONS_MAX && action->options[i]; i++) {
        if (strcmp(action->options[i], name) == 0) return true;
    }
    return false;
}

static const char *misplaced_option(const struct options *o, const struct action *action)
{
    for (const struct option_row *row = option_table; row->name; row++) {
        const bool is_checked =
            row->subcommand ? strcmp(row->subcommand, "ledger") == 0 : (row->traits & (TAKES_DB | TAKES_CHECK)) != 0;
        if (is_checked && options_is_given(o, row) && !takes_option(action, row->name)) return row->name;
    }
    return NULL;
}

int subcommand_ledger(const struct options *o, struct output *out)
{
    const struct action *action = find_action(o);
    /* The word is not shown if it could be a URL or a connection string with a password. */
    if (!action && strpbrk(o->words[0], ":=")) return output_usage_error(out, "the action must be " ACTION_NAMES);
    if (!action) {
        (void)output_refuse(out, "ACTION", o->words[0], ACTION_NAMES);
        return EXIT_USAGE;
    }
    const char *misplaced = misplaced_option(o, action);
    if (misplaced) return output_usage_error(out, "%s does not apply to %s", misplaced, action->name);
    const int given = o->words_count - 1, wanted = action->has_database + action->has_budget + action->has_target;
    const char *variable = action->has_database ? getenv(DATABASE_VARIABLE) : NULL;
    const bool uses_variable = variable && *variable && given == wanted - 1;
    if (given != wanted && !uses_variable)
        return output_usage_error(out, "%s; usage: quipu ledger %s%s%s%s",
                                  given < wanted ? "missing argument" : "too many arguments", action->name,
                                  action->has_database ? " DATABASE" : "",
                                  action->has_budget   ? " BUDGET"
                                  : action->has_target ? " TARGET"
                                                       : "",
                                  action->has_database ? " (" DATABASE_VARIABLE " can replace DATABASE)" : "");
    struct ledger_operands operands = { .budget = action->has_budget ? o->words[given] : NULL,
                                        .target = action->has_target ? o->words[given] : NULL };
    if (action->has_database) operands.database = uses_variable ? variable : o->words[1];
    return action->run(o, out, &operands);
}
