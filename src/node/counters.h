/* SPDX-License-Identifier: Apache-2.0 */
/* counters: the core's entry point for workers: the keyspace calls that any thread may make. Code outside the core
 * includes this header instead of the keyspace's own. */
#ifndef QUIPU_NODE_COUNTERS_H
#define QUIPU_NODE_COUNTERS_H

#include "crdt/block.h" /* NAME_BYTES_MAX */
#include "keyspace/algebra/algebra.h"
#include "keyspace/change.h"
#include "keyspace/feed.h"
#include "keyspace/hash/fields.h"
#include "keyspace/hyperloglog/hyperloglog.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/keys/sample.h"
#include "keyspace/keyspace.h"
#include "keyspace/ops/explain.h"
#include "keyspace/ops/list.h"
#include "keyspace/ops/tombstones.h"
#include "keyspace/receipts/ids.h"
#include "keyspace/receipts/unverified.h"
#include "keyspace/section.h"
#include "keyspace/set/set.h"
#include "keyspace/sorted_set/sorted_set.h"
#include "keyspace/write_cost.h"

#endif
