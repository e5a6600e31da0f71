/* SPDX-License-Identifier: Apache-2.0 */
#include "access/rules.h"

const struct user user_default = { .name = "default", .role = ROLE_ADMIN, .has_all_names = true, .hash = "" };

bool user_may(const struct user *user, enum right right)
{
    switch (right) {
    case RIGHT_UNDECIDED:
        return false;
    case RIGHT_OPEN:
        return true;
    case RIGHT_READ:
        return user != NULL;
    case RIGHT_READ_ALL:
        return user && user->has_all_names;
    case RIGHT_SPEND:
        return user && user->role >= ROLE_SPENDER;
    case RIGHT_WRITE:
        return user && user->role >= ROLE_WRITER;
    case RIGHT_ADMIN:
        return user && user->role == ROLE_ADMIN;
    }
    return false;
}

bool user_has_name(const struct user *user, struct bytes name)
{
    if (user->has_all_names) return true;
    for (uint32_t i = 0; i < user->prefixes_count; i++) {
        const struct bytes prefix = user->prefixes[i];
        if (name.len >= prefix.len && memcmp(name.ptr, prefix.ptr, prefix.len) == 0) return true;
    }
    return false;
}
