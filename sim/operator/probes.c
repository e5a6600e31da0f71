/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/probes.h"

#include "http/exchange.h"
#include "sim/world/session.h"

#include <stdio.h>

static const struct {
    const char *path;
    handler *get;
} routes[PROBE_COUNT] = {
    [PROBE_READY] = { "/readyz", ready_get },
    [PROBE_SYNCED] = { "/readyz/synced", synced_get },
    [PROBE_STRICT] = { "/readyz/strict", strict_get },
};

const char *probe_path(enum probe probe)
{
    return routes[probe].path;
}

static const struct view *current_view(void *session)
{
    const struct sim_session *x = session;
    return sim_view(x->sim, x->node);
}

struct probe_result probe_get(struct sim *s, uint32_t node, enum probe probe)
{
    if (!sim_is_up(s, node)) return (struct probe_result){ .body = "no answer" };
    struct sim_session session = { 0 };
    sim_session_open(&session, s, node);
    struct service_ops ops = *session.service.ops;
    ops.view = current_view;
    session.service.ops = &ops;

    struct answer answer = { 0 };
    routes[probe].get(
        &(struct exchange){ .context = &session.context, .service = &session.service, .answer = &answer });
    REQUIRE(buffer_end(&answer.body) == ERR_OK && answer.body.len > 0);
    struct probe_result result = { .passes = answer.status == 200 };
    snprintf(result.body, sizeof result.body, "%.*s", (int)answer.body.len - 1, (const char *)answer.body.ptr);
    buffer_release(&answer.body);
    sim_session_close(&session);
    return result;
}
