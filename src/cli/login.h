/* SPDX-License-Identifier: Apache-2.0 */
/* login: the credentials of the client subcommands, and hash-password. A password comes from a file or standard input,
 * never from an argument or a variable, which other users can see. */
#ifndef QUIPU_CLI_LOGIN_H
#define QUIPU_CLI_LOGIN_H

#include "access/lines.h"
#include "cli/options.h"
#include "cli/output.h"

/* Chooses o->node and fills in o->caller from the password file and the TLS files, if any. Release the result with
 * login_release. False after a message. */
bool login_read(const struct output *out, struct options *o, struct buffer *ret_secret);
/* Sets o->caller's credentials, which are kept in `secret`. ERR_NOMEM. */
MUST_USE enum err login_set_password(struct options *o, struct bytes user, struct bytes password,
                                     struct buffer *secret);
void login_release(struct options *o, struct buffer *secret);

/* Finds the first line that is neither blank nor a comment. Passwords may start with #, so here a comment needs a blank
 * or nothing after its # signs. The password is the line's text, which is empty if there is no such line. */
struct line login_find_password(struct bytes text);

#endif
