/* SPDX-License-Identifier: Apache-2.0 */
/* metrics: the part of GET /metrics that comes from the server's threads, certificates and descriptors. */
#ifndef QUIPU_SERVER_OPS_METRICS_H
#define QUIPU_SERVER_OPS_METRICS_H

#include "base/bytes.h"

/* service_ops.metrics */
void server_write_metrics(void *server, struct buffer *out);

#endif
