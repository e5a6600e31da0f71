/* SPDX-License-Identifier: Apache-2.0 */
/* rules: authorization. Each Redis command and each method of an HTTP route names the one right that it needs:
 *
 *     right                                                       no login  reader  spender  writer  admin
 *     OPEN      handshake, login, health                                 x       x        x       x      x
 *     READ      reads, watches, subscriptions, node status                       x        x       x      x
 *     READ_ALL  reads that cannot be filtered by key: the digest                 *        *       *      x
 *     SPEND     holds, costs, rate limits and meter events                                x       x      x
 *     WRITE     any change to the keys that the request names                                     x      x
 *     ADMIN     all keys at once, cluster, settings, other clients                                       x
 *
 * SPEND only adds usage. Arguments that would take usage back or add credit need WRITE: a negative cost or event, and a
 * higher cap.
 *
 * *: only users with access to all keys. A user's prefixes also apply to every key: a request for another key is
 * refused, and listings and notifications omit other keys. RIGHT_UNDECIDED is denied to all users.
 *
 * Without configured users, every client is user_default, which needs no login and has all rights. */
#ifndef QUIPU_ACCESS_RULES_H
#define QUIPU_ACCESS_RULES_H

#include "access/users.h"

enum right { RIGHT_UNDECIDED, RIGHT_OPEN, RIGHT_READ, RIGHT_READ_ALL, RIGHT_SPEND, RIGHT_WRITE, RIGHT_ADMIN };

extern const struct user user_default;

/* user is NULL before login. */
bool user_may(const struct user *user, enum right right);
/* Whether the user's prefixes cover this key. */
bool user_has_name(const struct user *user, struct bytes name);

#endif
