/* SPDX-License-Identifier: Apache-2.0 */
/* stored_text: how the database holds users' text, which may be any bytes.
 *
 * UTF-8 without a NUL is stored unchanged, unless it starts with \x. Anything else is stored as \x and two lower-case
 * hex digits for each byte, which PostgreSQL can cast to bytea. So no two texts are stored alike. This applies to
 * budget, id and user_name, and to the strings in meters and detail. */
#ifndef QUIPU_CLI_LEDGER_STORED_TEXT_H
#define QUIPU_CLI_LEDGER_STORED_TEXT_H

#include "base/bytes.h"

bool stored_text_is_unchanged(struct bytes text);
/* Both append, without a NUL. Decoding leaves text that no encoding yields unchanged. */
void stored_text_encode(struct bytes text, struct buffer *stored);
void stored_text_decode(struct bytes stored, struct buffer *text);

#endif
