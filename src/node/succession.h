/* SPDX-License-Identifier: Apache-2.0 */
/* succession: how a replica ID names the one that its node had before (rotation.h). */
#ifndef QUIPU_NODE_SUCCESSION_H
#define QUIPU_NODE_SUCCESSION_H

#include "base/bytes.h"

#define OPEN_END (UINT64_MAX / 2) /* in place of the last sequence number of a former ID */

/* Replaces the second half of `id` with the hash that names `former`, up to that seq, as its predecessor. */
struct id128 successor_id(const struct id128 *former, uint64_t to, struct id128 id);
bool has_predecessor(const struct id128 *id, const struct id128 *former, uint64_t to);

/* Whether `id` is the one that a node took after `former`, of which entries up to `last` are known. */
static inline bool rotation_succeeds(const struct id128 *id, const struct id128 *former, uint64_t last)
{
    return has_predecessor(id, former, last) || has_predecessor(id, former, OPEN_END);
}

#endif
