/* SPDX-License-Identifier: Apache-2.0 */
/* pause: a command whose reply comes later; nothing behind it is executed before. Private to resp. */
#ifndef QUIPU_RESP_PAUSE_H
#define QUIPU_RESP_PAUSE_H

#include "access/users.h"
#include "command/service.h"
#include "resp/session.h"

#include <stdbool.h>
#include <stdint.h>

typedef void pause_finish(struct resp_session *s);
struct pause {
    bool waits;
    bool is_silent; /* nobody wants the reply */
    void *handle;   /* to cancel it; NULL when it is over */
    void (*cancel)(void *handle);
    bool ready;
    pause_finish *finish; /* writes the reply once it is */
    enum order_result result;
    struct acked acked;
    struct verify_result verified;
    enum err err; /* of a login, and who that is: */
    const struct user *user;
    uint8_t version; /* of the protocol, that HELLO asks for with that */
    resp_wake *wake;
    void *context;
};

/* In this order: before something is asked for, with its handle (NULL: no memory, which is the reply), and when it has
 * come, which may be in between. */
void pause_begin(struct resp_session *s, pause_finish *finish);
void pause_set(struct resp_session *s, void *handle, void (*cancel)(void *handle));
void pause_over(struct resp_session *s);

#endif
