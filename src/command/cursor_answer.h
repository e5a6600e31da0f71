/* SPDX-License-Identifier: Apache-2.0 */
/* cursor_answer: the origin's side of cursor.h. It runs on the node loop, so each answer takes bounded work. */
#ifndef QUIPU_COMMAND_CURSOR_ANSWER_H
#define QUIPU_COMMAND_CURSOR_ANSWER_H

#include "command/cursor.h"

/* As query_responder. False if the question is not about a cursor of this process, or memory has run out. */
bool cursor_answer(struct keyspace *k, struct bytes question, struct buffer *out);

#endif
