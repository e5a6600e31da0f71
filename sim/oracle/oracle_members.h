/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle's part about members: what a node thinks of the others, whom it judges and dials, and when. */
#ifndef QUIPU_SIM_ORACLE_MEMBERS_H
#define QUIPU_SIM_ORACLE_MEMBERS_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define PROBLEM_BYTES 320u

struct sim;
struct notice;

/* What a node said of another one last. */
struct opinion {
    bool up;
    uint64_t asked_ms; /* when it asked others about it */
    bool has_left;     /* it was struck off, by whomever */
};

void oracle_members_begin(struct sim *s, uint32_t node);
void oracle_steps(struct sim *s, uint32_t node, uint64_t node_ms);
void oracle_sends(struct sim *s, uint32_t node, uint32_t to, struct bytes frame);
void oracle_hears(struct sim *s, uint32_t of); /* somebody does */
void oracle_link_ends(struct sim *s, uint32_t node, uint32_t peer, bool dialled, uint64_t lived_ms);
/* A removed member may return, show collected counts until it has caught up, and find its entries retired. */
void oracle_removes_member(struct sim *s);
/* Writes of the member that the node lacks may be missed by what the cluster does from now on. */
void oracle_forgets(struct sim *s, uint32_t node, const char *member);
void oracle_notice(struct sim *s, uint32_t node, const struct notice *notice);
bool oracle_members_agree(struct sim *s, char problem[PROBLEM_BYTES]); /* as it is true */
void oracle_check_members(struct sim *s);

#endif
