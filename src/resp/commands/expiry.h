/* SPDX-License-Identifier: Apache-2.0 */
/* expiry: the TTL options of SET, GETEX and INCREX. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_EXPIRY_H
#define QUIPU_RESP_COMMANDS_EXPIRY_H

#include "resp/handler.h"

enum expiry_option {
    EXPIRY_NONE,
    EXPIRY_EX, /* takes a time, as do the next three */
    EXPIRY_PX,
    EXPIRY_EXAT,
    EXPIRY_PXAT,
    EXPIRY_PERSIST,
    EXPIRY_KEEPTTL,
};

struct expiry {
    enum expiry_option option;
    struct bytes time;
};

/* Consumes the argument at *index and its time, if it is a TTL option and no different one came before. An option may
 * be repeated; the last one counts. */
bool expiry_take(struct expiry *e, const struct request *q, uint32_t *index);
/* Sets the TTL fields of the change, unless no option was given. False after an error reply. */
bool expiry_apply(struct resp_session *s, const struct request *q, const struct expiry *e, struct change *change);
/* The same without an error reply. */
bool expiry_try_apply(struct resp_session *s, const struct request *q, const struct expiry *e, struct change *change);

#endif
