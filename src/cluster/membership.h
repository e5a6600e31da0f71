/* SPDX-License-Identifier: Apache-2.0 */
/* membership: the member list, the failure detector and the dial schedule. It owns no links: the node reports events to
 * it and asks it what to do.
 *
 * A member is a node known by name, directly or through gossip. A contact is an address to dial: a member's, or a seed,
 * which may turn out to be a member under another name or this node itself.
 *  (1) A member is alive if it has sent something within the peer timeout. After a longer silence up to three others
 *      are asked: it is indirect if one of them hears it, otherwise down. A goodbye makes it down at once.
 *  (2) Contacts are dialled indefinitely, with backoff. Only addresses from discovery or a command that have never
 *      answered are dropped after some attempts. A member is dialled at least every MEMBER_REDIAL_MS, so that a node
 *      that has lost its disk knows how long to wait for its cluster.
 *  (3) A node that has itself stalled listens for a full timeout before it marks a member down.
 *  (4) Times are monotonic milliseconds, passed in by the caller.
 *  (5) A name's status (membership_status.h) says whether it belongs to the cluster. A member that left stays in the
 *      list, so stale gossip cannot revive it; only contact with the node itself raises its epoch (membership_admit).
 *      It is not dialled, monitored or waited for. */
#ifndef QUIPU_CLUSTER_MEMBERSHIP_H
#define QUIPU_CLUSTER_MEMBERSHIP_H

#include "base/bytes.h"
#include "base/err.h"
#include "base/random.h"
#include "cluster/absence.h"
#include "cluster/contact.h"
#include "cluster/coordination.h"
#include "cluster/link.h"
#include "cluster/link_health.h"
#include "cluster/member_state.h"
#include "cluster/member_status.h"
#include "cluster/membership_status.h"

#include <stdbool.h>
#include <stdint.h>

#define MEMBERS_MAX 10000u
#define CONTACTS_MAX 20000u
#define MEMBER_NONE UINT32_MAX
#define DIALS_PER_SECOND_MAX 20u
#define HEALTHY_AFTER_MS 10000u /* a link that lasted this long resets the backoff */
#define DOWN_ASK_AGAIN_MS 10000u
#define MEMBER_REDIAL_MS 4000u
#define CANDIDATE_ATTEMPTS_MAX 8u
#define JOIN_WITHIN_MS 120000u  /* above the time of those attempts */
#define RESOLVED_KEPT_MS 60000u /* several DNS lookups */
#define CANDIDATES_MAX 256u     /* unidentified addresses; they cannot crowd out members and seeds */

/* For node/peers/removal.h. */
struct removal_timer {
    uint64_t began_ms;           /* 0: it is not running */
    uint64_t asked_ms, asked_us; /* when the peers were asked to confirm; 0: not yet */
};

/* A peer has reported the removal of a member that is connected (node/peers/roster.c). */
struct doubted_removal {
    uint64_t since_ms; /* 0: there is none */
    uint32_t epoch;
};

/* Each group names the files of src/node that may write it, besides the functions here. */
struct member {
    /* Written by identity.c, roster.c. */
    char name[ADDRESS_BYTES_MAX];
    struct id128 replica;    /* zero while unknown */
    enum member_state state; /* MEMBER_LEFT: it left under this epoch */
    uint32_t epoch;
    uint64_t gossip_seq;             /* the number of its last change that has to be gossiped */
    link_id gossip_source;           /* the link that reported that change; 0: none */
    link_id link;                    /* 0: none */
    uint64_t heard_ms;               /* last heard; if never, when it was added */
    uint64_t asked_ms, answer_by_ms; /* when others were last asked, and when their answers time out */
    bool asking, vouched;            /* an answer is awaited; another member hears it */
    bool met;                        /* heard at least once since this process started */
    bool ever_heard;                 /* as `met`, but kept when it leaves */
    uint64_t name_hash;              /* member_name_hash */
    uint64_t added_ms, contact_ms;   /* when it became a member, and when it last sent something; 0: before the start */
    uint64_t successor;              /* name hash of the member that replaced it (quorum.h); 0: none */
    bool has_shut_down;              /* it said goodbye, and has not been reachable since */
    bool has_no_listener;            /* its host refused the last connection, and no relay reaches it */
    struct doubted_removal doubted;

    /* Written by commit.c, gossip.c, divergence.c, peering.c. */
    uint64_t confirmed;             /* it has confirmed this node's entries as durable up to this seq */
    uint64_t lag_since_ms;          /* since when it has had unconfirmed entries; 0: it has none */
    uint64_t lag_mark, lag_mark_ms; /* own entries above that seq are younger than that time */
    bool checked;                   /* its history of this node's replica matched the local one */
    uint64_t voted;                 /* its finalization vote on this node's replica */
    uint64_t old_incarnation_id;    /* of its process that was refused as too old a release; 0: none */

    /* Written by format.c. */
    bool reads_format_8; /* by its latest options */

    /* Written by readiness.c. */
    uint32_t differing_settings;    /* as last logged */
    struct member_status status;    /* its last report; read it with readiness_of */
    link_id status_link;            /* that carried the report; 0: it is void */
    uint64_t status_incarnation_id; /* of the process that sent it */

    /* Written by link_monitor.c. */
    struct link_health health;

    /* Written by removal.c. */
    struct removal_timer removal;

    /* Written by outage.c. */
    struct absence absence;

    /* Written by catch_up.c, lock.c, peer_wait.c, region.c. */
    struct coordination coordination;
};

struct membership {
    uint32_t peer_timeout_ms, ask_wait_ms, backoff_ms_min, backoff_ms_max;
    uint64_t forget_after_ms; /* 0: off */
    struct random *random;
    struct member *members;
    struct contact *contacts;
    uint32_t members_count, members_cap, contacts_count, contacts_cap;
    uint64_t dialled_ms[DIALS_PER_SECOND_MAX]; /* the times of the latest dials, in a ring */
    uint64_t dials;                            /* made so far */
    uint64_t version;                          /* rises with each change of a member or its state */
    uint64_t gossip_seq; /* the number of the last change to gossip: of a name, status or replica */
};

void membership_release(struct membership *m);

/* MEMBER_NONE if there is no member of that name. */
uint32_t membership_find(const struct membership *m, struct bytes name);
/* By member_name_hash. NULL if there is no such member. */
const struct member *membership_find_hash(const struct membership *m, uint64_t name_hash);
/* The member has not left, so it is dialled, monitored and waited for. */
static inline bool member_is_active(const struct member *peer)
{
    return peer->state != MEMBER_LEFT;
}
static inline bool member_has_direct_link(const struct member *peer)
{
    return peer->link != 0 && !peer->health.is_relayed;
}
/* It has a link, or is about to have one again. */
static inline bool member_is_connected(const struct member *peer)
{
    return peer->state == MEMBER_ALIVE && (peer->link != 0 || peer->health.reconnect_by_ms > 0);
}
static inline bool member_is_reachable(const struct member *peer)
{
    return peer->state == MEMBER_INDIRECT || member_is_connected(peer);
}
static inline struct membership_status membership_status_of(const struct member *peer)
{
    return (struct membership_status){ peer->epoch, !member_is_active(peer) };
}
bool membership_has_members(const struct membership *m);  /* other active members */
bool membership_has_unlinked(const struct membership *m); /* an active member has no link */
/* An address in --peers that has not answered since the start, and is not the name of a present or former member. */
bool membership_is_unreached(const struct membership *m, const struct contact *c);
/* The first such address, or else such an address of a configured DNS name. NULL: all have answered. */
const struct contact *membership_find_unanswered(const struct membership *m, uint64_t now_ms);
/* The first configured peer or member whose node was loading its data directory at the last attempt, or NULL. */
const struct contact *membership_find_loading(const struct membership *m);
/* An address in --peers that is not the name of a present or former member. */
bool membership_is_alias(const struct membership *m, const struct contact *c);
/* NULL if the node does not dial that address. */
const struct contact *membership_find_contact(const struct membership *m, struct bytes address);
/* The node has reached no peer since it started, and a member or configured peer refused its last attempt. */
bool membership_is_refused(const struct membership *m);
/* True if there is no peer to dial or to wait for. */
bool membership_is_alone(const struct membership *m);

/* All names enter the list through the next two functions. ERR_TOO_LONG: too many members. ERR_NOMEM. An error changes
 * nothing. */
enum membership_change { MEMBERSHIP_UNCHANGED, MEMBERSHIP_JOINED, MEMBERSHIP_LEFT };
/* For a status from gossip, the journal or a command: adopts it if it wins over the current one. */
MUST_USE enum err membership_merge(struct membership *m, struct bytes name, struct membership_status status,
                                   uint64_t now_ms, uint32_t *ret_member, enum membership_change *ret_change);
/* For a HELLO from the node itself. If it had left, it rejoins under the next epoch; ERR_RANGE if there is none. */
MUST_USE enum err membership_admit(struct membership *m, struct bytes name, uint64_t now_ms, uint32_t *ret_member,
                                   enum membership_change *ret_change);
/* Records the member's replica ID. True if it has changed. */
bool membership_set_replica(struct membership *m, uint32_t member, const struct id128 *replica);
/* Adds an address to dial at once. A known address skips its backoff unless it has a link. */
MUST_USE enum err membership_contact(struct membership *m, struct bytes address, enum contact_kind kind,
                                     uint64_t now_ms);
/* The same for an address from discovery or else from `join`, which may belong to a separate cluster. */
MUST_USE enum err membership_invite(struct membership *m, struct bytes address, bool is_discovered, uint64_t now_ms);
/* The same for an address of a configured DNS name. */
MUST_USE enum err membership_resolved(struct membership *m, struct bytes address, uint64_t now_ms);

/* The time within which members with the same settings dial a node that has restarted, and finish the handshake. */
uint64_t membership_redial_ms(const struct membership *m);
/* Makes the member's address due once more, outside its backoff, unless it is being dialled. */
void membership_dial_extra(struct membership *m, const struct member *peer);
/* The next contact to dial now, or NULL; the caller dials it and calls membership_dialled. */
struct contact *membership_due(struct membership *m, uint64_t now_ms);
void membership_dialled(struct membership *m, struct contact *c, link_id link, uint64_t now_ms);
struct contact *membership_contact_of(struct membership *m, link_id link);
/* The dialled link ended after serving for lived_ms, which is 0 if it never did. Returns the delay before the next
 * attempt, or 0 if none is scheduled. */
uint64_t membership_dial_ended(struct membership *m, struct contact *c, uint64_t lived_ms, uint64_t now_ms);

/* Makes this the member's link. True if the member was not alive before. */
bool membership_linked(struct membership *m, uint32_t member, link_id link, uint64_t now_ms);
/* The member's link has ended: schedules a redial and leaves its state unchanged. Returns the delay before the first
 * attempt, or 0 if one is already scheduled. */
uint64_t membership_unlinked(struct membership *m, uint32_t member, uint64_t now_ms);
void membership_heard(struct membership *m, uint32_t member, uint64_t now_ms);
/* Updates lag_since_ms, given that this node's entries are durable up to `own`. */
void member_track_lag(struct member *peer, uint64_t own, uint64_t now_ms);
/* The member has announced that it stops. */
void membership_goodbye(struct membership *m, uint32_t member, uint64_t now_ms);
/* Its port was closed at that time, and no other member reaches it. */
void membership_port_closed(struct membership *m, uint32_t member, uint64_t at_ms);
/* Withdraws membership_port_closed. */
void membership_may_run(struct membership *m, uint32_t member);
/* A member that was asked can hear it. */
void membership_vouch(struct membership *m, uint32_t member);
/* Call after this process has stalled, so that the silence meanwhile counts against no member. */
void membership_restart_timeouts(struct membership *m, uint64_t now_ms);

/* Runs the failure detector for a member. After VERDICT_ASK, ask other members; if there are none, evaluate again. */
enum verdict { VERDICT_NONE, VERDICT_ASK, VERDICT_DOWN, VERDICT_INDIRECT };
enum verdict membership_evaluate(struct membership *m, uint32_t member, uint64_t now_ms);
/* No peer could be asked, so the next evaluation does not wait for answers. */
void membership_skip_answers(struct membership *m, uint32_t member);

/* The earliest time at which membership_due or membership_evaluate may have work. */
uint64_t membership_wake_at_ms(const struct membership *m, uint64_t now_ms);

#endif
