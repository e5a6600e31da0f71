/* SPDX-License-Identifier: Apache-2.0 */
/* lost_usage: the calls of the workers' entry point (counters.h) for the events of lost members. */
#ifndef QUIPU_NODE_LOST_USAGE_H
#define QUIPU_NODE_LOST_USAGE_H

#include "keyspace/receipts/lost_usage.h"

#endif
