/* SPDX-License-Identifier: Apache-2.0 */
/* copy_check: whether COPY or RENAME may take a meter now. Private to the keyspace. */
#ifndef QUIPU_KEYSPACE_METER_COPY_CHECK_H
#define QUIPU_KEYSPACE_METER_COPY_CHECK_H

#include "keyspace/keys/open_key.h"

/* ERR_STALE if an event counts twice or has reached only some of its buckets, since a copy would stay that way. */
MUST_USE enum err meter_may_copy(const struct open_key *o);

#endif
