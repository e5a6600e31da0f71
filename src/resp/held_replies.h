/* SPDX-License-Identifier: Apache-2.0 */
/* held_replies: a session's output while command_release_replies (command/admission.h) holds it back. If the outcome
 * is UNCONFIRMED, an error replaces the reply of each strict command, and the other replies stay. Private to resp. */
#ifndef QUIPU_RESP_HELD_REPLIES_H
#define QUIPU_RESP_HELD_REPLIES_H

#include "base/bytes.h"

struct resp_session;

struct held_replies {
    struct buffer bytes;
    struct buffer bounds; /* size_t: where in `bytes` each strict reply starts and ends */
    size_t out_start;     /* where the output of this feed starts that will be added to `bytes` */
    bool is_open;         /* the last strict command has not finished its reply */
};

void held_replies_release(struct held_replies *h);
/* Before a strict command runs, and before whatever follows it. */
void held_replies_open(struct resp_session *s);
void held_replies_close(struct resp_session *s);
/* For the start and the end of a feed, while command_holds_replies. Both release the replies if they can. False: the
 * session has to wait. */
bool held_replies_begin_feed(struct resp_session *s);
/* has_run is false if held_replies_begin_feed has stopped this feed. The replies then stay even if the turn has just
 * ended, because the session needs the wakeup for them to run the rest of its input. */
bool held_replies_end_feed(struct resp_session *s, bool has_run);

#endif
