/* SPDX-License-Identifier: Apache-2.0 */
/* ledger_json: the ledger's rows and their keys in JSON. The writers add members to an open object. */
#ifndef QUIPU_HTTP_LEDGER_JSON_H
#define QUIPU_HTTP_LEDGER_JSON_H

#include "command/ledger/queue.h"

/* "key" and "written_ms", followed by a comma. */
void ledger_json_write_key(struct buffer *out, struct row_key key);
bool ledger_json_parse_key(struct bytes text, struct row_key *ret_key);
/* A comma, and "chain" and "seq" with this prefix. */
void ledger_json_write_position(struct buffer *out, const char *prefix, struct ledger_position position);
void ledger_json_write_row(struct buffer *out, const struct ledger_row *row);

#endif
