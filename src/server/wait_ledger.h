/* SPDX-License-Identifier: Apache-2.0 */
/* wait_ledger: the time that requests have waited, by cause and member, and the warning when one of those is slow.
 * It belongs to the node loop. docs/reference/monitoring.md describes the method.
 *
 * The workers know how long their clients wait for each target (command/wait_times.h), and the node knows why
 * (node/bottleneck.h). An episode is the time for which a target has one bottleneck and makes no progress.
 *
 *  (1) All of the workers' time is charged to accounts, in proportion to the length of their episodes.
 *  (2) An account is slow once episodes of at least WAIT_SLOW_MS fill WAIT_SLOW_PERCENT of the window. A busy cluster
 *      waits all the time, but in short episodes.
 *  (3) A large commit takes long on a good disk too, so the disk's episodes are its own writes and syncs. It is slow
 *      if the long ones fill half of the window, even without waiting clients, since peers may be waiting for it.
 *  (4) A stall of this process is charged to catching up, and never to a peer or the disk. */
#ifndef QUIPU_SERVER_WAIT_LEDGER_H
#define QUIPU_SERVER_WAIT_LEDGER_H

#include "base/err.h"
#include "node/view.h"
#include "server/disk/io_timer.h"

#define WAIT_SLOW_MS 20u
#define WAIT_SLOW_PERCENT 30u
#define WAIT_WINDOW_S 10u
#define WAIT_STALL_MS 500u /* a longer gap between two calls is a stall */

struct wait_ledger;

struct wait_readings {
    uint64_t clients[WAIT_TARGETS]; /* the sums of wait_times_read over all workers */
    struct io_times disk;
};

/* `self` is this node's name. ERR_NOMEM. */
MUST_USE enum err wait_ledger_new(const char *self, uint64_t now_us, struct wait_ledger **ret_ledger);
void wait_ledger_free(struct wait_ledger *l); /* accepts NULL */

/* Call when the node was stepped, with the result of node_bottlenecks. Not needed while nothing stays pending. */
void wait_ledger_observe(struct wait_ledger *l, uint32_t pending, const struct bottleneck bottlenecks[WAIT_TARGETS],
                         uint64_t now_us);
/* Call several times a second. It logs when an account becomes slow or recovers, and adds the accounts to the view,
 * which no other thread may have yet. ERR_NOMEM: the view lacks them. */
MUST_USE enum err wait_ledger_report(struct wait_ledger *l, const struct wait_readings *readings, uint64_t now_us,
                                     struct view *view);

#endif
