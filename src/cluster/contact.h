/* SPDX-License-Identifier: Apache-2.0 */
/* contact: an address that the node dials, and the outcome so far. membership.h has the rules. */
#ifndef QUIPU_CLUSTER_CONTACT_H
#define QUIPU_CLUSTER_CONTACT_H

#include "cluster/backoff.h"
#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

enum contact_kind { CONTACT_MEMBER, CONTACT_SEED, CONTACT_STRANGER };

/* An attempt outside the backoff, whose failure does not lengthen it. */
enum extra_dial { EXTRA_DIAL_NONE, EXTRA_DIAL_DUE, EXTRA_DIAL_RUNNING };

struct contact {
    char address[ADDRESS_BYTES_MAX];
    enum contact_kind kind;
    bool is_seed;               /* also while it is a member's: whoever leaves, seeds are dialled */
    bool may_merge;             /* named by `join` or by discovery, so the merge guard does not apply */
    uint64_t resolved_until_ms; /* it is an address of a configured DNS name, and kept until then; 0: it is not */
    uint32_t member;            /* MEMBER_NOBODY until it answered */
    bool reached_self;          /* it answered, and was this node */
    bool is_self;               /* ... and is not dialled again */
    bool gone;                  /* given up; the place may be used again */
    link_id link;               /* dialling or up; 0: none */
    uint64_t next_ms;           /* not dialled before */
    struct backoff backoff;
    enum extra_dial extra_dial;
    char error[LINK_ERROR_BYTES]; /* why the last attempt failed; empty if none has since it was last requested */
    bool was_refused;             /* ... in the handshake, so a retry will not help */
    bool was_reported;            /* NOTICE_PEER_UNREACHED was logged */
};

/* Whether the operator named it in --peers, directly or through DNS. */
static inline bool contact_is_configured(const struct contact *c)
{
    return !c->gone && (c->is_seed || c->resolved_until_ms > 0);
}

#endif
