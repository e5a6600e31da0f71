/* SPDX-License-Identifier: Apache-2.0 */
/* login: who is at the other end, and what he may do. Private to resp. */
#ifndef QUIPU_RESP_LOGIN_H
#define QUIPU_RESP_LOGIN_H

#include "resp/handler.h"

/* As after connecting: nobody where there are users, anybody where there are none. */
void login_begin(struct resp_session *s);
/* Whether the user may execute c (parent: its container, or NULL). False after an error reply. For processes with
 * users. */
bool login_permits(struct resp_session *s, const struct request *q, const struct command *parent,
                   const struct command *c);

/* Whether the user's prefixes cover the request's keys. Writes no reply. */
bool login_permits_keys(const struct resp_session *s, const struct request *q, const struct command *c);

/* Whether the user's role allows the command with these arguments. It writes no reply. */
bool login_permits_command(const struct resp_session *s, const struct request *q, const struct command *c);

#endif
