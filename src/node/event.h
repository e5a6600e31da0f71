/* SPDX-License-Identifier: Apache-2.0 */
/* event: the inputs of a node. Views and strings in an event are valid only during the call. */
#ifndef QUIPU_NODE_EVENT_H
#define QUIPU_NODE_EVENT_H

#include "base/bytes.h"
#include "base/err.h"
#include "cluster/link.h"
#include "node/ack.h"
#include "node/admin_request.h"

#include <stdbool.h>
#include <stdint.h>

enum event_kind {
    EVENT_TICK,          /* at node_wake_at_ms, or at any other time */
    EVENT_DIRTY,         /* a worker changed a counter */
    EVENT_WRITTEN,       /* all appends up to `append` are in the journal file */
    EVENT_SYNCED,        /* ... and on disk */
    EVENT_JOURNAL,       /* whether the journal is full, and its sizes; also after each write */
    EVENT_ROTATED,       /* the segment asked for by ACTION_ROTATE begins with the next append */
    EVENT_SNAPSHOT,      /* the requested snapshot has ended. ERR_PARTIAL: it is valid, but replaced files remain */
    EVENT_LINK_UP,       /* a dialled link has connected, or one was accepted and its greeting consumed */
    EVENT_LINK_BYTES,    /* bytes were received */
    EVENT_LINK_SENT,     /* `sent` queued bytes have left this process */
    EVENT_LINK_DOWN,     /* the end of a link */
    EVENT_SEED,          /* an address to contact: from a command, or found by discovery */
    EVENT_ADMIN_REQUEST, /* ACTION_ADMIN_REPLY follows, at once or later */
    EVENT_ACK,           /* a client wants its writes on the disks of peers; ACTION_ACKED follows */
    EVENT_ACK_CANCEL,    /* ... and stops waiting; ACTION_ACKED follows unless it has already */
    EVENT_STOP,          /* say goodbye to the peers; ACTION_STOPPED follows when all is durable */
};

struct event {
    uint64_t now_ms;  /* monotonic */
    uint64_t now_us;  /* the same clock, for round-trip times only */
    uint64_t wall_ms; /* since 1970; it orders only SETs and TTLs */
    enum event_kind kind;
    union {
        struct {
            uint64_t append;
        } done; /* WRITTEN, SYNCED */
        struct {
            bool full;
            uint64_t bytes, snapshot_bytes;
        } journal;
        struct {
            uint64_t segment;
        } rotated;
        struct {
            enum err result;
        } snapshot;
        struct {
            link_id link;
            struct bytes bytes;        /* BYTES */
            uint64_t sent;             /* SENT */
            const char *reason;        /* DOWN: one line for the log, or NULL */
            enum link_failure failure; /* DOWN */
            const char *address;       /* UP, incoming: the remote address */
        } link;
        struct {
            const char *address;
            bool from_discovery;
            bool from_dns; /* ... by resolving a configured name */
        } seed;
        struct {
            enum admin_request_kind kind;
            uint64_t ticket;   /* comes back with the result */
            struct bytes name; /* FORGET: of the member. QUERY: the question */
        } admin;
        struct {
            uint64_t ticket; /* comes back with the answer */
            struct ack_wanted wanted;
        } ack;
    } as;
};

#endif
