/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/frontier.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/strict/writes.h"

static bool extend(struct node *n, struct frontier *f, uint32_t count)
{
    const bool has_room = mem_extend(&f->positions, &f->count, count, sizeof *f->positions) == ERR_OK;
    n->failed |= !has_room;
    return has_room;
}

static struct position position_here(const struct node *n, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    return (struct position){ version->known, version->complete, version->incarnation_id };
}

static bool reaches(struct position p, struct position other)
{
    return p.known >= other.known && p.complete >= other.complete;
}

void frontier_capture(struct node *n, struct frontier *f)
{
    if (!extend(n, f, replicas_count(n->replicas))) return;
    for (uint32_t i = 1; i < f->count; i++) f->positions[i] = position_here(n, i);
}

static void raise_position(struct position *p, struct position to)
{
    if (to.known > p->known) *p = (struct position){ to.known, p->complete, to.incarnation_id };
    if (to.complete > p->complete) p->complete = to.complete;
}

void frontier_raise(struct node *n, struct frontier *f, const struct frontier *to)
{
    if (!extend(n, f, to->count)) return;
    for (uint32_t i = 1; i < to->count; i++) {
        /* The node may lack the entries of another region. */
        if (reaches(position_here(n, i), to->positions[i])) raise_position(&f->positions[i], to->positions[i]);
    }
}

void frontier_extend_to(struct node *n, struct frontier *f, uint32_t replica, uint64_t seq)
{
    const uint64_t writer = incarnations_writer_at(replicas_history(n->replicas, replica), seq);
    if (extend(n, f, replica + 1)) raise_position(&f->positions[replica], (struct position){ seq, seq, writer });
}

void frontier_of_value(struct node *n, struct frontier *f, const struct frontier *floor, const struct writes *writes)
{
    frontier_release(f);
    frontier_raise(n, f, floor);
    const struct block_header *last = &writes->header;
    if (writes->bytes && extend(n, f, writes->replica + 1))
        raise_position(&f->positions[writes->replica], (struct position){ last->to, last->to, last->incarnation_id });
}

/* --- Comparing --- */

bool frontier_is_reached(const struct node *n, const struct frontier *f)
{
    for (uint32_t i = 1; i < f->count; i++) {
        if (!reaches(position_here(n, i), f->positions[i])) return false;
    }
    return true;
}

static bool is_held(const struct node *n, uint32_t replica, struct position p)
{
    const uint64_t writer = incarnations_writer_at(replicas_history(n->replicas, replica), p.known);
    return (reaches(position_here(n, replica), p) && !incarnations_differ(writer, p.incarnation_id)) ||
           region_is_foreign_replica(n, replica);
}

bool frontier_is_held(const struct node *n, const struct frontier *f)
{
    for (uint32_t i = 1; i < f->count; i++) {
        if (!is_held(n, i, f->positions[i])) return false;
    }
    return true;
}

/* A replica's entries are accepted only from its owner while that is linked (gossip.c). So the link to an owner that
 * has stalled is closed. During a backlog, that is left to the peer timeout: this node pauses its links whenever its
 * disk is busy (node_intake), and a new link would restart the sender's scan. */
static bool awaits_owner(struct node *n, struct peer_link *owner, uint64_t since_ms, bool is_backlog)
{
    if (n->now_ms - since_ms >= n->config.barrier_period_ms)
        link_monitor_suspect(n, &n->members.members[owner->member]);
    const uint64_t silent_ms = n->now_ms - greater(since_ms, owner->heard_ms);
    if (is_backlog || silent_ms < timeout_ms(n, TIMEOUT_RECENT_TRAFFIC)) return true;
    link_close(n, owner, "it does not answer, and another peer has more of its writes");
    return false;
}

void frontier_fetch(struct node *n, const struct frontier *f, struct peer_link *source, uint64_t since_ms)
{
    if (n->journal_full || n->now_ms < source->votes.fetch_at_ms) return;
    bool is_backlog = false;
    for (uint32_t i = 1; i < f->count; i++) {
        if (is_held(n, i, f->positions[i])) continue;
        is_backlog |= f->positions[i].known > position_here(n, i).known + bulk_backlog(n);
    }
    for (uint32_t i = 1; i < f->count; i++) {
        if (i == n->own || is_held(n, i, f->positions[i])) continue;
        const struct replica_sync *sync = sync_of(n, i);
        struct peer_link *owner = link_of_owner(n, i);
        if (!sync || sync->accepted >= f->positions[i].known || owner == source) continue;
        if (owner && awaits_owner(n, owner, since_ms, is_backlog)) continue;
        sync_request_missing(n, source, i);
        source->votes.fetch_at_ms = n->now_ms + n->config.barrier_period_ms;
    }
}

/* --- Encoding --- */

void frontier_write(const struct node *n, const struct frontier *f, struct buffer *out)
{
    uint32_t count = 0;
    for (uint32_t i = 1; i < f->count; i++) count += f->positions[i].known > 0;
    buffer_u32(out, count);
    for (uint32_t i = 1; i < f->count; i++) {
        if (f->positions[i].known == 0) continue;
        buffer_id(out, replicas_id(n->replicas, i));
        buffer_u64(out, f->positions[i].known);
        buffer_u64(out, f->positions[i].complete);
        buffer_u64(out, f->positions[i].incarnation_id);
    }
}

bool frontier_read(struct node *n, struct reader *r, struct frontier *f)
{
    for (uint32_t i = 1; i < f->count; i++) f->positions[i] = (struct position){ 0 };
    for (uint32_t left = reader_u32(r); left > 0; left--) {
        uint32_t replica;
        struct position p;
        const struct id128 id = reader_id(r);
        p.known = reader_u64(r);
        p.complete = reader_u64(r);
        p.incarnation_id = reader_u64(r);
        const enum err err =
            r->failed || p.complete > p.known ? ERR_CORRUPT : replicas_intern(n->replicas, &id, &replica);
        n->failed |= err == ERR_NOMEM;
        if (err != ERR_OK || !extend(n, f, replica + 1)) return false;
        f->positions[replica] = p;
    }
    return !r->failed;
}
