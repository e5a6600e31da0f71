/* SPDX-License-Identifier: Apache-2.0 */
/* connection: which node a subcommand connects to, as which user, and whether with TLS. A flag overrides its variable,
 * and otherwise the two have the same effect. The node's config file supplies the remaining values. */
#ifndef QUIPU_CLI_CONNECTION_H
#define QUIPU_CLI_CONNECTION_H

#include "cli/options.h"
#include "config/settings.h"

#define PACKAGED_CONFIG_FILE "/etc/quipu/quipu.conf"

/* Completes *o from o->flags, the environment and the config file. *o then points into *storage. ERR_INVALID or
 * ERR_NOMEM, with one line in ret_error. */
MUST_USE enum err connection_resolve(struct options *o, struct client_settings *storage,
                                     char ret_error[OPTIONS_ERROR_BYTES]);

#endif
