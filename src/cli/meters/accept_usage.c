/* SPDX-License-Identifier: Apache-2.0 */
/* The accept-usage subcommand. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"

static int show_accepted(const struct options *o, struct output *out, const json_t *answer)
{
    const json_t *range = json_object_get(answer, "accepted");
    const char *from = ask_text(range, "from"), *to = ask_text(range, "to");
    if (!json_is_object(answer) || (range && (!from || !to))) return ask_report_unexpected(out, &o->node);
    if (o->json)
        output_json(out, answer);
    else if (range)
        output_line(out, "accepted the usage from %s to %s", from, to);
    else
        output_line(out, "no usage is unverified");
    return EXIT_OK;
}

static int accept_in_shard(const struct options *o, struct output *out, void *context)
{
    (void)context;
    const struct question q = { .method = "POST",
                                .path = "/v1/cluster/accept-usage",
                                .indeterminate_hint = "check quipu status, and repeat the command if it still warns" };
    json_t *answer = ask(o, out, &q);
    const int status = answer ? show_accepted(o, out, answer) : EXIT_FAILED;
    json_decref(answer);
    return status;
}

int subcommand_accept_usage(const struct options *o, struct output *out)
{
    return fan_out_reports(o, out, accept_in_shard, NULL);
}
