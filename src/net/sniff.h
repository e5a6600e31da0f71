/* SPDX-License-Identifier: Apache-2.0 */
/* sniff: detects a connection's protocol from its first bytes. */
#ifndef QUIPU_NET_SNIFF_H
#define QUIPU_NET_SNIFF_H

#include "base/bytes.h"

#define SNIFF_BYTES_MAX 1040 /* enough to decide: an inline GET of the longest key fits */

/* Replaces LINK_GREETING between nodes of different shards (server/shard_watch.h). Both are SNIFF_PEER. */
#define SHARD_GREETING "QUIPU/S\n"

enum sniff { SNIFF_MORE, SNIFF_TLS, SNIFF_PEER, SNIFF_HTTP, SNIFF_RESP };

enum sniff sniff_protocol(struct bytes first);

#endif
