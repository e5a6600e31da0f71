/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/options.h"

#include "cli/option_table.h"
#include "cli/subcommand.h"
#include "os/text.h"

#include <string.h>

#define VALUE_SHOWN_BYTES 72
#define NAMES_MAX 64 /* of the options that one subcommand can be given */
#define DB_ALLOWED "0 to 15"
#define HASH_ALLOWED "a name of 1 to 1024 bytes"
#define TYPES_ALLOWED "all, or a comma-separated list of " DATA_TYPE_NAMES

/* "-5" is a number, "-" a name. */
static bool looks_like_option(const char *word)
{
    return word[0] == '-' && word[1] != '\0' && !(word[1] >= '0' && word[1] <= '9');
}

static bool subcommand_is(const struct options *o, const char *name)
{
    return o->subcommand && name && strcmp(o->subcommand, name) == 0;
}

static bool has_own_options(const struct options *o)
{
    const struct option_row *row = option_table;
    while (row->name && !subcommand_is(o, row->subcommand)) row++;
    return row->name != NULL;
}

bool options_is_given(const struct options *o, const struct option_row *row)
{
    const void *field = (const char *)o + row->offset;
    return row->value_name ? *(const char *const *)field != NULL : *(const bool *)field;
}

const char *options_find_given(const struct options *o, unsigned traits)
{
    for (const struct option_row *row = option_table; row->name; row++) {
        if (row->subcommand && !subcommand_is(o, row->subcommand)) continue;
        if (row->traits & traits && options_is_given(o, row)) return row->name;
    }
    return NULL;
}

/* Looks up "--name" or "--name=value" among the subcommand's own options, or else the common ones. May return NULL. */
static const struct option_row *find_row(const struct options *o, const char *word, bool is_own)
{
    if (strcmp(word, "-h") == 0) word = "--help";
    if (strcmp(word, "-V") == 0) word = "--version";
    for (const struct option_row *row = option_table; row->name; row++) {
        if (is_own ? !subcommand_is(o, row->subcommand) : row->subcommand != NULL) continue;
        const size_t len = row->value_name ? strcspn(word, "=") : strlen(word);
        if (bytes_equal(bytes_of(word, len), bytes_of_text(row->name))) return row;
    }
    return NULL;
}

/* Stores the option at words[*at]. If its value is the next word, *at moves to that. */
static enum err take_option(struct options *o, const struct option_row *row, char **words, int *at,
                            char ret_error[OPTIONS_ERROR_BYTES])
{
    void *field = (char *)o + row->offset;
    if (row->traits & ONLY_ONCE && options_is_given(o, row))
        return text_fail(ret_error, "%s can be given only once", row->name);
    if (!row->value_name) {
        *(bool *)field = true;
        return ERR_OK;
    }
    const char *equals = strchr(words[*at], '='), *value = equals ? equals + 1 : words[++*at];
    if (!value)
        return text_fail(ret_error, "%s: a value is missing; usage: %s %s (%s)", row->name, row->name, row->value_name,
                         row->help);
    const char **values = field;
    int count = 0;
    while (row->traits & REPEATS && values[count]) count++;
    if (count == OPTION_REPEATS_MAX)
        return text_fail(ret_error, "%s can be given at most %d times", row->name, OPTION_REPEATS_MAX);
    values[count] = value;
    return ERR_OK;
}

static enum err fail_unknown(const struct options *o, const char *word, char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *names[NAMES_MAX];
    size_t count = 0;
    for (const struct option_row *row = option_table; row->name; row++) {
        REQUIRE(count < NAMES_MAX);
        if (!row->subcommand || subcommand_is(o, row->subcommand)) names[count++] = row->name;
    }
    char name[VALUE_SHOWN_BYTES]; /* without the value, which may be a secret */
    text_show(bytes_of(word, strcspn(word, "=")), name, sizeof name);
    if (find_row(o, name, true) || find_row(o, name, false)) return text_fail(ret_error, "%s takes no value", name);
    const char *nearest = text_nearest(name, names, count), *owner = has_own_options(o) ? o->subcommand : "";
    return text_fail(ret_error, "%s: unknown option; %s%s%ssee quipu %s%s--help", name, nearest ? "did you mean " : "",
                     nearest ? nearest : "", nearest ? "? Or " : "", owner, owner[0] ? " " : "");
}

static enum err resolve_keys(struct options *o, char ret_error[OPTIONS_ERROR_BYTES])
{
    int64_t db = 0;
    o->has_db = o->flags.db != NULL;
    if (o->has_db && (bytes_to_int64(bytes_of_text(o->flags.db), &db) != ERR_OK || db < 0 || db >= DATABASES))
        return text_fail(ret_error, "--db: \"%s\" is not a database; allowed: " DB_ALLOWED,
                         text_brief(o->flags.db).text);
    o->db = (uint32_t)db;
    if (o->flags.types && !data_types_parse(bytes_of_text(o->flags.types), &o->types))
        return text_fail(ret_error, "--types: \"%s\" is invalid; allowed: " TYPES_ALLOWED,
                         text_brief(o->flags.types).text);
    if (!o->hash || (o->hash[0] != '\0' && strlen(o->hash) <= NAME_BYTES_MAX)) return ERR_OK;
    return text_fail(ret_error, "--hash: the name is %zu bytes long; allowed: " HASH_ALLOWED, strlen(o->hash));
}

enum err options_parse(int argc, char **argv, struct options *ret_options, char ret_error[OPTIONS_ERROR_BYTES])
{
    struct options o = { .words = argv };
    bool options_ended = false;
    int at = 1;
    for (; at < argc && !subcommand_is(&o, "serve"); at++) { /* serve parses its settings itself */
        char *word = argv[at];
        /* A subcommand's own option hides a common one of the same name. */
        const struct option_row *row = find_row(&o, word, true) ? NULL : find_row(&o, word, false);
        if (options_ended || !looks_like_option(word)) {
            o.literal_count += o.subcommand && options_ended;
            if (o.subcommand)
                argv[o.words_count++] = word;
            else
                o.subcommand = word;
        } else if (strcmp(word, "--") == 0) {
            options_ended = true;
        } else if (row) {
            if (take_option(&o, row, argv, &at, ret_error) != ERR_OK) return ERR_INVALID;
        } else if (has_own_options(&o)) {
            argv[o.words_count++] = word;
        } else {
            return fail_unknown(&o, word, ret_error);
        }
    }
    const char *misplaced = options_find_given(&o, ~0u);
    if (subcommand_is(&o, "serve") && misplaced)
        return text_fail(ret_error, "%s: client options do not apply to serve; put its settings after \"serve\"",
                         misplaced);
    for (; at < argc; at++) argv[o.words_count++] = argv[at];
    if (argc > 0) argv[o.words_count] = NULL;
    if (o.subcommand && !o.help && !o.version && resolve_keys(&o, ret_error) != ERR_OK) return ERR_INVALID;
    *ret_options = o;
    return ERR_OK;
}

enum err options_parse_own(struct options *o, char ret_error[OPTIONS_ERROR_BYTES])
{
    if (!has_own_options(o)) return ERR_OK;
    /* No operand of bench starts with a dash, and all releases take its options after "--" too. */
    const int options_end = o->words_count - (subcommand_is(o, "bench") ? 0 : o->literal_count);
    int operands = 0;
    for (int at = 0; at < o->words_count; at++) {
        char *word = o->words[at];
        if (at >= options_end || !looks_like_option(word)) {
            o->words[operands++] = word;
            continue;
        }
        const struct option_row *row = find_row(o, word, true);
        if (!row) return fail_unknown(o, word, ret_error);
        if (take_option(o, row, o->words, &at, ret_error) != ERR_OK) return ERR_INVALID;
    }
    o->words_count = operands;
    o->words[operands] = NULL;
    return ERR_OK;
}
