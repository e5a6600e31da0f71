/* SPDX-License-Identifier: Apache-2.0 */
/* lookahead: starts the budget steps in a session's input while an earlier strict command waits. Without it, a client
 * that shares one connection among concurrent requests would wait for two turns in a row. Private to resp.
 *
 *  (1) It consumes no input and writes no reply. Each command is dispatched as usual when its turn comes.
 *  (2) The commands that have been forwarded (command/forward.h) are the first of the unconsumed input. They are all
 *      budget steps, so none of them changes the state of the connection for the next. */
#ifndef QUIPU_RESP_LOOKAHEAD_H
#define QUIPU_RESP_LOOKAHEAD_H

#include "resp/handler.h"

/* Whether all complete commands in the input could be forwarded as the followers of one step. */
bool lookahead_finds_only_steps(struct resp_session *s, struct bytes input);

/* Whether the session waits for a forwarded step, or for the start or the end of a strict turn. */
static inline bool lookahead_applies(const struct resp_session *s)
{
    const struct client_waits *w = &s->context.waits;
    if (w->request.number == 0) return w->first_turn > 0 && !s->pause.waits;
    return s->pause.repeats && (w->request.kind == WAIT_FORWARD || w->request.kind == WAIT_STRICT);
}
/* Then, at the end of a feed, with the unconsumed input. True: the session has use for more input. */
bool lookahead_run(struct resp_session *s, struct bytes input);

#endif
