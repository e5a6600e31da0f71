/* SPDX-License-Identifier: Apache-2.0 */
/* users: the accounts of this node, parsed from a text with one user per line:
 *
 *     # name  role    names         hash
 *     ann     writer  user:,page:   $y$j9T$...
 *     probe   reader  *             $y$j9T$...
 *
 *  - name: 1 to 64 printable ASCII characters without a colon, which HTTP cannot send. A login with only a password, as
 *    Redis clients may send, is for `default`.
 *  - role: reader, spender, writer or admin; see rules.h.
 *  - names: the key prefixes that the user may access; other keys are invisible. A lone star means all keys, and admins
 *    must have it. A prefix has no blank, comma, star or control character. The list, or each prefix, may be quoted.
 *  - hash: the password's yescrypt hash, from `quipu hash-password` or `mkpasswd -m yescrypt`.
 *
 * Spaces and tabs separate the fields. A # at the start of a line or after the hash begins a comment.
 *
 * Thread-safe. A struct user stays valid until users_free, so sessions need no reference counts: a reload that removes
 * or changes a user only marks the old record as revoked. */
#ifndef QUIPU_ACCESS_USERS_H
#define QUIPU_ACCESS_USERS_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define USER_NAME_BYTES_MAX 64u
#define USER_PREFIXES_MAX 64u /* bounded because they are compared under a stripe lock */

/* Each role includes the rights of the previous ones. */
enum role { ROLE_READER, ROLE_SPENDER, ROLE_WRITER, ROLE_ADMIN };
const char *role_name(enum role role);

struct user {
    const char *name;
    enum role role;
    bool has_all_names;
    const struct bytes *prefixes;
    uint32_t prefixes_count;
    const char *hash;
    atomic_bool is_revoked;
};

/* user may be NULL. */
static inline bool user_is_revoked(const struct user *user)
{
    return user && atomic_load(&user->is_revoked);
}

struct users;

/* A parse error or warning. The reason never quotes the text, which may contain a password. */
struct users_diagnostic {
    uint32_t line; /* from 1; 0: the text as a whole */
    const char *reason;
};

/* ERR_INVALID with a diagnostic; ERR_NOMEM. After ERR_OK, a reason is a warning about the first doubtful line. The text
 * is copied. */
MUST_USE enum err users_parse(struct bytes text, struct users **ret_users, struct users_diagnostic *ret_diagnostic);
void users_free(struct users *u); /* NULL is fine */

/* Moves the contents of replacement into u, and frees replacement. Unchanged users keep their records; returns how many
 * others were revoked. One thread at a time. */
uint32_t users_replace(struct users *u, struct users *replacement);

/* Hashes the names, roles and prefixes, ignoring order. It omits password hashes, since their salts differ. */
uint64_t users_fingerprint(const struct users *u);

/* NULL: no such user. */
const struct user *users_find(const struct users *u, struct bytes name);
/* Returns the user if the password matches, else NULL. Takes tens of milliseconds and several megabytes, also for an
 * unknown name if all hashes have the same parameters. Any thread. */
const struct user *users_log_in(const struct users *u, struct bytes name, struct bytes password);
/* Takes about a microsecond, but succeeds only if the user has logged in with this password since startup. NULL is
 * inconclusive. The caller must limit the rate of failures, or clients could guess at that speed. */
const struct user *users_log_in_cached(const struct users *u, struct bytes name, struct bytes password);

#endif
