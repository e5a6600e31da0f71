/* SPDX-License-Identifier: Apache-2.0 */
/* recording: a random cluster, and clients that record the events of billing.h and retry them on other nodes and at
 * other times. */
#ifndef QUIPU_SIM_METERS_RECORDING_H
#define QUIPU_SIM_METERS_RECORDING_H

#include "sim/meters/billing.h"
#include "sim/world/faults.h"

/* Starts the nodes, and forces branches until forces_end. */
struct billing recording_begin(struct run *run, uint64_t seed, enum remembered_events remembered, struct tally *tally);

/* The number of the event that is sent in this position. Meters take turns, so that all stay in use. */
static inline uint32_t recording_event_at(uint32_t position)
{
    return position % METERS * METER_EVENTS + position / METERS;
}
uint64_t recording_draw_time(const struct billing *b);
/* Sends the event to a node that is running. ids_commit or a timer commits it. */
void recording_attempt(struct billing *b, uint32_t node, uint32_t number);
/* The same for any key, unknown to the oracle. It retries until the node accepts it. */
void recording_send(struct billing *b, uint32_t node, const struct key_ref *key, uint32_t number);
/* A client sends every remembered event, each to any node. All are running. */
void recording_replay_all(struct billing *b);
/* The same for the untimed events. */
void recording_replay_untimed(struct billing *b);
/* A client sends a new, a recent or an old event to any node. */
void recording_act(struct billing *b);
/* Notes which events have been acknowledged by now. */
void recording_collect_replies(struct billing *b);
/* Asks a running node to confirm that it holds what all members have written, and runs until it answers or crashes. */
bool recording_confirms(struct billing *b, uint32_t node);

#endif
