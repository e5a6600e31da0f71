/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/merge_guard.h"

#include "node/context.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SAMPLE_HASHES_MAX 30u /* the field holds 255 bytes, which include a probe's tag */
#define SAMPLE_MEMBERS_MAX 12u
#define MERGE_REFUSED_MAX 4u

/* The name hashes of the nodes refused last. They go into this node's samples, so that two nodes that list each other
 * merge even if the listed addresses are not their names. */
struct merge_guard {
    uint64_t refused[MERGE_REFUSED_MAX];
    uint32_t next;
};

static uint64_t hash_name(const char *name)
{
    return XXH3_64bits(name, strlen(name));
}

/* It differs from the hash of that name, or any receiver would recognize the address at which it was dialled. */
static uint64_t hash_alias(const struct contact *c)
{
    return ~hash_name(c->address);
}

static uint64_t hash_replica(const struct node *n, uint32_t replica)
{
    const struct id128 *id = replicas_id(n->replicas, replica);
    return XXH3_64bits(id->bytes, sizeof id->bytes);
}

static bool is_established(const struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (replicas_version(n->replicas, i)->known > 0) return membership_has_members(&n->members);
    }
    return false;
}

void merge_guard_sample(const struct node *n, const struct contact *to, struct buffer *out)
{
    if (to->kind == CONTACT_MEMBER || to->may_merge || !is_established(n)) return;
    uint64_t hashes[SAMPLE_HASHES_MAX] = { hash_name(n->name) };
    uint32_t count = 1;
    const bool leads_here = to->member != MEMBER_NONE || to->reached_self;
    if (leads_here && membership_is_alias(&n->members, to)) hashes[count++] = hash_alias(to);
    for (uint32_t i = 0; i < n->members.members_count && count < SAMPLE_MEMBERS_MAX; i++) {
        if (member_is_active(&n->members.members[i])) hashes[count++] = hash_name(n->members.members[i].name);
    }
    for (uint32_t i = 0; i < MERGE_REFUSED_MAX; i++) {
        if (n->merge_guard->refused[i] != 0) hashes[count++] = n->merge_guard->refused[i];
    }
    /* Replica IDs identify a cluster whose nodes were all renamed, or have removed each other. */
    for (uint32_t i = 1; i < replicas_count(n->replicas) && count < SAMPLE_HASHES_MAX; i++) {
        if (replicas_version(n->replicas, i)->known > 0) hashes[count++] = hash_replica(n, i);
    }
    for (uint32_t i = 0; i < count; i++) buffer_u64(out, hashes[i]);
}

static bool sample_contains(struct bytes sample, uint64_t hash)
{
    struct reader r = reader_of(sample);
    while (reader_left(&r) >= sizeof hash) {
        if (reader_u64(&r) == hash) return true;
    }
    return false;
}

static bool is_related(const struct node *n, const struct hello *hello)
{
    const struct membership *m = &n->members;
    if (sample_contains(hello->sample, hash_name(n->name))) return true;
    for (uint32_t i = 0; i < m->contacts_count; i++) { /* current members and listed addresses */
        const struct contact *c = &m->contacts[i];
        if (!c->gone && sample_contains(hello->sample, hash_name(c->address))) return true;
        if (sample_contains(hello->sample, hash_alias(c)) && membership_is_alias(m, c)) return true;
    }
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (id128_equal(&m->members[i].replica, &hello->replica)) return true;
    }
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (sample_contains(hello->sample, hash_replica(n, i))) return true;
    }
    return false;
}

bool merge_guard_refuses(struct node *n, const struct hello *hello)
{
    if (hello->sample.len == 0 || !is_established(n) || is_related(n, hello)) return false;
    struct merge_guard *guard = n->merge_guard;
    guard->refused[guard->next++ % MERGE_REFUSED_MAX] = XXH3_64bits(hello->node.ptr, hello->node.len);
    return true;
}

const struct node_part merge_guard_part = { .size = sizeof(struct merge_guard) };
