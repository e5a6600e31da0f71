/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/analysis.h"

#include "resp/commands/counter.h"
#include "resp/table.h"

#include <ctype.h>

#define ALIASES_MAX 32u

/* --- Tokens: a word (name, keyword or digits), a string with its quotes, "..", or one other character --- */

struct lexer {
    const uint8_t *at, *end;
};

static bool is_word_byte(uint8_t byte)
{
    return isalnum(byte) || byte == '_';
}

static bool skip_pair(struct lexer *l, uint8_t byte)
{
    if (l->end - l->at < 2 || l->at[0] != byte || l->at[1] != byte) return false;
    l->at += 2;
    return true;
}

/* The length of a long bracket such as [==[ at the cursor, or 0. */
static size_t bracket_len(const struct lexer *l, uint8_t bracket)
{
    if (l->at == l->end || *l->at != bracket) return 0;
    const uint8_t *last = l->at + 1;
    while (last < l->end && *last == '=') last++;
    return last < l->end && *last == bracket ? (size_t)(last - l->at) + 1 : 0;
}

static bool skip_long_string(struct lexer *l)
{
    const size_t len = bracket_len(l, '[');
    if (len == 0) return false;
    while (l->at < l->end && bracket_len(l, ']') != len) l->at++;
    if (l->at < l->end) l->at += len;
    return true;
}

static void skip_space_and_comments(struct lexer *l)
{
    for (;;) {
        while (l->at < l->end && isspace(*l->at)) l->at++;
        if (!skip_pair(l, '-')) return;
        if (skip_long_string(l)) continue;
        while (l->at < l->end && *l->at != '\n' && *l->at != '\r') l->at++;
    }
}

/* Empty at the end. */
static struct bytes next(struct lexer *l)
{
    skip_space_and_comments(l);
    const uint8_t *start = l->at;
    if (l->at == l->end || skip_long_string(l) || skip_pair(l, '.')) return bytes_of(start, (size_t)(l->at - start));
    l->at++;
    if (*start == '"' || *start == '\'') {
        while (l->at < l->end && *l->at != *start) l->at += *l->at == '\\' && l->end - l->at > 1 ? 2 : 1;
        if (l->at < l->end) l->at++;
    } else if (is_word_byte(*start)) {
        while (l->at < l->end && is_word_byte(*l->at)) l->at++;
    }
    return bytes_of(start, (size_t)(l->at - start));
}

static struct bytes peek(struct lexer l)
{
    return next(&l);
}

static bool is(struct bytes token, const char *text)
{
    return bytes_equal(token, bytes_of_text(text));
}

static bool take(struct lexer *l, const char *text)
{
    return is(peek(*l), text) && next(l).len > 0;
}

static bool is_word(struct bytes token)
{
    return token.len > 0 && is_word_byte(token.ptr[0]);
}

/* Empty unless the token is a quoted string. */
static struct bytes unquote(struct bytes token)
{
    const bool is_quoted = token.len >= 2 && (token.ptr[0] == '"' || token.ptr[0] == '\'');
    return is_quoted ? bytes_of(token.ptr + 1, token.len - 2) : bytes_of_text("");
}

/* --- The rules --- */

struct analyzer {
    struct bytes aliases[ALIASES_MAX];
    uint32_t aliases_count;
    bool has_indirect_calls;   /* redis.call is used as a value, as in `local call = redis.call` */
    bool names_adding_command; /* in a string outside a direct call */
    struct script_analysis result;
};

static const struct script_analysis anything = { .is_confined = false,
                                                 .may_set_ttl = true,
                                                 .growth = GROWTH_UNBOUNDED };

static bool is_alias(const struct analyzer *a, struct bytes token)
{
    for (uint32_t i = 0; i < a->aliases_count; i++) {
        if (bytes_equal(a->aliases[i], token)) return true;
    }
    return false;
}

static bool take_declared_key(struct lexer *l)
{
    return take(l, "KEYS") && take(l, "[") && is_word(next(l)) && take(l, "]");
}

/* Consumes `name = KEYS[i]` if the statement ends there. Outside its scope the name means a global, and the only
 * global that could pass for a key is _VERSION. */
static bool take_alias_definition(struct lexer *l)
{
    struct lexer ahead = *l;
    const struct bytes name = next(&ahead);
    if (is(name, "_VERSION") || is(name, "KEYS") || !take(&ahead, "=") || !take_declared_key(&ahead)) return false;
    const struct bytes after = peek(ahead);
    if (!is(after, ";") && (!is_word(after) || is(after, "and") || is(after, "or"))) return false;
    *l = ahead;
    return true;
}

static bool is_argument_end(const struct lexer *l)
{
    return is(peek(*l), ",") || is(peek(*l), ")");
}

static bool take_key_argument(const struct analyzer *a, struct lexer *l)
{
    if (!take(l, ",")) return false;
    return (is_alias(a, peek(*l)) ? next(l).len > 0 : take_declared_key(l)) && is_argument_end(l);
}

static bool take_key_arguments(const struct analyzer *a, struct lexer *l, const struct command *c)
{
    if (command_scope(c) != SCOPE_KEYS) return command_scope(c) == SCOPE_NONE && !c->children;
    if (command_counts_keys(c)) return false;
    for (int i = 1; (c->key_last < 0 || i <= c->key_last) && !is(peek(*l), ")"); i++) {
        if (!take_key_argument(a, l)) return false;
    }
    return true;
}

static bool adds_data(const struct command *c)
{
    return c && c->flags & COMMAND_DENYOOM;
}

/* The lexer is after the command's key arguments. */
static bool adds_bounded_data(const struct command *c, struct lexer l)
{
    if (c->categories & CATEGORY_STRING) return c->handler != text_append;
    return c->categories & CATEGORY_HASH && take(&l, ",") && unquote(next(&l)).len > 0 && is_argument_end(&l);
}

/* After the name `redis`. */
static void check_api_use(struct analyzer *a, struct lexer *l)
{
    const bool is_field = take(l, ".");
    if (is_field && !take(l, "call") && !take(l, "pcall")) return;
    if (!is_field || !take(l, "(")) {
        a->has_indirect_calls = a->result.may_set_ttl = true;
        a->result.is_confined = false;
        return;
    }
    const struct command *c = command_find(unquote(next(l)));
    if (!c || !is_argument_end(l)) {
        a->result = anything;
        return;
    }
    if (c->traits & (TRAIT_SETS_TTL | TRAIT_TTL_OPTION)) a->result.may_set_ttl = true;
    if (!take_key_arguments(a, l, c)) a->result.is_confined = false;
    if (adds_data(c) && a->result.growth != GROWTH_UNBOUNDED)
        a->result.growth = adds_bounded_data(c, *l) ? GROWTH_BOUNDED : GROWTH_UNBOUNDED;
}

struct script_analysis script_analyze(struct bytes source)
{
    struct analyzer a = { .result.is_confined = true };
    const struct lexer start = { source.ptr, source.ptr + source.len };
    for (struct lexer l = start; l.at < l.end && a.aliases_count < ALIASES_MAX;) {
        if (!is(next(&l), "local")) continue;
        const struct bytes name = peek(l);
        if (take_alias_definition(&l)) a.aliases[a.aliases_count++] = name;
    }
    for (struct lexer l = start; l.at < l.end;) {
        const struct bytes token = next(&l);
        if ((is(token, "local") && take_alias_definition(&l)) || (is(token, "#") && take(&l, "KEYS"))) continue;
        if (is(token, "_G") || is(token, "loadstring")) return anything;
        if (is(token, "KEYS") || is_alias(&a, token)) a.result.is_confined = false;
        if (is(token, "redis")) check_api_use(&a, &l);
        if (unquote(token).len > 0 && adds_data(command_find(unquote(token)))) a.names_adding_command = true;
    }
    const bool may_add = a.result.growth != GROWTH_NONE || (a.has_indirect_calls && a.names_adding_command);
    if (may_add && !a.result.is_confined) a.result.growth = GROWTH_UNBOUNDED;
    return a.result;
}
