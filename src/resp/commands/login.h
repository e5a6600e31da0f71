/* SPDX-License-Identifier: Apache-2.0 */
/* login: authentication and authorization of a session. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_LOGIN_H
#define QUIPU_RESP_COMMANDS_LOGIN_H

#include "resp/handler.h"

/* Resets the login: unauthenticated if users are configured, otherwise the unrestricted default user. */
void login_begin(struct resp_session *s);
/* Whether the user may execute c. False after an error reply. Call it only if users are configured. */
bool login_permits(struct resp_session *s, const struct request *q, const struct command *c);

/* Whether the user's prefixes cover the request's keys. Writes no reply. */
bool login_permits_keys(const struct resp_session *s, const struct request *q, const struct command *c);

/* Whether the user's role allows the command with these arguments. It writes no reply. */
bool login_permits_command(const struct resp_session *s, const struct request *q, const struct command *c);

#endif
