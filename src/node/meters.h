/* SPDX-License-Identifier: Apache-2.0 */
/* meters: the meter calls of the workers' entry point (counters.h). */
#ifndef QUIPU_NODE_METERS_H
#define QUIPU_NODE_METERS_H

#include "keyspace/meter/meter.h"
#include "keyspace/meter_reserve.h"
#include "keyspace/ops/memory_contents.h"
#include "keyspace/ops/receipt_transfer.h"
#include "keyspace/proposal.h"

#endif
