/* SPDX-License-Identifier: Apache-2.0 */
/* known_hosts: the hosts that a peer's certificate may name if it does not list serverAuth (net/links.h). They are
 *
 *  (1) the hosts of the members that have not left, including this node;
 *  (2) the hosts in --peers, and the addresses to which its DNS names last resolved;
 *  (3) the hosts that the shards file lists, and the members that the other shards last reported.
 *
 * Each comes from the operator or from an authenticated node. The view's contacts do not count, because discovery adds
 * them for any sender, and neither does the name in the peer's own HELLO. */
#ifndef QUIPU_SERVER_KNOWN_HOSTS_H
#define QUIPU_SERVER_KNOWN_HOSTS_H

#include "command/shard_table.h"
#include "net/names.h"

struct known_hosts {
    const struct view *view;
    const struct names *peers;
    struct shard_table *shards; /* NULL: none */
};

/* host: a DNS name, or an IP address without brackets. */
typedef bool host_matcher(void *context, const char *host);

/* Whether one of the hosts matches. Call it on the loop of `peers`. */
bool known_hosts_match(const struct known_hosts *known, host_matcher *matches, void *context);

#endif
