/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/quorum.h"

bool quorum_is_majority(const struct membership *m, uint32_t other_voters)
{
    uint32_t voters = 1;
    bool breaks_tie = false;
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (!member_is_voter(&m->members[i])) continue;
        voters++;
        breaks_tie |= m->forget_after_ms > 0 && m->members[i].has_shut_down;
    }
    return 2 * (1 + other_voters) + breaks_tie > voters;
}

static bool has_heard_majority_since(const struct membership *m, uint64_t since_ms)
{
    uint32_t heard = 0;
    for (uint32_t i = 0; i < m->members_count; i++)
        heard += member_is_voter(&m->members[i]) && m->members[i].contact_ms >= since_ms;
    return quorum_is_majority(m, heard);
}

static bool is_successor(const struct membership *m, uint64_t name_hash)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (m->members[i].successor == name_hash) return true;
    }
    return false;
}

static bool is_replaceable(const struct membership *m, const struct member *peer)
{
    return m->forget_after_ms > 0 && member_is_voter(peer) && !member_is_reachable(peer);
}

/* The earliest has the most witnesses, and leaves later ones for members that were lost later. */
static const struct member *first_free_newcomer(const struct membership *m, const struct member *lost)
{
    const struct member *first = NULL;
    for (uint32_t i = 0; i < m->members_count; i++) {
        const struct member *peer = &m->members[i];
        if (!member_is_active(peer) || peer->added_ms <= lost->added_ms || peer->added_ms <= lost->contact_ms) continue;
        if ((!first || peer->added_ms < first->added_ms) && !is_successor(m, peer->name_hash)) first = peer;
    }
    return first;
}

bool quorum_find_successors(struct membership *m)
{
    bool has_changed = false;
    for (uint32_t i = 0; i < m->members_count; i++) {
        struct member *lost = &m->members[i];
        if (!is_replaceable(m, lost) || lost->state == MEMBER_JOINING) continue;
        const struct member *newcomer = first_free_newcomer(m, lost);
        if (!newcomer || !has_heard_majority_since(m, newcomer->added_ms)) continue;
        lost->successor = newcomer->name_hash;
        has_changed = true;
    }
    m->version += has_changed;
    return has_changed;
}

void quorum_write(const struct membership *m, struct buffer *out)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        const struct member *peer = &m->members[i];
        if (!member_is_active(peer) || peer->successor == 0) continue;
        buffer_string(out, bytes_of_text(peer->name));
        buffer_u64(out, peer->successor);
    }
}

enum err quorum_adopt(struct membership *m, struct bytes replacements, bool *ret_has_changed)
{
    struct reader r = reader_of(replacements);
    *ret_has_changed = false;
    for (uint32_t items = 1; reader_left(&r) > 0; items++) {
        const uint32_t lost = membership_find(m, reader_string(&r, ADDRESS_BYTES_MAX));
        const uint64_t successor = reader_u64(&r);
        if (r.failed || successor == 0 || items > MEMBERS_MAX) return ERR_CORRUPT;
        if (lost == MEMBER_NONE || !is_replaceable(m, &m->members[lost]) || is_successor(m, successor)) continue;
        m->members[lost].successor = successor;
        m->version++;
        *ret_has_changed = true;
    }
    return ERR_OK;
}
