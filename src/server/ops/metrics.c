/* SPDX-License-Identifier: Apache-2.0 */
#include "server/ops/metrics.h"

#include "command/metric.h"
#include "resp/shared.h"
#include "server/service.h"

#include <inttypes.h>
#include <sys/resource.h>
#include <sys/stat.h>

static void write_requests(const struct server *s, struct buffer *out)
{
    const char *name = "quipu_request_duration_seconds";
    struct request_metrics sum = { 0 };
    for (uint32_t i = 0; i < s->workers_count; i++) worker_merge_metrics(s->workers[i], &sum);
    metric_header(out, name, "histogram",
                  "Time until the reply to a request, probe or whole pipeline may be sent, including waits for the "
                  "disk and peers, but not socket buffers. Sampled above 32 requests per second and worker.");
    metric_durations(out, name, "protocol=\"resp\"", &sum.resp_times);
    metric_durations(out, name, "protocol=\"http\"", &sum.http_times);
    response_counts_write(&sum.responses, out);
}

static void write_certificates(struct tls_expiry expiry, struct buffer *out)
{
    const char *name = "quipu_certificate_expiry_timestamp_seconds";
    metric_header(out, name, "gauge", "Earliest expiry time of the certificates loaded from --tls-cert or --tls-ca.");
    if (expiry.certificate >= 0)
        buffer_printf(out, "%s{certificate=\"node\"} %" PRId64 "\n", name, (int64_t)expiry.certificate);
    if (expiry.ca >= 0) buffer_printf(out, "%s{certificate=\"ca\"} %" PRId64 "\n", name, (int64_t)expiry.ca);
}

/* Since Linux 6.2, the directory's size is the number of descriptors. Listing it on older kernels would stall a worker
 * for milliseconds with many clients, so they go without that metric. */
static void write_descriptors(struct buffer *out)
{
    struct stat directory;
    struct rlimit limit;
    if (stat("/proc/self/fd", &directory) == 0 && directory.st_size > 0)
        metric_gauge(out, "process_open_fds", (uint64_t)directory.st_size, "Open file descriptors; needs Linux 6.2.");
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
        metric_gauge(out, "process_max_fds", limit.rlim_cur, "Limit on open file descriptors.");
}

void server_write_metrics(void *server, struct buffer *out)
{
    const struct server *s = server;
    write_requests(s, out);
    resp_stats_write_metrics(&s->resp->stats, out);
    writer_write_metrics(s->writer, out);
    if (s->tls) write_certificates(tls_context_expiry(s->tls), out);
    write_descriptors(out);
}
