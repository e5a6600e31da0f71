/* SPDX-License-Identifier: Apache-2.0 */
/* change: any write to a counter, with its conditions checked and applied atomically against this node's state.
 * keyspace_add and keyspace_get (keyspace.h) are fast paths for the two most frequent cases.
 *
 * A reset (SET, DELETE) clears only the increments that this node has observed. After a SET the value is therefore the
 * assigned one, until concurrent increments arrive from other nodes and are added to it. */
#ifndef QUIPU_KEYSPACE_CHANGE_H
#define QUIPU_KEYSPACE_CHANGE_H

#include "base/clock_margins.h"
#include "keyspace/keyspace.h"
#include "keyspace/slice.h"

struct key_job;
struct request_id;

enum change_kind {
    CHANGE_NOTHING, /* only reads, and reports the same result fields */
    CHANGE_ADD,     /* adds amount, if the value stays within [lower, upper]; creates the counter */
    CHANGE_SET,     /* reset, then amount is assigned; creates the counter */
    CHANGE_DELETE,  /* reset */
    CHANGE_DRAIN,   /* removes this node's increments; those of others stay, as does an assigned value */
    CHANGE_TTL,     /* changes only the TTL */
    CHANGE_SPLICE,  /* a SET, keeping the TTL, of the present bytes with `text` written at the offset `amount` */
};
#define SPLICE_AT_END (-1)

/* The effect on the TTL, for CHANGE_ADD, CHANGE_SET and CHANGE_TTL. */
enum ttl_change {
    TTL_CHANGE_KEEP,    /* INCR, SET KEEPTTL */
    TTL_CHANGE_PERSIST, /* SET, PERSIST */
    TTL_CHANGE_AT,      /* at at_ms; a time that has passed deletes the counter */
    TTL_CHANGE_AFTER,   /* after at_ms, which is above 0, from the time of the change */
};

/* Flags; all that are set must hold. */
enum change_condition {
    IF_ABSENT = 1,          /* SET NX */
    IF_PRESENT = 2,         /* SET XX */
    IF_NO_TTL = 4,          /* EXPIRE NX, INCREX ENX */
    IF_HAS_TTL = 8,         /* EXPIRE XX, PERSIST */
    IF_EXPIRES_LATER = 16,  /* EXPIRE GT. No TTL counts as an infinite one, as in Redis */
    IF_EXPIRES_SOONER = 32, /* EXPIRE LT */
};

struct budget_step_ref;

struct change {
    enum change_kind kind;
    int64_t amount;       /* of ADD and SET */
    int64_t lower, upper; /* of ADD: INT64_MIN and INT64_MAX where there are no bounds; lower <= upper */
    int64_t fraction, lower_fraction, upper_fraction; /* as decimal_fraction, for the three above */
    bool is_decimal;                    /* ADD accepts any number as the current value, instead of only an integer */
    enum value_form form;               /* of SET */
    struct bytes text;                  /* of SET with VALUE_TEXT, and of SPLICE */
    struct buffer *text_before;         /* unless NULL, an earlier value that is not an integer is appended to it */
    const struct budget_step_ref *step; /* whose cost keyspace_add_once adds (receipts/ids.h), or NULL */
    bool saturate;                      /* ADD stops at a bound that it would cross, instead of being rejected */
    bool forces_id;                     /* keyspace_add_once may exceed the memory limit for ids */
    enum ttl_change ttl;
    uint64_t at_ms;          /* TTL_CHANGE_AT: a Unix time; TTL_CHANGE_AFTER: a duration */
    uint32_t conditions;     /* if these fail, nothing changes */
    uint32_t ttl_conditions; /* if these fail, the TTL stays and the rest is applied */
    bool any_type;           /* SET, DELETE and TTL also apply to a collection; otherwise that is ERR_WRONG_TYPE */
    /* This node may lack other nodes' writes. CHANGE_TTL then defers the TTL of a missing key (crdt/generation.h), and
     * a reset with text_before, which returns the value, spares what has expired. */
    bool may_lack_writes;
    /* CHANGE_TTL may be meant for an absent member's version of the key, so it also defers the TTL if it finds one. */
    bool may_miss_version;
    bool leaves_job;         /* the caller runs any changed.job */
    enum key_type only_type; /* with any_type, unless it is KEY_COUNTER: other types are ERR_WRONG_TYPE */
};

static inline void change_set_value(struct change *change, struct value value)
{
    change->form = value.form;
    change->amount = value.integer;
    change->fraction = value.fraction;
    change->text = value.text;
}

static inline void change_set_decimal(struct change *change, decimal amount)
{
    change->is_decimal = true;
    change->amount = decimal_whole(amount);
    change->fraction = decimal_fraction(amount);
}

struct changed {
    struct read_result before, after; /* without a change they are equal. The reply waits for after.commit */
    int64_t applied;                  /* ADD: the amount added; DRAIN: the amount removed; SPLICE: the new length */
    bool done; /* false: a condition or bound failed, DELETE or TTL found no counter, or DRAIN no local increments */
    bool is_rejected;      /* a bound blocked the whole ADD, saturated or not. Overflow is not a bound */
    bool is_replay;        /* of keyspace_add_once: an earlier request applied it */
    struct key_job *job;   /* deletes the members of a large collection; the reply waits for it. Usually NULL */
    struct key_slice work; /* of deleting members */
    int64_t applied_fraction;
    decimal number; /* of a decimal ADD: the new value, even if an expiry in the past has deleted it */
};

/* ERR_RANGE: the `applied` of a saturated ADD would not fit, or the own entry would exceed NET_MAX.
 * ERR_SKEWED: it would set a TTL while the node does not know the time.
 * ERR_NOT_INTEGER, ERR_NOT_NUMBER: an ADD cannot use the value. ERR_VALUE_TOO_LONG: beyond TEXT_BYTES_MAX.
 * ERR_NOMEM also if text would grow beyond the memory limit.
 * ERR_FULL, ERR_FENCED, ERR_CLOSED, ERR_NOMEM, ERR_INVALID as for keyspace_add. After an error nothing has changed. */
MUST_USE enum err keyspace_change(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                                  struct changed *ret_changed);
/* keyspace_change for a CHANGE_ADD without `saturate`. If the id has been used on this counter, nothing changes and
 * ret_changed->is_replay is set. Fails as keyspace_change does, or with ERR_ID_REUSED or ERR_IDS_FULL. */
MUST_USE enum err keyspace_add_once(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                                    struct request_id id, struct changed *ret_changed);

/* keyspace_get, which also replaces the contents of *text by the bytes of a decimal or of text. A HyperLogLog is shown
 * as text in the format of Redis, here and with `text_before`. ERR_NOMEM. */
MUST_USE enum err keyspace_read(struct keyspace *k, const struct key_ref *key, struct read_result *ret_reading,
                                struct buffer *text);
/* The bytes of the value that was read; empty if there is none. */
struct bytes reading_bytes(const struct read_result *reading, const struct buffer *text, struct decimal_text *room);

struct named_amount {
    struct bytes name;
    int64_t amount;
    enum value_form form;
    struct bytes text; /* the value, unless it is an integer */
};
/* MSET, or with if_absent MSETNX, atomically on this node. If a name is repeated, the last value wins. *ret_done: the
 * counters were set. The reply waits for *ret_commit. Fails like keyspace_change, and then changes nothing. Unless
 * ret_jobs is NULL, deleting the large collections that it replaces is left to that list, also after an error. */
MUST_USE enum err keyspace_set_all(struct keyspace *k, const struct named_amount *items, uint32_t count, bool if_absent,
                                   bool *ret_done, uint64_t *ret_commit, struct key_job **ret_jobs);

/* FLUSHALL: deletes every counter, in slices, while other clients are served. A counter that is created meanwhile may
 * survive. Start from zeroes, and call keyspace_flush until has_ended. Only the first call can be refused, and it may
 * have a cells_max of 0. Under a memory limit it pauses for commits, and for GC to free deleted buckets
 * (store/packing.h), except in a section. ERR_NOMEM if GC does not. */
struct flush {
    uint32_t spared_dbs; /* one bit for each database to keep */
    bool takes_reserved; /* it deletes the reserved keys (crdt/name.h) instead of the others */
    /* Unless it is NULL, it decides on each key that may be a budget's. It runs with no stripe locked. */
    bool (*spares)(const void *context, uint32_t db, struct bytes key);
    const void *context;
    uint32_t stripe, address;
    uint32_t cells_end, runs_end; /* the stripe's size when the flush reached it */
    uint64_t waiting_since_ms;    /* for GC */
    uint32_t uncommitted;         /* cells visited since a commit last took the deletions */
    bool is_under_way, has_ended;
    bool has_deleted_meter;
    uint64_t commit; /* the reply waits for it */
};
MUST_USE enum err keyspace_flush(struct keyspace *k, struct flush *flush, uint32_t cells_max);
/* Whether keyspace_flush would pause. */
bool keyspace_flush_is_ahead_of_disk(const struct keyspace *k, struct flush *flush);
/* Abandons a flush that has not ended. */
void keyspace_flush_end(struct keyspace *k, struct flush *flush);

/* These enclose a write in several steps that must not be refused halfway: begin, check that writes are allowed, write,
 * and end. Meanwhile the node neither leaves its cluster nor changes its replica ID, since both need writes to have
 * stopped. */
void keyspace_begin_work(struct keyspace *k);
void keyspace_end_work(struct keyspace *k);
/* Once writes are refused and this returns false, no further write can happen. */
bool keyspace_has_work(const struct keyspace *k);

/* Sets the clock for expiry and timestamps, in Unix microseconds. */
void keyspace_set_clock(struct keyspace *k, uint64_t now_us);
/* The node's time is its monotonic clock plus lead_us, or the wall clock if that is within wall_margin_us of it. */
void keyspace_correct_clock(struct keyspace *k, int64_t lead_us, int64_t wall_margin_us);
uint64_t keyspace_time_us(const struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us);
/* Moves the clock forward to that time. Any thread may call it, and each event loop does once per iteration. */
void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us);
uint64_t keyspace_clock_ms(const struct keyspace *k);
/* How far the wall clock was ahead of the node's time at the latest tick, in whole seconds. */
int64_t keyspace_wall_ahead_ms(const struct keyspace *k);
/* Setting a TTL is refused while the node does not know the time. */
void keyspace_refuse_ttls(struct keyspace *k, bool refused);
bool keyspace_ttls_refused(const struct keyspace *k);
/* Whether the memory limit is reached, so that writes that would create a counter are refused. */
bool keyspace_is_full(const struct keyspace *k);

#endif
