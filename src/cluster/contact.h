/* SPDX-License-Identifier: Apache-2.0 */
/* contact: an address that the node dials, and the outcome so far. membership.h has the rules. */
#ifndef QUIPU_CLUSTER_CONTACT_H
#define QUIPU_CLUSTER_CONTACT_H

#include "cluster/backoff.h"
#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

enum contact_kind { CONTACT_MEMBER, CONTACT_SEED, CONTACT_CANDIDATE };

/* An attempt outside the backoff, whose failure does not lengthen it. */
enum extra_dial { EXTRA_DIAL_NONE, EXTRA_DIAL_DUE, EXTRA_DIAL_RUNNING };

struct contact {
    char address[ADDRESS_BYTES_MAX];
    enum contact_kind kind;
    bool is_seed;               /* stays set when a member has it: seeds are always dialled */
    bool is_discovered;         /* discovery has reported it */
    bool was_joined;            /* `join` has named it */
    uint64_t join_until_ms;     /* ... and a node that answers before then is merged, whatever its cluster ID */
    uint64_t resolved_until_ms; /* from a configured DNS name, and kept until then; 0: it is not */
    uint32_t member;            /* MEMBER_NONE until it answers */
    uint64_t incarnation_id;    /* of the process that answered last */
    bool reached_self;          /* it answered, and was this node */
    bool is_self;               /* ... and is not dialled again */
    bool is_own_alias;          /* ... or is a seed that has kept leading here, and that nothing waits for */
    bool gone;                  /* abandoned; the slot may be reused */
    link_id link;               /* dialling or up; 0: none */
    uint64_t next_ms;           /* not dialled before */
    struct backoff backoff;
    enum extra_dial extra_dial;
    char error[LINK_ERROR_BYTES]; /* why the last attempt failed; empty if none has since it was last requested */
    bool was_refused;             /* ... in the handshake, so a retry will not help */
    bool is_loading;              /* ... because the node there is loading its data directory */
    bool was_reported;            /* NOTICE_PEER_UNREACHED was logged */
    uint64_t probe_ms;            /* when its next probe is due (node/peers/alias_probe.h); 0: none is scheduled */
    struct backoff probe_backoff;
};

/* Whether the operator named it in --peers, directly or through DNS. */
static inline bool contact_is_configured(const struct contact *c)
{
    return !c->gone && (c->is_seed || c->resolved_until_ms > 0);
}

/* Such an address may as well belong to another cluster, so nothing waits for it. */
static inline bool contact_is_only_discovered(const struct contact *c)
{
    return c->is_discovered && c->kind == CONTACT_CANDIDATE && !c->was_joined && !contact_is_configured(c);
}

#endif
