/* SPDX-License-Identifier: Apache-2.0 */
/* id_export: listing a meter's ids in pages. Private to the keyspace.
 *
 * The recent ids come first, from the newest, so that those of later events are left out like their amounts. The
 * blocks follow, and hold whatever has left the receipts meanwhile. */
#ifndef QUIPU_KEYSPACE_METER_ID_EXPORT_H
#define QUIPU_KEYSPACE_METER_ID_EXPORT_H

#include "keyspace/keys/open_key.h"
#include "keyspace/meter/meter.h"

/* Raises *commit. ERR_NOMEM. */
MUST_USE enum err meter_list_ids(const struct open_key *o, struct id_page *page, uint64_t *commit);

#endif
