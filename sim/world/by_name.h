/* SPDX-License-Identifier: Apache-2.0 */
/* by_name: writes to a counter or hash field by its stored name, which is how the oracles identify it. */
#ifndef QUIPU_SIM_WORLD_BY_NAME_H
#define QUIPU_SIM_WORLD_BY_NAME_H

#include "node/counters.h"

static inline bool name_is_of_field(struct bytes name)
{
    return name_decode(name).kind == NAME_FIELD;
}

/* As keyspace_add and keyspace_change. A field can only be set or deleted. */
MUST_USE enum err add_by_name(struct keyspace *k, struct bytes name, int64_t delta, struct read_result *ret_reading);
MUST_USE enum err change_by_name(struct keyspace *k, struct bytes name, const struct change *change,
                                 struct changed *ret_changed);

#endif
