/* SPDX-License-Identifier: Apache-2.0 */
/* voters_record: the journal's record of the configurations and the acceptor's state. Private to src/node.
 *
 *  (1) In a region that has used `strict`, it is RECORD_VOTERS, which needs format version 6.
 *  (2) Until then, the same bytes are items of the members record, so that the format version stays.
 *  (3) Release 0.6.0 does not write those items again. A node that has run it since has lost its votes. */
#ifndef QUIPU_NODE_STRICT_VOTERS_RECORD_H
#define QUIPU_NODE_STRICT_VOTERS_RECORD_H

#include "cluster/message.h"
#include "node/part.h"

/* Rule (1). */
void voters_record_write(const struct node *n, struct buffer *out);
MUST_USE enum err voters_record_recover(struct node *n, struct bytes record);

/* Rule (2). It writes nothing otherwise. */
void voters_record_put_items(const struct node *n, struct buffer *members);
/* Also true for the items in which releases 0.6.0 and 0.7.0 recorded an enrolment, which are ignored. */
bool voters_record_is_item(const struct member_item *item);
/* Rules (2) and (3), for each members record. */
MUST_USE enum err voters_record_recover_items(struct node *n, struct bytes members);

#endif
