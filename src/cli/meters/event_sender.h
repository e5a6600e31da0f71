/* SPDX-License-Identifier: Apache-2.0 */
/* event_sender: sends events to a node in pipelined batches. The node applies one while the caller fills the next.
 *
 *  (1) A batch is kept until the node has answered all its events, and a peer has them if the node has one.
 *  (2) If the node fails before that, the batch goes to the next address in --node, or to the same one again. The ids
 *      make this safe. An event keeps its first outcome.
 *  (3) Events for which the node has no memory are sent again after a pause. Ids need most of theirs only during the
 *      id window, so a large backfill can fill a node for a while.
 *  (4) Rows reach `conclude` in the order of the file, also those that the reader has refused.
 *
 * In a sharded cluster, a batch is spread over one node of each shard, and (2) tries another node of the shard.
 *
 * A dry run asks the node to check each event's meter and day instead. */
#ifndef QUIPU_CLI_METERS_EVENT_SENDER_H
#define QUIPU_CLI_METERS_EVENT_SENDER_H

#include "cli/meters/event_reader.h"
#include "cli/meters/event_report.h"
#include "cli/options.h"
#include "cli/transfer/cluster_pipeline.h"

#define EVENT_ID_REUSED "the id was recorded with another amount; record the difference with a new id"

struct event_batch {
    struct queued_event *events;
    size_t count;
    struct buffer text;     /* their names, amounts and ids; see row_keep_text */
    struct buffer refusals; /* each ends in a NUL */
};

/* The caller sets the first group. */
struct event_sender {
    const struct options *options;
    const struct event_report *report;
    void (*conclude)(void *context, const struct event_row *row, enum event_outcome outcome);
    void *context;
    uint64_t failure_timeout_ms, room_timeout_ms; /* how long to try (2) and (3) without progress */

    struct failover address;
    struct pipeline node;
    struct buffer awaits_peer; /* a byte for each shard: whether its node has a peer to wait for */
    bool is_offline;           /* a dry run without a node */
    bool has_failed, has_waited_for_room;
    char no_room[256];     /* the node's last error of (3) */
    const char *full_node; /* which gave it; valid while the pipeline is open */
    struct event_batch filling, sent;
    uint64_t id_retention_ms; /* of the last node that has reported it */
    bool has_recorded,
        has_later_duplicate; /* with a derived id, after a recorded row: so rows were not just appended */
    /* Rows whose outcome may be wrong: */
    uint64_t derived_duplicates, recorded_beyond_retention;
};

/* Each is false after a message. Call event_sender_close in any case. */
MUST_USE bool event_sender_open(struct event_sender *s);
MUST_USE bool event_sender_add(struct event_sender *s, const struct event_row *row);
MUST_USE bool event_sender_flush(struct event_sender *s); /* waits until all rows are concluded */
void event_sender_warn(const struct event_sender *s);     /* of the rows whose outcome may be wrong */
void event_sender_close(struct event_sender *s);

/* For other commands on s->node, after a flush. */
bool event_sender_reconnect(struct event_sender *s); /* to the next node; false if s->node has failed again */
/* The cause of an error reply. NULL for another reply, and for an error about the node's state or version. */
const char *event_sender_refusal(const redisReply *reply);

#endif
