/* SPDX-License-Identifier: Apache-2.0 */
/* shard_watch: keeps the reports of the other shards current in the shard table, and answers their polls. Its links
 * have the TLS and the authentication of peer links, but their own greeting, so they never reach the core.
 *
 *  (1) A node polls one node of each other shard, its source: any byte asks for a report (shard_message.h).
 *  (2) While the source is missing or silent, or cannot confirm its primary, the node dials every address that the file
 *      or the last report names. So it finds nodes that are not in its file, and no dead address delays it.
 *  (3) A report with a better primary_state, or any usable one while the source is silent, makes its sender the source.
 *
 * One thread. */
#ifndef QUIPU_SERVER_SHARD_WATCH_H
#define QUIPU_SERVER_SHARD_WATCH_H

#include "command/shard_table.h"
#include "net/links.h"

struct shard_watch;

struct shard_watch_options {
    uv_loop_t *loop;
    struct shard_table *table;
    const char *cluster;     /* the name, without the slots */
    struct tls_context *tls; /* these three as in struct links_options */
    const struct secrets *secrets;
    uint64_t random_seed;
};

MUST_USE enum err shard_watch_new(const struct shard_watch_options *options, struct shard_watch **ret_watch);
/* As links_accept. */
void shard_watch_accept(struct shard_watch *w, int fd, struct tls *tls, struct bytes first, const char *address);
/* Updates the report of this node's own shard. */
void shard_watch_observe(struct shard_watch *w, const struct view *view);
/* Closes its handles, after which the loop must run until it ends. Both accept NULL. */
void shard_watch_stop(struct shard_watch *w);
void shard_watch_free(struct shard_watch *w);

#endif
