/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/arguments.h"

#include "os/text.h"

#include <string.h>

#define SHOWN_BYTES 72

bool arguments_refuse(const struct output *out, const char *what, const char *value, const char *allowed)
{
    char shown[SHOWN_BYTES];
    text_show(bytes_of_text(value), shown, sizeof shown);
    output_error(out, "%s: \"%s\" is invalid; allowed: %s", what, shown, allowed);
    return false;
}

static bool take_option(const struct options *o, const struct output *out, const struct own_option *option, int *at)
{
    const char *word = o->words[*at];
    const size_t len = strcspn(word, "=");
    while (option->name && !bytes_equal(bytes_of(word, len), bytes_of_text(option->name))) option++;
    if (!option->name)
        output_error(out, "%.*s: unknown option; see quipu help %s", (int)len, word, o->subcommand);
    else if (*option->value)
        output_error(out, "%s can be given only once", option->name);
    else if (option->is_switch && word[len] == '=')
        output_error(out, "%s takes no value", option->name);
    else if (!(*option->value = option->is_switch ? word : word[len] == '=' ? word + len + 1 : o->words[++*at]))
        output_error(out, "%s: a value is missing", option->name);
    else
        return true;
    return false;
}

bool arguments_parse(const struct options *o, const struct output *out, const struct own_option *options,
                     const char **arguments, int arguments_max)
{
    for (int at = 0, count = 0; at < o->words_count; at++) {
        if (options_is_option(o, at)) {
            if (!take_option(o, out, options, &at)) return false;
        } else if (count < arguments_max) {
            arguments[count++] = o->words[at];
        } else {
            output_error(out,
                         "too many arguments; quote a pattern so that the shell leaves it alone, or see quipu help %s",
                         o->subcommand);
            return false;
        }
    }
    return true;
}
