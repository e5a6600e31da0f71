/* SPDX-License-Identifier: Apache-2.0 */
/* type_check: refuses the rows whose key has another type on the node. SET and DEL would replace such a key silently.
 * It only reads, and does not lock the keys until they are written. */
#ifndef QUIPU_CLI_TRANSFER_TYPE_CHECK_H
#define QUIPU_CLI_TRANSFER_TYPE_CHECK_H

#include "cli/transfer/pipeline.h"
#include "cli/transfer/row.h"

/* Unless `sets`, numbers are increments, and need a counter that can take them. Other rows then need a key that does
 * not exist or is among `own_keys`, by row_key_hash, or a hash that lacks their field. No reply may be outstanding.
 * False if the connection has failed. */
MUST_USE bool type_check_rows(struct pipeline *node, struct row *rows, size_t count, bool sets,
                              const struct seen *own_keys, struct row_rejecter rejecter);

#endif
