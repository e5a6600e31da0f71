/* SPDX-License-Identifier: Apache-2.0 */
/* clock_margins: every allowance for clocks that differ or jump, with its reason. node/peers/timekeeper.h decides a
 * node's time, and so provides the bounds that the other modules rely on. */
#ifndef QUIPU_BASE_CLOCK_MARGINS_H
#define QUIPU_BASE_CLOCK_MARGINS_H

/* --- How far clocks differ --- */

/* A node corrects a clock that is provably further from the majority's. Less may come from rounding to milliseconds. */
#define CLOCK_PRECISION_MS 5
/* A starting node waits for a faster report, since the round trip bounds its error. It allows for any two regions. */
#define CLOCK_ROUND_TRIP_MS_MAX 500
/* Clocks within this cause no warning or dispute. The manual says 2 s, and the rest allows for measuring. */
#define CLOCK_TOLERANCE_MS 1900
/* The times of connected nodes differ by less, since each agrees with the median. The exception is a disputed time. */
#define CLOCK_SPREAD_MS 4000
/* A node sets no TTL while its time is disputed by more. So a time that is further ahead comes from a wrong clock. */
#define CLOCK_ERROR_MS_MAX 60000
/* A meter takes events this far in the future, because clients date them by their own clocks. */
#define CLOCK_CLIENT_AHEAD_MS_MAX 3600000

/* --- When a node believes its wall clock --- */

/* A jump without a witness applies after this long. NTP usually undoes a wrong one sooner. */
#define CLOCK_JUMP_HOLD_MS 300000
/* For this long after a start, a node expects NTP to correct the clock with which the machine has booted. */
#define CLOCK_STARTUP_MS 60000
/* A time that is further past the last stored one is more likely wrong than the end of an outage: 31 days. */
#define CLOCK_DOWNTIME_MS_MAX 2678400000
/* A single node frees a meter's hours and days only after its time has run this long without a step or a pause. */
#define CLOCK_STEADY_MS 600000

/* --- Margins for times that other nodes have written --- */

/* Added to the latest time that a peer has reported, which is a lower bound, to cover the TTLs that it has set. */
#define CLOCK_CONTACT_MARGIN_MS 2000
/* A budget's records of ended requests stop counting this long before they expire (command/budget/record.h). */
#define CLOCK_BUDGET_MARGIN_MS CLOCK_SPREAD_MS
/* A meter keeps ids this much longer than their retention, for the error of the node that stored them. */
#define CLOCK_METER_ID_MARGIN_MS 120000
/* A receipt this far in the future must not delay the expiry of the receipts after it. */
#define CLOCK_MISDATED_MS 3600000

_Static_assert(CLOCK_TOLERANCE_MS > 2 * CLOCK_ROUND_TRIP_MS_MAX, "nodes that have measured one clock agree");
_Static_assert(CLOCK_SPREAD_MS >= 2 * CLOCK_TOLERANCE_MS, "two nodes can be on opposite sides of the median");
_Static_assert(CLOCK_ERROR_MS_MAX > CLOCK_SPREAD_MS, "a connected node's timestamps are never taken for wrong");
_Static_assert(CLOCK_CLIENT_AHEAD_MS_MAX > CLOCK_ERROR_MS_MAX, "a node that serves takes events with the true time");
_Static_assert(CLOCK_JUMP_HOLD_MS > CLOCK_STARTUP_MS, "a step at startup delays collection beyond the startup");
_Static_assert(CLOCK_STEADY_MS > CLOCK_JUMP_HOLD_MS, "a step that is soon undone frees no hours");
_Static_assert(CLOCK_CONTACT_MARGIN_MS >= CLOCK_TOLERANCE_MS, "a peer follows a smaller step before it reports it");
_Static_assert(CLOCK_BUDGET_MARGIN_MS >= CLOCK_SPREAD_MS, "a deletion voids the records on every connected node");
_Static_assert(CLOCK_METER_ID_MARGIN_MS > CLOCK_ERROR_MS_MAX, "no id goes early because of a node that serves");
_Static_assert(CLOCK_MISDATED_MS > CLOCK_ERROR_MS_MAX, "the receipts of a node that serves are never misdated");

#endif
