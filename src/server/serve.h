/* SPDX-License-Identifier: Apache-2.0 */
/* serve: runs `quipu serve` from startup to shutdown, on the calling thread. */
#ifndef QUIPU_SERVER_SERVE_H
#define QUIPU_SERVER_SERVE_H

#include "base/err.h"

struct replica_source;
struct settings;
struct secrets;
struct tls_context;
struct users;

/* The node's credentials. They must outlive serve_run, and SIGHUP reloads them. */
struct guards {
    struct users *users;     /* NULL: no login is required */
    struct tls_context *tls; /* NULL: no TLS */
    struct secrets *secrets; /* NULL: peers need no secret */
};

/* Returns the exit status: 0 after SIGTERM or SIGINT, once everything is durable; 1 after a line in the log.
 * The caller has set up the log. replicas is NULL outside Kubernetes. */
MUST_USE int serve_run(const struct settings *settings, const struct guards *guards,
                       const struct replica_source *replicas);

#endif
