/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/fan_out.h"

#include "base/alloc.h"
#include "cli/ask.h"
#include "cli/shard_set.h"
#include "os/loop.h"

#include <stdlib.h>
#include <uv.h>

struct shard_task {
    struct options options;
    struct output *out;
    shard_action *action;
    void *context;
    uv_thread_t thread;
    int status;
};

static void run_task(void *argument)
{
    struct shard_task *task = argument;
    task->status = task->action(&task->options, task->out, task->context);
}

static int run_concurrently(const struct options *o, struct shard_task task)
{
    const size_t count = shard_count(o);
    struct shard_task *tasks = mem_alloc_zero(count, sizeof *tasks);
    if (!tasks) output_error(task.out, "%s", err_text(ERR_NOMEM));
    bool ok = tasks != NULL;
    for (size_t i = 0; ok && i < count; i++) {
        tasks[i] = task;
        ok = ask_select_shard(o, task.out, i, &tasks[i].options);
    }
    int status = ok ? EXIT_OK : EXIT_FAILED;
    for (size_t i = 0; ok && i < count; i++) {
        const int err = uv_thread_create(&tasks[i].thread, run_task, &tasks[i]);
        if (err == 0) continue;
        output_error(task.out, "cannot start a thread: %s", loop_strerror(err));
        _Exit(EXIT_FAILED); /* the threads that run may never end */
    }
    for (size_t i = 0; ok && i < count; i++) {
        REQUIRE(uv_thread_join(&tasks[i].thread) == 0);
        if (tasks[i].status > status) status = tasks[i].status;
    }
    mem_free(tasks);
    return status;
}

int fan_out(const struct options *o, struct output *out, enum fan_out_mode mode, shard_action *action, void *context)
{
    if (!ask_shards(o, out, 0)) return EXIT_FAILED;
    if (mode == FAN_OUT_CONCURRENT && spans_shards(o))
        return run_concurrently(o, (struct shard_task){ .out = out, .action = action, .context = context });
    int worst = EXIT_OK;
    for (size_t i = 0; i < shard_count(o) && (worst == EXIT_OK || mode == FAN_OUT_ALL); i++) {
        struct options shard;
        const int status = ask_select_shard(o, out, i, &shard) ? action(&shard, out, context) : EXIT_FAILED;
        if (status > worst) worst = status;
    }
    return worst;
}

/* Moves the shard's report from `out` to `reports`. Returns its verdict. */
static bool wrap_report(struct output *out, const struct remote_shard *shard, json_t *reports, const char *verdict)
{
    json_t *report = out->text.len > 0 ? json_loadb((char *)out->text.ptr, out->text.len, JSON_ALLOW_NUL, NULL) : NULL;
    const bool holds = verdict && json_is_true(json_object_get(report, verdict));
    json_t *item = json_pack("{s:i,s:i,s:o?}", "first", (int)shard->first, "last", (int)shard->last, "report", report);
    out->text.len = 0;
    if (json_array_append_new(reports, item) != 0) out->text.failed = true;
    return holds;
}

int fan_out_reports(const struct options *o, struct output *out, shard_action *action, const char *verdict)
{
    if (!ask_shards(o, out, 0)) return EXIT_FAILED;
    if (!spans_shards(o)) return action(o, out, NULL);
    json_t *reports = json_array();
    int worst = EXIT_OK;
    bool holds = true;
    for (size_t i = 0; i < shard_count(o); i++) {
        const struct remote_shard *shard = &o->shards->items[i];
        struct options selected;
        const bool is_reachable = ask_select_shard(o, out, i, &selected);
        if (!o->json)
            buffer_printf(&out->text, "%sshard %s%s\n", i > 0 ? "\n" : "", shard->range,
                          is_reachable ? "" : ": no node responds");
        const int status = is_reachable ? action(&selected, out, NULL) : EXIT_FAILED;
        if (status > worst) worst = status;
        if (o->json) holds &= wrap_report(out, shard, reports, verdict);
    }
    if (o->json && verdict) output_json_new(out, json_pack("{s:b,s:O}", verdict, holds, "shards", reports));
    if (o->json && !verdict) output_json_new(out, json_pack("{s:O}", "shards", reports));
    json_decref(reports);
    return worst;
}
