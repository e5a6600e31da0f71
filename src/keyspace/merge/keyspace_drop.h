/* SPDX-License-Identifier: Apache-2.0 */
/* The keyspace after a hole in the journal, before the first keyspace_add: not all that was joined may stay. */
#ifndef QUIPU_COUNT_KEYSPACE_DROP_H
#define QUIPU_COUNT_KEYSPACE_DROP_H

#include "keyspace/keyspace.h"

/* Whether the replica's entry of this seq stays. It may be asked more than once, and is not to call the keyspace. */
typedef bool entry_stays(void *context, uint32_t replica, uint64_t seq);

/* Takes out every entry that does not stay, with its older versions. None of them is the own replica's. ERR_NOMEM: a
 * part is done. */
MUST_USE enum err keyspace_drop(struct keyspace *k, entry_stays *stays, void *context);

#endif
