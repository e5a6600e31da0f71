/* SPDX-License-Identifier: Apache-2.0 */
/* json_tree: builds jansson's tree with the tokenizer of http/json.h. jansson's own parser would take a third of the
 * time of the ledger's export. */
#ifndef QUIPU_CLI_JSON_TREE_H
#define QUIPU_CLI_JSON_TREE_H

#include "base/bytes.h"

#include <jansson.h>

/* A new object or array, as from json_loadb with JSON_ALLOW_NUL. NULL if the text is invalid or nested deeper than
 * JSON_DEPTH_MAX, or without memory. */
json_t *json_tree_read(struct bytes text);

#endif
