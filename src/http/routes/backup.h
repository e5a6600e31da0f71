/* SPDX-License-Identifier: Apache-2.0 */
/* backup: GET /v1/backup. The body is too large to buffer, so the session streams it at the client's pace. */
#ifndef QUIPU_HTTP_ROUTES_BACKUP_H
#define QUIPU_HTTP_ROUTES_BACKUP_H

#include "http/exchange.h"

/* Call when the wait of an exchange with x->streams is ready; appends the next part to out. True: another part has been
 * requested. False: this was the last part, or reading failed. */
bool backup_take(struct blocked *blocked, struct buffer *out);

#endif
