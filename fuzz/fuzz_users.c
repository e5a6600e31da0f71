/* SPDX-License-Identifier: Apache-2.0 */
/* A users file is either rejected with a valid line number, or yields users that can be looked up by name, have
 * password hashes, and can access keys under their prefixes. */
#include "access/lines.h"
#include "access/password.h"
#include "access/rules.h"

#include "fuzz/harness.h"
#include "test/unit/access/access_fixture.h"

static uint32_t lines_in(struct bytes text)
{
    uint32_t lines = 1;
    for (size_t i = 0; i < text.len; i++) lines += text.ptr[i] == '\n';
    return lines;
}

static void check_user(const struct user *user)
{
    REQUIRE(password_is_hash(bytes_of_text(user->hash)));
    REQUIRE(user->has_all_names == (user->prefixes_count == 0));
    REQUIRE(user->has_all_names || user->role != ROLE_ADMIN);
    for (uint32_t i = 0; i < user->prefixes_count; i++) {
        const struct bytes prefix = user->prefixes[i];
        REQUIRE(prefix.len > 0 && !memchr(prefix.ptr, '*', prefix.len) && !memchr(prefix.ptr, ',', prefix.len));
        REQUIRE(user_has_name(user, prefix));
    }
}

/* Checks the user that each line names. Returns their number. */
static uint32_t check_lines(const struct users *users, struct bytes text)
{
    uint32_t found = 0;
    for (struct line line; lines_next(&text, &line);) {
        if (line.kind != LINE_VALUE) continue;
        size_t len = 0;
        while (len < line.text.len && line.text.ptr[len] != ' ' && line.text.ptr[len] != '\t') len++;
        const struct user *user = users_find(users, bytes_of(line.text.ptr, len));
        REQUIRE(user);
        check_user(user);
        found++;
    }
    return found;
}

static bool contains(struct bytes outer, struct bytes inner)
{
    return inner.ptr >= outer.ptr && inner.ptr + inner.len <= outer.ptr + outer.len;
}

/* The line reader finds every line, and its views are nested. */
static void check_reader(struct bytes text)
{
    struct line line;
    uint32_t count = 0;
    for (struct bytes rest = text; lines_next(&rest, &line); count++) {
        REQUIRE(contains(text, line.verbatim) && contains(line.verbatim, line.padded) &&
                contains(line.padded, line.text));
        REQUIRE(!memchr(line.verbatim.ptr, '\n', line.verbatim.len));
        if (line.kind == LINE_BLANK) continue;
        REQUIRE(!memchr(" \t\r", line.text.ptr[0], 3) && !memchr(" \t\r", line.text.ptr[line.text.len - 1], 3));
        REQUIRE(line_is_one_word(&line) || line.text.len > 2);
    }
    REQUIRE(count + (text.len == 0 || text.ptr[text.len - 1] == '\n') == lines_in(text));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes text = fence_copy(0, bytes_of(data, size));
    struct users *users = NULL;
    struct users_diagnostic wrong = { 0 };
    check_reader(text);
    enum err err = users_parse(text, &users, &wrong);
    if (err == ERR_OK) {
        REQUIRE(check_lines(users, text) > 0);
        struct users *fresh = NULL;
        REQUIRE(users_parse(text, &fresh, &wrong) == ERR_OK && users_replace(users, fresh) == 0);
        REQUIRE(users_parse(bytes_of_text(USERS_TEXT), &fresh, &wrong) == ERR_OK);
        const uint32_t count = check_lines(users, text);
        REQUIRE(users_replace(users, fresh) <= count && check_lines(users, bytes_of_text(USERS_TEXT)) == 4);
        users_free(users);
    } else {
        REQUIRE(err == ERR_INVALID && wrong.reason && wrong.line <= lines_in(text));
    }
    return 0;
}
