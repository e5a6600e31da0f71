/* SPDX-License-Identifier: Apache-2.0 */
/* timekeeper: decides the node's time, by which keys, holds, periods and rate limits end. Private to src/node.
 *
 * The time is the median of the node's own and its peers' steady clocks, as precisely as the heartbeats can measure it.
 * So a minority of wrong clocks has no effect, nor has a brief jump of all. Two clocks *agree* if they are within
 * CLOCK_TOLERANCE_MS. A larger step is a *jump*. A clock that does not agree with the median is *outvoted*, and warns.
 *
 *  (1) The steady clock is the wall clock without its jumps. It goes by elapsed time until a jump has lasted for
 *      CLOCK_JUMP_HOLD_MS, or until a witness supports the new time. The witnesses are:
 *       - the time that the node used before, or that its peers impose on it;
 *       - a peer's steady clock that a majority has once confirmed, and that has not jumped since;
 *       - while the node's own time is unconfirmed, the time of any peer;
 *       - the stored time, if it makes the new one plausible, but only in place of a disputed time that is
 *         implausible, or for a provisional clock during CLOCK_STARTUP_MS. A node with members then also needs
 *         evidence against its former clock: that was implausible, or over CLOCK_ERROR_MS_MAX later than the new one.
 *  (2) The stored time is the latest in the recovered data, or else that of the first write, and runs on from there.
 *      A time is plausible from then until CLOCK_DOWNTIME_MS_MAX later. That is weak evidence. So the clock is
 *      provisional for CLOCK_STARTUP_MS, and until a jump that it has followed on that evidence has lasted. Meanwhile
 *      the node collects only what has expired by the stored time, unless it has members and is too near that time
 *      to step back by (1). The clock is established earlier once it agrees with a peer's established one, or once a
 *      node that has started empty has members.
 *  (3) An even number of clocks has two medians. The one applies that is nearer to the latest time that a majority has
 *      confirmed, since a paused machine's time can fall behind, but cannot get ahead.
 *      Provisional clocks do not count beside an established witness. Machines can boot with the same error, and one
 *      that has restarted under another name can still have its former link.
 *  (4) A time that no majority has confirmed is disputed if the medians differ. So is the implausible time of a node
 *      that has started without its peers, for CLOCK_JUMP_HOLD_MS. The node then refuses strict commands, and beyond
 *      CLOCK_ERROR_MS_MAX everything else that stores the time. So does a node that awaits its peers' first report.
 *      A node without members serves by an implausible time, but confirms it only after CLOCK_JUMP_HOLD_MS.
 *  (5) A node that loses its peers keeps its time. Unless its clock is outvoted, the time still follows that clock's
 *      jumps, and moves as far as it must to agree with it.
 *  (6) A report only bounds the peer's clock, by when it may have been sent. Nothing but these bounds moves the time,
 *      so a slow or asymmetric link, or a stall, cannot. An estimate decides which clocks agree. It stays while the
 *      bounds allow it, and otherwise assumes as far as they do that the peer has this node's time.
 *      A peer is *measured* once a round trip is within CLOCK_ROUND_TRIP_MS_MAX, or many have been slower. Only then
 *      does it end the wait of (4) or confirm a time.
 *  (7) The time stays within the bounds of the median, or between two medians that agree. The node uses its own
 *      clock if that is within CLOCK_PRECISION_MS of the result. A larger step of it changes only its vote.
 *  (8) Within those bounds, the node keeps its time, or advances to the latest confirmed time that a peer has certainly
 *      reached. So neighbours have the same time even if the median is in a distant region, and nodes cannot push each
 *      other ahead. An unconfirmed time that is certainly ahead of a peer's yields to it, since only such a time can
 *      step back at once.
 *  (9) A confirmed time stands still instead of stepping back by up to CLOCK_SPREAD_MS. A node that joins meanwhile
 *      stands still at the same time. */
#ifndef QUIPU_NODE_PEERS_TIMEKEEPER_H
#define QUIPU_NODE_PEERS_TIMEKEEPER_H

#include "base/clock_margins.h"
#include "cluster/message.h"
#include "node/part.h"
#include "node/view.h"

/* A clock's lead is its Unix time minus this node's monotonic time, and so stays constant. */
struct peer_clock {
    bool is_known, is_confirmed, is_witness;
    bool is_established;                     /* when it was reported */
    bool is_measured;                        /* rule (6); implies is_known */
    uint32_t slow_reports;                   /* until it is measured */
    int64_t steady_lead_ms, lead_ms;         /* estimates of the peer's steady clock and its time */
    int64_t steady_lead_ms_min, lead_ms_min; /* their lower bounds, by the latest report */
    int64_t uncertainty_ms;                  /* the upper bounds are this much higher */
};

/* Call at the start of a step, and of the node, once n->now_ms is set. It sets n->clock_ms. */
void timekeeper_advance(struct node *n, uint64_t wall_ms);
/* is_catching_up: clients still wait for the peers (catch_up.h), so the node may wait for their clocks too. */
void timekeeper_step(struct node *n, bool timed, bool is_catching_up);
/* The process was paused. */
void timekeeper_paused(struct node *n);

/* The OPTION_* bit that tells the peers of a provisional clock, or 0. */
uint64_t timekeeper_options(const struct node *n);
/* True once after that bit has changed. The caller sends the options again. */
bool timekeeper_take_new_options(struct node *n);
struct clock_report timekeeper_report(const struct node *n);
/* The peer's report is at most age_ms old. */
void timekeeper_receive(struct node *n, struct peer_link *l, const struct clock_report *report, uint64_t age_ms);
/* The Unix time that the peer has certainly reached, if its clock is known. */
int64_t timekeeper_peer_ms(const struct node *n, const struct peer_link *l);

/* Rule (2): nothing may be freed because it expires after this Unix time. It is usually UINT64_MAX. */
uint64_t timekeeper_collection_limit_ms(const struct node *n);
/* Rule (4): whether strict commands may run. */
bool timekeeper_is_agreed(const struct node *n);

struct view_clock timekeeper_status(const struct node *n);
/* The monotonic time of the start, or of the latest pause or step of the time. */
uint64_t timekeeper_steady_since_ms(const struct node *n);

#endif
