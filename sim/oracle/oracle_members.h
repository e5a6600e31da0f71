/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_members: checks membership, failure detection and dial backoff. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_MEMBERS_H
#define QUIPU_SIM_ORACLE_ORACLE_MEMBERS_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define PROBLEM_BYTES 320u

struct sim;
struct notice;

/* The state that a node last reported for a peer. */
struct reported_peer {
    bool up;
    uint64_t asked_ms; /* when it last probed the peer indirectly */
    bool has_left;     /* it was removed, by any node */
    bool is_excused;
};

/* Whether some node collects garbage without this one. */
bool oracle_is_excused(struct sim *s, uint32_t peer);
void oracle_members_begin(struct sim *s, uint32_t node);
void oracle_steps(struct sim *s, uint32_t node, uint64_t node_ms);
void oracle_sends(struct sim *s, uint32_t node, uint32_t to, struct bytes frame);
void oracle_received_from(struct sim *s, uint32_t of); /* some node has received bytes from it */
void oracle_link_ends(struct sim *s, uint32_t node, uint32_t peer, bool dialled, uint64_t lived_ms);
/* A removed member may return, show collected counts until it has caught up, and find its entries retired. */
void oracle_removes_member(struct sim *s);
/* The cluster's later operations may miss the member's writes that this node lacks. */
void oracle_forgets(struct sim *s, uint32_t node, const char *member);
void oracle_notice(struct sim *s, uint32_t node, const struct notice *notice);
bool oracle_members_agree(struct sim *s, char problem[PROBLEM_BYTES]); /* and they match reality */
void oracle_check_members(struct sim *s);

#endif
