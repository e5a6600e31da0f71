/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/format.h"

#include "keyspace/format_gate.h"
#include "keyspace/receipts/receipts.h"
#include "node/context.h"
#include "node/staging.h"

struct format {
    enum format_version in_use;
    bool was_ready; /* when the gate was last set */
};

/* A node that is not ready may not know all members yet. */
static bool all_members_read_format_8(const struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && !m->reads_format_8) return false;
    }
    return membership_is_alone(&n->members) || (n->ready && membership_has_members(&n->members));
}

void format_step(struct node *n, bool timed)
{
    struct format *f = n->format;
    if (f->in_use == FORMAT_8 || !(timed || n->wake.readiness || f->was_ready != n->ready)) return;
    f->was_ready = n->ready;
    keyspace_support_format_8(n->keyspace, all_members_read_format_8(n));
}

/* The journal */

enum format_version format_in_use(const struct node *n)
{
    return n->format->in_use;
}

void format_recover(struct node *n, enum format_version version)
{
    if (version >= FORMAT_7) step_state_use(&n->receipts->steps);
    if (version >= FORMAT_8) keyspace_use_format_8(n->keyspace);
    if (version >= FORMAT_7 && version > n->format->in_use) n->format->in_use = version;
}

/* A peer of release 0.9.0 can have joined just as the first write ran. */
static void close_older_peers(struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->is_greeted && !(l->options & OPTION_READS_FORMAT_8))
            link_close_refused(n, l, link_name(n, l), FORMAT_8_REFUSAL);
    }
}

bool format_choose(struct node *n)
{
    const enum format_version needed = keyspace_uses_format_8(n->keyspace) ? FORMAT_8
                                       : n->receipts->steps.is_used        ? FORMAT_7
                                                                           : FORMAT_BASE;
    if (needed <= n->format->in_use) return false;
    n->format->in_use = needed;
    staging_request(n, RECORD_IDENTITY);
    if (!n->has_new_id) node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, needed, "");
    if (needed == FORMAT_8) close_older_peers(n);
    return needed == FORMAT_8;
}

/* Links */

uint64_t format_options(const struct node *n)
{
    return OPTION_READS_FORMAT_8 | (keyspace_uses_format_8(n->keyspace) ? OPTION_USES_FORMAT_8 : 0);
}

bool format_take_options(struct node *n, struct peer_link *l, uint64_t options)
{
    const bool reads = options & OPTION_READS_FORMAT_8;
    n->members.members[l->member].reads_format_8 = reads;
    if ((options & OPTIONS_REQUIRED) != OPTIONS_REQUIRED) return false;
    if (!reads) keyspace_support_format_8(n->keyspace, false);
    if (reads && (options & OPTION_USES_FORMAT_8)) keyspace_use_format_8(n->keyspace);
    return reads || !keyspace_uses_format_8(n->keyspace);
}

const char *format_refusal(const struct node *n)
{
    return keyspace_uses_format_8(n->keyspace) ? FORMAT_8_REFUSAL : FORMAT_REFUSAL;
}

static void init(struct node *n, const struct node_options *options)
{
    (void)options;
    n->format->in_use = FORMAT_BASE;
}

const struct node_part format_part = { .size = sizeof(struct format), .init = init };
