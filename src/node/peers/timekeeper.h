/* SPDX-License-Identifier: Apache-2.0 */
/* timekeeper: decides the node's time, by which keys, holds, periods and rate limits end. Private to src/node.
 *
 * The time is the node's steady clock, unless that is over CLOCK_TOLERANCE_MS from the median of its own and its peers'
 * steady clocks. It is then that median. So a minority of wrong clocks has no effect, nor has a brief jump of all.
 *
 *  (1) The steady clock is the wall clock without its jumps. It goes by elapsed time until a jump has lasted for
 *      CLOCK_JUMP_HOLD_MS, unless the jump is a correction: it returns to the previous time, or to that of the peers.
 *  (2) An even number of clocks has two medians. The one applies that is nearer to the latest time that a majority has
 *      confirmed, since a paused machine's time can fall behind, but cannot get ahead.
 *  (3) If the medians differ and no time was ever confirmed, the time is disputed. Beyond CLOCK_ERROR_MS_MAX, the node
 * then refuses TTLs and strict commands. So does a node that has just started, until a peer has reported its clock. (4)
 * A node that loses its peers keeps its correction. (5) A report only bounds the peer's clock, by when it may have been
 * sent. The estimate moves no further than it must, so a slow link or a stall does not change it. */
#ifndef QUIPU_NODE_PEERS_TIMEKEEPER_H
#define QUIPU_NODE_PEERS_TIMEKEEPER_H

#include "base/clock_margins.h"
#include "cluster/message.h"
#include "node/part.h"
#include "node/view.h"

/* A clock's lead is its Unix time minus this node's monotonic time, and so stays constant. */
struct peer_clock {
    bool is_known, is_confirmed;
    int64_t steady_lead_ms, lead_ms; /* estimates of the peer's steady clock and its time */
    int64_t lead_ms_min;             /* a lower bound of the latter */
};

/* Call at the start of a step, and of the node, once n->now_ms is set. It sets n->clock_ms. */
void timekeeper_advance(struct node *n, uint64_t wall_ms);
/* is_catching_up: clients still wait for the peers (catch_up.h), so the node may wait for their clocks too. */
void timekeeper_step(struct node *n, bool timed, bool is_catching_up);
/* The process was paused. */
void timekeeper_paused(struct node *n);

struct clock_report timekeeper_report(const struct node *n);
/* The peer's report is at most age_ms old. */
void timekeeper_receive(struct node *n, struct peer_link *l, const struct clock_report *report, uint64_t age_ms);
/* The Unix time that the peer has certainly reached, if its clock is known. */
int64_t timekeeper_peer_ms(const struct node *n, const struct peer_link *l);

struct view_clock timekeeper_status(const struct node *n);
/* The monotonic time of the start, or of the latest pause or step of the time. */
uint64_t timekeeper_steady_since_ms(const struct node *n);

#endif
