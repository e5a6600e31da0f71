/* SPDX-License-Identifier: Apache-2.0 */
/* layout: how the store of receipts is laid out in memory. receipts.h has its rules and operations. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_LAYOUT_H
#define QUIPU_KEYSPACE_RECEIPTS_LAYOUT_H

#include "base/lock.h"
#include "keyspace/receipts/ids.h"
#include "keyspace/receipts/late_return.h"
#include "keyspace/receipts/removals.h"
#include "keyspace/receipts/step_log.h"
#include "keyspace/receipts/tables.h"
#include "keyspace/receipts/writers.h"

#define CHUNK_RECEIPTS 256u
#define RECEIPT_LOGS_MAX 65535u

/* The refs of the adjacent items in an event_list. */
struct event_links {
    uint32_t older, newer;
};

/* An item of a log, or a pending receipt. Its *ref* is its chunk's handle times CHUNK_RECEIPTS, plus its index there;
 * 0 refers to none. */
struct receipt {
    union {
        struct chain_link link;        /* in receipts.by_id; the hash is request_id.high, masked with a secret */
        struct event_links neighbours; /* of a trailer, which is in its meter's event_list instead */
    };
    uint64_t id_low;
    int64_t delta;
    uint32_t counter; /* handle of a receipt_counter; 0 in a free slot */
    union {
        uint32_t seq_offset;   /* in a log */
        uint32_t next_pending; /* of the same counter, or the next free slot */
    };
    union {
        int32_t time_offset; /* in a log */
        struct {
            uint32_t has_event : 1;      /* the pending receipt will get a trailer, */
            uint32_t minute_of_day : 11; /* ... with this minute */
            uint32_t is_dated : 1;       /* its id is the twin_id of the event's */
            uint32_t log_kind : 1;       /* of the log that will take it */
        };
    };
    uint32_t tag : 30, is_correction : 1, is_suspect : 1; /* no correction is a suspect, so both mark a trailer */
};
_Static_assert(sizeof(struct receipt) == 40, "with its slot in by_id, a receipt takes 44 bytes");

/* Of a chunk's untimed receipts (event_list.h). */
struct untimed_links {
    uint32_t count;
    uint8_t is_listed[CHUNK_RECEIPTS / 8]; /* a bit for each item */
    struct event_links items[CHUNK_RECEIPTS];
};

/* Consecutive receipts of a log, which are dropped together; or slots for pending receipts. */
struct receipt_chunk {
    struct receipt_log *log; /* NULL for pending receipts */
    uint64_t position;       /* of the first receipt */
    uint64_t seq, time_ms;   /* what the offsets refer to */
    uint64_t newest_ms;
    uint32_t count;
    uint32_t kept_bytes; /* its part of receipts.kept_bytes */
    uint32_t kept_run;   /* at least this many chunks of the log are kept, up to and including this one */
    bool has_corrections, has_contested;
    uint8_t contested[CHUNK_RECEIPTS / 8]; /* in a step log, a bit for each item */
    struct record_ref *records;            /* by item; NULL while none has one */
    int64_t *fractions;                    /* by item; NULL while all amounts are whole */
    struct untimed_links *untimed;         /* NULL while it has no such receipt */
    struct receipt items[CHUNK_RECEIPTS];
};

/* A counter that has receipts. It has a copy of the name, so that receipts do not hold up garbage collection. */
struct receipt_counter {
    struct chain_link link;
    uint32_t receipts; /* reference count; a meter's scope counts its buckets */
    uint32_t scope;    /* within which ids are unique: the counter itself, or for a bucket an item for its meter */
    union {
        uint32_t first_pending; /* the newest */
        uint32_t meter;         /* of a meter's scope: handle of its meter_receipts, or 0 */
    };
    uint32_t suspects; /* handle of a buffer with the struct suspects of a counter outside meters, or 0 */
    uint16_t name_len;
    bool is_meter : 1;         /* it is a meter's scope */
    bool is_coarse_bucket : 1; /* an hour or a day */
    bool is_kept : 1;          /* it counts in receipts.kept_bytes */
    uint8_t name[];
};

/* The last item of an event_list that was visited. Unlike a reference, it stays safe when that is dropped. Zeroes:
 * none. */
struct event_cursor {
    const struct receipt_log *log;
    uint64_t position;
};

/* A meter's recent events (event_list.h). */
struct event_list {
    uint32_t oldest, newest, count;
    /* A handover moves the hashes into the meter before the items expire (meter/handover.h). */
    uint32_t pass;              /* the latest handover that has visited the meter */
    uint64_t epoch;             /* of the meter's id blocks, under which the items ... */
    struct event_cursor stored; /* ... up to this one have been handed over */
};

/* Of a meter that has an event, a witness, or an id with several receipts. */
struct meter_receipts {
    struct buffer contested; /* struct request_id */
    struct event_list events;
    uint64_t witness_ms; /* the date of the latest witness */
};

struct receipt_log {
    /* Only the node writes this group, so the node reads it without the lock. */
    struct id128 writer;
    uint64_t incarnation_id;
    enum log_kind kind;
    uint32_t number;    /* its index in receipts.logs */
    uint64_t end;       /* the next position */
    uint64_t journaled; /* the position up to which it has been appended to the journal */
    uint32_t replica;   /* that has the incarnation's entries now, */
    uint64_t seq_max;   /* ... up to this seq; 0 if the incarnation is unknown */
    uint64_t collected; /* a missing entry up to this seq was garbage-collected */

    uint64_t replayed_seq; /* the newest entry that a replay on this node has relied on */
    struct buffer chunks;  /* uint32_t handles, by position */
    struct step_log steps;
};

/* A receipt that duplicates.h has yet to examine. It is one of these:
 *  - a receipt that has an earlier one with the same id;
 *  - that earlier one, if it is in a meter and has no trailer, since a rename may have moved its copy;
 *  - the first item of a witness (witnesses.h). */
struct suspect {
    const struct receipt_log *log;
    uint64_t position;
    uint32_t clean_polls; /* consecutive polls after which it needed no correction */
    bool was_missing;     /* the event of a witness, after the latest poll */
    uint64_t changed_ms;  /* when it was first examined, or last needed a correction */
};

struct receipts {
    struct spinlock lock;
    atomic_uint pending;
    atomic_uint pending_coarse;     /* of those, in hours or days; usually 0, which saves a commit looking for them */
    _Atomic(uint64_t) lease_end_ms; /* from then on, replays need a witness; node/ids/id_lease.h sets it */
    uint32_t window_ms;
    uint64_t secret;
    uint64_t horizon_ms;
    uint64_t correction_ms; /* the earliest date for pending corrections */
    uint64_t recovered_ms;  /* the latest date that recovery has read */
    uint64_t witness_ms;    /* the date of the latest witness */
    uint64_t witnesses_written;
    struct id_stats stats;
    uint64_t kept_bytes; /* of stats.bytes, those that count against --max-memory: receipts.h (4) */
    uint32_t meters;     /* that have receipts */
    uint32_t trailers;
    uint64_t untimed_bytes;                /* of all untimed_links; not in stats.bytes */
    _Atomic(uint64_t) untimed_block_bytes; /* in meters, as last measured (meter/eviction.h) */
    bool forgets_untimed;                  /* --meter-id-retention is 0; node/ids/handover_round.h sets it */
    struct handle_table chunks, counters, meter_receipts, counter_suspects;
    struct chain_table by_id, by_name;
    struct receipt_log pending_slots; /* only its list of chunks is used */
    uint32_t first_free_slot;
    struct step_state steps;
    struct removals removals;
    struct late_return late_return;
    struct writers writers;

    /* Only the node writes this group, so the node reads it without the lock. */
    struct receipt_log **logs;
    uint32_t logs_count;
    struct id128 own_writer;
    uint64_t own_incarnation_id;
    struct receipt_log *own[LOG_KINDS]; /* NULL until this incarnation has sealed such a receipt */
    struct buffer suspects;             /* struct suspect */
    bool seal_failed;                   /* for lack of memory: the commit must not be written */
};

/* --- These need the lock. --- */

static inline struct receipt_chunk *receipt_chunk_of(const struct receipts *r, uint32_t ref)
{
    return handle_item(&r->chunks, ref / CHUNK_RECEIPTS);
}

static inline struct receipt *receipt_at(const struct receipts *r, uint32_t ref)
{
    return &receipt_chunk_of(r, ref)->items[ref % CHUNK_RECEIPTS];
}

static inline uint32_t log_chunk_count(const struct receipt_log *log)
{
    return (uint32_t)(log->chunks.len / sizeof(uint32_t));
}

static inline bool log_is_own(const struct receipts *r, const struct receipt_log *log)
{
    return log == r->own[log->kind];
}

static inline uint64_t receipt_position(const struct receipts *r, uint32_t ref)
{
    return receipt_chunk_of(r, ref)->position + ref % CHUNK_RECEIPTS;
}

static inline bool receipt_is_trailer(const struct receipt *x)
{
    return x->is_correction && x->is_suspect;
}

/* Of the meter that this counter or scope belongs to; NULL if there are none, or if `counter` is 0. */
static inline struct meter_receipts *meter_receipts_of(const struct receipts *r, uint32_t counter)
{
    if (counter == 0) return NULL;
    const struct receipt_counter *c = handle_item(&r->counters, counter), *scope = handle_item(&r->counters, c->scope);
    return scope->is_meter && scope->meter > 0 ? handle_item(&r->meter_receipts, scope->meter) : NULL;
}

#endif
