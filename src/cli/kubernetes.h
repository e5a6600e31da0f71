/* SPDX-License-Identifier: Apache-2.0 */
/* kubernetes: reads the number of replicas of the node's StatefulSet from the Kubernetes API, for server/scaling.h. It
 * is in this folder because the HTTP client is. */
#ifndef QUIPU_CLI_KUBERNETES_H
#define QUIPU_CLI_KUBERNETES_H

#include "config/settings.h"
#include "server/scaling.h"

struct kubernetes {
    struct replica_source source; /* first, so that `read` finds the rest */
    const char *account_dir;
    struct endpoint api;
};

/* Checks the node ID and the variables that Kubernetes sets, without contacting the API. The settings must name an
 * account directory, and outlive the result. ERR_INVALID with one line in ret_error. */
MUST_USE enum err kubernetes_init(struct kubernetes *k, const struct settings *settings,
                                  char ret_error[SCALING_ERROR_BYTES]);

#endif
