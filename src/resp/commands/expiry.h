/* SPDX-License-Identifier: Apache-2.0 */
/* expiry: the options of SET, GETEX and INCREX that say when a counter ends. Private to resp. */
#ifndef QUIPU_RESP_EXPIRY_H
#define QUIPU_RESP_EXPIRY_H

#include "resp/handler.h"

enum expiry_option {
    EXPIRY_NONE,
    EXPIRY_EX, /* with a time, as are the next three */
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

/* Takes the argument at *index, and the time behind it, if it is such an option and no other was taken before. The same
 * one again is fine, and the last counts. */
bool expiry_take(struct expiry *e, const struct request *q, uint32_t *index);
/* Sets life and at_ms of the change; without an option it leaves them. False after an error reply. */
bool expiry_apply(struct resp_session *s, const struct request *q, const struct expiry *e, struct change *change);

#endif
