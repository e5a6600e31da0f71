/* SPDX-License-Identifier: Apache-2.0 */
/* disk_health: times this node's appends, and judges its disk. Private to src/node. A node whose disk is stuck steps
 * aside: it is not ready (peers/readiness.h), so the probes fail and routing.h chooses other members. It still serves
 * the clients that stay with it, as far as its disk allows.
 *
 *     DISK_OK <--(1)--> DISK_SLOW --(2)--> DISK_STUCK --(4)--> DISK_OK or DISK_SLOW
 *
 *  (1) The disk's delay is the longest recent wait for a sync, in whole seconds. It includes the current wait, and
 *      remembers a finished one for DISK_MEMORY_MS. With a delay the disk is slow, and the node reports that to its
 *      peers. Time in which the process did not run, or the disk was full, does not count.
 *  (2) The disk is stuck once the current wait is DISK_STUCK_FACTOR times as long as the delay of a ready member of the
 *      region, rounded up. Beside a healthy member that takes 3 s. So a single node never steps aside, nor do nodes
 *      whose disks are all slow.
 *  (3) Without writes, a disk shows neither a fault nor a recovery. So the node makes test appends while its own disk
 *      is not OK, and while a ready member of the region has a delay. A healthy, idle cluster makes none.
 *  (4) A stuck disk recovers only when a sync ends: if its delay is then at most twice that of the fastest ready
 *      member, or no such member is left. Each relapse doubles the memory of rule (1), so clients do not keep moving.
 *
 * The region lock and forwarding react within milliseconds, and move no client. They use the same measurements, but
 * have their own thresholds, which grow with the barrier timeout. */
#ifndef QUIPU_NODE_DISK_HEALTH_H
#define QUIPU_NODE_DISK_HEALTH_H

#include "cluster/member_status.h"
#include "node/part.h"

#define DISK_STUCK_FACTOR 3u
#define DISK_MEMORY_MS 5000u
#define DISK_MEMORY_MS_MAX 40000u
#define DISK_RELAPSE_MS 300000u /* after a recovery, a disk that gets stuck within this time has relapsed */
#define DISK_TEST_PERIOD_MS 250u

/* Call in each step, before an append can begin. */
void disk_health_step(struct node *n);
uint64_t disk_health_wake_at_ms(const struct node *n);
struct disk_report disk_health_report(const struct node *n);

/* Whether the peers would wait too long for the region lock if this node took it. Only the time after since_ms
 * counts. */
bool disk_health_holds_up_lock(const struct node *n, uint64_t since_ms);
/* Whether the disk would slow down the budget steps of peers: each turn waits for a write, but not for its sync. */
bool disk_health_holds_up_steps(const struct node *n);

#endif
