/* SPDX-License-Identifier: Apache-2.0 */
/* membership_status: whether a name belongs to the cluster. A merge takes the greater of two, so it is idempotent and
 * independent of order. */
#ifndef QUIPU_CLUSTER_MEMBERSHIP_STATUS_H
#define QUIPU_CLUSTER_MEMBERSHIP_STATUS_H

#include <stdbool.h>
#include <stdint.h>

struct membership_status {
    uint32_t epoch; /* raised only by contact with the node itself after it has left */
    bool left;
};

/* The higher epoch wins, and `left` wins a tie. */
static inline bool membership_status_wins(struct membership_status a, struct membership_status b)
{
    return a.epoch != b.epoch ? a.epoch > b.epoch : a.left && !b.left;
}

#endif
