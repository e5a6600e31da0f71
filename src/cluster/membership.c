/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/membership.h"

#include "base/alloc.h"
#include "base/force.h"
#include "cluster/message.h"

#define HANDSHAKE_MS 500u

const char *member_state_text(enum member_state state)
{
#define X(name, text) [MEMBER_##name] = text,
    static const char *const texts[] = { MEMBER_STATE_LIST(X) };
#undef X
    REQUIRE((unsigned)state < MEMBER_STATE_COUNT);
    return texts[state];
}

void membership_release(struct membership *m)
{
    mem_free(m->members);
    mem_free(m->contacts);
    m->members = NULL;
    m->contacts = NULL;
    m->members_count = m->contacts_count = m->members_cap = m->contacts_cap = 0;
}

static bool name_is(const char text[ADDRESS_BYTES_MAX], struct bytes name)
{
    if (name.len >= ADDRESS_BYTES_MAX || text[name.len] != '\0') return false;
    return memcmp(text, name.ptr, name.len) == 0 && strlen(text) == name.len;
}

static void name_set(char text[ADDRESS_BYTES_MAX], struct bytes name)
{
    REQUIRE(name.len < ADDRESS_BYTES_MAX);
    memcpy(text, name.ptr, name.len);
    text[name.len] = '\0';
}

uint32_t membership_find(const struct membership *m, struct bytes name)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (name_is(m->members[i].name, name)) return i;
    }
    return MEMBER_NONE;
}

const struct member *membership_find_hash(const struct membership *m, uint64_t name_hash)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (m->members[i].name_hash == name_hash) return &m->members[i];
    }
    return NULL;
}

static struct contact *contact_find(const struct membership *m, struct bytes address)
{
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        struct contact *c = &m->contacts[i];
        if (!c->gone && name_is(c->address, address)) return c;
    }
    return NULL;
}

const struct contact *membership_find_contact(const struct membership *m, struct bytes address)
{
    return contact_find(m, address);
}

static enum err contact_allocate(struct membership *m, struct contact **ret_contact)
{
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        if (m->contacts[i].gone) {
            *ret_contact = &m->contacts[i];
            return ERR_OK;
        }
    }
    if (m->contacts_count >= CONTACTS_MAX) return ERR_TOO_LONG;
    enum err err = mem_reserve(&m->contacts, &m->contacts_cap, m->contacts_count + 1, sizeof *m->contacts);
    if (err != ERR_OK) return err;
    *ret_contact = &m->contacts[m->contacts_count++];
    return ERR_OK;
}

static uint32_t candidates_count(const struct membership *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->contacts_count; i++)
        count += !m->contacts[i].gone && m->contacts[i].kind == CONTACT_CANDIDATE;
    return count;
}

/* A member that has left is not associated with its address. */
static uint32_t find_active(const struct membership *m, struct bytes name)
{
    uint32_t found = membership_find(m, name);
    return found != MEMBER_NONE && member_is_active(&m->members[found]) ? found : MEMBER_NONE;
}

enum err membership_contact(struct membership *m, struct bytes address, enum contact_kind kind, uint64_t now_ms)
{
    REQUIRE(address_is_valid(address));
    struct contact *c = contact_find(m, address);
    if (c) {
        /* The address was just reported, so skip the backoff. */
        if (c->link == 0 && c->next_ms > now_ms) c->next_ms = now_ms;
        if (kind < c->kind) c->kind = kind;
        c->is_seed |= kind == CONTACT_SEED;
        c->error[0] = '\0';
        return ERR_OK;
    }
    if (kind == CONTACT_CANDIDATE && candidates_count(m) >= CANDIDATES_MAX) return ERR_TOO_LONG;
    enum err err = contact_allocate(m, &c);
    if (err != ERR_OK) return err;
    *c = (struct contact){ .kind = kind,
                           .is_seed = kind == CONTACT_SEED,
                           .member = find_active(m, address),
                           .next_ms = now_ms,
                           .backoff = { m->backoff_ms_min, m->backoff_ms_max, 0 },
                           .probe_backoff = { m->backoff_ms_min, m->backoff_ms_max, 0 } };
    name_set(c->address, address);
    return ERR_OK;
}

enum err membership_invite(struct membership *m, struct bytes address, bool is_discovered, uint64_t now_ms)
{
    const enum err err = membership_contact(m, address, CONTACT_CANDIDATE, now_ms);
    if (err != ERR_OK) return err;
    struct contact *c = contact_find(m, address);
    c->is_discovered |= is_discovered;
    c->was_joined |= !is_discovered;
    if (!is_discovered) c->join_until_ms = now_ms + JOIN_WITHIN_MS;
    m->version++; /* the outcome of an earlier attempt must leave the view at once */
    return err;
}

enum err membership_resolved(struct membership *m, struct bytes address, uint64_t now_ms)
{
    const enum err err = membership_contact(m, address, CONTACT_CANDIDATE, now_ms);
    if (err == ERR_OK) contact_find(m, address)->resolved_until_ms = now_ms + RESOLVED_KEPT_MS;
    return err;
}

bool membership_is_refused(const struct membership *m)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (m->members[i].ever_heard) return false;
    }
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (c->was_refused && (contact_is_configured(c) || (!c->gone && c->kind == CONTACT_MEMBER))) return true;
    }
    return false;
}

bool membership_has_unlinked(const struct membership *m)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (member_is_active(&m->members[i]) && m->members[i].link == 0) return true;
    }
    return false;
}

bool membership_has_members(const struct membership *m)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        if (member_is_active(&m->members[i])) return true;
    }
    return false;
}

static bool is_member_name(const struct membership *m, const struct contact *c)
{
    return membership_find(m, bytes_of_text(c->address)) != MEMBER_NONE;
}

static bool has_answered(const struct membership *m, const struct contact *c)
{
    return c->reached_self || c->member != MEMBER_NONE || is_member_name(m, c);
}

bool membership_is_unreached(const struct membership *m, const struct contact *c)
{
    return !c->gone && c->is_seed && !has_answered(m, c);
}

bool membership_is_alias(const struct membership *m, const struct contact *c)
{
    return !c->gone && c->is_seed && !is_member_name(m, c);
}

/* The nodes may listen on only one IP version. So a version of which no address answers is ignored, if the other's do.
 */
const struct contact *membership_find_unanswered(const struct membership *m, uint64_t now_ms)
{
    enum { IPV4, IPV6, IP_VERSIONS };
    const struct contact *unanswered[IP_VERSIONS] = { NULL, NULL };
    bool is_used[IP_VERSIONS] = { false, false };
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (membership_is_unreached(m, c)) return c;
        if (c->gone || now_ms >= c->resolved_until_ms) continue;
        const int version = c->address[0] == '[' ? IPV6 : IPV4;
        if (has_answered(m, c))
            is_used[version] = true;
        else if (!unanswered[version])
            unanswered[version] = c;
    }
    if (is_used[IPV4] != is_used[IPV6]) return unanswered[is_used[IPV4] ? IPV4 : IPV6];
    return unanswered[IPV4] ? unanswered[IPV4] : unanswered[IPV6];
}

const struct contact *membership_find_loading(const struct membership *m)
{
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (c->gone || !c->is_loading) continue;
        const bool is_missing = c->member == MEMBER_NONE ? contact_is_configured(c) && !has_answered(m, c)
                                                         : m->members[c->member].link == 0;
        if (is_missing) return c;
    }
    return NULL;
}

bool membership_is_alone(const struct membership *m)
{
    if (membership_has_members(m)) return false;
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (c->gone || c->is_self || c->is_own_alias || contact_is_only_discovered(c)) continue;
        /* A configured peer is still dialled after it has left or was forgotten, but nothing waits for it. */
        if (!c->is_seed || !is_member_name(m, c)) return false;
    }
    return true;
}

/* Clears the state that explained its absence. */
static void member_returned(struct member *peer)
{
    peer->successor = 0;
    peer->has_shut_down = peer->has_no_listener = false;
}

static void member_changed(struct membership *m, uint32_t member)
{
    m->members[member].gossip_seq = ++m->gossip_seq;
    m->version++;
}

/* Makes the member active, in state joining, and schedules a dial. */
static enum err member_activate(struct membership *m, uint32_t member, uint64_t now_ms)
{
    struct member *peer = &m->members[member];
    struct bytes name = bytes_of_text(peer->name);
    enum err err = membership_contact(m, name, CONTACT_MEMBER, now_ms);
    if (err != ERR_OK) return err;
    contact_find(m, name)->member = member;
    peer->state = MEMBER_JOINING;
    peer->heard_ms = peer->asked_ms = peer->added_ms = now_ms;
    member_returned(peer);
    return ERR_OK;
}

/* Marks the member as left. Its address is still dialled only if it is a seed. */
static void member_remove(struct membership *m, uint32_t member)
{
    struct member *peer = &m->members[member];
    peer->state = MEMBER_LEFT;
    peer->asking = peer->met = false;
    peer->confirmed = peer->lag_since_ms = peer->voted = 0;
    peer->checked = false; /* it may return with a divergent history */
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        struct contact *c = &m->contacts[i];
        if (c->gone || c->member != member) continue;
        c->member = MEMBER_NONE;
        c->kind = CONTACT_SEED;
        c->was_joined = c->is_discovered = false;
        c->join_until_ms = 0;
        c->gone = !c->is_seed;
    }
}

static enum err member_new(struct membership *m, struct bytes name, struct membership_status status, uint64_t now_ms)
{
    if (m->members_count >= MEMBERS_MAX) return ERR_TOO_LONG;
    enum err err = mem_reserve(&m->members, &m->members_cap, m->members_count + 1, sizeof *m->members);
    if (err != ERR_OK) return err;
    uint32_t member = m->members_count;
    m->members[member] = (struct member){ .state = MEMBER_LEFT, .epoch = status.epoch };
    name_set(m->members[member].name, name);
    m->members[member].name_hash = member_name_hash(m->members[member].name);
    if (!status.left) err = member_activate(m, member, now_ms);
    if (err != ERR_OK) return err;
    m->members_count++;
    member_changed(m, member);
    return ERR_OK;
}

enum err membership_merge(struct membership *m, struct bytes name, struct membership_status status, uint64_t now_ms,
                          uint32_t *ret_member, enum membership_change *ret_change)
{
    uint32_t member = membership_find(m, name);
    bool was_active = false;
    enum err err = ERR_OK;
    if (member == MEMBER_NONE) {
        err = member_new(m, name, status, now_ms);
        member = m->members_count - 1;
    } else {
        struct member *peer = &m->members[member];
        was_active = member_is_active(peer);
        bool wins = membership_status_wins(status, membership_status_of(peer));
        if (wins && !status.left && !was_active) err = member_activate(m, member, now_ms);
        if (err == ERR_OK && wins) {
            if (status.left) member_remove(m, member);
            peer->epoch = status.epoch;
            member_changed(m, member);
        }
    }
    if (err != ERR_OK) return err;
    bool is_active = member_is_active(&m->members[member]);
    *ret_member = member;
    *ret_change = is_active == was_active ? MEMBERSHIP_UNCHANGED : is_active ? MEMBERSHIP_JOINED : MEMBERSHIP_LEFT;
    return ERR_OK;
}

enum err membership_admit(struct membership *m, struct bytes name, uint64_t now_ms, uint32_t *ret_member,
                          enum membership_change *ret_change)
{
    uint32_t member = membership_find(m, name);
    struct membership_status status = { 0 };
    if (member != MEMBER_NONE) {
        const struct member *peer = &m->members[member];
        if (!member_is_active(peer) && peer->epoch == UINT32_MAX) return ERR_RANGE;
        status.epoch = peer->epoch + !member_is_active(peer);
    }
    return membership_merge(m, name, status, now_ms, ret_member, ret_change);
}

bool membership_set_replica(struct membership *m, uint32_t member, const struct id128 *replica)
{
    struct member *peer = &m->members[member];
    if (id128_equal(&peer->replica, replica)) return false;
    peer->replica = *replica;
    member_changed(m, member);
    return true;
}

uint64_t membership_redial_ms(const struct membership *m)
{
    const uint64_t longest_ms = m->backoff_ms_max + (uint64_t)m->backoff_ms_max * BACKOFF_JITTER_PERCENT / 100;
    return lesser(longest_ms, greater(MEMBER_REDIAL_MS, m->backoff_ms_min)) + lesser(longest_ms, HANDSHAKE_MS);
}

void membership_dial_extra(struct membership *m, const struct member *peer)
{
    struct contact *c = contact_find(m, bytes_of_text(peer->name));
    if (c && c->link == 0) c->extra_dial = EXTRA_DIAL_DUE;
}

static uint64_t contact_due_ms(const struct contact *c)
{
    return c->extra_dial == EXTRA_DIAL_DUE ? 0 : c->next_ms;
}

static bool contact_is_due(const struct membership *m, const struct contact *c, uint64_t now_ms)
{
    if (c->gone || c->is_self || c->link != 0 || contact_due_ms(c) > now_ms) return false;
    return c->member == MEMBER_NONE || !member_has_direct_link(&m->members[c->member]);
}

/* The earliest time at which the rate limit allows another dial. */
static uint64_t dial_allowed_ms(const struct membership *m)
{
    return m->dials < DIALS_PER_SECOND_MAX ? 0 : m->dialled_ms[m->dials % DIALS_PER_SECOND_MAX] + 1000;
}

struct contact *membership_due(struct membership *m, uint64_t now_ms)
{
    if (now_ms < dial_allowed_ms(m) || m->contacts_count == 0) return NULL;
    /* A random start, so that the budget is not used up by the same contacts each second. */
    uint32_t start = (uint32_t)random_below(m->random, m->contacts_count);
    struct contact *candidate = NULL;
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        struct contact *c = &m->contacts[(start + i) % m->contacts_count];
        if (!contact_is_due(m, c, now_ms)) continue;
        if (c->kind != CONTACT_CANDIDATE) return c;
        candidate = c;
    }
    return candidate;
}

void membership_dialled(struct membership *m, struct contact *c, link_id link, uint64_t now_ms)
{
    c->link = link;
    const bool is_extra = c->extra_dial == EXTRA_DIAL_DUE && c->next_ms > now_ms;
    c->extra_dial = is_extra ? EXTRA_DIAL_RUNNING : EXTRA_DIAL_NONE;
    if (!is_extra) c->next_ms = now_ms;
    m->dialled_ms[m->dials++ % DIALS_PER_SECOND_MAX] = now_ms;
}

struct contact *membership_contact_of(struct membership *m, link_id link)
{
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        if (m->contacts[i].link == link && !m->contacts[i].gone) return &m->contacts[i];
    }
    return NULL;
}

uint64_t membership_dial_ended(struct membership *m, struct contact *c, uint64_t lived_ms, uint64_t now_ms)
{
    c->link = 0;
    if (c->is_self || (c->extra_dial == EXTRA_DIAL_RUNNING && lived_ms == 0)) return 0;
    if (lived_ms >= HEALTHY_AFTER_MS) c->backoff.failures = 0;
    uint64_t delay = backoff_fail(&c->backoff, m->random);
    const uint64_t attempt_ms = lived_ms == 0 ? lesser(now_ms - c->next_ms, MEMBER_REDIAL_MS) : 0;
    const uint64_t limit_ms = greater(MEMBER_REDIAL_MS - attempt_ms, m->backoff_ms_min);
    if (delay > limit_ms && c->backoff.failures > 1 && is_member_name(m, c)) delay = limit_ms; /* rule (2) */
    c->next_ms = now_ms + delay;
    if (c->kind == CONTACT_CANDIDATE && c->member == MEMBER_NONE && c->backoff.failures >= CANDIDATE_ATTEMPTS_MAX &&
        now_ms >= c->resolved_until_ms) {
        c->gone = true;
        return 0;
    }
    return delay;
}

bool membership_linked(struct membership *m, uint32_t member, link_id link, uint64_t now_ms)
{
    struct member *peer = &m->members[member];
    REQUIRE(member_is_active(peer));
    bool was_not_alive = peer->state != MEMBER_ALIVE;
    peer->link = link;
    peer->met = peer->ever_heard = true;
    peer->asking = false;
    peer->heard_ms = peer->contact_ms = now_ms;
    peer->state = MEMBER_ALIVE;
    member_returned(peer);
    if (was_not_alive) m->version++;
    return was_not_alive;
}

uint64_t membership_unlinked(struct membership *m, uint32_t member, uint64_t now_ms)
{
    m->members[member].link = 0;
    struct contact *c = contact_find(m, bytes_of_text(m->members[member].name));
    /* The link was incoming, so no dial has failed yet: start the backoff. */
    if (!c || c->link != 0 || c->next_ms > now_ms) return 0;
    c->backoff.failures = 0;
    uint64_t delay = backoff_fail(&c->backoff, m->random);
    c->next_ms = now_ms + delay;
    return delay;
}

void membership_heard(struct membership *m, uint32_t member, uint64_t now_ms)
{
    struct member *peer = &m->members[member];
    peer->heard_ms = peer->contact_ms = now_ms;
    peer->asking = false;
}

void member_track_lag(struct member *peer, uint64_t own, uint64_t now_ms)
{
    if (!member_is_active(peer) || peer->confirmed >= own)
        peer->lag_since_ms = 0;
    else if (peer->lag_since_ms == 0)
        peer->lag_since_ms = now_ms;
    else if (peer->confirmed < peer->lag_mark)
        return;
    else if (peer->lag_mark_ms > peer->lag_since_ms)
        peer->lag_since_ms = peer->lag_mark_ms; /* under constant writes a healthy peer never confirms everything */
    peer->lag_mark = own;
    peer->lag_mark_ms = now_ms;
}

void membership_goodbye(struct membership *m, uint32_t member, uint64_t now_ms)
{
    struct member *peer = &m->members[member];
    peer->has_shut_down = true;
    peer->coordination.stopped_ms = now_ms;
    peer->state = MEMBER_DOWN;
    peer->asking = false;
    peer->asked_ms = now_ms;
    m->version++;
}

void membership_port_closed(struct membership *m, uint32_t member, uint64_t at_ms)
{
    struct member *peer = &m->members[member];
    m->version += !peer->has_no_listener;
    peer->has_no_listener = true;
    peer->coordination.stopped_ms = at_ms;
    peer->health.reconnect_by_ms = 0;
}

void membership_may_run(struct membership *m, uint32_t member)
{
    struct member *peer = &m->members[member];
    m->version += peer->has_no_listener;
    peer->has_no_listener = false;
    peer->coordination.stopped_ms = 0;
}

void membership_vouch(struct membership *m, uint32_t member)
{
    struct member *peer = &m->members[member];
    if (peer->asking) peer->vouched = true;
    peer->removal = (struct removal_timer){ 0 };
}

void membership_restart_timeouts(struct membership *m, uint64_t now_ms)
{
    for (uint32_t i = 0; i < m->members_count; i++) {
        struct member *peer = &m->members[i];
        if (peer->state == MEMBER_ALIVE || peer->state == MEMBER_JOINING) peer->heard_ms = now_ms;
        if (peer->state == MEMBER_INDIRECT) peer->asked_ms = now_ms; /* the links to its witnesses may have ended */
        peer->asking = false;
    }
}

/* When to start the next indirect probe of the member; UINT64_MAX: never. */
static uint64_t ask_at_ms(const struct membership *m, const struct member *peer)
{
    switch (peer->state) {
    case MEMBER_ALIVE:
    case MEMBER_JOINING:
        return peer->heard_ms + m->peer_timeout_ms + 1;
    case MEMBER_INDIRECT:
        return peer->asked_ms + m->peer_timeout_ms;
    case MEMBER_DOWN:
        return peer->asked_ms + DOWN_ASK_AGAIN_MS; /* also after a goodbye: it may restart where only others reach it */
    case MEMBER_LEFT:
    case MEMBER_STATE_COUNT:
        break;
    }
    return UINT64_MAX;
}

/* How long others have to answer. Once the member is off the peer list there is no hurry, and they may be far away. */
static uint32_t answer_wait_ms(const struct membership *m, const struct member *peer)
{
    if (peer->state != MEMBER_INDIRECT && peer->state != MEMBER_DOWN) return m->ask_wait_ms;
    return m->peer_timeout_ms < DOWN_ASK_AGAIN_MS ? m->peer_timeout_ms : DOWN_ASK_AGAIN_MS;
}

enum verdict membership_evaluate(struct membership *m, uint32_t member, uint64_t now_ms)
{
    struct member *peer = &m->members[member];
    if (!member_is_active(peer)) return VERDICT_NONE;
    if (!peer->asking) {
        if (now_ms < ask_at_ms(m, peer) && !FORCE(PROBE_EARLY)) return VERDICT_NONE;
        peer->asking = true;
        peer->vouched = false;
        peer->asked_ms = now_ms;
        peer->answer_by_ms = now_ms + answer_wait_ms(m, peer);
        return VERDICT_ASK;
    }
    if (!peer->vouched && now_ms < peer->answer_by_ms) return VERDICT_NONE;
    peer->asking = false;
    enum member_state state = peer->vouched ? MEMBER_INDIRECT : MEMBER_DOWN;
    if (peer->vouched) member_returned(peer);
    if (state == peer->state) return VERDICT_NONE;
    peer->state = state;
    m->version++;
    return state == MEMBER_INDIRECT ? VERDICT_INDIRECT : VERDICT_DOWN;
}

void membership_skip_answers(struct membership *m, uint32_t member)
{
    struct member *peer = &m->members[member];
    peer->answer_by_ms = peer->asked_ms;
}

uint64_t membership_wake_at_ms(const struct membership *m, uint64_t now_ms)
{
    uint64_t wake = UINT64_MAX;
    for (uint32_t i = 0; i < m->members_count; i++) {
        const struct member *peer = &m->members[i];
        uint64_t at = peer->asking ? peer->answer_by_ms : ask_at_ms(m, peer);
        if (peer->asking && peer->vouched) at = now_ms;
        if (at < wake) wake = at;
    }
    uint64_t allowed_ms = dial_allowed_ms(m);
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (!contact_is_due(m, c, UINT64_MAX)) continue;
        wake = lesser(wake, greater(contact_due_ms(c), allowed_ms));
    }
    return wake < now_ms ? now_ms : wake;
}
