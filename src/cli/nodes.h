/* SPDX-License-Identifier: Apache-2.0 */
/* nodes: chooses among the addresses in --node. */
#ifndef QUIPU_CLI_NODES_H
#define QUIPU_CLI_NODES_H

#include "cli/options.h"
#include "cli/output.h"

/* The address at this position of the list, counted cyclically. */
struct endpoint nodes_at(const struct options *o, uint32_t index);
/* Moves *index on to the first node that is ready, or else to the first that responds. False if none responds. */
bool nodes_probe(const struct options *o, uint32_t *index, struct failure *ret_failure);
/* Of several nodes, sets o->node to the first that is ready, or else to the first that responds. False after a message:
 * none responds. */
bool nodes_choose(struct options *o, const struct output *out);

#endif
