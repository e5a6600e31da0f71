/* SPDX-License-Identifier: Apache-2.0 */
/* watch: prints one line per change until interrupted. After a disconnect it reconnects and resumes at the last
 * event. Each shard has its own stream and thread. */
#include "cli/dispatch.h"
#include "cli/events.h"
#include "cli/fan_out.h"
#include "cli/key_shown.h"
#include "cli/nodes.h"

#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#define RETRY_S 1
#define RETRY_S_MAX 16

struct streams {
    pthread_mutex_t output_lock;
    atomic_bool is_over; /* the output is closed, or a stream has failed */
};

struct watch {
    struct streams *all;
    const struct options *options;
    struct output *out;
    struct events events;
    bool is_malformed;
};

static void put_key(void *context, const json_t *object)
{
    struct watch *w = context;
    struct key_shown key = { 0 };
    const bool has_types = w->options->types != 0;
    w->is_malformed |= !(has_types ? key_shown_read(object, &key) : key_shown_read_integer(object, "value", &key));
    if (json_is_false(json_object_get(object, "exists"))) key.value = bytes_of_text("-");
    if (!w->is_malformed && w->options->json) {
        output_json(w->out, object);
    } else if (!w->is_malformed) {
        output_shown(w->out, key.name);
        buffer_u8(&w->out->text, '\t');
        output_shown(w->out, key.value);
        if (has_types) buffer_u8(&w->out->text, '\t');
        if (has_types) output_shown(w->out, bytes_of_text(key.type ? key.type : "-"));
        buffer_u8(&w->out->text, '\n');
    }
    key_shown_release(&key);
}

static void warn_of_missed(void *context)
{
    const struct watch *w = context;
    output_error(w->out, "some changes were missed; showing current values for names without a *");
}

static bool take_part(void *context, struct bytes part)
{
    struct watch *w = context;
    const bool has_warned = w->events.skipped_hash, has_warned_of_others = w->events.skipped_other;
    REQUIRE(pthread_mutex_lock(&w->all->output_lock) == 0);
    w->is_malformed |= !events_take(&w->events, part);
    if (w->events.skipped_hash && !has_warned) output_error(w->out, SKIPPED_HASH_TEXT);
    if (w->events.skipped_other && !has_warned_of_others) output_error(w->out, SKIPPED_TYPES_TEXT);
    if (!output_flush(w->out)) w->all->is_over = true;
    REQUIRE(pthread_mutex_unlock(&w->all->output_lock) == 0);
    return !w->is_malformed && !w->all->is_over;
}

static bool is_wanted(void *context, uint32_t waited_s)
{
    const struct watch *w = context;
    (void)waited_s;
    return !w->all->is_over;
}

/* In a shard, the stream may continue on another node. */
static void await_retry(const struct watch *w, unsigned pause_s, struct endpoint *node)
{
    struct failure failure; /* the next request reports it */
    uint32_t index = 0;
    for (; pause_s > 0 && !w->all->is_over; pause_s--) (void)sleep(1);
    if (w->options->shard && nodes_probe(w->options, &index, &failure)) *node = nodes_at(w->options, index);
}

static int follow(const struct options *o, struct output *out, void *context)
{
    if (!events_concern_shard(o)) return EXIT_OK;
    unsigned pause_s = RETRY_S;
    struct endpoint node = o->node;
    struct watch w = { .all = context,
                       .options = o,
                       .out = out,
                       .events = { .value = put_key, .resync = warn_of_missed, .selection = o } };
    struct buffer path = { 0 };
    w.events.context = &w;
    const char *target = events_path(o, &path);
    for (bool reconnects = true; reconnects;) {
        const struct question q = { .node = &node,
                                    .db = o->db,
                                    .waiting = is_wanted,
                                    .path = target,
                                    .context = &w,
                                    .part = take_part,
                                    .event_id = w.events.id[0] ? w.events.id : NULL };
        buffer_clear(&w.events.line);
        const bool was_accepted = ask_streamed(o, out, &q);
        w.is_malformed |=
            was_accepted && !w.all->is_over && w.events.id[0] == '\0'; /* a node's stream always has an event ID */
        reconnects = w.events.id[0] != '\0' && !w.is_malformed && !w.all->is_over;
        if (was_accepted) pause_s = RETRY_S;
        if (reconnects && was_accepted) output_error(out, "%s closed the connection; reconnecting", node.text);
        if (reconnects) await_retry(&w, pause_s, &node);
        if (pause_s < RETRY_S_MAX) pause_s *= 2;
    }
    w.all->is_over = true;
    if (w.is_malformed) (void)ask_report_unexpected(out, &node);
    buffer_release(&w.events.line);
    buffer_release(&path);
    return EXIT_FAILED;
}

int subcommand_watch(const struct options *o, struct output *out)
{
    struct streams all = { .output_lock = PTHREAD_MUTEX_INITIALIZER };
    return fan_out(o, out, FAN_OUT_CONCURRENT, follow, &all);
}
