/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/meters.h"

#include "command/meter/calendar.h"
#include "node/lost_usage.h"

#include <inttypes.h>
#include <stdio.h>

static struct meter_times retention_of(const struct command_context *c)
{
    struct meter_times retention;
    _Static_assert(sizeof retention.ms == sizeof c->service->meter_retention_ms, "one for each resolution");
    memcpy(retention.ms, c->service->meter_retention_ms, sizeof retention.ms);
    return retention;
}

static struct time_text shown(uint64_t ms)
{
    return calendar_format((int64_t)ms, 0);
}

bool meter_time_parse(struct bytes text, uint64_t *ret_ms, bool *ret_lacks_offset)
{
    struct parsed_time time;
    if (!calendar_parse(text, &time)) return false;
    *ret_ms = (uint64_t)time.ms;
    *ret_lacks_offset = time.is_local;
    return true;
}

struct bytes sum_format(decimal sum, struct sum_text *room)
{
    if (sum > DECIMAL_MAX || sum < DECIMAL_MIN)
        return bytes_of_text(
            amount_text((struct amount){ sum / DECIMAL_ONE, (int64_t)(sum % DECIMAL_ONE) }, room->text));
    struct decimal_text narrow;
    const struct bytes text = decimal_format(sum, &narrow);
    return bytes_of(memcpy(room->text, text.ptr, text.len), text.len);
}

/* Writing */

static enum err refuse_time(uint64_t at_ms, const struct recorded *recorded, char ret_detail[METER_DETAIL_BYTES])
{
    if (recorded->outcome == RECORD_NO_TIME) {
        snprintf(ret_detail, METER_DETAIL_BYTES,
                 "this node's clock has jumped, is skewed or has not yet been checked against its peers, so nothing "
                 "was recorded; send it again, and check NTP if this lasts");
        return ERR_SKEWED;
    }
    const char *when = at_ms == METER_NOW ? "the present" : "the time ";
    const struct time_text at = at_ms == METER_NOW ? (struct time_text){ "" } : shown(at_ms);
    if (recorded->outcome == RECORD_TOO_EARLY)
        snprintf(ret_detail, METER_DETAIL_BYTES, "%s%s is more than an hour in the future; the latest allowed is %s",
                 when, at.text, shown(recorded->limit_ms).text);
    else
        snprintf(ret_detail, METER_DETAIL_BYTES,
                 "%s%s is beyond the meter's retention, which begins at %s; times are in milliseconds", when, at.text,
                 shown(recorded->limit_ms).text);
    return ERR_STALE;
}

uint64_t command_meter_reserve_bytes(const struct service *service)
{
    return meter_reserve_bytes(service->keyspace);
}

/* At most once a minute for each worker. */
static void warn_of_reserve(const struct command_context *c)
{
    static _Thread_local uint64_t warned_minute;
    if (meter_reserve_state(c->service->keyspace, 0) == RESERVE_UNUSED) return;
    const uint64_t minute = keyspace_clock_ms(c->service->keyspace) / MINUTE_MS;
    if (minute != warned_minute) command_audit(c, AUDIT_METER_RESERVE, NULL, 0);
    warned_minute = minute;
}

const char *record_memory_detail(const struct command_context *c, enum err err)
{
    if (err != ERR_NOMEM || meter_reserve_state(c->service->keyspace, 0) != RESERVE_EXHAUSTED) return NULL;
    return "the event was not recorded: used memory exceeds 'maxmemory' and the meters' reserve; raise --max-memory or "
           "delete keys, and send it again";
}

const char *event_denial(const struct command_context *c, const struct meter_event *event)
{
    return event->amount < 0 && !user_may(c->user, RIGHT_WRITE) ? "a spender may not record a negative amount" : NULL;
}

enum err command_record(struct command_context *c, struct key key, const struct meter_event *event,
                        struct record_result *ret_result)
{
    enum err err = event_denial(c, event) ? ERR_DENIED : command_check_key(c, RIGHT_SPEND, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    const struct meter_times retention = retention_of(c);
    struct recorded recorded;
    struct meter_event request = *event;
    request.is_remembered = event_may_be_replay(c->service, event) && event->at_ms != METER_NOW;
    err = keyspace_meter_record(c->service->keyspace, &ref, &retention, &request, &recorded);
    command_depend_on(c, recorded.commit);
    if (err != ERR_OK) {
        command_audit_refusal(c, err);
        return err;
    }
    ret_result->is_replay = recorded.outcome == RECORD_REPLAYED;
    if (recorded.outcome != RECORD_APPLIED && !ret_result->is_replay)
        return refuse_time(event->at_ms, &recorded, ret_result->detail);
    if (event->is_dry_run) return ERR_OK;
    warn_of_reserve(c);
    c->has_replay |= ret_result->is_replay;
    stats_add(c->service->stats, ret_result->is_replay ? STAT_replays : STAT_increments, 1);
    return ERR_OK;
}

enum err command_set_bucket(struct command_context *c, struct key key, struct bucket_amount bucket, bool is_dry_run,
                            bool *ret_is_set, char ret_detail[METER_DETAIL_BYTES])
{
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    const struct meter_times retention = retention_of(c);
    struct recorded recorded;
    err = keyspace_meter_set(c->service->keyspace, &ref, &retention, bucket, is_dry_run, &recorded);
    command_depend_on(c, recorded.commit);
    if (err != ERR_OK) command_audit_refusal(c, err);
    *ret_is_set = recorded.outcome == RECORD_APPLIED;
    const bool is_refused = recorded.outcome == RECORD_TOO_EARLY || recorded.outcome == RECORD_NO_TIME;
    return is_refused ? refuse_time(bucket_start_ms(bucket.bucket), &recorded, ret_detail) : err;
}

enum err command_add_ids(struct command_context *c, struct key key, const struct id_import *import, uint64_t *ret_added)
{
    enum err err = command_check_key(c, RIGHT_WRITE, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    const struct meter_times retention = retention_of(c);
    uint64_t commit;
    err = keyspace_meter_add_ids(c->service->keyspace, &ref, &retention, import, ret_added, &commit);
    command_depend_on(c, commit);
    c->has_replaced_meter |= err == ERR_OK && *ret_added > 0;
    if (err != ERR_OK) command_audit_refusal(c, err);
    return err;
}

/* Completeness */

const char *incompleteness_reason(enum completeness why)
{
#define X(name, text) [INCOMPLETE_##name] = text,
    static const char *const reasons[] = { INCOMPLETENESS_LIST(X) };
#undef X
    REQUIRE(why != COMPLETE);
    return reasons[why];
}

static void name_unreachable_member(const struct service *service, char ret_detail[METER_DETAIL_BYTES])
{
    const struct view *view = service->ops->view(service->server);
    for (uint32_t i = view->ring_count; i-- > 0;) {
        const struct view_member *m = view->ring[i];
        if (m->is_self || (m->heard && m->has_report)) continue;
        snprintf(ret_detail, METER_DETAIL_BYTES,
                 "the member %s is unreachable; restore it, or remove it with quipu forget", m->node);
    }
    if (bootstrap_is_waiting(view->bootstrap.state))
        snprintf(ret_detail, METER_DETAIL_BYTES,
                 "this node does not know its cluster yet; quipu status says which peer it waits for");
    view_drop(view);
}

void incompleteness_describe(const struct command_context *c, enum completeness why,
                             char ret_detail[METER_DETAIL_BYTES])
{
    const char *const details[] = {
        [INCOMPLETE_RANGE_NOT_ENDED] = admin_result_text(ADMIN_RESULT_NOT_YET),
        [INCOMPLETE_CLOCK_SKEW] = admin_result_text(ADMIN_RESULT_SKEWED),
        [INCOMPLETE_MEMBER_UNREACHABLE] = admin_result_text(ADMIN_RESULT_UNREACHABLE),
        [INCOMPLETE_NOT_CONFIRMED] = c->is_atomic ? "a transaction or script cannot wait for the members"
                                                  : admin_result_text(ADMIN_RESULT_UNCONFIRMED),
        [INCOMPLETE_DUPLICATES_WAITING] =
            "two nodes accepted the same id, and the duplicate has not been corrected yet",
        [INCOMPLETE_REPAIR_PENDING] = "an event reached only some of its buckets, which have not been repaired yet",
        [INCOMPLETE_STEPS_UNVERIFIED] =
            "a resent step or event may count twice; check the sums, then run quipu accept-usage",
        [INCOMPLETE_EVENTS_UNVERIFIED] = ("events may be missing, because a member was lost; resend them or check the "
                                          "sums, then run quipu accept-usage"),
    };
    REQUIRE(why != COMPLETE);
    snprintf(ret_detail, METER_DETAIL_BYTES, "%s", details[why]);
    if (why == INCOMPLETE_MEMBER_UNREACHABLE) name_unreachable_member(c->service, ret_detail);
}

static enum completeness completeness_of(enum admin_result result)
{
    switch (result) {
    case ADMIN_RESULT_DONE:
        return COMPLETE;
    case ADMIN_RESULT_NOT_YET:
        return INCOMPLETE_RANGE_NOT_ENDED;
    case ADMIN_RESULT_SKEWED:
        return INCOMPLETE_CLOCK_SKEW;
    case ADMIN_RESULT_UNREACHABLE:
        return INCOMPLETE_MEMBER_UNREACHABLE;
    default:
        return INCOMPLETE_NOT_CONFIRMED;
    }
}

static void on_confirmed(void *context, enum admin_result result)
{
    struct command_context *c = context;
    c->confirmation = result;
    blocked_complete(&c->blocked);
}

static bool confirmation_applies(const struct command_context *c, uint64_t end_ms)
{
    if (!c->waits.confirms_input) return false;
    if (c->confirmation == ADMIN_RESULT_DONE) return end_ms <= c->confirmed_ms;
    return c->confirmation != ADMIN_RESULT_NOT_YET || end_ms >= c->confirmed_ms;
}

/* A receipt is dated by its commit, so its event may be in the minute before. */
static bool is_unverified(const struct service *service, const struct usage_range *range)
{
    const struct time_range unverified = keyspace_unverified_range(service->keyspace);
    return unverified.to_ms > 0 && range->bounds_ms[0] <= unverified.to_ms &&
           usage_range_end_ms(range) + MINUTE_MS > unverified.from_ms;
}

static enum err confirm_range(struct command_context *c, const struct usage_range *range,
                              enum completeness *ret_completeness)
{
    const struct service *service = c->service;
    const uint64_t end_ms = usage_range_end_ms(range);
    *ret_completeness =
        end_ms > keyspace_clock_ms(service->keyspace) ? INCOMPLETE_RANGE_NOT_ENDED : INCOMPLETE_NOT_CONFIRMED;
    if (*ret_completeness == INCOMPLETE_RANGE_NOT_ENDED || c->is_atomic) return ERR_OK;
    if (confirmation_applies(c, end_ms)) {
        *ret_completeness = completeness_of(c->confirmation);
        if (*ret_completeness == COMPLETE && keyspace_may_lack_events(service->keyspace, range->bounds_ms[0]))
            *ret_completeness = INCOMPLETE_EVENTS_UNVERIFIED;
        if (*ret_completeness == COMPLETE && is_unverified(service, range))
            *ret_completeness = INCOMPLETE_STEPS_UNVERIFIED;
        return ERR_OK;
    }
    char time[24];
    snprintf(time, sizeof time, "%" PRIu64, end_ms);
    c->confirmed_ms = end_ms;
    c->confirmation = ADMIN_RESULT_UNCONFIRMED;
    blocked_prepare(&c->blocked);
    void *handle = service->ops->admin_request(service->worker, ADMIN_CONFIRM, bytes_of_text(time), on_confirmed, c);
    const enum err err = blocked_on(&c->blocked, handle, service->ops->admin_request_cancel);
    c->waits.confirms_input = err == ERR_OK;
    return err == ERR_OK ? ERR_PARTIAL : err;
}

/* Reading */

enum err command_begin_usage(struct command_context *c, const struct range_words *words, struct meter_query *q)
{
    const uint64_t now_ms = keyspace_clock_ms(c->service->keyspace);
    const enum err err = usage_range_init(&q->range, words, now_ms, c->service->ops->read_zone, q->detail);
    return err == ERR_OK ? confirm_range(c, &q->range, &q->completeness) : err;
}

static void describe_refusal(const struct usage *usage, char ret_detail[METER_DETAIL_BYTES])
{
    const uint64_t ms = usage->refused_ms, *available = usage->scan.available.ms;
    const char *needs = "is not a whole hour in UTC, and needs minutes";
    const char *remedy = "round the range to hours (" ROUND_SPELLINGS("hour") "), or raise --meter-minute-retention";
    if (ms < available[RESOLUTION_DAY]) {
        needs = "is beyond the retention";
        remedy = "start the range later, or raise --meter-day-retention";
    } else if (ms < available[RESOLUTION_HOUR] && ms % HOUR_MS == 0) {
        needs = "is not midnight in UTC, and needs hours";
        remedy = "use whole days in UTC, or raise --meter-hour-retention";
    } else if (ms < available[RESOLUTION_HOUR]) {
        remedy = "--round hour would need hours that are gone too, so use whole days in UTC, or raise "
                 "--meter-minute-retention";
    }
    snprintf(ret_detail, METER_DETAIL_BYTES,
             "a period that starts or ends at %s %s; available: minutes from %s, hours from %s, days from %s; %s for "
             "future periods",
             shown(ms).text, needs, shown(available[RESOLUTION_MINUTE]).text, shown(available[RESOLUTION_HOUR]).text,
             shown(available[RESOLUTION_DAY]).text, remedy);
}

static void record_read(struct command_context *c, struct key key, uint64_t commit)
{
    command_depend_on_key(c, key.hash, commit);
    stats_add(c->service->stats, STAT_reads, 1);
}

enum err command_usage(struct command_context *c, struct key key, struct meter_query *q)
{
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    const struct meter_times retention = retention_of(c);
    const struct usage_query query = { q->range.bounds_ms, q->range.sums, q->range.count, q->completeness == COMPLETE };
    err = keyspace_meter_usage_step(c->service->keyspace, &ref, &retention, &query, &q->usage);
    if (err == ERR_PARTIAL) return err;
    record_read(c, key, q->usage.scan.commit);
    command_record_lookup(c, q->usage.scan.exists);
    if (err == ERR_STALE) describe_refusal(&q->usage, q->detail);
    if (q->completeness == COMPLETE && q->usage.has_duplicates) q->completeness = INCOMPLETE_DUPLICATES_WAITING;
    if (q->completeness == COMPLETE && q->usage.needs_repair) q->completeness = INCOMPLETE_REPAIR_PENDING;
    return err;
}

enum err command_resume_ids(struct command_context *c, struct key key, struct cursor from, struct id_page *page,
                            bool *ret_is_filled)
{
    struct remote_page remote;
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err == ERR_OK)
        err = command_follow_cursor(c, &(struct page_request){ PAGE_OF_METER_IDS, .from = from, .name = key.name },
                                    &remote);
    if (err != ERR_OK) return err;
    page->cursor = remote.is_remote ? remote.next : from.position;
    while (reader_left(&remote.entries) > 0) {
        struct stored_id id = { .hash = reader_u64(&remote.entries) };
        if (!stored_id_decode_period(reader_bytes(&remote.entries, BUCKET_NAME_BYTES), &id)) return ERR_CORRUPT;
        buffer_bytes(&page->ids, bytes_of(&id, sizeof id));
    }
    *ret_is_filled = remote.is_remote;
    return buffer_end(&page->ids);
}

enum err command_list_buckets(struct command_context *c, struct key key, struct meter_scan *scan, struct buffer *leaves,
                              struct id_page *ids)
{
    enum err err = command_check_key(c, RIGHT_READ, key.name);
    if (err != ERR_OK) return err;
    const struct key_ref ref = command_key_ref(c, key);
    const struct meter_times retention = retention_of(c);
    struct keyspace *k = c->service->keyspace;
    err = ids && ids->cursor > 0 ? keyspace_meter_ids(k, &ref, ids, &scan->commit)
                                 : keyspace_meter_leaves_step(k, &ref, &retention, scan, leaves, ids);
    if (err != ERR_PARTIAL) record_read(c, key, scan->commit);
    return err;
}
