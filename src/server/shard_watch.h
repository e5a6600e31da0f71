/* SPDX-License-Identifier: Apache-2.0 */
/* shard_watch: keeps the reports of the other shards current in the shard table, and answers their polls. Its links
 * have the TLS and the authentication of peer links, but their own greeting, so they never reach the core.
 *
 *  (1) A node polls one node of each other shard, its source: any byte asks for a report (shard_message.h).
 *      A source whose shard has a new primary reports at once.
 *  (2) While the source is missing or silent, or cannot confirm its primary, the node dials every address that the file
 *      or the last report names. So it finds nodes that are not in its file, and no dead address delays it.
 *  (3) A report with a better primary_state, or any usable one while the source is silent, makes its sender the source.
 *  (4) An empty node has no data directory to vouch for its ranges, so it checks them with the other shards. It is not
 *      ready until each of them has answered, or has had 700 ms to; nor while one has only contradicted the file, or
 *      refused the link. That lasts until a node of that shard agrees.
 *  (5) A node that steps down is not ready either.
 *
 * One thread. */
#ifndef QUIPU_SERVER_SHARD_WATCH_H
#define QUIPU_SERVER_SHARD_WATCH_H

#include "command/shard_table.h"
#include "net/links.h"

struct shard_watch;

struct shard_watch_options {
    struct links_options links; /* those of the peer links; the watch sets its own greeting and callback */
    struct shard_table *table;
    const char *cluster;                           /* the name, without the slots */
    const struct view *view;                       /* the first one; only used by shard_watch_new */
    void (*force_unready)(void *context, bool is); /* table->unready was set or cleared; not from shard_watch_new */
    void *context;
};

MUST_USE enum err shard_watch_new(const struct shard_watch_options *options, struct shard_watch **ret_watch);
/* As links_accept. */
void shard_watch_accept(struct shard_watch *w, int fd, struct tls *tls, struct bytes first, const char *address);
/* Call for every view. */
void shard_watch_observe(struct shard_watch *w, const struct view *view);
/* Rule (5), for good. */
void shard_watch_step_down(struct shard_watch *w);
/* Closes its handles, after which the loop must run until it ends. Both accept NULL. */
void shard_watch_stop(struct shard_watch *w);
void shard_watch_free(struct shard_watch *w);

#endif
