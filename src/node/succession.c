/* SPDX-License-Identifier: Apache-2.0 */
#include "node/succession.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

struct id128 successor_id(const struct id128 *former, uint64_t to, struct id128 id)
{
    XXH64_canonical_t hash;
    XXH64_canonicalFromHash(&hash, XXH3_64bits_withSeed(former, sizeof *former, to));
    memcpy(id.bytes + sizeof id - sizeof hash, &hash, sizeof hash);
    return id;
}

bool has_predecessor(const struct id128 *id, const struct id128 *former, uint64_t to)
{
    const struct id128 expected = successor_id(former, to, *id);
    return id128_equal(id, &expected);
}
