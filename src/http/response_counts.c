/* SPDX-License-Identifier: Apache-2.0 */
#include "http/response_counts.h"

#include "command/metric.h"

#include <inttypes.h>

#define METHODS (METHOD_OTHER + 1u)
#define SERIES (ROUTES_MAX * METHODS * HTTP_STATUSES)

static const char *const methods[METHODS] = {
    [METHOD_GET] = "GET",       [METHOD_HEAD] = "HEAD",       [METHOD_POST] = "POST",   [METHOD_PUT] = "PUT",
    [METHOD_DELETE] = "DELETE", [METHOD_OPTIONS] = "OPTIONS", [METHOD_OTHER] = "other",
};

void response_counts_add(struct response_counts *r, enum method method, const struct answer *answer)
{
    const uint32_t status = http_status_index(answer->status);
    if (method > METHOD_OTHER || answer->route == 0) method = METHOD_OTHER; /* a malformed request has none */
    count_add(&r->counts[(answer->route * METHODS + method) * HTTP_STATUSES + status], 1);
}

void response_counts_merge(struct response_counts *sum, const struct response_counts *part)
{
    for (uint32_t i = 0; i < SERIES; i++) count_add(&sum->counts[i], atomic_load(&part->counts[i]));
}

void response_counts_write(const struct response_counts *r, struct buffer *out)
{
    metric_header(out, "quipu_http_responses_total", "counter", "HTTP responses by route, method and status code.");
    for (uint32_t i = 0; i < SERIES; i++) {
        const uint64_t count = atomic_load(&r->counts[i]);
        if (count == 0) continue;
        const uint32_t endpoint = i / HTTP_STATUSES;
        buffer_printf(out, "quipu_http_responses_total{route=\"%s\",method=\"%s\",code=\"%u\"} %" PRIu64 "\n",
                      router_path(endpoint / METHODS), methods[endpoint % METHODS],
                      http_statuses[i % HTTP_STATUSES].code, count);
    }
}
