/* SPDX-License-Identifier: Apache-2.0 */
#include "fuzz/peer_write.h"

#include "crdt/reset.h"

static struct replica_entry *own_entry(const struct peer_write *p)
{
    return &p->view.entries[p->view.count - 1];
}

static generation_id joined_generation(const struct peer_write *p)
{
    return survey_has_live(&p->survey) ? p->survey.longest : lifetime_start(&p->lifetime, p->timestamp);
}

uint64_t peer_expiry_ms(struct random *r, uint64_t now_ms)
{
    return random_below(r, 8) == 0 ? EXPIRY_NEVER : now_ms + ((uint64_t)1 << random_below(r, 17));
}

void peer_add(const struct peer_write *p, int128 delta)
{
    REQUIRE(entry_enter(p->view, p->pending_seq, joined_generation(p), &p->lifetime) == ERR_OK);
    REQUIRE(entry_add(&own_entry(p)->entry, p->pending_seq, delta) == ERR_OK);
}

void peer_expire(const struct peer_write *p, uint64_t at_ms)
{
    struct entry *own = &own_entry(p)->entry;
    const struct ttl ttl = { survey_has_live(&p->survey) ? p->survey.oldest : joined_generation(p), p->timestamp,
                             at_ms };
    REQUIRE(entry_renew(own, own_entry(p)->replica, p->pending_seq) == ERR_OK);
    own->extras->ttls = lifetime_record(&p->lifetime, &own->extras->ttls, ttl);
}

void peer_set_if_absent(const struct peer_write *p, int64_t value)
{
    struct entry *own = &own_entry(p)->entry;
    const generation_id g = joined_generation(p);
    REQUIRE(entry_renew(own, own_entry(p)->replica, p->pending_seq) == ERR_OK);
    own->extras->assigned =
        (struct assignment){ own->extras->assigned.timestamp, true, .value = value, g, p->timestamp };
    if (!entry_has_open_part(own)) own->generation = g;
}

void peer_reset(const struct peer_write *p, struct random *r, const struct replica_entry *others, uint32_t count)
{
    struct assignment assigned = { .timestamp = { p->timestamp, own_entry(p)->replica },
                                   .has_value = random_below(r, 2) };
    if (assigned.has_value) {
        assigned.value = (int64_t)random_u64(r) >> random_below(r, 64);
        assigned.generation = random_below(r, 2) ? joined_generation(p) : lifetime_start(&p->lifetime, p->timestamp);
    }
    REQUIRE(entry_observe_reset(&own_entry(p)->entry, own_entry(p)->replica, p->pending_seq, others, count,
                                &assigned) == ERR_OK);
}
