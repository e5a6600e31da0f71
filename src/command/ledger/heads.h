/* SPDX-License-Identifier: Apache-2.0 */
/* heads: where a budget's chain continues. Each region stores the head of the rows that it has written.
 *
 *  (1) A region writes only its own head, in strict turns. So no head is lost in a merge.
 *  (2) A head is continued only under the voters that wrote it. A restore changes the voters, so a chain never gets a
 *      second row with one seq. A head of release 0.9.0 counts as one of other voters, so that the first row after
 *      an upgrade lists the top-ups.
 *  (3) A new chain follows the latest head of any region, and names the others as merged unless that has.
 *  (4) The key is a hash of the budget's name, and expires some time after the budget's deletion. */
#ifndef QUIPU_COMMAND_LEDGER_HEADS_H
#define QUIPU_COMMAND_LEDGER_HEADS_H

#include "command/context.h"
#include "command/ledger/row.h"

/* The costs that have had no row since the latest one, because the queue was full. */
struct unlisted_costs {
    int64_t count, latest_ms;
    decimal sum, purchased; /* `purchased` is as of the latest */
};

/* The latest row. Its chain is CHAIN_NONE if there is none. */
struct chain_head {
    struct ledger_position position;
    int64_t at_ms;
    decimal balance, purchased;
    bool has_purchased; /* false for a head of release 0.9.0. With summarized costs, the stored one is theirs */
    bool is_deleted;
    struct unlisted_costs costs;
};

enum succession {
    SUCCESSION_SAME_CHAIN,
    SUCCESSION_NEW_CHAIN,
    SUCCESSION_RESET, /* a new chain after this region's own head, so any later rows were rolled back */
};

struct heads {
    bool exist; /* a strict step has used the budget, even if it has no row yet */
    struct chain_head latest;
    enum succession succession;
    struct buffer merged; /* "CHAIN:SEQ" of the other heads, with spaces between them; the caller releases it */

    /* Private to heads.c. */
    uint64_t foreign_digest; /* of the other regions' heads */
    bool has_ttl;
};

/* For a budget of the selected database. The succession is certain only in a strict turn. ERR_NOMEM. */
MUST_USE enum err heads_read(struct command_context *c, struct bytes budget, struct heads *ret_heads);
/* Stores heads->latest as this region's head, in the section that has read them. */
MUST_USE enum err heads_write(struct command_context *c, struct bytes budget, const struct heads *heads);

#endif
