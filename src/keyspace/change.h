/* SPDX-License-Identifier: Apache-2.0 */
/* Every change of a counter that is more than an increment, decided and done in one call on what this node knows.
 * keyspace_add and keyspace_get (keyspace.h) are the fast ways of the two most frequent cases.
 *
 * A reset (SET, DELETE) clears what this node has seen, and nothing else: increments that it had not seen survive. So
 * the value after a SET is what was set on this node, and may be more once the others' have come in. */
#ifndef QUIPU_COUNT_KEYSPACE_CHANGE_H
#define QUIPU_COUNT_KEYSPACE_CHANGE_H

#include "keyspace/keyspace.h"
#include "keyspace/slice.h"

struct key_job;
struct request_id;

enum change_kind {
    CHANGE_NOTHING, /* a read with the same answer */
    CHANGE_ADD,     /* amount is added, if the value stays within [lower, upper]; makes the counter */
    CHANGE_SET,     /* reset, then amount is assigned; makes the counter */
    CHANGE_DELETE,  /* reset */
    CHANGE_DRAIN,   /* this node's own increments are taken out; others' stay, and so does an assigned value */
    CHANGE_LIFE,    /* the deadline alone */
    CHANGE_SPLICE,  /* a SET, keeping the TTL, of the present bytes with `text` written at the offset `amount` */
};
#define SPLICE_AT_END (-1)

/* What becomes of the deadline; for ADD, SET and LIFE. */
enum change_life {
    LIFE_KEEP,    /* INCR, SET KEEPTTL */
    LIFE_FOREVER, /* SET, PERSIST */
    LIFE_ENDS,    /* at at_ms; a time that has passed deletes the counter */
    LIFE_LASTS,   /* for at_ms, above 0, from the moment of the change */
};

/* Any number of them; all must hold. */
enum change_condition {
    IF_ABSENT = 1,   /* SET NX */
    IF_PRESENT = 2,  /* SET XX */
    IF_IMMORTAL = 4, /* EXPIRE NX, INCREX ENX: there is no deadline */
    IF_MORTAL = 8,   /* EXPIRE XX, PERSIST's answer: there is one */
    IF_ENDS_LATER =
        16, /* EXPIRE GT: the new one is later than the deadline there is. None counts as never, as in Redis */
    IF_ENDS_SOONER = 32, /* EXPIRE LT */
};

struct change {
    enum change_kind kind;
    int64_t amount;       /* of ADD and SET */
    int64_t lower, upper; /* of ADD: INT64_MIN and INT64_MAX where there are no bounds; lower <= upper */
    int64_t fraction, lower_fraction, upper_fraction; /* as decimal_fraction, for the three above */
    bool is_decimal;            /* ADD takes any number as the value, and otherwise only an integer */
    enum value_form form;       /* of SET */
    struct bytes text;          /* of SET with VALUE_TEXT, and of SPLICE */
    struct buffer *text_before; /* unless NULL, an earlier value that is not an integer is appended to it */
    bool saturate;              /* ADD goes to the bound that it would cross, instead of nowhere */
    enum change_life life;
    uint64_t at_ms;           /* of LIFE_ENDS: Unix time; of LIFE_LASTS: how long */
    uint32_t conditions;      /* else nothing changes */
    uint32_t life_conditions; /* else the deadline stays as it is, and the rest happens */
    bool any_type;            /* SET, DELETE and LIFE also apply to a collection; otherwise that is ERR_WRONG_TYPE */
    bool leaves_job;          /* the caller takes the steps of any changed.job */
    enum key_type only_type;  /* with any_type, unless it is KEY_COUNTER: other types are ERR_WRONG_TYPE */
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
    struct seen before, after; /* without a change they are equal. The reply waits for after.commit */
    int64_t applied;           /* ADD: what was added; DRAIN: what was taken out; SPLICE: the new length */
    bool done; /* false: nothing changed, as a condition or a bound did not hold, DELETE or LIFE found no counter, or
                * DRAIN no increments of this node */
    bool is_rejected;      /* a bound left nothing of an ADD, saturated or not. Overflow is not a bound */
    bool is_replay;        /* of keyspace_add_once: an earlier request has done it */
    struct key_job *job;   /* deletes the members of a large collection; the reply waits for it. Usually NULL */
    struct key_slice work; /* of deleting members */
    int64_t applied_fraction;
    decimal number; /* of a decimal ADD: the value afterwards, even if a past deadline has deleted it */
};

/* ERR_RANGE: a saturated ADD whose `applied` would not fit, or this node's share would be beyond what an entry holds.
 * ERR_SKEWED: a deadline is to be set and the node's clock is known to be wrong.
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
MUST_USE enum err keyspace_read(struct keyspace *k, const struct key_ref *key, struct seen *ret_seen,
                                struct buffer *text);
/* The bytes of the value that was read; empty if there is none. */
struct bytes seen_bytes(const struct seen *seen, const struct buffer *text, struct decimal_text *room);

/* key_job_finish for changed->job. */
MUST_USE enum err changed_finish(struct changed *changed);

/* SETs of several counters (MSET), if_absent: if none of them exists (MSETNX); at one moment for everybody on this
 * node. Of two for one name the later holds. *ret_done: they were set. *ret_commit is what the reply waits for. After
 * an error nothing has changed; errors as above. */
struct named_amount {
    struct bytes name;
    int64_t amount;
    enum value_form form;
    struct bytes text; /* the value, unless it is an integer */
};
MUST_USE enum err keyspace_set_all(struct keyspace *k, const struct named_amount *items, uint32_t count, bool if_absent,
                                   bool *ret_done, uint64_t *ret_commit);
/* The same, but it leaves the large collections that it replaces to the list *ret_jobs, also after an error. */
MUST_USE enum err keyspace_start_set_all(struct keyspace *k, const struct named_amount *items, uint32_t count,
                                         bool if_absent, bool *ret_done, uint64_t *ret_commit,
                                         struct key_job **ret_jobs);

/* FLUSHALL: deletes each counter that exists, in slices, while others are served. A counter that is made meanwhile may
 * stay. Zero-initialised is the beginning; call it until it has ended. What is refused is refused by the first call,
 * and that may be one for no cells. Under a memory limit it pauses for commits, except in a section. */
struct flush {
    uint32_t spared_dbs; /* one bit for each database that is to stay */
    uint32_t shard, cell, end;
    uint32_t uncommitted; /* cells visited since a commit last took the deletions */
    bool is_under_way, has_ended;
    bool has_deleted_meter;
    uint64_t commit; /* what the reply waits for */
};
MUST_USE enum err keyspace_flush(struct keyspace *k, struct flush *flush, uint32_t cells_max);
/* For who does not call it until it has ended. */
void keyspace_flush_end(struct keyspace *k, struct flush *flush);

/* Writes in several steps that are made all or none: begin, see that nothing refuses them, and end. Meanwhile the node
 * neither leaves its cluster nor changes its own replica, which both need that nothing more is written. */
void keyspace_begin_work(struct keyspace *k);
void keyspace_end_work(struct keyspace *k);
/* After writes were refused: once it is false, no more come. */
bool keyspace_has_work(const struct keyspace *k);

/* The time by which deadlines are judged and changes stamped, in microseconds since 1970. */
void keyspace_set_clock(struct keyspace *k, uint64_t now_us);
/* What the wall clock shows. Whoever runs a loop tells it once a turn; any thread may. One that jumps says nothing
 * here: the replica thread finds out what that means. */
void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us);
/* The time is by so much another than the wall clock's. */
void keyspace_correct_clock(struct keyspace *k, int64_t offset_us, uint64_t monotonic_us);
uint64_t keyspace_clock_ms(const struct keyspace *k);
/* Whether deadlines are refused, as this node's clock is far from its peers'. */
void keyspace_refuse_deadlines(struct keyspace *k, bool refused);
bool keyspace_deadlines_refused(const struct keyspace *k);
/* Whether memory is at its limit: a write that would make a counter is refused. */
bool keyspace_is_full(const struct keyspace *k);

#endif
