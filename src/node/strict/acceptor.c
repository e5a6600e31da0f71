/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/acceptor.h"

#include "node/context.h"
#include "node/staging.h"

#define NUMBER_MAX (UINT64_MAX / 2 + TURNS_PER_BALLOT)

struct acceptor {
    struct acceptor_state state;
    uint64_t reserved; /* rule (7) */
    bool is_used, is_journaled;
    bool has_format_6; /* the latest identity record says so */
};

const struct acceptor_state *acceptor_state(const struct node *n)
{
    return &n->acceptor->state;
}

/* The identity record announces the format version that has this kind of record. */
void acceptor_journal(struct node *n)
{
    struct acceptor *a = n->acceptor;
    a->is_journaled = true;
    if (a->is_used && !a->has_format_6) {
        staging_request(n, RECORD_IDENTITY);
        if (!n->has_new_id && n->started && format_in_use(n) < FORMAT_6)
            node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, FORMAT_6, "");
    }
    a->has_format_6 = a->is_used;
    staging_request(n, a->is_used ? RECORD_ACCEPTOR : RECORD_MEMBERS);
}

static bool is_later_ballot(uint64_t number, uint64_t other)
{
    return number / TURNS_PER_BALLOT > other / TURNS_PER_BALLOT;
}

static void raise_promise(struct node *n, uint64_t number)
{
    struct acceptor_state *state = &n->acceptor->state;
    if (is_later_ballot(number, state->promised)) acceptor_journal(n);
    if (number > state->promised) state->promised = number;
}

void acceptor_promise(struct node *n, uint64_t number)
{
    REQUIRE(number > n->acceptor->state.promised); /* rule (1) */
    raise_promise(n, number);
}

void acceptor_accept(struct node *n, uint64_t number, const struct frontier *floor, const struct writes *writes,
                     const struct configuration *next)
{
    struct acceptor *a = n->acceptor;
    REQUIRE(number >= a->state.promised);                                     /* rule (2) */
    REQUIRE(a->reserved == 0 || !writes->bytes || writes->replica == n->own); /* rule (7) */
    acceptor_step(n);
    frontier_raise(n, &a->state.floor, floor);
    REQUIRE(next->number == 0 || !writes->bytes);
    if (writes->bytes || is_later_ballot(number, a->state.accepted) || next->number > 0) acceptor_journal(n);
    const uint32_t forced_out =
        configuration_id(next) == configuration_id(&a->state.next) ? a->state.next.forced_out : 0;
    a->state.accepted = number;
    writes_set(&a->state.writes, writes);
    a->state.next = *next;
    a->state.next.forced_out |= forced_out;
    raise_promise(n, number);
}

void acceptor_clear_value(struct node *n)
{
    struct acceptor *a = n->acceptor;
    REQUIRE(a->reserved == 0); /* rule (7) */
    a->state.accepted = 0;
    a->state.next = (struct configuration){ 0 };
    writes_set(&a->state.writes, NULL);
    if (a->is_journaled) acceptor_journal(n);
}

void acceptor_force_out(struct node *n, uint64_t name_hash)
{
    struct configuration *next = &n->acceptor->state.next;
    const uint32_t seat = configuration_find(next, name_hash);
    if (seat == SEAT_NONE || next->forced_out >> seat & 1) return;
    next->forced_out |= 1u << seat;
    acceptor_journal(n);
}

uint64_t acceptor_persist(struct node *n)
{
    checkpoint_save(n);
    const bool is_staged = staging_is_requested(n, RECORD_ACCEPTOR) || staging_is_requested(n, RECORD_VECTOR) ||
                           staging_is_requested(n, RECORD_MEMBERS);
    const uint64_t append = n->commits.appended + is_staged;
    if (append > n->commits.synced) staging_expedite(n, append);
    return append;
}

void acceptor_step(struct node *n)
{
    struct acceptor_state *state = &n->acceptor->state;
    struct writes *w = &state->writes;
    if (!w->bytes) return;
    const bool is_held = writes_are_held(n, w);
    if (is_held) frontier_extend_to(n, &state->floor, w->replica, w->header.to);
    if (is_held || writes_are_obsolete(n, w)) writes_set(w, NULL);
}

void acceptor_reserve(struct node *n, uint64_t number)
{
    n->acceptor->reserved = number;
}

bool acceptor_is_reserved(const struct node *n)
{
    return n->acceptor->reserved > 0;
}

bool acceptor_has_orphan(const struct node *n)
{
    const struct writes *w = &n->acceptor->state.writes;
    return w->bytes && w->replica != n->own && !link_of_owner(n, w->replica);
}

/* --- The journal --- */

void acceptor_reset_floor(struct node *n)
{
    frontier_capture(n, &n->acceptor->state.floor);
}

bool acceptor_is_used(const struct node *n)
{
    return n->acceptor->is_used;
}

void acceptor_set_used(struct node *n, bool is_used)
{
    n->acceptor->is_used = is_used;
}

bool acceptor_is_journaled(const struct node *n)
{
    return n->acceptor->is_journaled;
}

enum format_version acceptor_format(const struct node *n)
{
    return acceptor_is_used(n) ? FORMAT_6 : FORMAT_BASE;
}

void acceptor_write(const struct node *n, struct buffer *out)
{
    const struct acceptor_state *state = &n->acceptor->state;
    buffer_u64(out, state->promised);
    buffer_u64(out, state->accepted);
    buffer_bytes(out, writes_view(&state->writes));
}

/* The last record applies. A snapshot's may be newer than those of the next segment, but only by what no peer has been
 * told. */
enum err acceptor_recover(struct node *n, struct reader *r, const struct configuration *next)
{
    struct acceptor *a = n->acceptor;
    struct acceptor_state *state = &a->state;
    state->next = next ? *next : (struct configuration){ 0 };
    state->promised = reader_u64(r);
    state->accepted = reader_u64(r);
    a->is_journaled = true;
    a->has_format_6 = next && a->is_used;
    a->is_used |= !next; /* format 5 was written only for clients */
    if (r->failed || state->accepted > state->promised || state->promised > NUMBER_MAX) return ERR_CORRUPT;
    if (writes_read(n, reader_bytes(r, reader_left(r)), &state->writes)) return ERR_OK;
    return n->failed ? ERR_NOMEM : ERR_CORRUPT;
}

bool acceptor_has_own_writes(const struct node *n)
{
    const struct writes *w = &n->acceptor->state.writes;
    return w->bytes && w->replica == n->own && w->header.to > replicas_version(n->replicas, n->own)->known;
}

void acceptor_discard(struct node *n)
{
    REQUIRE(!n->started);
    acceptor_state_release(&n->acceptor->state);
    *n->acceptor = (struct acceptor){ 0 };
}

static void release(struct node *n)
{
    acceptor_state_release(&n->acceptor->state);
}

static const char *check(const struct node *n)
{
    const struct acceptor *a = n->acceptor;
    if (a->state.accepted > a->state.promised) return "acceptor.h (2): what it has accepted, it has promised";
    if (!frontier_is_reached(n, &a->state.floor)) return "acceptor.h (3), (5): the node holds the floor";
    if (a->state.promised >= TURNS_PER_BALLOT && !a->is_journaled) return "acceptor.h (4): a vote is journaled";
    if (n->commits.proposed > 0 && a->reserved == 0) return "acceptor.h (7): it is reserved while writes are proposed";
    return NULL;
}

const struct node_part acceptor_part = { .size = sizeof(struct acceptor), .release = release, .check = check };
