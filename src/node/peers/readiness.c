/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/readiness.h"

#include "cluster/quorum.h"
#include "node/context.h"
#include "node/disk_health.h"
#include "node/peers/bootstrap.h"
#include "node/peers/region.h"
#include "node/routing.h"
#include "node/strict/electorate.h"

struct readiness {
    uint64_t timeout_at_ms; /* when the node is ready without having caught up */
    uint64_t progress;      /* pull_progress at the last step */
    uint64_t resumed_us;    /* the end of the last stall */
    uint64_t view_version;  /* for which status.primary was computed */
    bool has_majority;
    bool caught_up;  /* with the peers, once since the start */
    bool is_refused; /* see membership.h */
    bool is_forced_unready;
    bool has_changed; /* since the status was last sent */
};

static bool readiness_serves(const struct node *n)
{
    return n->ready && !n->stopping && !n->fenced && !initial_sync_blocks(n) && bootstrap_allows_ready(n) &&
           !n->readiness->is_refused && !n->readiness->is_forced_unready && !n->status.disk.is_stuck;
}

void readiness_link_up(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    if (member_is_connected(m) && m->status_incarnation_id == l->incarnation_id) return;
    m->status_link = 0; /* it may return with another rank */
    n->view_version++;
}

struct member_status readiness_of(const struct member *m)
{
    if (readiness_has_report(m)) return m->status;
    struct member_status lasting = { .usage = m->status.usage };
    memcpy(lasting.region, m->status.region, sizeof lasting.region);
    return lasting;
}

uint32_t readiness_differing_settings(const struct node *n, const struct member *m)
{
    return readiness_has_report(m) ? shared_settings_differing(&n->status.usage, &m->status.usage) : 0;
}

void readiness_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member *m = &n->members.members[l->member];
    const struct member_status before = m->status;
    const bool had_report = readiness_has_report(m);
    struct bytes replacements;
    bool has_adopted = false;
    if (member_status_read(body, &m->status, &replacements) != ERR_OK ||
        quorum_adopt(&n->members, replacements, &has_adopted) != ERR_OK) {
        link_broken(n, l, "malformed status message");
        return;
    }
    m->status_link = l->id;
    m->status_incarnation_id = l->incarnation_id;
    region_review(n, l, electorate_configuration(n, 0)->region);
    if (has_adopted) n->readiness->has_changed = n->wake.readiness = true;
    if (!had_report || before.is_ready != m->status.is_ready || before.rank != m->status.rank ||
        before.is_outranked != m->status.is_outranked || before.primary != m->status.primary ||
        disk_state_of(before.disk) != disk_state_of(m->status.disk))
        n->view_version++;
}

void node_report_usage(struct node *n, const struct member_usage *usage)
{
    struct readiness *r = n->readiness;
    if (memcmp(&n->status.usage, usage, sizeof *usage) == 0) return;
    n->status.usage = *usage;
    r->has_changed = n->wake.readiness = true;
}

void node_force_unready(struct node *n, bool is_forced)
{
    n->readiness->is_forced_unready = is_forced;
    n->wake.readiness = true;
    n->view_version++;
}

static void review_settings(struct node *n, struct member *m)
{
    const uint32_t differing = readiness_differing_settings(n, m);
    if (differing == m->differing_settings) return;
    for (uint32_t i = 0; i < SHARED_SETTING_COUNT; i++) {
        if ((differing & ~m->differing_settings) >> i & 1)
            node_notice(n, NOTICE_SETTING_DIFFERS, m->name, 0, shared_setting_name(i));
    }
    m->differing_settings = differing;
    n->view_version++;
}

static void review_members(struct node *n)
{
    struct readiness *r = n->readiness;
    r->has_changed |= quorum_find_successors(&n->members);
    uint32_t reachable = 0;
    FOR_EACH_MEMBER (n, m) {
        reachable += member_is_reachable(m);
        review_settings(n, m);
    }
    const bool is_refused = membership_is_refused(&n->members);
    n->view_version += is_refused != r->is_refused;
    r->is_refused = is_refused;
    r->has_majority = bootstrap_knows_cluster(n) && quorum_is_majority(&n->members, reachable);
}

/* 0 while the node has not caught up. */
static uint32_t next_rank(struct node *n)
{
    uint32_t highest = 0;
    FOR_EACH_MEMBER (n, m) { /* it counts toward the majority, so it has to be asked */
        if (member_is_connected(m) && !region_link(n, m)) return 0;
    }
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (!l->digest.received_full || m->status_link != l->id) return 0;
        if (l->answered_us < n->readiness->resumed_us) return 0; /* its digest may predate the stall */
        if (m->status.rank > highest) highest = m->status.rank;
    }
    return pull_is_behind(n) || resync_is_pending(n) ? 0 : highest + (highest < UINT32_MAX);
}

static void choose_primary(struct node *n)
{
    struct readiness *r = n->readiness;
    const struct member_status *best = &n->status;
    const char *name = n->name;
    FOR_EACH_MEMBER (n, m) {
        if (!readiness_has_report(m) || !routing_outranks(&m->status, m->name, best, name)) continue;
        best = &m->status;
        name = m->name;
    }
    const uint64_t primary = best->is_ready ? member_name_hash(name) : 0;
    r->has_changed |= primary != n->status.primary;
    n->status.primary = primary;
    n->status.is_outranked = best != &n->status;
    r->view_version = node_view_version(n);
}

static void send_status(struct node *n)
{
    FOR_EACH_LINK (n, l) {
        if (n->readiness->has_changed) l->readiness.has_status = false;
        if (l->readiness.has_status || l->stage != LINK_ESTABLISHED || !node_may_answer(l)) continue;
        struct buffer body = { 0 }, replacements = { 0 };
        if (n->members.forget_after_ms > 0) quorum_write(&n->members, &replacements);
        body.failed = replacements.failed;
        member_status_write(&body, &n->status, buffer_view(&replacements));
        buffer_release(&replacements);
        node_send_body(n, l, FRAME_STATUS, &body);
        l->readiness.has_status = true;
    }
}

/* The peers may have replaced a stalled node, which need not notice: new links can arrive before the old ones end. */
void readiness_drop_rank(struct node *n)
{
    struct readiness *r = n->readiness;
    r->resumed_us = n->now_us;
    n->status.rank = 0;
    r->has_changed = true;
    n->view_version++;
}

/* The node is ready once it knows its cluster and has caught up with it, or after ten seconds in which it has
 * made no progress and was not behind its region. */
static void update_ready(struct node *n)
{
    bool alone = membership_is_alone(&n->members);
    bool met = false;
    FOR_EACH_PEER (n, l) met |= l->digest.received_full && l->clock.is_known;
    if (!n->readiness->caught_up && n->commits.synced >= 1 && met && bootstrap_knows_cluster(n) && !pull_is_behind(n) &&
        !resync_is_pending(n) && !outage_is_on_probation(n)) {
        n->readiness->caught_up = true;
        node_notice(n, NOTICE_CAUGHT_UP, n->name, n->now_ms - n->started_ms, "");
    }
    if (n->ready) return;
    const uint64_t progress = pull_progress(n);
    if (outage_is_on_probation(n) || progress != n->readiness->progress || catch_up_state(n) == CATCH_UP_BEHIND)
        n->readiness->timeout_at_ms = n->now_ms + READY_AFTER_MS;
    n->readiness->progress = progress;
    bool waited = n->now_ms - n->started_ms >= READY_AFTER_MS && n->now_ms >= n->readiness->timeout_at_ms;
    if (n->commits.synced < 1 || !(alone || n->readiness->caught_up || waited)) return;
    n->ready = true;
    n->view_version++;
}

static void update_disk(struct node *n)
{
    const struct disk_report disk = disk_health_report(n);
    if (disk.delay_s == n->status.disk.delay_s && disk.is_stuck == n->status.disk.is_stuck) return;
    n->status.disk = disk;
    n->readiness->has_changed = true;
    n->view_version++;
}

void readiness_step(struct node *n, bool timed)
{
    struct readiness *r = n->readiness;
    update_disk(n);
    if (!r->caught_up || !n->ready) update_ready(n);
    if (!timed && !n->wake.readiness && n->status.rank > 0 && r->view_version == node_view_version(n)) return;
    if (timed || n->wake.readiness) review_members(n);
    const bool is_ready = readiness_serves(n) && keyspace_writes_refused(n->keyspace) == ERR_OK;
    uint32_t rank = 0;
    if (is_ready && r->has_majority && !keyspace_ttls_refused(n->keyspace))
        rank = n->status.rank > 0 ? n->status.rank : next_rank(n);
    if (is_ready != n->status.is_ready || rank != n->status.rank) {
        n->status.is_ready = is_ready;
        n->status.rank = rank;
        r->has_changed = true;
        n->view_version++;
    }
    if (timed || r->view_version != node_view_version(n)) choose_primary(n);
    keyspace_set_catching_up(n->keyspace, rank == 0 && !membership_is_alone(&n->members));
    if (timed || n->wake.readiness || r->has_changed) send_status(n);
    n->wake.readiness = r->has_changed = false;
}

bool readiness_has_majority(const struct node *n)
{
    return n->readiness->has_majority;
}

void readiness_show(const struct node *n, struct view *v)
{
    v->ready = readiness_serves(n);
    v->is_refused = n->readiness->is_refused;
}

static void init(struct node *n, const struct node_options *options)
{
    text_copy(n->status.region, sizeof n->status.region, options->region);
    n->status.consistency = options->consistency;
    n->status.has_consistency = true;
}

const struct node_part readiness_part = { .size = sizeof(struct readiness), .init = init };
