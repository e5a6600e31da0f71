/* SPDX-License-Identifier: Apache-2.0 */
/* message: the bodies of the small frames, written and read. Readers check every bound and hand out views into the
 * body; ERR_CORRUPT for anything that the writers could not have written. docs/internals/FORMATS.md has the bytes. */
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

#define FEATURE_SCOPED_NAMES 1u
#define FEATURES_FORMAT_3 3u /* peers refuse any other bit, so format version 4 is a link option */

struct hello {
    uint16_t version;
    uint64_t features; /* bits of what both sides must understand */
    struct bytes cluster, node;
    struct id128 replica;
    uint64_t nonce;      /* of this boot */
    struct bytes sample; /* of the sender's cluster, or empty: see node/peers/merge_guard.h */
    bool reads_scoped;   /* the sender supports FEATURE_SCOPED_NAMES, whether or not it needs it */
};
void hello_write(struct buffer *out, const struct hello *hello);
MUST_USE enum err hello_read(struct bytes body, struct hello *ret_hello);

/* PING's token, which comes back as PONG: the sender's wall clock, and when it was sent. */
struct beat {
    uint64_t now_us; /* monotonic; read from a token: its low 30 bits */
    uint64_t wall_s; /* since 1970 */
};
#define BEAT_BYTES 8u
void beat_write(struct buffer *out, const struct beat *beat);
/* ERR_STALE: a token without a wall clock, as version 0.1.0 sends it. ERR_CORRUPT. */
MUST_USE enum err beat_read(struct bytes body, struct beat *ret_beat);
/* How long ago it was sent, by the sender's clock now; up to 17 minutes. */
uint64_t beat_age_us(const struct beat *beat, uint64_t now_us);

struct digest_item {
    struct id128 replica;
    uint64_t known, durable;
    uint64_t nonce;            /* of the boot that wrote seq known */
    uint64_t finalized, voted; /* see crdt/incarnations.h; not above known */
    uint64_t print;            /* of the entries, see crdt/replicas.h */
};
#define DIGEST_ITEM_BYTES 64u
/* whole: what is not named is not known. Else only changes since the last digest on this link. */
void digest_begin(struct buffer *out, bool whole);
void digest_put(struct buffer *out, const struct digest_item *item);
MUST_USE enum err digest_read(struct bytes body, bool *ret_whole, struct reader *ret_items);
/* False at the end. */
bool digest_next(struct reader *items, struct digest_item *ret_item);

struct want {
    struct id128 replica;
    uint64_t from, nonce; /* the boot that wrote seq `from` */
};
#define WANT_BYTES 32u
#define WANT_NO_MORE UINT64_MAX /* as `from`: what was asked for is not needed any longer */
void want_put(struct buffer *out, const struct want *want);
MUST_USE enum err wants_read(struct bytes body, struct reader *ret_items);
bool want_next(struct reader *items, struct want *ret_want);

/* A want of the replica zero asks for nothing. It says which of these the sender understands; who knows none of them
 * passes it over, as any replica that it does not know. */
#define OPTION_TIDY 1u
#define OPTION_LEAVING 2u      /* it is about to go for good: nothing may be left to it */
#define OPTION_DISKLESS 8u     /* what it calls durable is in its memory alone */
#define OPTION_SCRIPTS 64u     /* it takes FRAME_SCRIPTS */
#define OPTION_FORMAT_4 256u   /* required: the sender reads format version 4, and takes lock requests */
#define OPTION_RELAY 512u      /* it takes and forwards FRAME_RELAY */
#define OPTION_PROBATION 1024u /* it sends the receiver no entries yet (node/gc/outage.h) */
/* Release 0.4.0 also sends 4, 16 and 128, which must not get a new meaning. */
void options_put(struct buffer *out, uint64_t options);
/* Whether the want is one; its `from` has the options. */
bool want_is_options(const struct want *want);

/* CUT: the sender knew the receiver's entries up to `seen` before it wrote what is above `to` of its own. */
struct cut {
    uint64_t seen, to;
    uint64_t at_ms;    /* its wall clock showed that before it changed what is above `to` */
    uint64_t until_ms; /* it waits for a cut that is not before that; 0: it does not */
};
void cut_write(struct buffer *out, const struct cut *cut);
MUST_USE enum err cut_read(struct bytes body, struct cut *ret_cut);

/* SPREAD: all members have the sender's entries up to `seen`, of those that it had not written anew up to `to`. */
struct spread_to {
    uint64_t seen, to;
    uint64_t members; /* which boots of which nodes those were: a fingerprint of their nonces */
};
void spread_write(struct buffer *out, const struct spread_to *spread);
MUST_USE enum err spread_read(struct bytes body, struct spread_to *ret_spread);

/* FLOORS: bare entries of the replica, up to that seq, were dropped. */
struct floor_item {
    struct id128 replica;
    uint64_t floor;
};
#define FLOOR_BYTES 24u
void floor_put(struct buffer *out, const struct floor_item *item);
MUST_USE enum err floors_read(struct bytes body, struct reader *ret_items);
bool floor_next(struct reader *items, struct floor_item *ret_item);

/* TRAIL: which boots wrote what the sender has of a replica. Sent where a claim, a want or a block does not fit to what
 * is here, so that both sides find out which of two histories gives way. */
struct trail_item {
    struct id128 replica;
    uint64_t known;
    uint64_t gone; /* nonce of a boot that was split off the replica, with all after it; 0: none is named */
    bool asks;     /* the receiver is to show its own */
};
void trail_put(struct buffer *out, const struct trail_item *item, const struct incarnation_history *history);
/* *ret_trail is to be released. ERR_CORRUPT, ERR_NOMEM. Several may stand one after the other. */
MUST_USE enum err trail_next(struct reader *items, struct trail_item *ret_item, struct incarnation_history *ret_trail);

struct member_item {
    struct bytes node;
    struct id128 replica; /* zero while unknown */
    uint32_t epoch;       /* with left: its standing; membership.h has the rules */
    bool left;
};
void member_put(struct buffer *out, const struct member_item *item);
/* Fails in the middle on damage: what was handed out before is sound. ERR_STALE at the end. */
MUST_USE enum err member_next(struct reader *items, struct member_item *ret_item);

/* LEAVE: the highest epoch that the sender knows of itself. */
void leave_write(struct buffer *out, uint32_t epoch);
MUST_USE enum err leave_read(struct bytes body, uint32_t *ret_epoch);

/* ASK carries a name; HEARD a name and whether that member was heard within the peer timeout. */
void heard_write(struct buffer *out, struct bytes node, bool heard);
MUST_USE enum err heard_read(struct bytes body, struct bytes *ret_node, bool *ret_heard);

/* A node name or address: host:port with printable ASCII, a port from 1 to 65535, IPv6 hosts in brackets. */
bool address_is_valid(struct bytes address);

#endif
