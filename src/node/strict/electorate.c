/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/electorate.h"

#include "node/context.h"
#include "node/rotation.h"
#include "node/strict/founding.h"

struct electorate {
    struct seat own;
    struct configuration current, latest; /* they differ only under rule (3) */
    struct configuration *foreign;        /* rule (5) */
    uint32_t foreign_count, foreign_cap;
    uint64_t current_id, latest_id, installed_append;
    uint64_t version, view_version; /* the second is that for which is_founding was computed */
    bool is_founding, is_restored;
    uint64_t used_regions[REGIONS_MAX]; /* of which a peer has reported a strict client since the start */
    uint32_t used_count;
    uint64_t named_region;   /* the hash of --region */
    uint64_t recovered_name; /* the hash of the name in the journal */
};

static void note_change(struct node *n)
{
    n->electorate->version++;
    n->view_version++;
    acceptor_journal(n);
}

static bool is_member(const struct node *n, uint64_t name_hash)
{
    const struct member *m = membership_find_hash(&n->members, name_hash);
    return m ? member_is_active(m) : name_hash == n->electorate->own.name_hash;
}

/* The bit of that node's seat if the node has begun anew in another region, and otherwise 0. */
static uint32_t abandoned_seat(const struct configuration *c, struct seat node, uint64_t region)
{
    const uint32_t seat = node.token != 0 && region != c->region ? configuration_find(c, node.name_hash) : SEAT_NONE;
    return seat != SEAT_NONE && c->seats[seat].token != node.token ? 1u << seat : 0;
}

uint32_t electorate_gone(const struct node *n, const struct configuration *c)
{
    uint32_t gone = abandoned_seat(c, n->electorate->own, n->electorate->current.region);
    for (uint32_t i = 0; c->forced_out >> i != 0; i++) {
        if (c->forced_out >> i & 1 && !is_member(n, c->seats[i].name_hash)) gone |= 1u << i;
    }
    FOR_EACH_PEER (n, l) {
        const struct seat seat = { n->members.members[l->member].name_hash, l->votes.report.token };
        gone |= abandoned_seat(c, seat, l->votes.report.region);
    }
    return gone;
}

static bool has_voters(const struct node *n, const struct configuration *c)
{
    return electorate_gone(n, c) != (1u << c->count) - 1;
}

static void review_voters(struct node *n)
{
    struct electorate *e = n->electorate;
    const bool is_founding = !has_voters(n, &e->current);
    const uint32_t forgotten = e->current.forced_out & electorate_gone(n, &e->current);
    for (uint32_t i = 0; forgotten >> i != 0; i++) { /* the stop may have arrived after the operator's command */
        if (forgotten >> i & 1) acceptor_force_out(n, e->current.seats[i].name_hash);
    }
    n->view_version += is_founding != e->is_founding;
    e->is_founding = is_founding;
    e->view_version = node_view_version(n);
}

static struct configuration *find_known(const struct node *n, uint64_t foreign_region)
{
    for (uint32_t i = 0; i < n->electorate->foreign_count; i++) {
        if (n->electorate->foreign[i].region == foreign_region) return &n->electorate->foreign[i];
    }
    return NULL;
}

/* Adds the region if it is new. NULL: there is no room. */
static struct configuration *find_foreign(struct node *n, uint64_t region)
{
    struct electorate *e = n->electorate;
    struct configuration *known = find_known(n, region);
    if (known || e->foreign_count + 1 >= REGIONS_MAX) return known;
    struct configuration *foreign = node_grow(n, e->foreign, e->foreign_count, &e->foreign_cap, sizeof *foreign);
    if (!foreign) return NULL;
    e->foreign = foreign;
    foreign[e->foreign_count] = (struct configuration){ .region = region };
    return &foreign[e->foreign_count++];
}

/* The former region's configuration takes the place of the new one among the foreign ones. */
static void change_region(struct node *n, uint64_t region)
{
    struct electorate *e = n->electorate;
    struct configuration *known = find_foreign(n, region);
    e->latest = known ? *known : (struct configuration){ .region = region };
    if (known) *known = e->current;
    e->current = e->latest;
    e->current_id = e->latest_id = configuration_id(&e->current);
    acceptor_clear_value(n);
    note_change(n);
    region_change(n, region);
    review_voters(n);
}

static bool has_name(const struct member *m, uint64_t region)
{
    return member_name_hash(m->status.region) == region;
}

/* A node without a disk, or one that has missed the first use, learns only from a peer that it is moving. */
static void rejoin_former_region(struct node *n, const struct voter_report *peer)
{
    const struct electorate *e = n->electorate;
    if (!e->is_founding || electorate_is_moving(n) || peer->region == e->current.region) return;
    const struct configuration *c = find_known(n, peer->region);
    const uint32_t seat = c ? configuration_find(c, e->own.name_hash) : SEAT_NONE;
    const bool was_member = seat != SEAT_NONE ? !(c->forced_out >> seat & 1) : (peer->flags & REPORT_SAME_REGION) != 0;
    if (was_member && !acceptor_is_reserved(n)) change_region(n, peer->region);
}

/* Rule (8). A member that has not reported may still have the former name. */
static bool may_move_without_vote(const struct node *n)
{
    const struct electorate *e = n->electorate;
    if (!electorate_is_moving(n) || acceptor_is_used(n) || acceptor_is_reserved(n)) return false;
    bool is_name_in_use = false;
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m)) continue;
        const struct peer_link *l = region_link(n, m);
        const bool has_reported = l && m->status_link == l->id;
        if (has_reported && l->votes.report.region == e->named_region && l->votes.report.flags & REPORT_FIT &&
            l->votes.report.configuration_id != 0)
            return true;
        is_name_in_use |= !has_reported || has_name(m, e->current.region);
    }
    return !is_name_in_use;
}

static void review_unused_region(struct node *n)
{
    struct electorate *e = n->electorate;
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (l->votes.report.token != 0 && m->status_link == l->id && has_name(m, l->votes.report.region))
            rejoin_former_region(n, &l->votes.report);
    }
    if (!may_move_without_vote(n)) return;
    e->own.token = 1 + random_below(&n->random, TOKEN_FORWARD - 1); /* it leaves its votes behind */
    change_region(n, e->named_region);
    node_notice(n, NOTICE_REGION_RENAMED, n->name, 0, "");
}

/* Rule (3). */
static void install(struct node *n)
{
    struct electorate *e = n->electorate;
    if (acceptor_is_reserved(n) || !configuration_merge(&e->current, &e->latest)) return;
    note_change(n);
    review_voters(n);
    if (e->current_id == e->latest_id) return;
    e->current_id = e->latest_id;
    acceptor_clear_value(n);
    if (!configuration_is_forward(&e->current)) node_notice(n, NOTICE_VOTERS_CHANGED, n->name, e->current.count, "");
    e->installed_append = acceptor_persist(n);
}

void electorate_step(struct node *n, bool timed)
{
    struct electorate *e = n->electorate;
    if (electorate_is_superseded(n) || e->latest.forced_out != e->current.forced_out) install(n);
    if (configuration_is_forward(&e->current) && !acceptor_is_reserved(n)) { /* rule (7) */
        change_region(n, e->current.seats[0].name_hash);
        e->installed_append = acceptor_persist(n);
        if (!electorate_is_moving(n)) node_notice(n, NOTICE_REGION_RENAMED, n->name, 0, "");
    }
    if (!timed && e->view_version == node_view_version(n)) return;
    review_voters(n);
    review_unused_region(n);
}

uint64_t electorate_id(const struct node *n)
{
    const struct electorate *e = n->electorate;
    return e->is_founding ? founding_id(n) ^ e->current_id : e->current_id;
}

const struct configuration *electorate_voters(const struct node *n)
{
    return n->electorate->is_founding ? NULL : &n->electorate->current;
}

const struct configuration *electorate_configuration(const struct node *n, uint32_t index)
{
    const struct electorate *e = n->electorate;
    return index == 0 ? &e->current : index <= e->foreign_count ? &e->foreign[index - 1] : NULL;
}

struct seat electorate_own_seat(const struct node *n)
{
    return n->electorate->own;
}

void electorate_learn(struct node *n, const struct configuration *c)
{
    struct electorate *e = n->electorate;
    if (c->number == 0) return;
    if (c->region != e->current.region) {
        struct configuration *known = find_foreign(n, c->region);
        if (known && configuration_merge(known, c)) note_change(n);
    } else if (configuration_merge(&e->latest, c)) {
        e->latest_id = configuration_id(&e->latest);
        install(n);
    }
}

void electorate_learn_stop(struct node *n, uint64_t region, const struct configuration *next)
{
    const struct configuration forward = configuration_forward(region, next);
    electorate_learn(n, next);
    if (next->region != region) electorate_learn(n, &forward);
}

bool electorate_is_superseded(const struct node *n)
{
    return n->electorate->latest_id != n->electorate->current_id;
}

void electorate_force_out(struct node *n, uint64_t name_hash)
{
    const struct configuration *known;
    for (uint32_t i = 0; (known = electorate_configuration(n, i)) != NULL; i++) {
        struct configuration marked = *known;
        const uint32_t seat = configuration_find(known, name_hash);
        if (seat == SEAT_NONE) continue;
        marked.forced_out |= 1u << seat;
        electorate_learn(n, &marked);
    }
    acceptor_force_out(n, name_hash);
}

/* --- Regions --- */

bool electorate_includes(const struct node *n, const struct member *m)
{
    return region_votes_in(n, m, n->electorate->current.region);
}

bool electorate_is_moving(const struct node *n)
{
    return n->electorate->current.region != n->electorate->named_region;
}

const struct configuration *electorate_destination(const struct node *n)
{
    return find_known(n, n->electorate->named_region);
}

bool electorate_cannot_move(const struct node *n)
{
    if (!electorate_is_moving(n)) return false;
    const struct configuration *c = electorate_destination(n);
    return c && !configuration_is_forward(c) && has_voters(n, c);
}

void electorate_note_use(struct node *n)
{
    if (acceptor_is_used(n)) return;
    acceptor_set_used(n, true);
    note_change(n);
}

static bool was_reported_used(const struct electorate *e, uint64_t region)
{
    for (uint32_t i = 0; i < e->used_count; i++) {
        if (e->used_regions[i] == region) return true;
    }
    return false;
}

bool electorate_is_used(const struct node *n, const struct configuration *c)
{
    const bool is_own = c == &acceptor_state(n)->next || c->region == n->electorate->current.region;
    return is_own ? acceptor_is_used(n) : was_reported_used(n->electorate, c->region);
}

bool electorate_is_restored(const struct node *n)
{
    return n->electorate->is_restored;
}

void electorate_note_peer_use(struct node *n, const struct voter_report *peer)
{
    struct electorate *e = n->electorate;
    if (e->used_count < REGIONS_MAX && !was_reported_used(e, peer->region))
        e->used_regions[e->used_count++] = peer->region;
    rejoin_former_region(n, peer);
    if (peer->region == e->current.region) electorate_note_use(n);
}

uint64_t electorate_version(const struct node *n)
{
    return n->electorate->version;
}

bool electorate_is_durable(const struct node *n)
{
    return n->commits.synced >= n->electorate->installed_append;
}

/* --- The journal --- */

void electorate_write(const struct node *n, struct buffer *out)
{
    const struct electorate *e = n->electorate;
    buffer_u64(out, e->own.name_hash);
    buffer_u64(out, e->own.token);
    buffer_u8(out, acceptor_is_used(n));
    configuration_write(&e->current, out);
    buffer_u8(out, (uint8_t)e->foreign_count);
    for (uint32_t i = 0; i < e->foreign_count; i++) configuration_write(&e->foreign[i], out);
}

enum err electorate_recover(struct node *n, struct reader *r)
{
    struct electorate *e = n->electorate;
    e->recovered_name = reader_u64(r);
    e->own.token = reader_u64(r);
    acceptor_set_used(n, reader_u8(r) != 0);
    if (!configuration_read(r, &e->current) || e->own.token == 0) return ERR_CORRUPT;
    e->foreign_count = 0;
    for (uint32_t left = reader_u8(r); left > 0; left--) {
        struct configuration c;
        if (!configuration_read(r, &c) || c.region == e->current.region) return ERR_CORRUPT;
        struct configuration *known = find_foreign(n, c.region);
        if (!known) return n->failed ? ERR_NOMEM : ERR_CORRUPT;
        *known = c;
    }
    return ERR_OK;
}

void electorate_discard(struct node *n)
{
    struct electorate *e = n->electorate;
    e->own.token = n->incarnation_id;
    e->current = (struct configuration){ .region = e->named_region };
    e->foreign_count = 0;
}

/* The mark of a restore stays in the data directory for good, so it counts only until the node is a voter again. */
static bool resumes_restore(const struct node *n)
{
    const struct electorate *e = n->electorate;
    const uint32_t seat = configuration_find(&e->current, e->own.name_hash);
    return rotation_restore_point(n).replica != REPLICA_NONE && seat != SEAT_NONE &&
           e->current.seats[seat].token != e->own.token;
}

void electorate_finish_recovery(struct node *n, enum directory_state directory)
{
    struct electorate *e = n->electorate;
    e->is_restored = directory == DIRECTORY_RESTORED || resumes_restore(n);
    e->latest = e->current;
    e->current_id = e->latest_id = configuration_id(&e->current);
    const bool is_shared = acceptor_is_used(n) || (n->config.gc_enabled && membership_has_members(&n->members));
    const bool has_met_region = directory != DIRECTORY_NEW || e->current.count > 0;
    const bool is_bound = is_shared && has_met_region && directory != DIRECTORY_RESTORED;
    const bool moves = electorate_is_moving(n) && !is_bound, was_renamed = e->recovered_name != e->own.name_hash;
    if (was_renamed) electorate_force_out(n, e->recovered_name);
    if (moves) change_region(n, e->named_region);
    if (was_renamed || moves || directory == DIRECTORY_MAY_BE_OUTDATED || directory == DIRECTORY_RESTORED) {
        e->own.token = n->incarnation_id;
        if (acceptor_is_journaled(n)) note_change(n);
    }
    review_voters(n);
}

static void init(struct node *n, const struct node_options *options)
{
    struct electorate *e = n->electorate;
    e->own = (struct seat){ member_name_hash(options->name), options->incarnation_id };
    e->recovered_name = e->own.name_hash;
    e->current.region = e->named_region = member_name_hash(options->region ? options->region : "");
}

static void release(struct node *n)
{
    mem_free(n->electorate->foreign);
}

static const char *check(const struct node *n)
{
    const struct electorate *e = n->electorate;
    const struct configuration *next = &acceptor_state(n)->next;
    if (e->current.number > e->latest.number) return "electorate.h (1): the latest configuration applies";
    if (e->current_id != configuration_id(&e->current)) return "electorate.h (2): the ID is that of the voters";
    if (next->number != 0 && next->number <= e->current.number)
        return "electorate.h (3): no accepted stop is left from an earlier configuration";
    if ((e->current.number > 0 || e->foreign_count > 0) && !acceptor_is_journaled(n))
        return "electorate.h (4), (5): configurations are journaled";
    if (e->current.number == 0 && !e->is_founding) return "electorate.h (6): members vote until there are voters";
    return NULL;
}

const struct node_part electorate_part = {
    .size = sizeof(struct electorate), .init = init, .release = release, .check = check
};
