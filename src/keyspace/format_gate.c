/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/format_gate.h"

#include "keyspace/store/stripe.h"

bool keyspace_may_use_format_8(const struct keyspace *k)
{
    return k->format.is_used || k->format.is_supported;
}

void keyspace_use_format_8(struct keyspace *k)
{
    if (!k->format.is_used) k->format.is_used = true; /* a store would take the cache line from other threads */
}

bool keyspace_uses_format_8(const struct keyspace *k)
{
    return k->format.is_used;
}

void keyspace_support_format_8(struct keyspace *k, bool is_supported)
{
    k->format.is_supported = is_supported;
}
