/* SPDX-License-Identifier: Apache-2.0 */
#include "command/glob.h"

/* Maps a character to the form in which it is compared. */
typedef uint8_t case_folder(uint8_t c);

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}

static uint8_t same(uint8_t c)
{
    return c;
}

/* Returns the length of a class such as [a-z_], and tests c against it. An unclosed class ends with the pattern. */
static size_t set_match(struct bytes p, uint8_t c, case_folder *fold, bool *ret_in)
{
    size_t at = 1;
    bool negated = at < p.len && p.ptr[at] == '^', in = false;
    at += negated;
    while (at < p.len && p.ptr[at] != ']') {
        if (p.ptr[at] == '\\' && at + 1 < p.len) {
            at++;
            in |= fold(p.ptr[at]) == c;
        } else if (p.len - at >= 3 && p.ptr[at + 1] == '-') {
            uint8_t a = fold(p.ptr[at]), b = fold(p.ptr[at + 2]);
            in |= (a <= b) ? (c >= a && c <= b) : (c >= b && c <= a);
            at += 2;
        } else {
            in |= fold(p.ptr[at]) == c;
        }
        at++;
    }
    *ret_in = in != negated;
    return at < p.len ? at + 1 : at;
}

/* Returns the number of pattern bytes that match c, or 0. The pattern must not start with a star. */
static size_t one_match(struct bytes p, uint8_t c, case_folder *fold, uint64_t *steps)
{
    bool in;
    size_t used;
    switch (p.ptr[0]) {
    case '?':
        return 1;
    case '[':
        used = set_match(p, c, fold, &in);
        *steps += used;
        return in ? used : 0;
    case '\\':
        if (p.len >= 2) return fold(p.ptr[1]) == c ? 2 : 0;
        /* fall through */
    default:
        return fold(p.ptr[0]) == c;
    }
}

static bool match(struct bytes pattern, struct bytes text, case_folder *fold, uint64_t *steps)
{
    size_t p = 0, t = 0;
    /* The pattern and text positions after the last star. Backtracking to earlier stars is never needed. */
    size_t star_p = SIZE_MAX, star_t = 0;
    while (t < text.len || p < pattern.len) {
        ++*steps;
        if (p < pattern.len && pattern.ptr[p] == '*') {
            star_p = ++p;
            star_t = t;
            continue;
        }
        size_t used = p < pattern.len && t < text.len
                          ? one_match(bytes_of(pattern.ptr + p, pattern.len - p), fold(text.ptr[t]), fold, steps)
                          : 0;
        if (used > 0) {
            p += used;
            t++;
            continue;
        }
        if (star_p == SIZE_MAX || star_t == text.len) return false;
        p = star_p;
        t = ++star_t;
    }
    return true;
}

bool glob_match(struct bytes pattern, struct bytes text)
{
    uint64_t steps = 0;
    return match(pattern, text, lower, &steps);
}

bool glob_match_exactly(struct bytes pattern, struct bytes text)
{
    uint64_t steps = 0;
    return glob_match_measured(pattern, text, &steps);
}

bool glob_match_measured(struct bytes pattern, struct bytes text, uint64_t *steps)
{
    return match(pattern, text, same, steps);
}

bool glob_set_matches(const struct glob_set *set, struct bytes text, uint64_t *steps)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (glob_match_measured(set->globs[i], text, steps)) return true;
    }
    return set->count == 0;
}

struct bytes glob_prefix(struct bytes pattern)
{
    size_t len = 0;
    while (len < pattern.len && !strchr("*?[\\", pattern.ptr[len])) len++;
    return bytes_of(pattern.ptr, len);
}

struct bytes glob_set_prefix(const struct glob_set *set)
{
    struct bytes prefix = set->count > 0 ? glob_prefix(set->globs[0]) : bytes_of_text("");
    for (uint32_t i = 1; i < set->count; i++) {
        const struct bytes glob = set->globs[i];
        size_t len = 0;
        while (len < prefix.len && len < glob.len && glob.ptr[len] == prefix.ptr[len]) len++;
        prefix.len = len;
    }
    return prefix;
}
