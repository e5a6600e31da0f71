/* SPDX-License-Identifier: Apache-2.0 */
/* members: what the commands on hashes, sets and sorted sets share. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_MEMBERS_H
#define QUIPU_RESP_COMMANDS_MEMBERS_H

#include "command/members.h"
#include "resp/commands/values.h"

/* The category in the command's row gives the type of the key. */
command_handler members_length, members_exists, members_get, members_get_many, members_add, members_remove;

struct members_written {
    int64_t added, existing, new_scores; /* numbers of members */
    struct member_value first;
};
/* Applies the write to the members that the request names. False after an error reply. */
bool members_write(struct resp_session *s, const struct request *q, const struct member_write *write,
                   struct members_written *ret_written);
/* command_members_read for the request's key. False after an error reply. */
bool members_read(struct resp_session *s, const struct request *q, struct member_value *members, uint32_t count,
                  struct buffer *text);

#endif
