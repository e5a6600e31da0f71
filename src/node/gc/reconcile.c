/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/reconcile.h"

#include "base/force.h"
#include "crdt/name.h"
#include "node/context.h"
#include "node/gc/discards.h"
#include "node/replication/divergence.h"

#define STEP_SLICES 4u /* a visit is cheap */
#define SLICE_CELLS 16u
#define UNANSWERED_MAX 16u
#define PAUSE_MS 1000u /* doubles with each futile run */
#define PAUSE_DOUBLINGS_MAX 5u
#define DELTAS_WAIT_MS 10000u

enum stage {
    STAGE_DATA,  /* the walk skips the heads of collections */
    STAGE_HEADS, /* a second walk lists only those */
};

/* The active run. */
struct reconcile {
    link_id link; /* 0: there is none */
    enum stage stage;
    struct walk walk;
    uint32_t unanswered;
    uint64_t append; /* journals the last removal; 0: there was none */
    bool is_walked;
    bool has_skipped_heads;
    bool is_incomplete; /* a collected member may remain, so the heads must too */
};

/* --- Starting and ending --- */

bool reconcile_may_remove(const struct node *n)
{
    return !n->journal_full && !n->reassignments_due && !n->stopping;
}

/* One run should cover all replicas, since an entry of one may hold the baseline that clears an entry of another. */
static bool awaits_deltas(struct node *n, struct peer_link *l)
{
    checkpoint_compare_all(n, l);
    for (uint32_t i = 1; i < n->syncs_count && i < l->digest.count; i++) {
        const struct digest_entry *peer = &l->digest.entries[i];
        const struct replica_version *version = replicas_version(n->replicas, i);
        if (digest_entry_matches(peer) && peer->collected == 0 && peer->gc_horizon > version->complete &&
            peer->known > version->known)
            return n->now_ms - l->resync.requested_ms < DELTAS_WAIT_MS;
    }
    return false;
}

static void run_clear(struct node *n)
{
    *n->reconcile = (struct reconcile){ 0 };
    resync_set_removing(n, false);
}

static void run_end(struct node *n, struct peer_link *l)
{
    REQUIRE(n->reconcile->unanswered == 0);
    const bool has_removed = n->reconcile->append > 0;
    run_clear(n);
    l->resync.differs = false;
    l->resync.futile = has_removed ? 0 : l->resync.futile + (l->resync.futile < PAUSE_DOUBLINGS_MAX);
    l->resync.not_before_ms = n->now_ms + (has_removed ? 0 : PAUSE_MS << l->resync.futile);
    if (!has_removed) return;
    node_notice(n, NOTICE_RECONCILED, link_name(n, l), 0, "");
    FOR_EACH_PEER (n, other) {
        if (!other->digest.sent_full) continue;
        other->resync.differs = false; /* probably the same difference; if not, it is found again */
        checkpoint_compare_all(n, other);
        sync_send_digest(n, other, REPLICA_NONE);
        checkpoint_send(n, other, REPLICA_NONE);
    }
}

static void run_remove(struct node *n, struct bytes list)
{
    staging_add_discards(n, list);
    n->reconcile->append = n->commits.appended + 1;
    resync_set_removing(n, true);
}

/* --- Asking --- */

struct query {
    const struct node *node;
    const struct peer_link *link;
    struct reconcile *run;
    struct buffer body;
};

static bool is_queryable(const struct query *q, const struct replica_entry *stored)
{
    if (stored->replica >= q->link->digest.count) return false;
    const struct digest_entry *peer = &q->link->digest.entries[stored->replica];
    if (peer->has_reassigned || peer->is_divergence_logged) return false;
    return stored->entry.seq > 0 && !entry_is_tombstone(&stored->entry);
}

static bool may_have_collected_entry(const struct query *q, const struct visit *visit)
{
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        if (is_queryable(q, stored) && stored->entry.seq <= q->link->digest.entries[stored->replica].collected)
            return true;
    }
    return false;
}

/* Lists all entries of the counter. The peer's horizons may have risen by the time it answers, and a TTL must not be
 * removed without the increments that it has ended. For the same reason, it lists every member of a collection. */
static void query_visit(void *context, const struct visit *visit)
{
    struct query *q = context;
    const enum name_kind kind = name_decode(visit->name).kind;
    if (!name_kind_is_member(kind) && !may_have_collected_entry(q, visit)) return;
    q->run->has_skipped_heads |= kind == NAME_HEAD && q->run->stage == STAGE_DATA;
    if ((kind == NAME_HEAD) != (q->run->stage == STAGE_HEADS)) return;
    struct counter_versions counter;
    counter.name = visit->name;
    counter.count = 0;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        if (!is_queryable(q, stored)) continue;
        counter.versions[counter.count++] = (struct entry_version){ stored->replica, stored->entry.seq };
        if (counter.count < COUNTER_VERSIONS_MAX) continue;
        discards_put(q->node, &q->body, &counter);
        counter.count = 0;
    }
    discards_put(q->node, &q->body, &counter);
}

static struct bytes list_of(struct bytes body)
{
    return bytes_of(body.ptr + 1, body.len - 1);
}

/* Takes what it has visited from *cells. */
static void query_next(struct node *n, struct peer_link *l, int64_t *cells)
{
    struct reconcile *run = n->reconcile;
    struct query q = { .node = n, .link = l, .run = run };
    const size_t goal = FORCE(FRAME_SMALL) ? 2 : FRAME_BODY_BYTES_GOAL;
    buffer_u8(&q.body, RESYNC_QUERY);
    for (; *cells > 0 && q.body.len < goal && !run->is_walked; *cells -= SLICE_CELLS)
        run->is_walked = !keyspace_walk(n->keyspace, &run->walk, SLICE_CELLS, query_visit, &q);
    node_fail(n, buffer_end(&q.body));
    if (q.body.len > 1 && !n->failed) {
        run->unanswered++;
        node_send_body(n, l, FRAME_RESYNC, &q.body);
    }
    buffer_release(&q.body);
}

static bool may_query(const struct reconcile *run, const struct peer_link *l)
{
    if (run->is_walked || run->unanswered >= UNANSWERED_MAX || l->stage != LINK_ESTABLISHED) return false;
    /* Queries have a window of their own, since a link may be full of deltas for as long as the nodes differ. */
    return run->unanswered < LINK_WINDOW_BYTES / FRAME_BODY_BYTES_GOAL || l->outstanding < LINK_WINDOW_BYTES;
}

/* Removals apply in the order of their answers, so no head goes before its members. */
static void advance_stage(struct reconcile *run)
{
    if (run->stage != STAGE_DATA || !run->is_walked || run->unanswered > 0) return;
    run->stage = STAGE_HEADS;
    run->walk = (struct walk){ 0 };
    run->is_walked = !run->has_skipped_heads || run->is_incomplete;
}

void reconcile_step(struct node *n)
{
    struct reconcile *run = n->reconcile;
    struct peer_link *next = run->link == 0 && reconcile_may_remove(n) ? resync_next_link(n) : NULL;
    const bool is_new = next && n->now_ms >= next->resync.not_before_ms && !awaits_deltas(n, next);
    if (is_new) run->link = next->id;
    if (run->link == 0) return;
    struct peer_link *l = link_find(n, run->link);
    if (!l || l->stage != LINK_ESTABLISHED) {
        run_clear(n);
        return;
    }
    if (!reconcile_may_remove(n)) run->is_walked = run->is_incomplete = true;
    int64_t cells = is_new || bulk_may_run(n) ? (int64_t)STEP_SLICES * n->config.slice_cells : 0;
    while (cells > 0 && may_query(run, l) && !n->failed) query_next(n, l, &cells);
    advance_stage(run);
    if (may_query(run, l)) bulk_continue_at(n, n->now_ms);
    if (run->stage == STAGE_HEADS && run->is_walked && run->unanswered == 0 && n->commits.merged >= run->append)
        run_end(n, l);
}

/* --- Retired entries --- */

static bool names_own_entry(const struct node *n, struct bytes list)
{
    struct counter_versions counter;
    struct reader r = reader_of(list);
    while (discards_next(n, &r, &counter)) {
        for (uint32_t i = 0; i < counter.count; i++) {
            if (counter.versions[i].replica == n->own) return true;
        }
    }
    return false;
}

static void remove_retired(struct node *n, struct bytes retired)
{
    staging_add_discards(n, retired);
    resync_note_retirement(n);
}

void reconcile_retire(struct node *n, struct bytes list)
{
    remove_retired(n, list);
    FOR_EACH_PEER (n, l) resync_send(n, l, RESYNC_RETIRED, list);
}

/* --- Answering --- */

static void answer(struct node *n, struct peer_link *l, struct bytes query)
{
    struct counter_versions counter;
    struct buffer body = { 0 };
    buffer_u8(&body, RESYNC_ANSWER);
    struct reader r = reader_of(query);
    while (discards_next(n, &r, &counter)) {
        keyspace_select_collected(n->keyspace, &counter);
        discards_put(n, &body, &counter);
    }
    node_send_body(n, l, FRAME_RESYNC, &body);
}

static void receive_answer(struct node *n, struct bytes list)
{
    if (list.len == 0) return;
    if (reconcile_may_remove(n) && !names_own_entry(n, list)) {
        run_remove(n, list);
        return;
    }
    n->reconcile->is_incomplete = true;
    if (reconcile_may_remove(n)) divergence_rotate(n); /* the next run removes it as an entry of the former id */
}

void reconcile_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reconcile *run = n->reconcile;
    if (body.len == 0 || body.ptr[0] > RESYNC_LAST || body.ptr[0] == RESYNC_UNUSED ||
        !discards_are_valid(n, list_of(body))) {
        link_broken(n, l, "malformed resync message");
    } else if (body.ptr[0] == RESYNC_QUERY) {
        answer(n, l, list_of(body));
    } else if (body.ptr[0] == RESYNC_REQUEST) {
        if (n->own < l->digest.count) resync_request(n, l);
    } else if (body.ptr[0] == RESYNC_RETIRED) {
        if (reconcile_may_remove(n) && !names_own_entry(n, list_of(body))) remove_retired(n, list_of(body));
    } else if (run->link != l->id || run->unanswered == 0) {
        link_broken(n, l, "resync answer without a query");
    } else {
        run->unanswered--;
        receive_answer(n, list_of(body));
    }
}

static const char *check(const struct node *n)
{
    const struct reconcile *run = n->reconcile;
    return run->unanswered > (run->link != 0 ? UNANSWERED_MAX : 0) ? "only an active run has queries, and few" : NULL;
}

const struct node_part reconcile_part = { .size = sizeof(struct reconcile), .check = check };
