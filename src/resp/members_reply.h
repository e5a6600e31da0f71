/* SPDX-License-Identifier: Apache-2.0 */
/* members_reply: replying with all members of a collection of any type. Private to resp. */
#ifndef QUIPU_RESP_MEMBERS_REPLY_H
#define QUIPU_RESP_MEMBERS_REPLY_H

#include "resp/handler.h"

struct member_format {
    enum key_type type;
    void (*header)(struct reply *r, uint64_t members); /* such as reply_array */
    void (*member)(struct reply *r, const struct member_value *member);
};

/* A large collection is read incrementally, except inside an atomic section. The format must outlive the command. */
void reply_members(struct resp_session *s, struct key key, const struct member_format *format);

#endif
