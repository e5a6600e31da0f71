/* SPDX-License-Identifier: Apache-2.0 */
/* billing: the oracle for meters. Each event adds to its own base-32 digit of a meter, so a sum shows how often each
 * event counts, and errors cannot cancel out. Half of the meters have fractional amounts.
 *
 *  (1) In a complete answer, no event counts twice, and each that was acknowledged before the request counts.
 *  (2) An event stays in its day from one complete answer to the next, unless a client has sent it again.
 *  (3) On one node at one moment, hours and minutes add up to the days. */
#ifndef QUIPU_SIM_METERS_BILLING_H
#define QUIPU_SIM_METERS_BILLING_H

#include "keyspace/meter/id_blocks.h"
#include "keyspace/meter/meter.h"
#include "sim/sim.h"

#define METERS 8u
#define METER_EVENTS 11u
#define EVENTS (METERS * METER_EVENTS)
#define BILLED_DAYS 4u
#define NOT_COUNTED BILLED_DAYS

struct billed_event {
    uint64_t first_ms, last_ms, acknowledged_ms; /* simulated time; 0: never */
    uint64_t billed_ms;                          /* the request of the latest complete answer, */
    uint32_t billed_day;                         /* ... and where that had the event */
    uint32_t node, incarnation;                  /* of the latest accepted attempt */
    uint64_t commit;
    uint64_t at_ms; /* the time of a remembered event, once it has been sent */
    bool is_torn;   /* no client sends it again */
};

/* Which events keep their time, and are sent again however late. The others are untimed, and are resent within a day.
 * With REMEMBERS_NONE that is only within the window, since their ids leave a renamed meter then. */
enum remembered_events { REMEMBERS_NONE, REMEMBERS_HALF, REMEMBERS_ALL };

struct billing {
    struct sim *sim;
    enum remembered_events remembered;
    uint64_t from_ms; /* the first billed day */
    struct billed_event events[EVENTS];
    uint32_t count;
    uint32_t joining; /* a bit for each node that has lost its disk or left, and has not caught up since */
};

struct key_ref billing_key(struct keyspace *k, uint32_t meter);
decimal billing_amount(uint32_t event);
/* How often the event counts in a sum of its meter. */
uint32_t billing_count(decimal sum, uint32_t event);
/* The node's setting. The last node keeps the most. */
struct meter_times billing_retention(const struct sim *s, uint32_t node);
uint64_t billing_id_retention_ms(const struct sim *s, uint32_t node);
/* Whether an outage fills the memory for ids in this run. */
bool billing_has_little_memory(const struct sim *s);
/* Starts the node if it is down, and applies its settings. */
void billing_start(struct sim *s, uint32_t node);

/* Queries all meters. requested_ms is when the node was asked for a confirmation that it has just given; 0: it has not.
 * Returns whether all answers were complete. */
bool billing_check(struct billing *b, uint32_t node, uint64_t requested_ms);
/* Whether the node stores ids in a meter, on this level or a later one. */
bool billing_has_ids(struct billing *b, uint32_t node, enum id_level first);
/* At quiescence: whether every bucket equals the sum of the finer ones, and the node stores none below these times. */
bool billing_is_consistent(struct billing *b, uint32_t node, uint64_t minutes_from_ms, uint64_t hours_from_ms);

#endif
