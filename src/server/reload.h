/* SPDX-License-Identifier: Apache-2.0 */
/* reload: what SIGHUP does. Each file is reloaded independently; after an error its previous contents stay in force.
 * The config file is only compared with the running settings.
 *
 * Certificates are also reloaded when their files change, because the tools that renew them often cannot send a signal.
 * Users and peer secrets are not: a truncated file would be valid, and the reload would close connections. */
#ifndef QUIPU_SERVER_RELOAD_H
#define QUIPU_SERVER_RELOAD_H

#include "server/serve.h"

#include <stdbool.h>

/* Whether the node has any file to reload. */
bool reload_has_files(const struct guards *guards);
/* Main thread. Logs each result. True if users were revoked: the caller closes their connections. */
bool reload_files(const struct settings *settings, const struct guards *guards);
/* Main thread, every few seconds. Logs the result once for each change. */
void reload_changed_certificates(const struct guards *guards);

#endif
