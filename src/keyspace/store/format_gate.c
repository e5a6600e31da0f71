/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/format_gate.h"

#include "keyspace/store/stripe.h"

bool keyspace_may_use_format_8(const struct keyspace *k)
{
    return k->uses_format_8 || k->supports_format_8;
}

void keyspace_use_format_8(struct keyspace *k)
{
    if (!k->uses_format_8) k->uses_format_8 = true; /* a store would take the cache line from other threads */
}

bool keyspace_uses_format_8(const struct keyspace *k)
{
    return k->uses_format_8;
}

void keyspace_support_format_8(struct keyspace *k, bool is_supported)
{
    k->supports_format_8 = is_supported;
}
