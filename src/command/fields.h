/* SPDX-License-Identifier: Apache-2.0 */
/* fields: members.h under the names that the HTTP routes use. */
#ifndef QUIPU_COMMAND_FIELDS_H
#define QUIPU_COMMAND_FIELDS_H

#include "command/members.h"

#define field_write member_write
#define score_write member_write
#define command_fields_read(c, key, ...) command_members_read(c, key, KEY_HASH, __VA_ARGS__)
#define command_fields_write(c, key, ...) command_members_write(c, key, KEY_HASH, __VA_ARGS__)
#define command_scores_get(c, key, m, n, ret) command_members_read(c, key, KEY_SORTED_SET, m, n, NULL, ret)
#define command_scores_write(c, key, ...) command_members_write(c, key, KEY_SORTED_SET, __VA_ARGS__)

struct decimal_field {
    struct bytes name;
    decimal number;
};

MUST_USE static inline enum err command_field_add_decimal(struct command_context *c, struct key key,
                                                          const struct member_write *write, struct decimal_field *field,
                                                          struct read_result *ret_hash)
{
    struct member_write add = *write;
    add.number = &field->number;
    return command_members_write(c, key, KEY_HASH, &add, &(struct member_value){ .name = field->name }, 1, ret_hash);
}

#endif
