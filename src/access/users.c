/* SPDX-License-Identifier: Apache-2.0 */
#include "access/users.h"

#include "access/lines.h"
#include "access/password.h"
#include "base/alloc.h"
#include "base/lock.h"
#include "node/counters.h"

#define XXH_INLINE_ALL
#include <ctype.h>
#include <xxhash.h>

/* The last verified password, because some clients connect for each request, and all reconnect after a restart. */
struct login_cache {
    struct spinlock lock;
    struct password_digest digest; /* zeroes: no login yet */
};

/* One allocation per user. */
struct account {
    struct user user;
    struct login_cache login_cache;
    struct account *next_revoked;
    struct bytes prefixes[USER_PREFIXES_MAX];
    char line[]; /* the user's strings point into this copy */
};

struct users {
    struct spinlock lock; /* for list and count */
    struct account **list;
    uint32_t count;
    struct account *revoked;
    struct password_key *key; /* of the login caches */
};

/* Nodes of different releases compare their fingerprints, so a role's number must never change. */
static const struct {
    const char *name;
    uint64_t number;
} roles[] = {
    [ROLE_READER] = { "reader", 0 },
    [ROLE_SPENDER] = { "spender", 3 },
    [ROLE_WRITER] = { "writer", 1 },
    [ROLE_ADMIN] = { "admin", 2 },
};

const char *role_name(enum role role)
{
    return roles[role].name;
}

/* Lines */

/* Removes the next field, which is empty at the end of the line, and NUL-terminates it in place. */
static struct bytes field_take(struct bytes *line)
{
    size_t from = 0, to;
    while (from < line->len && isblank(line->ptr[from])) from++;
    for (to = from; to < line->len && !isblank(line->ptr[to]);) to++;
    const struct bytes field = bytes_of(line->ptr + from, to - from);
    ((uint8_t *)(uintptr_t)line->ptr)[to] = '\0';
    const size_t taken = to < line->len ? to + 1 : to;
    *line = bytes_of(line->ptr + taken, line->len - taken);
    return field;
}

/* Removes blanks after commas from the next field, unless the hash follows them. */
static void field_join_list(struct bytes *line)
{
    uint8_t *text = (uint8_t *)(uintptr_t)line->ptr;
    size_t from = 0, to = 0;
    while (from < line->len && isblank(text[from])) from++;
    while (from < line->len && !isblank(text[from])) {
        text[to++] = text[from++];
        if (text[to - 1] != ',') continue;
        const size_t next = from + strspn((const char *)text + from, " \t");
        if (strncmp((const char *)text + next, "$y$", 3) != 0) from = next;
    }
    memset(text + to, ' ', from - to);
}

/* Removes one pair of quotes that encloses the whole text. */
static struct bytes unquoted(struct bytes text)
{
    if (text.len < 2 || (text.ptr[0] != '"' && text.ptr[0] != '\'')) return text;
    const bool is_enclosed = memchr(text.ptr + 1, text.ptr[0], text.len - 1) == text.ptr + text.len - 1;
    return is_enclosed ? bytes_of(text.ptr + 1, text.len - 2) : text;
}

/* These return an error message, or NULL. */

static const char *read_name(const struct users *u, struct bytes field, struct user *user)
{
    if (field.len > USER_NAME_BYTES_MAX) return "the name is longer than 64 characters";
    for (size_t i = 0; i < field.len; i++) {
        if (field.ptr[i] < '!' || field.ptr[i] > '~' || field.ptr[i] == ':')
            return "the name must be printable ASCII without a colon";
    }
    if (users_find(u, field)) return "the name is already defined on an earlier line";
    user->name = (const char *)field.ptr;
    return NULL;
}

static const char *read_role(struct bytes field, struct user *user)
{
    for (enum role role = ROLE_READER; role <= ROLE_ADMIN; role++) {
        if (!bytes_equal(field, bytes_of_text(role_name(role)))) continue;
        user->role = role;
        return NULL;
    }
    return "the role is not one of reader, spender, writer, admin";
}

static const char *check_prefix(struct bytes prefix)
{
    if (prefix.len == 0) return "a prefix is empty; use * to allow all keys";
    if (prefix.len > NAME_BYTES_MAX) return "a prefix is longer than 1,024 bytes";
    for (size_t i = 0; i < prefix.len; i++) {
        if (prefix.ptr[i] == '*') return "a prefix contains *; remove it, or use * alone to allow all keys";
        if (prefix.ptr[i] < ' ' || prefix.ptr[i] == 0x7f) return "a prefix contains a control character";
    }
    return NULL;
}

static const char *read_prefixes(struct bytes field, struct account *account)
{
    struct user *user = &account->user;
    field = unquoted(field);
    user->has_all_names = bytes_equal(field, bytes_of_text("*"));
    if (user->has_all_names) return NULL;
    if (user->role == ROLE_ADMIN) return "an admin cannot be limited to prefixes; use *";
    user->prefixes = account->prefixes;
    for (size_t from = 0, at = 0; at <= field.len; at++) {
        if (at < field.len && field.ptr[at] != ',') continue;
        const struct bytes prefix = unquoted(bytes_of(field.ptr + from, at - from));
        const char *error = check_prefix(prefix);
        if (error) return error;
        if (user->prefixes_count == USER_PREFIXES_MAX) return "there are more than 64 prefixes";
        account->prefixes[user->prefixes_count++] = prefix;
        from = at + 1;
    }
    return NULL;
}

static const char *read_line(const struct users *u, struct account *account)
{
    struct bytes fields[5], line = bytes_of_text(account->line);
    for (size_t i = 0; i < 5; i++) {
        if (i == 2) field_join_list(&line);
        fields[i] = field_take(&line);
    }
    if (lines_start_foreign_comment(fields[4])) return LINES_COMMENT_ERROR;
    if (fields[3].len == 0) return "there are fewer than four fields: name, role, prefixes or *, hash";
    if (fields[4].len > 0 && fields[4].ptr[0] != '#')
        return "there are more than four fields: name, role, prefixes or *, hash";
    const char *error = read_name(u, fields[0], &account->user);
    if (!error) error = read_role(fields[1], &account->user);
    if (!error) error = read_prefixes(fields[2], account);
    if (!error && !password_is_hash(fields[3]))
        error = "the last field is not a yescrypt hash ($y$...); create one with quipu hash-password";
    account->user.hash = (const char *)fields[3].ptr;
    return error;
}

static bool contains(struct bytes text, const char *part)
{
    return bytes_find(text, part) < text.len;
}

/* Returns a warning if the user is valid but probably not what was meant, or else NULL. */
static const char *warning_for(const struct user *user)
{
    if (lines_start_foreign_comment(bytes_of_text(user->name))) return "this line defines a user; " LINES_COMMENT_ERROR;
    if (strchr("\"'", user->name[0])) return "the quotes are part of the name";
    for (uint32_t i = 0; i < user->prefixes_count; i++) {
        const struct bytes prefix = user->prefixes[i];
        if (contains(prefix, ";") || contains(prefix, ":|"))
            return "a prefix contains ; or |, but only commas separate prefixes";
        if (strchr("\"'`", prefix.ptr[0]) || contains(prefix, "[\"") || contains(prefix, "\u201c") ||
            contains(prefix, "\u2018"))
            return "a prefix contains quotes; only a pair of straight quotes around it is removed";
        if (contains(prefix, "\u00a0") || contains(prefix, "\u200b"))
            return "a prefix contains a no-break or zero-width space";
    }
    return NULL;
}

/* Users */

static enum err add_account(struct users *u, struct bytes line, const char **ret_reason)
{
    struct account *account = mem_alloc_zero(1, sizeof *account + line.len + 1);
    if (!account) return ERR_NOMEM;
    memcpy(account->line, line.ptr, line.len);
    *ret_reason = memchr(line.ptr, 0, line.len) ? "the line contains a NUL byte" : read_line(u, account);
    if (*ret_reason) {
        if (lines_start_foreign_comment(line)) *ret_reason = LINES_COMMENT_ERROR;
        mem_free(account);
        return ERR_INVALID;
    }
    u->list[u->count++] = account;
    return ERR_OK;
}

static enum err add_accounts(struct users *u, struct bytes text, struct users_diagnostic *diagnostic)
{
    struct line line;
    size_t count = 0;
    for (struct bytes rest = text; lines_next(&rest, &line);) count += line.kind == LINE_VALUE;
    if (count == 0) diagnostic->reason = "the file defines no user; add at least one";
    if (lines_are_utf16(text)) diagnostic->reason = LINES_UTF16_ERROR;
    if (diagnostic->reason) return ERR_INVALID;
    u->list = mem_alloc_zero(count, sizeof(struct account *));
    enum err err = u->list ? ERR_OK : ERR_NOMEM;
    struct users_diagnostic warning = { 0 };
    while (err == ERR_OK && lines_next(&text, &line)) {
        diagnostic->line++;
        if (line.kind != LINE_VALUE) continue;
        err = add_account(u, line.text, &diagnostic->reason);
        if (err == ERR_OK && !warning.reason)
            warning = (struct users_diagnostic){ diagnostic->line, warning_for(&u->list[u->count - 1]->user) };
    }
    if (err == ERR_OK) *diagnostic = warning;
    return err;
}

enum err users_parse(struct bytes text, struct users **ret_users, struct users_diagnostic *ret_diagnostic)
{
    struct users *u = mem_alloc_zero(1, sizeof *u);
    if (!u) return ERR_NOMEM;
    *ret_diagnostic = (struct users_diagnostic){ 0 };
    enum err err = add_accounts(u, text, ret_diagnostic);
    if (err == ERR_OK) err = password_key_new(&u->key);
    if (err == ERR_INVALID && lines_are_cr_only(text))
        *ret_diagnostic = (struct users_diagnostic){ .reason = LINES_CR_ERROR };
    if (err == ERR_OK)
        *ret_users = u;
    else
        users_free(u);
    return err;
}

void users_free(struct users *u)
{
    if (!u) return;
    for (uint32_t i = 0; i < u->count; i++) mem_free(u->list[i]);
    while (u->revoked) {
        struct account *account = u->revoked;
        u->revoked = account->next_revoked;
        mem_free(account);
    }
    password_key_free(u->key);
    mem_free(u->list);
    mem_free(u);
}

static struct account **slot_of(const struct users *u, struct bytes name)
{
    for (uint32_t i = 0; i < u->count; i++) {
        if (bytes_equal(bytes_of_text(u->list[i]->user.name), name)) return &u->list[i];
    }
    return NULL;
}

static bool is_unchanged(const struct user *a, const struct user *b)
{
    if (a->role != b->role || strcmp(a->hash, b->hash) != 0 || a->prefixes_count != b->prefixes_count) return false;
    for (uint32_t i = 0; i < a->prefixes_count; i++) {
        if (!bytes_equal(a->prefixes[i], b->prefixes[i])) return false;
    }
    return true;
}

uint32_t users_replace(struct users *u, struct users *replacement)
{
    struct account **old = u->list;
    uint32_t revoked = 0;
    for (uint32_t i = 0; i < u->count; i++) {
        struct account **slot = slot_of(replacement, bytes_of_text(old[i]->user.name));
        if (slot && is_unchanged(&old[i]->user, &(*slot)->user)) {
            mem_free(*slot);
            *slot = old[i];
            continue;
        }
        atomic_store(&old[i]->user.is_revoked, true);
        old[i]->next_revoked = u->revoked;
        u->revoked = old[i];
        revoked++;
    }
    spinlock_take(&u->lock);
    u->list = replacement->list;
    u->count = replacement->count;
    spinlock_give(&u->lock);
    mem_free(old);
    password_key_free(replacement->key);
    mem_free(replacement);
    return revoked;
}

uint64_t users_fingerprint(const struct users *u)
{
    struct spinlock *lock = (struct spinlock *)(uintptr_t)&u->lock;
    uint64_t sum = 0;
    spinlock_take(lock);
    for (uint32_t i = 0; i < u->count; i++) {
        const struct user *user = &u->list[i]->user;
        uint64_t rights = 2 * roles[user->role].number + user->has_all_names;
        for (uint32_t k = 0; k < user->prefixes_count; k++)
            rights += XXH3_64bits(user->prefixes[k].ptr, user->prefixes[k].len);
        sum += XXH3_64bits_withSeed(user->name, strlen(user->name), rights);
    }
    spinlock_give(lock);
    return sum;
}

/* An unknown name gets the first account, so that checking its password takes as long as any other. */
static struct account *find_or_first(const struct users *u, struct bytes name, bool *ret_exists)
{
    struct spinlock *lock = (struct spinlock *)(uintptr_t)&u->lock;
    spinlock_take(lock);
    struct account **slot = slot_of(u, name);
    struct account *account = slot ? *slot : u->list[0];
    *ret_exists = slot != NULL;
    spinlock_give(lock);
    return account;
}

const struct user *users_find(const struct users *u, struct bytes name)
{
    bool exists;
    const struct account *account = find_or_first(u, name, &exists);
    return exists ? &account->user : NULL;
}

const struct user *users_log_in(const struct users *u, struct bytes name, struct bytes password)
{
    bool exists;
    struct account *account = find_or_first(u, name, &exists);
    struct login_cache *cache = &account->login_cache;
    struct password_digest digest;
    if (!password_verify(password, account->user.hash) || !exists) return NULL;
    REQUIRE(password_digest(u->key, password, account->user.hash, &digest) == ERR_OK);
    spinlock_take(&cache->lock);
    cache->digest = digest;
    spinlock_give(&cache->lock);
    return &account->user;
}

const struct user *users_log_in_cached(const struct users *u, struct bytes name, struct bytes password)
{
    bool exists;
    struct account *account = find_or_first(u, name, &exists);
    struct login_cache *cache = &account->login_cache;
    struct password_digest digest;
    if (password_digest(u->key, password, account->user.hash, &digest) != ERR_OK) return NULL;
    spinlock_take(&cache->lock);
    const bool matches = secret_is_equal(bytes_of(&cache->digest, sizeof digest), bytes_of(&digest, sizeof digest));
    spinlock_give(&cache->lock);
    return exists && matches ? &account->user : NULL;
}
