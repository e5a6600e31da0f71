/* SPDX-License-Identifier: Apache-2.0 */
/* message: encodes and decodes the bodies of the small frames (docs/internals/FORMATS.md). Readers check every bound,
 * return views into the body, and fail with ERR_CORRUPT on a malformed one. They may ignore unused fields. */
#ifndef QUIPU_CLUSTER_MESSAGE_H
#define QUIPU_CLUSTER_MESSAGE_H

#include "base/bytes.h"
#include "base/err.h"
#include "cluster/link.h"
#include "crdt/incarnations.h"

#include <stdbool.h>
#include <stdint.h>

#define PROTOCOL_VERSION 1u
#define CLUSTER_BYTES_MAX 255u
#define NODE_BYTES_MAX (ADDRESS_BYTES_MAX - 1)

/* The values of a HELLO's features. Release 0.9.0 accepts any subset of its own, and refuses further bits. */
#define FEATURE_SCOPED_NAMES 1u
#define FEATURES_FORMAT_3 3u   /* from or to release 0.9.0 */
#define FEATURES_CLUSTER_ID 2u /* the sender takes FRAME_CLUSTER */
#define FEATURES_FORMAT_8 6u   /* ... and cannot have a peer of release 0.9.0 */

struct hello {
    uint16_t version;
    uint64_t features;
    struct bytes cluster, node;
    struct id128 replica;
    uint64_t incarnation_id;
    uint64_t hint, cluster_id; /* see node/peers/cluster_guard.h; both 0: there are none */
    bool reads_scoped;         /* the sender supports FEATURE_SCOPED_NAMES, whether or not it needs it */
    bool is_probe;             /* see node/peers/alias_probe.h */
};
static inline bool hello_has_cluster_ids(const struct hello *hello)
{
    return (hello->features & FEATURES_FORMAT_3) == FEATURES_CLUSTER_ID;
}
void hello_write(struct buffer *out, const struct hello *hello);
MUST_USE enum err hello_read(struct bytes body, struct hello *ret_hello);

/* PING's token, which comes back as PONG: the sender's time, and when it was sent. */
struct beat {
    uint64_t now_us; /* monotonic; read from a token: its low 30 bits */
    uint64_t wall_s; /* since 1970 */
};
void beat_write(struct buffer *out, const struct beat *beat);
MUST_USE enum err beat_read(struct bytes body, struct beat *ret_beat);
/* The age of the token by its sender's clock; it wraps after 17 minutes. */
uint64_t beat_age_us(const struct beat *beat, uint64_t now_us);

/* Follows the token in a PONG (node/peers/timekeeper.h). */
struct clock_report {
    uint64_t steady_ms, time_ms; /* since 1970 */
    bool is_confirmed;           /* of the time */
    bool is_witness;             /* the steady clock can vouch for a jump of the time; implies is_confirmed */
};
#define BEAT_BYTES 8u
void clock_report_write(struct buffer *out, const struct clock_report *report);
MUST_USE enum err clock_report_read(struct bytes body, struct clock_report *ret_report);

struct digest_item {
    struct id128 replica;
    uint64_t known, durable;
    uint64_t incarnation_id;   /* of the incarnation that wrote seq `known` */
    uint64_t finalized, voted; /* see crdt/incarnations.h; at most `known` */
    uint64_t fingerprint;      /* of the entries, see crdt/replicas.h */
};
#define DIGEST_ITEM_BYTES 64u
/* In a full digest, an omitted replica has version 0. Other digests hold the changes since the last one on the link. */
void digest_begin(struct buffer *out, bool is_full);
void digest_put(struct buffer *out, const struct digest_item *item);
MUST_USE enum err digest_read(struct bytes body, bool *ret_is_full, struct reader *ret_items);
/* False at the end. */
bool digest_next(struct reader *items, struct digest_item *ret_item);

/* A RANGE_REQUEST frame is a list of items, of which there are three kinds. */
enum range_item_kind {
    RANGE_ITEM_REQUEST,
    RANGE_ITEM_CANCEL,  /* the sender no longer wants the entries of a replica */
    RANGE_ITEM_OPTIONS, /* the sender's capabilities and state; it sends them when a link opens, and when they change */
};
/* Asks for the entries of a replica above seq `from`. */
struct range_request {
    struct id128 replica;
    uint64_t from, incarnation_id; /* the incarnation is the one that wrote seq `from` */
};
struct range_item {
    enum range_item_kind kind;
    union {
        struct range_request request;
        struct id128 cancelled;
        uint64_t options; /* of the bits below */
    };
};
#define RANGE_ITEM_BYTES 32u
void range_request_put(struct buffer *out, const struct range_request *request);
void range_cancel_put(struct buffer *out, const struct id128 *replica);
void options_put(struct buffer *out, uint64_t options);
MUST_USE enum err range_items_read(struct bytes body, struct reader *ret_items);
/* False at the end. */
bool range_item_next(struct reader *items, struct range_item *ret_item);

/* Most bits say which frames the sender understands. docs/internals/FORMATS.md has the details. */
#define OPTION_GC 1u
#define OPTION_LEAVING 2u                   /* it is leaving the cluster, so no data may be handed to it */
#define OPTION_DISKLESS 8u                  /* its `durable` entries are only in memory */
#define OPTION_SCRIPTS 64u                  /* it takes FRAME_SCRIPTS */
#define OPTION_PROBATION 1024u              /* it sends the receiver no entries yet (node/gc/outage.h) */
#define OPTION_STRICT 2048u                 /* it takes FRAME_VOTE */
#define OPTION_UNSYNCED 4096u               /* it takes FRAME_UNSYNCED, and the entries that this announces */
#define OPTION_PAXOS 16384u                 /* it takes types 5 to 9 of FRAME_VOTE */
#define OPTION_VOTERS 32768u                /* it takes announcements and stops */
#define OPTION_READS_FORMAT_8 (1u << 20)    /* see node/peers/format.h */
#define OPTION_USES_FORMAT_8 (1u << 21)     /* ... and what it sends next may be in that version */
#define OPTION_BOOTSTRAPPING (1u << 25)     /* it does not know its cluster (node/peers/bootstrap.h) */
#define OPTION_UNANSWERED (1u << 26)        /* ... and one of its configured peers has not answered */
#define OPTION_PEER_LOADING (1u << 27)      /* ... or is loading its data directory */
#define OPTION_CLOCK_PROVISIONAL (1u << 28) /* it has just restarted (node/peers/timekeeper.h) */
/* It has acknowledged events that no peer of its region has confirmed. */
#define OPTION_UNREPLICATED_EVENTS (UINT64_C(1) << 32)
#define OPTION_EARLY_RESULTS (UINT64_C(1) << 33) /* it takes types 5 and 6 of FRAME_FORWARD */
/* Every release since 0.9.0 sends these bits in every state, and a peer without them is refused. The unnamed ones
 * have no other meaning. */
#define OPTIONS_REQUIRED (256u | 512u | 8192u | 65536u | 131072u | 262144u | 524288u | 1u << 24)

/* UNSYNCED: the sender's appends up to `synced` are on its disk, and the items will be with `append`. The first item is
 * the end of the next block, and the others are what that block may depend on. */
struct unsynced_header {
    uint64_t synced, append;
};
struct unsynced_item {
    struct id128 replica;
    uint64_t seq;
};
void unsynced_header_put(struct buffer *out, const struct unsynced_header *header);
void unsynced_item_put(struct buffer *out, const struct unsynced_item *item);
MUST_USE enum err unsynced_read(struct bytes body, struct unsynced_header *ret_header, struct reader *ret_items);
bool unsynced_item_next(struct reader *items, struct unsynced_item *ret_item);

/* STABLE: the sender had the receiver's entries up to `seen` before it wrote its own entries above `to`. */
struct stable_mark {
    uint64_t seen, to;
    uint64_t at_ms;    /* its wall clock showed this before it wrote anything above `to` */
    uint64_t until_ms; /* it waits for a mark with at least this at_ms; 0: it does not */
};
void stable_mark_write(struct buffer *out, const struct stable_mark *mark);
MUST_USE enum err stable_mark_read(struct bytes body, struct stable_mark *ret_mark);

/* REPLICATED: all members have the sender's entries up to `seen`, except those that it superseded up to `to`. */
struct replicated_mark {
    uint64_t seen, to;
    uint64_t members; /* identifies those members: a fingerprint of their incarnation IDs */
};
void replicated_mark_write(struct buffer *out, const struct replicated_mark *mark);
MUST_USE enum err replicated_mark_read(struct bytes body, struct replicated_mark *ret_mark);

/* HORIZONS: the replica's tombstones up to this seq may have been collected. */
struct horizon_item {
    struct id128 replica;
    uint64_t gc_horizon;
};
#define HORIZON_ITEM_BYTES 24u
void horizon_item_put(struct buffer *out, const struct horizon_item *item);
bool horizon_item_next(struct reader *items, struct horizon_item *ret_item);

/* HISTORY: the incarnations that wrote the sender's copy of a replica. It is sent when a digest, range request or block
 * does not match the local history, so that both sides can decide which history is reassigned. */
struct history_item {
    struct id128 replica;
    uint64_t known;
    uint64_t reassigned_id; /* an incarnation that was reassigned, with all later ones; 0: none */
    bool asks;              /* the receiver must reply with its own history */
};
void history_item_put(struct buffer *out, const struct history_item *item, const struct incarnation_history *history);
/* Reads one of a series of items. The caller releases *ret_history. ERR_CORRUPT, ERR_NOMEM. */
MUST_USE enum err history_item_next(struct reader *items, struct history_item *ret_item,
                                    struct incarnation_history *ret_history);

struct member_item {
    struct bytes node;
    struct id128 replica; /* zero while unknown */
    uint32_t epoch;       /* with `left`, its status; membership.h has the rules */
    bool left;
};
void member_put(struct buffer *out, const struct member_item *item);
/* ERR_STALE at the end. On corruption, the items returned earlier are still valid. */
MUST_USE enum err member_next(struct reader *items, struct member_item *ret_item);

/* LEAVE: the highest epoch that the sender knows for its own name. */
void leave_write(struct buffer *out, uint32_t epoch);
MUST_USE enum err leave_read(struct bytes body, uint32_t *ret_epoch);

/* ASK carries a name; HEARD a name and whether that member was heard within the peer timeout. */
void heard_write(struct buffer *out, struct bytes node, bool heard);
MUST_USE enum err heard_read(struct bytes body, struct bytes *ret_node, bool *ret_heard);

/* A node name or address: host:port with printable ASCII, a port from 1 to 65535, IPv6 hosts in brackets. */
bool address_is_valid(struct bytes address);

#endif
