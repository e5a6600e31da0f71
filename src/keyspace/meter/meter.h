/* SPDX-License-Identifier: Apache-2.0 */
/* meter: a key whose amounts are summed by minute, hour and day (docs/internals/METERS.md). Any thread.
 *
 *  (1) An event is added to one bucket of each resolution, except those below the meter's floor for that resolution.
 *  (2) The finest bucket of a period, its leaf, holds the truth. Queries read only leaves, so resolutions always agree.
 *  (3) The receipt of an event belongs to its leaf, but is found by the meter and the id.
 *  (4) A remembered event is a replay if, and only if, the meter counts it. Without a lease, a replay leaves a
 *      witness, so that the event outlives a deletion that this node has not received.
 *  (5) An untimed event, which has an id but no time, is a replay while its receipt lasts, and then for a day while
 *      the meter counts it (untimed_ids.h).
 *
 * Each call, or slice, is atomic on this node, and fails with ERR_WRONG_TYPE if the key has another type. `retention`
 * is this node's setting. The commit in a result is always set, and covers an error too. */
#ifndef QUIPU_KEYSPACE_METER_METER_H
#define QUIPU_KEYSPACE_METER_METER_H

#include "base/clock_margins.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/ids.h"

#define METER_NOW UINT64_MAX
#define METER_LEASE_MS 2000u /* see node/ids/id_lease.h */

struct meter_event {
    decimal amount;
    uint64_t at_ms; /* or METER_NOW */
    bool has_id;
    bool is_remembered; /* the meter keeps its id and minute beyond the window; it has both */
    struct request_id id;
    bool is_dated;   /* the same id in another minute is another event, also within the window; it has both */
    bool forces_id;  /* for a budget's event: its receipt may exceed the limits, and alone makes it a replay */
    bool is_dry_run; /* it only fails as it would in an atomic section if its id were new */
    const struct budget_step_ref *step; /* that records it, or NULL */
};

enum record_outcome {
    RECORD_APPLIED,
    RECORD_REPLAYED,
    RECORD_TOO_OLD,   /* nothing was changed */
    RECORD_TOO_EARLY, /* likewise: it is over CLOCK_CLIENT_AHEAD_MS_MAX in the future */
    RECORD_NO_TIME,   /* likewise: the node's time decides the outcome, and may be wrong */
};

struct recorded {
    enum record_outcome outcome;
    uint64_t limit_ms; /* the earliest or latest time that would have been accepted */
    uint64_t commit;
};

struct bucket_amount {
    decimal amount;
    struct bucket bucket;
};

/* Fails like keyspace_add_once; the meter then shows what it did before. */
MUST_USE enum err keyspace_meter_record(struct keyspace *k, const struct key_ref *key,
                                        const struct meter_times *retention, const struct meter_event *event,
                                        struct recorded *ret_recorded);
/* Makes the bucket a leaf with this value, by raising the floors of the finer resolutions to its end. A dry run
 * only reports the outcome. */
MUST_USE enum err keyspace_meter_set(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                                     struct bucket_amount leaf, bool is_dry_run, struct recorded *ret_recorded);

/* Consecutive periods. Sums may exceed the range of a decimal. */
struct usage_query {
    const uint64_t *bounds_ms; /* count + 1 whole minutes, rising */
    decimal *sums;             /* receives `count` of them */
    uint32_t count;
    bool checks_duplicates;
};

#define SCAN_PERIODS_MAX 4096u /* more than the hours in 100 days, or the days in the hours' retention */

/* A pass over the buckets of a range, by resolution and then by time. A large range takes several slices, each under
 * one hold of the lock. Every event is in one leaf, so it counts at most once. The pass starts again if the leaves may
 * have changed, as when a floor rises. */
struct meter_scan {
    struct meter_times available; /* from when each resolution can be read */
    uint64_t commit;
    bool exists;

    /* Private: */
    struct meter_times floors, retained; /* the latter also by this node's retention */
    struct meter_times unfloored;        /* the end of the last period that was freed without its floor */
    uint64_t examined[RESOLUTION_DAY][SCAN_PERIODS_MAX / 64]; /* for that; by their distance from `retained` */
    struct bucket next;
    bool is_under_way; /* false: the next slice is the first */
    bool has_deleted;  /* it has read a deleted bucket that is available */
    bool is_repeated;  /* with `available` raised to `unfloored` */
};

struct usage {
    struct meter_scan scan;
    decimal total;
    uint128 difference;  /* private */
    uint64_t refused_ms; /* after ERR_STALE, the bound that needs freed buckets */
    bool has_duplicates; /* in the range, that await correction */
    bool needs_repair;   /* a bucket in the range differs from its leaves, which are past this node's retention */
};

/* One slice: zero *usage first, and call again while it returns ERR_PARTIAL. A meter that does not exist has only
 * zeroes. ERR_STALE. */
MUST_USE enum err keyspace_meter_usage_step(struct keyspace *k, const struct key_ref *key,
                                            const struct meter_times *retention, const struct usage_query *query,
                                            struct usage *usage);

/* The hash of a remembered event's id and time, and a period that contains the time. For an untimed event, the hash of
 * its id, and the first hour of its period. */
struct stored_id {
    uint64_t hash;
    struct bucket period;
    bool is_untimed;
};

/* Peers exchange the period as a bucket's name. For an untimed id, the resolution is RESOLUTIONS. */
struct bytes stored_id_encode_period(struct stored_id id, struct bucket_name *room);
MUST_USE bool stored_id_decode_period(struct bytes name, struct stored_id *id);

struct id_page {
    uint64_t cursor;   /* 0 before the first page and after the last */
    struct buffer ids; /* receives a struct stored_id for each; one may be listed twice */
};

/* One slice, like the above. In the end the buffer has a struct bucket_amount for each bucket that queries read, oldest
 * first. Unless NULL, *first_page then begins the list of their events' ids. ERR_NOMEM. */
MUST_USE enum err keyspace_meter_leaves_step(struct keyspace *k, const struct key_ref *key,
                                             const struct meter_times *retention, struct meter_scan *scan,
                                             struct buffer *leaves, struct id_page *first_page);
/* The next page. ERR_NOMEM. */
MUST_USE enum err keyspace_meter_ids(struct keyspace *k, const struct key_ref *key, struct id_page *page,
                                     uint64_t *ret_commit);

#define IMPORT_IDS_MAX 1024u /* as text, they fit into a spreadsheet's cell */

struct id_import {
    struct bucket period;
    bool is_untimed;
    size_t count;
    uint64_t hashes[IMPORT_IDS_MAX];
};
/* Remembers listed ids, unless their day is past the retention. ERR_NOMEM; ERR_TOO_LONG for far more than a meter
 * lists for one period. Untimed ids are dropped if they are past their day or do not fit. */
MUST_USE enum err keyspace_meter_add_ids(struct keyspace *k, const struct key_ref *key,
                                         const struct meter_times *retention, const struct id_import *import,
                                         uint64_t *ret_added, uint64_t *ret_commit);

#endif
