/* SPDX-License-Identifier: Apache-2.0 */
/* users: who may use this node. They are read from a text with one user per line:
 *
 *     # name  role    names         hash
 *     ann     writer  user:,page:   $y$j9T$...
 *     probe   reader  *             $y$j9T$...
 *
 * name    1 to 64 printable characters of ASCII without a colon, which HTTP cannot send. `default` is who sends a
 *         password alone, as clients of Redis may.
 * role    reader, writer or admin; rules.h says what each may do.
 * names   prefixes: the user works with the counters whose names begin with one of them, and the others are not there
 *         for him. A star alone is all names, and what an admin has. A prefix has no blank, comma, star or control
 *         character. The list, or each prefix, may be quoted.
 * hash    of the password, by yescrypt: `quipu hash-password` or `mkpasswd -m yescrypt`.
 *
 * Blanks and tabs stand between the fields. A # at the start of a line or after the hash begins a comment.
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
#define USER_PREFIXES_MAX 64u /* they are compared while a part of the counters is locked */

/* Each may do what those before it may. */
enum role { ROLE_READER, ROLE_WRITER, ROLE_ADMIN };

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

/* What is wrong with a text. The reason quotes nothing: somebody may have written a password there. */
struct users_complaint {
    uint32_t line; /* from 1; 0: the text as a whole */
    const char *reason;
};

/* ERR_INVALID with the complaint; ERR_NOMEM. After ERR_OK, a complaint that has a reason is a warning about the first
 * doubtful line. Nothing of text is needed any more. */
MUST_USE enum err users_parse(struct bytes text, struct users **ret_users, struct users_complaint *ret_complaint);
void users_free(struct users *u); /* NULL is fine */

/* Moves the contents of fresh into u, and frees fresh. Unchanged users keep their records; returns how many others were
 * revoked. One thread at a time. */
uint32_t users_replace(struct users *u, struct users *fresh);

/* Of the names, roles and prefixes, in any order. Password hashes are left out: equal passwords have different salts.
 */
uint64_t users_fingerprint(const struct users *u);

/* NULL: there is none. */
const struct user *users_find(const struct users *u, struct bytes name);
/* The user if the password is right, else NULL. It takes tens of milliseconds and some megabytes, as much for a name
 * that does not exist if all hashes were made alike. Any thread. */
const struct user *users_log_in(const struct users *u, struct bytes name, struct bytes password);
/* The same in less than a millisecond, for who has logged in before with this password since the start. NULL: perhaps
 * he has not. */
const struct user *users_recall(const struct users *u, struct bytes name, struct bytes password);

#endif
