/* SPDX-License-Identifier: Apache-2.0 */
/* site: under which names this node is reached, and which pages in browsers may ask it.
 *
 * A page of a stranger runs behind the firewall, in the browser of somebody who may ask this node. Two rules keep it
 * out:
 *
 *   Host    A stranger can let his own name point to this node (DNS rebinding); the browser then takes both for one
 *           site, and lets the page read everything. So a request has to name the node as its own people do. An address
 *           is always right, as nobody else decides where it leads.
 *   Origin  Browsers say which page a request comes from whenever it could change something. Programs say nothing.
 *
 * Names that only a local network gives out (without a dot, below .local, .internal or .svc) are right where the node
 * listens beyond loopback: who can forge them reaches it anyway. */
#ifndef QUIPU_HTTP_SITE_H
#define QUIPU_HTTP_SITE_H

#include "access/access.h"
#include "base/bytes.h"

#include <stdbool.h>

struct site {
    const char *own[2];          /* hosts of the node id and of the bind address */
    const char *hosts, *origins; /* what the user allows besides: lists with commas, NULL for none */
    bool is_shared;              /* listens beyond loopback */
    const struct access *access; /* NULL: nobody has to log in */
};

/* Who asks, as far as that says it. */
struct caller {
    bool host_is_known, origin_is_known;
    struct bytes origin; /* of another site whose pages may ask and read, in the site's memory; else empty */
};

/* host and origin as the request has them, empty for none. */
struct caller site_caller(const struct site *site, struct bytes host, struct bytes origin);

/* For the lists. A host: a name without a port. An origin: scheme://host or scheme://host:port, as browsers write it,
 * so without the scheme's own port, and no "null", which every page can be. */
bool site_host_is_valid(struct bytes host);
bool site_origin_is_valid(struct bytes origin);

#endif
