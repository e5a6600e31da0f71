/* SPDX-License-Identifier: Apache-2.0 */
/* meters: the part of the door for workers (counters.h) that concerns meters. */
#ifndef QUIPU_NODE_METERS_H
#define QUIPU_NODE_METERS_H

#include "keyspace/meter/meter.h"
#include "keyspace/meter_reserve.h"

#endif
