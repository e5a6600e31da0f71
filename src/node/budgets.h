/* SPDX-License-Identifier: Apache-2.0 */
/* budgets: the calls of the workers' entry point (counters.h) that only budgets use. */
#ifndef QUIPU_NODE_BUDGETS_H
#define QUIPU_NODE_BUDGETS_H

#include "keyspace/hash/ended.h"
#include "keyspace/ops/budget_names.h"

#endif
