/* SPDX-License-Identifier: Apache-2.0 */
/* configuration: the voters of one region, as a plain value (electorate.h). Private to src/node. */
#ifndef QUIPU_NODE_STRICT_CONFIGURATION_H
#define QUIPU_NODE_STRICT_CONFIGURATION_H

#include "base/bytes.h"

#define VOTERS_MAX 15u
#define SEAT_NONE UINT32_MAX
#define CONFIGURATION_NUMBER_MAX (UINT64_MAX / 2) /* so that numbers cannot overflow */
#define TOKEN_FORWARD UINT64_MAX

/* A voter is a node together with its data directory, so a node that has lost its disk is not the voter that it was. */
struct seat {
    uint64_t name_hash, token;
};

struct configuration {
    uint64_t region; /* the hash of its name */
    uint64_t number; /* above that of its predecessor. 0: there is no configuration, and no seat */
    uint32_t count;
    struct seat seats[VOTERS_MAX];
    /* A bit for each voter that an operator has removed without a vote. It is the only part that may change. */
    uint32_t forced_out;
};

/* A hash of all but forced_out. It is even and not 0, and 0 if there is no configuration. */
uint64_t configuration_id(const struct configuration *c);
/* The index of that node's seat, or SEAT_NONE. */
uint32_t configuration_find(const struct configuration *c, uint64_t name_hash);
void configuration_add(struct configuration *c, struct seat seat);
/* A forward is the last configuration under the former name of a region. Its only seat holds the new name. */
static inline struct configuration configuration_forward(uint64_t region, const struct configuration *to)
{
    return (struct configuration){ region, to->number, 1, { { to->region, TOKEN_FORWARD } }, 0 };
}
static inline bool configuration_is_forward(const struct configuration *c)
{
    return c->count == 1 && c->seats[0].token == TOKEN_FORWARD && c->seats[0].name_hash != c->region;
}
/* Whether a stop in `current` may name it. With another region, the stop renames the region. */
static inline bool configuration_may_follow(const struct configuration *c, const struct configuration *current)
{
    return c->number > current->number && c->number <= CONFIGURATION_NUMBER_MAX;
}
/* Keeps the later of the two, which may be unrelated, or unites their forced_out. Returns whether *c has changed. */
bool configuration_merge(struct configuration *c, const struct configuration *other);

void configuration_write(const struct configuration *c, struct buffer *out);
/* False: it is malformed. */
bool configuration_read(struct reader *r, struct configuration *ret);

#endif
