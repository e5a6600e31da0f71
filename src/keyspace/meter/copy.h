/* SPDX-License-Identifier: Apache-2.0 */
/* copy: how DEL, COPY and RENAME treat a meter and its ids. Private to the keyspace.
 *
 *  (1) A copy gets the ids of the blocks, and those that only the receipts have. The latter are read before each slice,
 *      for the buckets that are still to come, so each event takes its id along.
 *  (2) The anchor is deleted last. The blocks that remain to be moved stay valid, and no handover during a large
 *      deletion leaves ids behind. */
#ifndef QUIPU_KEYSPACE_METER_COPY_H
#define QUIPU_KEYSPACE_METER_COPY_H

#include "keyspace/key_type.h"
#include "keyspace/keys/open_key.h"

extern const struct metadata_hooks meter_id_hooks;

/* ERR_STALE if an event counts twice or has reached only some of its buckets, since a copy would stay that way. */
MUST_USE enum err meter_may_copy(const struct open_key *o);

#endif
