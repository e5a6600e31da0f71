/* SPDX-License-Identifier: Apache-2.0 */
/* meters: recording and querying meters for a client, under the rules of context.h. Each operation fails with the
 * errors of command_check_key and of the keyspace function that it wraps, or with ERR_STALE and a detail.
 * ERR_SKEWED has a detail too. */
#ifndef QUIPU_COMMAND_METER_METERS_H
#define QUIPU_COMMAND_METER_METERS_H

#include "command/counter.h"
#include "command/cursor.h"
#include "command/meter/usage_range.h"

#define AMOUNT_ALLOWED "an integer or a decimal whose whole part fits in 64 bits"

/* Unix ms, or a time in UTC unless it has an offset. */
MUST_USE bool meter_time_parse(struct bytes text, uint64_t *ret_ms, bool *ret_lacks_offset);

/* Whether the event's id is kept. Only a node that has the meter's ids can tell such an event from a replay. */
static inline bool event_may_be_replay(const struct service *service, const struct meter_event *event)
{
    return event->has_id && service->meter_id_retention_ms > 0;
}

/* Why a user who may record events may not record this one; otherwise NULL. It explains an ERR_DENIED. */
const char *event_denial(const struct command_context *c, const struct meter_event *event);

struct record_result {
    bool is_replay;
    char detail[METER_DETAIL_BYTES];
};
MUST_USE enum err command_record(struct command_context *c, struct key key, const struct meter_event *event,
                                 struct record_result *ret_result);
/* Explains an error of command_record that is due to the meters' reserve; otherwise NULL. */
const char *record_memory_detail(const struct command_context *c, enum err err);
uint64_t command_meter_reserve_bytes(const struct service *service);
/* *ret_is_set is false if the bucket is past the retention, or has been freed. A dry run changes nothing. */
MUST_USE enum err command_set_bucket(struct command_context *c, struct key key, struct bucket_amount bucket,
                                     bool is_dry_run, bool *ret_is_set, char ret_detail[METER_DETAIL_BYTES]);
/* One slice, as keyspace_meter_leaves_step. `ids` may be NULL; after their first page, there are no leaves. */
MUST_USE enum err command_list_buckets(struct command_context *c, struct key key, struct meter_scan *scan,
                                       struct buffer *leaves, struct id_page *ids);
/* Moves an empty page to a client's cursor. That of another node fills it. Fails like command_follow_cursor. */
MUST_USE enum err command_resume_ids(struct command_context *c, struct key key, struct cursor from,
                                     struct id_page *page, bool *ret_is_filled);
MUST_USE enum err command_add_ids(struct command_context *c, struct key key, const struct id_import *import,
                                  uint64_t *ret_added);

/* Why the answer to a query may still change. */
#define INCOMPLETENESS_LIST(X)                                                                                         \
    X(RANGE_NOT_ENDED, "range_not_ended")                                                                              \
    X(CLOCK_SKEW, "clock_skew")                                                                                        \
    X(MEMBER_UNREACHABLE, "member_unreachable")                                                                        \
    X(NOT_CONFIRMED, "not_confirmed")                                                                                  \
    X(DUPLICATES_WAITING, "duplicates_waiting")                                                                        \
    X(REPAIR_PENDING, "repair_pending")                                                                                \
    X(STEPS_UNVERIFIED, "steps_unverified")                                                                            \
    X(EVENTS_UNVERIFIED, "events_unverified")

#define X(name, text) INCOMPLETE_##name,
enum completeness { COMPLETE, INCOMPLETENESS_LIST(X) };
#undef X
/* These two are not for COMPLETE. The detail is a sentence without a full stop. */
const char *incompleteness_reason(enum completeness why);
void incompleteness_describe(const struct command_context *c, enum completeness why,
                             char ret_detail[METER_DETAIL_BYTES]);

struct meter_query {
    struct usage_range range;
    enum completeness completeness; /* from command_begin_usage */
    struct usage usage;             /* zero it before each meter */
    char detail[METER_DETAIL_BYTES];
};
/* Parses the range, and finds out whether it is complete. ERR_PARTIAL: the client is blocked while the members are
 * asked; dispatch the request again when it wakes. One confirmation serves all the requests that had arrived by then.
 * ERR_INVALID with a detail; ERR_NOMEM. */
MUST_USE enum err command_begin_usage(struct command_context *c, const struct range_words *words,
                                      struct meter_query *q);
/* One slice; ERR_PARTIAL if there are more. Sets range.sums and the usage, and the completeness if that is COMPLETE and
 * this meter is not. */
MUST_USE enum err command_usage(struct command_context *c, struct key key, struct meter_query *q);

struct sum_text {
    char text[INT128_TEXT_BYTES + DECIMAL_PLACES + 2];
};
/* Like decimal_format, for a sum of any size. */
struct bytes sum_format(decimal sum, struct sum_text *room);

#endif
