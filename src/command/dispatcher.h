/* SPDX-License-Identifier: Apache-2.0 */
/* dispatcher: notifies the sessions of one worker of changed keys. It reads the change feed (keyspace/feed.h) once for
 * all of them. It has no clock or thread: its owner runs it at dispatcher_due_ms.
 *
 *  (1) A round starts at most once per period_ms, and takes all pending changes. With `is_latest`, it reports only the
 *      latest change of each key; otherwise it reports every change, in order.
 *  (2) Notifications carry a feed position, from which a listener can resume. A round starts at the lowest position of
 *      any listener, and each listener skips the changes that it has already received.
 *  (3) The feed never waits. A listener that has missed changes gets NOTIFICATION_LOST and continues from there.
 *  (4) `notify` only hands data to the session. `wake` follows once per slice for each notified listener, and may
 *      remove any listener.
 *  (5) A listener is notified once of a change that any of its interests select. Names and prefixes are in one hash
 *      table, so a change costs a lookup for its name and one for each length of prefix, however many listen. */
#ifndef QUIPU_COMMAND_DISPATCHER_H
#define QUIPU_COMMAND_DISPATCHER_H

#include "node/counters.h"

#include <sys/queue.h>

#define DISPATCHER_NEVER UINT64_MAX
#define DISPATCHER_SLICE 1024u /* records per call of dispatcher_deliver: about a millisecond */

struct dispatcher;

enum notification_kind {
    NOTIFICATION_BEGIN,     /* changes are reported from now on */
    NOTIFICATION_LOST,      /* as BEGIN, but earlier changes were missed */
    NOTIFICATION_CHANGE,    /* `counter` changed, and may no longer exist */
    NOTIFICATION_KEEPALIVE, /* no data; sent every keepalive_ms */
};

struct notification {
    enum notification_kind kind;
    uint64_t number; /* feed position, for resuming with dispatcher_listen */
    uint32_t events; /* enum feed_event */
    struct listed *counter;
};

/* A key name or prefix that a listener subscribes to. The session owns the name, which must outlive this struct. */
struct interest {
    struct bytes name;
    struct listener *listener;
    uint32_t db;    /* of a name; a prefix selects keys in all databases */
    bool is_prefix; /* the empty prefix selects all keys */
    /* Private to the dispatcher. */
    LIST_ENTRY(interest) entry;
    uint32_t hash;
};

/* Embedded in a session. */
struct listener {
    void (*notify)(void *context, const struct notification *notification);
    void (*wake)(void *context);
    void *context;
    uint32_t cost_us; /* extra time that one notification takes */
    /* Only the dispatcher writes these. */
    LIST_ENTRY(listener) entry, notified_entry;
    uint64_t from;
    uint32_t prefixes_count;
    bool is_listening, is_new, is_notified;
};

struct dispatcher_options {
    struct keyspace *keyspace;
    uint64_t period_ms, keepalive_ms; /* keepalive_ms 0: never */
    bool is_latest;
};

MUST_USE enum err dispatcher_new(const struct dispatcher_options *options, struct dispatcher **ret_dispatcher);
void dispatcher_free(struct dispatcher *d); /* no listener may remain; accepts NULL */

#define LISTEN_FROM_NOW UINT64_MAX
#define LISTEN_LOST (UINT64_MAX - 1) /* resumes from an unknown position */
/* With LISTEN_FROM_NOW, the first notification is NOTIFICATION_BEGIN. Otherwise it is the first change after the feed
 * position `after`, or NOTIFICATION_LOST. ERR_NOMEM. */
MUST_USE enum err dispatcher_listen(struct dispatcher *d, struct listener *l, uint64_t after);
/* ERR_NOMEM. A prefix has at most NAME_BYTES_MAX bytes. */
MUST_USE enum err dispatcher_add_interest(struct dispatcher *d, struct interest *i);
void dispatcher_remove_interest(struct dispatcher *d, struct interest *i);
/* Remove the listener's interests first. Does nothing if it is not listening. */
void dispatcher_unlisten(struct listener *l);

/* When dispatcher_deliver next has work, given the current feed. Any monotonic clock will do. */
uint64_t dispatcher_due_ms(const struct dispatcher *d);
/* True if nothing is pending, so that a new change would bring the due time forward. */
bool dispatcher_is_idle(const struct dispatcher *d);
/* Call in this order. The first reads values and must not overlap a transaction; the second feeds sessions. */
void dispatcher_deliver(struct dispatcher *d, uint64_t now_ms);
void dispatcher_wake(struct dispatcher *d);

#endif
