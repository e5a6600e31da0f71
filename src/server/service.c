/* SPDX-License-Identifier: Apache-2.0 */
#include "server/service.h"

#include "command/activity.h"
#include "command/budget/call.h"
#include "command/cursor_answer.h"
#include "command/meter/time_zone.h"
#include "os/clock.h"
#include "os/log.h"
#include "os/loop.h"
#include "os/zone_file.h"
#include "server/disk/files.h"
#include "server/ops/audit_log.h"
#include "server/ops/backup.h"
#include "server/ops/loading_wait.h"
#include "server/ops/metrics.h"
#include "server/ops/node_call.h"
#include "server/worker/scheduler.h"
#include "server/worker/verifier.h"

#include <stdio.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

static const struct view *service_view(void *server)
{
    struct server *s = server;
    return node_loop_view(s->node_loop);
}

static enum err service_join(void *server, struct bytes address)
{
    struct server *s = server;
    struct endpoint endpoint;
    enum err err = endpoint_parse(address, &endpoint);
    return err == ERR_OK ? node_loop_seed(s->node_loop, endpoint.text, false) : err;
}

/* 0 if it is unavailable. */
static uint64_t resident_bytes(void)
{
    size_t bytes;
    return uv_resident_set_memory(&bytes) == 0 ? bytes : 0;
}

static uint64_t timeval_us(struct timeval t)
{
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_usec;
}

static void service_report_missing_zone(void *server, const char *name)
{
    struct server *s = server;
    spinlock_take(&s->missing_zone_lock);
    snprintf(s->missing_zone, sizeof s->missing_zone, "%s", name);
    spinlock_give(&s->missing_zone_lock);
    log_line(LOG_WARN, "cannot load the time zone %s, which a budget uses; install or update tzdata", name);
}

static void check_missing_zone(struct server *s, char ret_name[ZONE_NAME_BYTES])
{
    struct buffer file = { 0 };
    struct time_zone zone;
    spinlock_take(&s->missing_zone_lock);
    memcpy(ret_name, s->missing_zone, ZONE_NAME_BYTES);
    spinlock_give(&s->missing_zone_lock);
    if (zone_file_read(bytes_of_text(ret_name), &file) == ERR_OK && time_zone_parse(buffer_view(&file), &zone))
        ret_name[0] = '\0';
    buffer_release(&file);
}

static void service_info(void *server, struct service_info *ret_info)
{
    struct server *s = server;
    struct rusage usage = { 0 };
    (void)getrusage(RUSAGE_SELF, &usage); /* cannot fail with these arguments */
    *ret_info = (struct service_info){
        .version = QUIPU_VERSION,
        .pid = (uint64_t)getpid(),
        .port = s->settings->listen.port,
        .uptime_ms = clock_ms() - s->started_ms,
        .started_at_s = s->started_at_s,
        .workers = s->workers_count,
        .clients = atomic_load(&s->traffic.clients),
        .clients_max = s->traffic.clients_max,
        .memory_bytes = resident_bytes(),
        .max_memory = keyspace_bytes_limit(s->keyspace),
        .client_bytes = atomic_load(&s->traffic.memory.bytes),
        .client_bytes_max = s->traffic.memory.bytes_max,
        .cpu_user_us = timeval_us(usage.ru_utime),
        .cpu_system_us = timeval_us(usage.ru_stime),
        .durability_sync = s->settings->durability_sync,
        .is_cluster_mode = s->settings->is_cluster_mode || s->settings->shard_table,
        .data_dir_none = s->settings->data_dir_none,
        .journal_sync_p99_us = writer_sync_p99_us(s->writer),
        .certificate = tls_context_state(s->tls),
    };
    check_missing_zone(s, ret_info->missing_zone);
    const struct flush_state journal = flush_state(writer_queue(s->writer));
    ret_info->journal_bytes = journal.bytes;
    ret_info->snapshot_bytes = journal.snapshot_bytes;
}

/* Never 0, which means "not reported". */
static void fingerprint_settings(const struct server *server, uint64_t ret_settings[SHARED_SETTING_COUNT])
{
    const struct settings *s = server->settings;
    ret_settings[SHARED_CLUSTER_MODE] = 1u + s->is_cluster_mode;
    ret_settings[SHARED_SLOT_MAP] = 1u + s->has_slot_map;
    ret_settings[SHARED_SENTINEL] = member_name_hash(s->sentinel);
    ret_settings[SHARED_ID_WINDOW] = s->id_window_ms;
    /* Members that use the default agree, even if their machines differ. */
    ret_settings[SHARED_ID_MEMORY] = s->is_id_memory_default ? ID_MEMORY_DEFAULT : s->id_memory;
    ret_settings[SHARED_FORGET_AFTER] = 1 + s->forget_after_ms;
    ret_settings[SHARED_BARRIER_TIMEOUT] = s->barrier_timeout_ms;
    ret_settings[SHARED_METER_MINUTES] = s->meter_minutes_ms;
    ret_settings[SHARED_METER_HOURS] = s->meter_hours_ms;
    ret_settings[SHARED_METER_DAYS] = s->meter_days_ms;
    ret_settings[SHARED_METER_IDS] = s->meter_ids_ms > 0 ? s->meter_ids_ms : 1;
    ret_settings[SHARED_BUDGET_IDS] = s->budget_ids_ms;
    ret_settings[SHARED_USERS] = (server->access.users ? users_fingerprint(server->access.users) : 0) | 1;
}

void server_usage(const struct server *s, struct member_usage *ret_usage)
{
    *ret_usage = (struct member_usage){ .version = QUIPU_VERSION, .memory_bytes = resident_bytes() };
    fingerprint_settings(s, ret_usage->settings);
    if (!s->files) return;
    const struct flush_state journal = flush_state(writer_queue(s->writer));
    ret_usage->disk_bytes = journal.bytes + journal.snapshot_bytes;
    struct statvfs system;
    if (fstatvfs(files_directory(s->files), &system) == 0)
        ret_usage->disk_free_bytes = (uint64_t)system.f_bavail * system.f_frsize;
}

static bool service_is_durable(void *server, uint64_t commit)
{
    return commit <= watermark_released(&((struct server *)server)->watermark);
}

static uint64_t service_stat(void *server, enum stats_item stat)
{
    struct server *s = server;
    uint64_t sum =
        stats_get(&s->node_stats, stat) + stats_get(&s->main_stats, stat) + stats_get(writer_stats(s->writer), stat);
    for (uint32_t i = 0; i < s->workers_count; i++) sum += stats_get(worker_stats(s->workers[i]), stat);
    return sum;
}

static uint64_t service_wall_us(void *server)
{
    return keyspace_time_us(((const struct server *)server)->keyspace, clock_wall_us(), clock_us());
}

/* All workers read the clock, so it is written only if the millisecond has changed. */
static void service_tick_clock(void *server)
{
    struct keyspace *k = ((const struct server *)server)->keyspace;
    const uint64_t wall_us = clock_wall_us();
    if (wall_us / 1000 != keyspace_clock_ms(k)) keyspace_tick_clock(k, wall_us, clock_us());
}

static void *service_await_clear(void *worker, const atomic_bool *flag, uint32_t timeout_ms,
                                 void (*done)(void *context), void *context)
{
    return loading_wait_start(worker_loop(worker), flag, timeout_ms, done, context);
}

static void service_commit(void *server)
{
    struct server *s = server;
    node_loop_note_dirty(s->node_loop);
}

static void service_stop(void *server)
{
    struct server *s = server;
    atomic_store(&s->is_stop_asked, true);
    loop_wake(s->report);
}

static void service_end_killed(void *server)
{
    struct server *s = server;
    for (uint32_t i = 0; i < s->workers_count; i++) worker_end_killed(s->workers[i]);
}

bool server_answer_query(void *context, struct bytes question, struct buffer *out)
{
    struct server *s = context;
    if (question.len > 0 && question.ptr[0] == SUBJECT_PAGE) return cursor_answer(s->keyspace, question, out);
    sample_set_time(&s->sample, clock_ms());
    return activity_answer(&s->sample, question, out) == ERR_OK;
}

static void *access_log_in(void *worker, struct bytes name, struct bytes password, login_done *done, void *context)
{
    struct logins *logins = worker_server(worker)->logins;
    const struct user *user = logins_recognize(logins, name, password);
    if (user) {
        done(context, ERR_OK, user);
        return logins; /* a handle that is never cancelled */
    }
    struct login *login = NULL;
    enum err err = logins_begin(logins, worker_loop(worker), name, password, done, context, &login);
    return err == ERR_OK ? login : NULL;
}

struct access server_access(const struct users *users)
{
    return (struct access){ .users = users, .log_in = access_log_in, .log_in_cancel = logins_cancel };
}

static bool run_step(void *service, struct bytes step, uint64_t until_ms, struct step_marks *marks,
                     struct buffer *result)
{
    return clock_ms() <= until_ms && budget_transfer_run(service, step, marks, result);
}

void server_run_steps(struct server *s, struct node *node, uint64_t random_seed)
{
    random_init(&s->step_random, random_seed);
    s->step_service = server_service(s);
    s->step_service.ops = &server_service_ops;
    s->step_service.stats = &s->node_stats;
    s->step_service.random = &s->step_random;
    node_run_steps(node, run_step, &s->step_service);
}

const struct service_ops server_service_ops = {
    .view = service_view,
    .join = service_join,
    .info = service_info,
    .stat = service_stat,
    .is_durable = service_is_durable,
    .metrics = server_write_metrics,
    .verify = worker_verify,
    .verify_cancel = verifier_cancel,
    .wall_us = service_wall_us,
    .tick_clock = service_tick_clock,
    .read_zone = zone_file_read,
    .report_missing_zone = service_report_missing_zone,
    .admin_request = node_call_admin_request,
    .admin_request_cancel = node_call_cancel,
    .query = node_call_query,
    .ack = node_call_ack,
    .ack_cancel = node_call_cancel,
    .await_clear = service_await_clear,
    .await_clear_cancel = loading_wait_cancel,
    .schedule = worker_schedule,
    .unschedule = scheduler_remove,
    .backup = backup_begin,
    .backup_next = backup_next,
    .backup_end = backup_end,
    .audit = audit_log,
    .waker_new = waker_new,
    .waker_wake = waker_wake,
    .waker_free = waker_free,
    .set_exclusive = worker_set_exclusive,
    .commit = service_commit,
    .stop = service_stop,
    .end_killed = service_end_killed,
};
