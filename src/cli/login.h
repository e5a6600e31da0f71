/* SPDX-License-Identifier: Apache-2.0 */
/* login: as whom the client verbs ask, and the verb that makes what a users file has of a password. A password comes
 * from a file or standard input, never from an argument or a variable, which others can see. */
#ifndef QUIPU_CLI_LOGIN_H
#define QUIPU_CLI_LOGIN_H

#include "cli/options.h"
#include "cli/output.h"

/* Chooses o->node and fills in o->caller: reads the password file and the files for TLS, if there are any. login_forget
 * releases what that holds. False after a message. */
bool login_read(const struct output *out, struct options *o, struct buffer *ret_secret);
void login_forget(struct options *o, struct buffer *secret);

#endif
