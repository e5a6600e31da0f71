/* SPDX-License-Identifier: Apache-2.0 */
/* recent_ids: the ids of an open meter that are still in the receipt logs (receipts/event_list.h), and their transfer
 * to blocks in slices. Private to the keyspace. These functions take the lock of the receipts. */
#ifndef QUIPU_KEYSPACE_METER_RECENT_IDS_H
#define QUIPU_KEYSPACE_METER_RECENT_IDS_H

#include "keyspace/meter/id_blocks.h"
#include "keyspace/receipts/meter_receipts.h"

/* Takes the ids of the events that count in the meter, with these restrictions. */
struct id_selection {
    uint32_t after_address;             /* only buckets with a higher one */
    const struct settled_seqs *settled; /* unless NULL, it defers the events beyond these, ... */
    uint64_t polled_ms;                 /* ... and those that are dated later and have not arrived */
    uint64_t deferred_ms;               /* the earliest date of those; start with UINT64_MAX */
};

/* Zeroes start at the oldest item, once `left` is set. */
struct id_transfer {
    struct event_cursor cursor;
    struct event_cursor complete; /* the same, but it stops before the first that was deferred */
    uint32_t left;                /* items that it may still examine */
    struct buffer batch;          /* struct event_hash */
    size_t written;               /* of a batch that is being written */
    bool is_writing;
    /* Untimed ids spread over all blocks of their period. So it gathers more of them, and takes them part by part. */
    struct buffer untimed;
    uint32_t parts_left; /* 0 while it gathers */
};

void id_transfer_release(struct id_transfer *t);

/* The length of the meter's list of events. */
uint32_t recent_ids_count(const struct open_key *o);
/* Appends the selected ids of increments that no commit has taken yet. May set `failed`. */
void recent_ids_read_pending(const struct open_key *o, const struct id_selection *selection, struct buffer *events);
/* Appends the ids of about count_max events, from the newest to the oldest. *cursor starts and ends as zeroes. */
void recent_ids_read(const struct open_key *o, struct event_cursor *cursor, uint32_t count_max, struct buffer *events);

/* Adds the selected ids to the blocks of `to`, which may be `from`. ERR_PARTIAL once w->work has reached work_max.
 * Otherwise it fails like id_blocks_add. After ERR_OK it can continue with events that have arrived since. */
MUST_USE enum err id_transfer_step(struct id_transfer *t, const struct open_key *from, struct id_selection *selection,
                                   struct open_key *to, struct id_write *w, int64_t work_max);

/* The lock of the receipts is held. NULL if the meter has never listed an event. */
struct event_list *meter_events(const struct open_key *o);

#endif
