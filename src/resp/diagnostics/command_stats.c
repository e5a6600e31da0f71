/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/command_stats.h"

#include "base/alloc.h"
#include "command/metric.h"
#include "resp/table.h"

#include <inttypes.h>

#define X(name) #name,
static const char *const codes[] = { REPLY_ERRORS(X) };
#undef X

struct command_stats *command_stats_new(struct resp_stats *all)
{
    struct command_stats *worker = mem_alloc_zero(1, sizeof *worker);
    if (!worker) return NULL;
    spinlock_take(&all->lock);
    worker->next = all->first;
    all->first = worker;
    spinlock_give(&all->lock);
    return worker;
}

void resp_stats_release(struct resp_stats *all)
{
    while (all->first) {
        struct command_stats *worker = all->first;
        all->first = worker->next;
        mem_free(worker);
    }
}

static void sum_add(struct call_totals *sum, const struct call_counts *c)
{
    const uint64_t failed = atomic_load_explicit(&c->failed, memory_order_relaxed);
    sum->calls += atomic_load_explicit(&c->succeeded, memory_order_relaxed) + failed;
    sum->failed += failed;
    sum->rejected += atomic_load_explicit(&c->rejected, memory_order_relaxed);
    sum->us += atomic_load_explicit(&c->us, memory_order_relaxed);
}

static struct call_totals lifetime_totals(struct resp_stats *all, uint32_t number)
{
    struct call_totals sum = { 0 };
    spinlock_take(&all->lock);
    for (const struct command_stats *worker = all->first; worker; worker = worker->next)
        sum_add(&sum, &worker->commands[number]);
    spinlock_give(&all->lock);
    return sum;
}

struct call_totals resp_stats_sum(struct resp_stats *all, uint32_t number)
{
    struct call_totals since = { 0 }, lifetime = lifetime_totals(all, number);
    sum_add(&since, &all->since[number]);
    return (struct call_totals){ lifetime.calls - since.calls, lifetime.failed - since.failed,
                                 lifetime.rejected - since.rejected, lifetime.us - since.us };
}

static uint64_t lifetime_errors(struct resp_stats *all, enum reply_error error)
{
    uint64_t sum = 0;
    spinlock_take(&all->lock);
    for (struct command_stats *worker = all->first; worker; worker = worker->next)
        sum += atomic_load_explicit(&worker->errors[error], memory_order_relaxed);
    spinlock_give(&all->lock);
    return sum;
}

bool resp_stats_count_script_error(struct resp_stats *all, const char *text)
{
    struct script_code code = { 0 };
    const size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-.");
    if (len == 0 || len > SCRIPT_CODE_BYTES_MAX || text[len] != ' ') return false;
    memcpy(code.text, text, len);
    spinlock_take(&all->lock);
    uint32_t i = 0;
    while (i < all->script_codes_count && strcmp(all->script_codes[i].text, code.text) != 0) i++;
    const bool has_room = i < SCRIPT_CODES_MAX;
    if (has_room && i == all->script_codes_count) all->script_codes[all->script_codes_count++] = code;
    if (has_room) all->script_codes[i].count++;
    spinlock_give(&all->lock);
    if (has_room) atomic_fetch_add(&all->script_errors, 1);
    return has_room;
}

static void write_error(struct buffer *out, const char *code, uint64_t count)
{
    if (count > 0) buffer_printf(out, "errorstat_%s:count=%" PRIu64 "\r\n", code, count);
}

void resp_stats_write_errors(struct resp_stats *all, struct buffer *out)
{
    for (enum reply_error error = 0; error < REPLY_ERROR_COUNT; error++) {
        const uint64_t since = atomic_load(&all->errors_since[error]);
        write_error(out, codes[error], lifetime_errors(all, error) - since);
    }
    struct script_code copy[SCRIPT_CODES_MAX];
    spinlock_take(&all->lock);
    const uint32_t count = all->script_codes_count;
    memcpy(copy, all->script_codes, count * sizeof *copy);
    spinlock_give(&all->lock);
    for (uint32_t i = 0; i < count; i++) write_error(out, copy[i].text, copy[i].count);
}

void resp_stats_reset(struct resp_stats *all)
{
    spinlock_take(&all->lock);
    all->script_codes_count = 0;
    spinlock_give(&all->lock);
    for (uint32_t i = 0; i < REPLY_ERROR_COUNT; i++) {
        atomic_store(&all->errors_since[i], lifetime_errors(all, (enum reply_error)i));
    }
    for (uint32_t i = 0; i < COMMAND_STATS_MAX; i++) {
        const struct call_totals lifetime = lifetime_totals(all, i);
        atomic_store(&all->since[i].succeeded, lifetime.calls - lifetime.failed);
        atomic_store(&all->since[i].failed, lifetime.failed);
        atomic_store(&all->since[i].rejected, lifetime.rejected);
        atomic_store(&all->since[i].us, lifetime.us);
    }
}

static void write_result(struct buffer *out, const char *command, const char *result, uint64_t count)
{
    buffer_printf(out, "quipu_commands_total{command=\"%s\",result=\"%s\"} %" PRIu64 "\n", command, result, count);
}

/* A command in use has all three series, because rate() misses the increase that creates a series. */
static void write_command(struct resp_stats *all, struct buffer *out, const struct command *c)
{
    const struct call_totals sum = lifetime_totals(all, command_number(c));
    if (sum.calls + sum.rejected == 0) return;
    const struct command_name name = command_full_name(c);
    write_result(out, name.text, "ok", sum.calls - sum.failed);
    write_result(out, name.text, "error", sum.failed);
    write_result(out, name.text, "rejected", sum.rejected);
}

void resp_stats_write_metrics(struct resp_stats *all, struct buffer *out)
{
    metric_header(out, "quipu_commands_total", "counter",
                  "Known Redis protocol commands, including those of scripts: ok, error, or rejected before they ran.");
    for (const struct command *c = command_next(NULL); c; c = command_next(c)) write_command(all, out, c);
    metric_header(out, "quipu_command_errors_total", "counter",
                  "Redis protocol error replies by their first word; a script's own codes count as ERR.");
    for (enum reply_error error = 0; error < REPLY_ERROR_COUNT; error++)
        buffer_printf(out, "quipu_command_errors_total{code=\"%s\"} %" PRIu64 "\n", codes[error],
                      lifetime_errors(all, error) + (error == REPLY_ERR ? atomic_load(&all->script_errors) : 0));
}
