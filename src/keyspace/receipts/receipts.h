/* SPDX-License-Identifier: Apache-2.0 */
/* receipts: the record of increments that had an id (docs/internals/IDS.md).
 *
 * A receipt is pending until a commit seals its counter's entry. It then gets that entry's seq and the next position in
 * the log of the incarnation that wrote it. Every node has a copy of every log.
 *
 *  (1) A position in a log is never reused, so logs cannot diverge. A copy has gaps where receipts were dropped.
 *  (2) A receipt can exist without its increment, which may be in transit or lost in a crash. It is only used while it
 *      is in force: see receipt_is_in_force.
 *  (3) A correction is dated no earlier than its duplicate, and is dropped only at or below the horizon. So for a
 *      duplicate above every member's horizon, no correction has been forgotten.
 *  (4) Receipts of meters are not abandoned, because complete answers depend on them. Their chunks are kept instead,
 *      and count against the memory limit of the keys. So do receipts with a trailer (trailers.h), from the start.
 *      The receipts of strict budget steps follow the rules of step_log.h instead.
 *
 * One lock guards the store. It may be taken while a stripe is locked, but not the reverse. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_RECEIPTS_H
#define QUIPU_KEYSPACE_RECEIPTS_RECEIPTS_H

#include "base/lock.h"
#include "crdt/decimal.h"
#include "keyspace/receipts/ids.h"
#include "keyspace/receipts/late_return.h"
#include "keyspace/receipts/removals.h"
#include "keyspace/receipts/step_log.h"
#include "keyspace/receipts/tables.h"

#define CHUNK_RECEIPTS 256u
#define RECEIPT_LOGS_MAX 65535u
#define RECEIPT_TAG_MAX ((1u << 30) - 1)
#define RECEIPT_TIME_MAX (UINT64_MAX / 1000)

/* A receipt as it is journaled and replicated. */
struct receipt_data {
    struct request_id id;
    int64_t delta, fraction; /* as decimal_whole and decimal_fraction */
    uint64_t seq, time_ms;
    uint32_t tag; /* see receipt_counts */
    bool is_correction;
    bool is_contested;                  /* in a step log; receipt_read sets neither of these two */
    const struct budget_step_ref *step; /* or NULL */
};

/* A receipt in memory. Its reference is its chunk's handle times CHUNK_RECEIPTS, plus its index there. */
struct receipt {
    union {
        struct chain_link link; /* the hash is request_id.high, masked with a secret */
        struct {
            uint32_t older, newer;
        } neighbours; /* of a trailer */
    };
    uint64_t id_low;
    int64_t delta;
    uint32_t counter; /* handle of a receipt_counter; 0 in a free slot */
    union {
        uint32_t seq_offset;
        uint32_t next_pending; /* of the same counter, or the next free slot */
    };
    union {
        int32_t time_offset;
        struct {
            uint32_t event_ms : 30; /* of a pending receipt with a trailer: the time of day to hash, from 1; or 0 */
            uint32_t is_dated : 1;  /* ... and whether its id is the twin_id of the event's */
            uint32_t log_kind : 1;  /* of the log that will take a pending receipt */
        };
    };
    uint32_t tag : 30, is_correction : 1, is_suspect : 1; /* both: it is a trailer */
};
_Static_assert(sizeof(struct receipt) == 40, "with its slot in by_id, a receipt takes 44 bytes");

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
    struct receipt items[CHUNK_RECEIPTS];
};

/* A counter that has receipts. It has a copy of the name, so that receipts do not hold up garbage collection. */
struct receipt_counter {
    struct chain_link link;
    uint32_t receipts; /* reference count; a meter's scope counts its buckets */
    uint32_t scope;    /* within which ids are unique: the counter itself, or for a bucket an item for its meter */
    union {
        uint32_t first_pending;
        uint32_t meter; /* of a meter's scope: handle of its meter_receipts, or 0 */
    };
    uint32_t suspects; /* handle of a buffer with the struct suspects of a counter outside meters, or 0 */
    uint16_t name_len;
    bool is_meter : 1;         /* it is a meter's scope */
    bool is_coarse_bucket : 1; /* an hour or a day */
    bool is_kept : 1;          /* it counts in receipts.kept_bytes */
    uint8_t name[];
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

/* A receipt that has an earlier one with the same id; in a meter and without a trailer, any other one. Also a
 * witness (witnesses.h) that is not settled yet. */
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
    _Atomic(uint64_t) lease_end_ms; /* from then on, the replay of a remembered event needs a witness */
    uint32_t window_ms;
    uint64_t secret;
    uint64_t horizon_ms;
    uint64_t correction_ms; /* the earliest date for pending corrections */
    uint64_t recovered_ms;  /* the latest date that recovery has read */
    uint64_t witness_ms;    /* the date of the latest witness */
    uint64_t witnesses_written;
    struct id_stats stats;
    uint64_t kept_bytes; /* of stats.bytes, those that rule (4) exempts from the limit */
    uint32_t meters;     /* that have receipts */
    uint32_t trailers;
    struct handle_table chunks, counters, meter_receipts, counter_suspects;
    struct chain_table by_id, by_name;
    struct receipt_log pending_slots; /* only its list of chunks is used */
    uint32_t first_free_slot;
    struct step_state steps;
    struct removals removals;
    struct late_return late_return;

    /* Only the node writes this group, so the node reads it without the lock. */
    struct receipt_log **logs;
    uint32_t logs_count;
    struct id128 own_writer;
    uint64_t own_incarnation_id;
    struct receipt_log *own[LOG_KINDS]; /* NULL until this incarnation has sealed such a receipt */
    struct buffer suspects;             /* struct suspect */
    bool seal_failed;                   /* for lack of memory: the commit must not be written */
};

struct receipts *receipts_new(uint64_t secret); /* NULL without memory */
void receipts_free(struct receipts *r);         /* accepts NULL */
struct receipts *keyspace_receipts(const struct keyspace *k);

/* --- The rest needs the lock. --- */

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

/* A counter's stored name, with its keyspace_hash. */
struct counter_name {
    uint64_t hash;
    struct bytes name;
};

struct receipt_data receipt_read(const struct receipts *r, uint32_t ref); /* seq and time only if it is not pending */
decimal receipt_amount(const struct receipts *r, uint32_t ref);
struct bytes receipt_name(const struct receipts *r, uint32_t ref);
/* The order in which receipts of one id win, equal on all nodes. Neither may be pending. */
bool receipt_precedes(const struct receipts *r, uint32_t ref, uint32_t other);

/* These return 0 if there is none. */
uint32_t receipts_find_counter(const struct receipts *r, struct counter_name name);
uint32_t receipts_find_scope(const struct receipts *r, struct counter_name name);        /* or a counter in it */
uint32_t receipts_first(const struct receipts *r, uint32_t scope, struct request_id id); /* or a counter in it */
uint32_t receipts_next(const struct receipts *r, uint32_t ref); /* with the same scope and id */
uint32_t log_seek(const struct receipts *r, const struct receipt_log *log, uint64_t position); /* at or after it */
uint32_t log_find(const struct receipts *r, const struct receipt_log *log, uint64_t position); /* at it */
uint32_t receipt_trailer(const struct receipts *r, uint32_t ref);                              /* of a sealed one */

/* The request_ids that may have a duplicate in a meter's scope. Valid until the store changes. */
struct bytes receipts_contested(struct receipts *r, uint32_t scope);
/* The struct suspects of any other counter, whose receipts have not been dropped. The caller may remove some. NULL
 * if there has been none. */
struct buffer *receipts_suspects_of(struct receipts *r, uint32_t counter);

/* These three also need the lock of the counter's stripe. */
MUST_USE enum err receipts_add_pending(struct receipts *r, struct counter_name name, const struct receipt_data *data,
                                       uint32_t *ret_ref);
void receipts_cancel_pending(struct receipts *r, uint32_t ref); /* the counter's first pending receipt */
MUST_USE enum err receipts_seal_pending(struct receipts *r, uint32_t ref, uint64_t seq, uint64_t now_ms); /* likewise */

/* Finds or creates a log. ERR_NOMEM, ERR_TOO_LONG. */
MUST_USE enum err receipts_log(struct receipts *r, const struct id128 *writer, uint64_t incarnation_id,
                               enum log_kind kind, struct receipt_log **ret_log);
/* Adds a receipt at log->end. */
MUST_USE enum err log_append(struct receipts *r, struct receipt_log *log, struct counter_name name,
                             const struct receipt_data *data);
struct receipt_chunk *log_chunk(const struct receipts *r, const struct receipt_log *log, uint32_t index);
void log_drop_chunk(struct receipts *r, struct receipt_log *log, uint32_t index);
/* Rule (4), for a chunk that is not kept yet. False if it may be abandoned. */
bool receipts_keep_chunk(struct receipts *r, struct receipt_chunk *chunk);

/* The rules of step_log.h. The record is NULL unless the receipt is that of a step below strict. */
bool receipt_is_contested(const struct receipts *r, uint32_t ref);
bool receipt_is_obsolete(const struct receipts *r, uint32_t ref);
struct record_ref *receipt_record(const struct receipts *r, uint32_t ref);
struct budget_step_ref receipt_step(const struct receipts *r, uint32_t ref); /* of that record, without spent_hash */
MUST_USE enum err receipt_note_strict_copy(struct receipts *r, uint32_t ref);

#endif
