/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

struct redis_address redis_address_of(const char *node)
{
    const char *colon = strrchr(node, ':');
    REQUIRE(colon);
    struct redis_address address = { .port = (uint16_t)strtoul(colon + 1, NULL, 10) };
    const size_t bracket = node[0] == '[', len = strlen(node);
    memcpy(address.host, node + bracket, (size_t)(colon - node) - 2 * bracket);
    const XXH128_hash_t hash = XXH3_128bits(node, len);
    snprintf(address.id, sizeof address.id, "%016" PRIx64 "%016" PRIx64 "%08x", hash.high64, hash.low64, address.port);
    return address;
}
