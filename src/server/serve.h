/* SPDX-License-Identifier: Apache-2.0 */
/* serve: the whole life of `quipu serve`, on the calling thread. */
#ifndef QUIPU_SERVER_SERVE_H
#define QUIPU_SERVER_SERVE_H

#include "base/err.h"

struct settings;
struct secrets;
struct tls_door;
struct users;

/* Whom the node serves, and how. All of it outlives serve_run, and SIGHUP reloads it. */
struct guards {
    struct users *users;     /* NULL: nobody has to log in */
    struct tls_door *tls;    /* NULL: nobody can speak TLS */
    struct secrets *secrets; /* NULL: peers need to know none */
};

/* Returns the exit status: 0 after SIGTERM or SIGINT, once everything is durable; 1 after a line in the log.
 * The caller has set up the log. */
MUST_USE int serve_run(const struct settings *settings, const struct guards *guards);

#endif
