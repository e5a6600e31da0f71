/* SPDX-License-Identifier: Apache-2.0 */
/* site: the host names by which this node may be reached, and the web origins that may call it.
 *
 * A hostile page can run behind the firewall, in the browser of a user who can reach this node. Two checks keep it out:
 *
 *  (1) Host. An attacker can point their own name at this node (DNS rebinding); the browser then treats both as one
 *      origin and lets the page read everything. So Host must be a known name of the node. An IP address is always
 *      accepted, since it cannot be rebound.
 *  (2) Origin. Browsers send it with every request that could change something. Other clients do not send it.
 *
 * Local-network names (without a dot, or under .local, .internal or .svc) are accepted if the node listens beyond
 * loopback, because an attacker who can forge them can reach it anyway. */
#ifndef QUIPU_HTTP_SITE_H
#define QUIPU_HTTP_SITE_H

#include "access/access.h"
#include "base/bytes.h"

#include <stdbool.h>

struct executor;

struct site {
    const char *own[2];              /* hosts of the node id and of the bind address */
    const char *hosts, *origins;     /* additionally allowed: comma-separated lists, or NULL */
    bool is_shared;                  /* listens beyond loopback */
    const struct access *access;     /* NULL: no login is required */
    const struct executor *executor; /* NULL: the routes that run Redis commands do not exist */
};

/* The result of the Host and Origin checks. */
struct caller {
    bool host_is_known, origin_is_known;
    struct bytes origin; /* the allowed cross-site origin, in the site's memory; or empty */
};

/* host and origin are the header values, empty if absent. */
struct caller site_caller(const struct site *site, struct bytes host, struct bytes origin);

/* Validate the items of the lists. A host is a name without a port. An origin is scheme://host[:port] as browsers send
 * it, so without the scheme's default port. "null" is invalid, since any page can have that origin. */
bool site_host_is_valid(struct bytes host);
bool site_origin_is_valid(struct bytes origin);

#endif
