/* SPDX-License-Identifier: Apache-2.0 */
/* backup: GET /v1/backup, whose body is too long to be held: the session takes it part by part, as the client does. */
#ifndef QUIPU_HTTP_BACKUP_H
#define QUIPU_HTTP_BACKUP_H

#include "http/exchange.h"

/* Of the wait that the exchange with x->streams left behind, when it is ready: appends the next part to out. True:
 * there is more, and it is waited for. False: this was the last one, or the rest is not to be had. */
bool backup_take(struct blocked *blocked, struct buffer *out);

#endif
