/* SPDX-License-Identifier: Apache-2.0 */
/* sets: members.h under the names that the HTTP routes use. */
#ifndef QUIPU_COMMAND_SETS_H
#define QUIPU_COMMAND_SETS_H

#include "command/members.h"

#define command_set_contains(c, key, m, n, ret) command_members_read(c, key, KEY_SET, m, n, NULL, ret)

struct set_write {
    enum { SET_ADD, SET_REMOVE } kind;
    uint64_t ttl_ms;
    bool keeps_ttl;
};

MUST_USE static inline enum err command_set_write(struct command_context *c, struct key key, const struct set_write *w,
                                                  struct member_value *members, uint32_t count,
                                                  struct read_result *ret_set)
{
    const struct member_write write = { w->kind == SET_ADD ? CHANGE_SET : CHANGE_DELETE, .ttl_ms = w->ttl_ms,
                                        .keeps_ttl = w->keeps_ttl };
    return command_members_write(c, key, KEY_SET, &write, members, count, ret_set);
}

#endif
