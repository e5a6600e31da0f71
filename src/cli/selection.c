/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/selection.h"

#include "command/glob.h"

int selection_count(const struct options *o)
{
    return o->words_count > 0 ? o->words_count : 1;
}

struct selector selection_at(const struct options *o, int index)
{
    REQUIRE(index < selection_count(o));
    if (o->match) return (struct selector){ .literal_kind = LITERAL_NONE, .pattern = o->match };
    const char *word = o->words_count > 0 ? o->words[index] : "*", *star = strchr(word, '*');
    const size_t len = strlen(word);
    const bool is_prefix = len > 0 && word[len - 1] == '*';
    return (struct selector){ .literal_kind = is_prefix ? LITERAL_PREFIX : LITERAL_NAME,
                              .literal = bytes_of(word, len - is_prefix),
                              .pattern = star && star[strspn(star, "*")] != '\0' ? word : NULL };
}

bool selection_matches(const struct options *o, struct bytes name)
{
    for (int i = 0; i < selection_count(o); i++) {
        const struct selector s = selection_at(o, i);
        if (selector_matches(&s, name)) return true;
    }
    return false;
}

bool selector_matches(const struct selector *s, struct bytes name)
{
    if (s->pattern && glob_match_exactly(bytes_of_text(s->pattern), name)) return true;
    if (s->literal_kind == LITERAL_PREFIX && name.len > s->literal.len) name.len = s->literal.len;
    return s->literal_kind != LITERAL_NONE && bytes_equal(name, s->literal);
}

struct bytes selector_prefix(const struct selector *s)
{
    return s->pattern ? bytes_of(s->pattern, strcspn(s->pattern, "*?[\\")) : s->literal;
}
