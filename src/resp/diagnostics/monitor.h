/* SPDX-License-Identifier: Apache-2.0 */
/* monitor: MONITOR, a live stream of the node's Redis commands. The worker that runs a command formats one line,
 * appends it to each monitor's queue and wakes that monitor's worker.
 *
 *  (1) Without a monitor, the cost is one load per read from a client.
 *  (2) Clients never wait for a monitor. One that falls behind is disconnected, so it cannot miss lines unnoticed. */
#ifndef QUIPU_RESP_DIAGNOSTICS_MONITOR_H
#define QUIPU_RESP_DIAGNOSTICS_MONITOR_H

#include "base/bytes.h"
#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <sys/queue.h>

struct command;
struct request;
struct resp_session;

#define MONITOR_QUEUE_BYTES_MAX (8u << 20)

struct monitor {
    LIST_ENTRY(monitor) entry;
    void *waker;
    struct buffer queue; /* failed: a line was lost */
};

/* Shared by all workers. Zero-initialised is empty. */
struct monitors {
    struct spinlock lock; /* guards the list and the queues */
    LIST_HEAD(, monitor) list;
    atomic_uint count;
};

static inline bool monitors_exist(const struct monitors *all)
{
    return atomic_load_explicit(&all->count, memory_order_relaxed) > 0;
}

/* Shows a command to all monitors. c is the request's command, or its subcommand. */
void monitor_publish(const struct resp_session *s, const struct request *q, const struct command *c);
/* EXEC is shown after its commands, when its own request may be gone. */
void monitor_publish_exec(const struct resp_session *s);
/* Appends the queued lines to the output of a session that is a monitor. */
void monitor_deliver(struct resp_session *s);
/* Does nothing if the session is not a monitor. */
void monitor_stop(struct resp_session *s);

#endif
