/* SPDX-License-Identifier: Apache-2.0 */
/* run: a budget's keys, and access to them inside one atomic section. Private to this folder.
 *
 * The first error sticks, as in a buffer. After it, reads find nothing and writes do nothing. So a step makes all its
 * checks, then all its writes, and looks at the error once. */
#ifndef QUIPU_COMMAND_BUDGET_RUN_H
#define QUIPU_COMMAND_BUDGET_RUN_H

#include "command/budget/call.h"
#include "command/budget/words.h"
#include "command/ledger/settings.h"
#include "command/members.h"
#include "command/sorted_sets.h"
#include "node/budgets.h"

struct key_room {
    uint8_t bytes[ID_BYTES_MAX + 32];
};
/* The name followed by the suffix, as a view of *room. */
struct bytes name_join(struct bytes name, const char *suffix, struct key_room *room);
/* The locks of the parts before `end`. */
lock_set parts_locks(const struct command_context *c, struct bytes name, enum budget_part end);

/* The client's id in the name of a request's key, and a hash of that name, which is never 0. */
struct bytes request_key_id(struct bytes request);
int64_t request_key_hash(struct bytes request);

struct budget_run {
    struct command_context *context;
    struct budget_call *call;
    enum err err;
    int64_t now_ms;
    bool writes;
    bool has_all_locks, needs_all_locks;
    bool has_written;   /* a field or a member, since the last balance was opened */
    struct buffer text; /* the value that is being written; see run_text */
    struct key_room room;
    struct ledger_settings ledger; /* all zeroes unless the run writes under `strict`, or derives the due rows */
    struct limit_state limit;      /* from usage_check to usage_finish */
};

/* How the increments of a step get their receipts, by which the cluster corrects a step that ran on two nodes. */
struct step_ids {
    struct request_id request; /* the hash of the request's key */
    /* If a strict step has no record, a receipt of its id is from before a deletion or restore. The increment then has
     * to count again, under a derived id. */
    bool skips_known;
    const struct budget_step_ref *step; /* NULL: they are ordinary receipts */
};

/* Whether the step may be refused because the node has no room for ids. */
static inline bool run_needs_id_memory(const struct budget_run *r)
{
    return r->call->level != CONSISTENCY_STRICT;
}

/* Opens the section. Fails with ERR_LOCKED if it has to wait for the call's keys. */
void run_begin(struct budget_run *r, lock_set locks, bool writes);
/* For reading keys that the call does not name, before its first effect. If it returns false, the run has failed, and
 * has to be repeated with needs_all_locks set. */
bool run_require_all_locks(struct budget_run *r);
/* Returns the run's error. */
MUST_USE enum err run_end(struct budget_run *r);

/* Records the error, unless there is one already. True if there is none. */
bool run_note(struct budget_run *r, enum err err);
/* Fails with ERR_INVALID. Returns false. */
bool run_refuse(struct budget_run *r, enum budget_refusal refusal, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void run_refuse_stored(struct budget_run *r, struct bytes name, enum budget_part part, struct bytes text,
                       const char *expected);
/* Whether the run has failed because a client has damaged one of the budget's keys, and how. */
bool run_has_met_damage(const struct budget_run *r);
const char *run_damage_text(const struct budget_run *r);
/* For "%.*s". */
#define SHOWN(text, len_max) (int)lesser((text).len, (len_max)), (text).len > 0 ? (const char *)(text).ptr : ""

/* Leaves *amount as it is if the argument is missing. */
void run_read_amount(struct budget_run *r, struct bytes text, const char *label, bool may_be_negative, decimal *amount);
/* Accepts the years 1971 to 9998. A time without an offset is in UTC. */
bool budget_parse_time(struct bytes text, int64_t *ret_ms);
void run_check_precondition(struct budget_run *r, bool exists);
/* Fails if the node has reached its memory limit, which the writes of a section ignore. */
void run_require_memory(struct budget_run *r);

/* Its name is valid until the next call. */
struct key run_key(struct budget_run *r, struct bytes name, enum budget_part part);
/* NAME:request:ID, for the call's first budget and its id. The name is a view of *room. */
struct key run_request_key(const struct budget_run *r, struct key_room *room);
/* Clears r->text. */
struct buffer *run_text(struct budget_run *r);

struct field {
    struct bytes name;
    struct bytes text; /* a view of the buffer; ptr is NULL if the field is missing or empty */
};
#define FIELD(text)                                                                                                    \
    {                                                                                                                  \
        .name = {(const uint8_t *)(text), sizeof(text) - 1 }                                                           \
    }
#define RUN_FIELDS_MAX 7u
/* Replaces the contents of *room. Returns the hash's state. */
struct read_result run_read_fields(struct budget_run *r, struct key key, struct field *fields, uint32_t count,
                                   struct buffer *room);
/* Sets the field to r->text. A ttl_ms of 0 leaves the hash's TTL as it is. */
void run_write_field(struct budget_run *r, struct key key, struct bytes field, int64_t ttl_ms);
void run_delete_field(struct budget_run *r, struct key key, struct bytes field);
/* Adds 1 to the field, and returns the sum. A field that cannot be incremented starts again at 1. */
int64_t run_count_field(struct budget_run *r, struct key key, const char *field);

/* The members with scores in this range. ret_length, unless NULL, gets the number of all. */
uint32_t run_count_scores(struct budget_run *r, struct key key, double low, double high, int64_t *ret_length);
typedef void member_visitor(void *context, struct member_value member);
void run_visit(struct budget_run *r, struct key key, const struct sorted_range *range, member_visitor *visit,
               void *context);
/* Returns it with `exists` and its score. */
struct member_value run_find_member(struct budget_run *r, struct key key, struct bytes name);
void run_remove_first(struct budget_run *r, struct key key, uint32_t count);
/* Returns the member with the results of the write. */
struct member_value run_write_member(struct budget_run *r, struct key key, struct member_write write, struct bytes name,
                                     double score);
/* Does nothing for a ttl_ms of 0. */
void run_set_ttl(struct budget_run *r, struct key key, int64_t ttl_ms);
/* Returns whether the key existed. */
bool run_delete_key(struct budget_run *r, struct key key);

#endif
