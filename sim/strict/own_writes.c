/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/own_writes.h"

#include "node/context.h"
#include "sim/world/world.h"

struct own_write own_write_of(const struct sim_session *x, const struct history_keys *keys, uint32_t key)
{
    const struct node *n = sim_node(x->sim, x->node);
    struct own_write write = { .replica = *replicas_id(n->replicas, n->own),
                               .after_seq = n->own_seq,
                               .append = x->context.wait_commit,
                               .incarnation = x->incarnation };
    if (command_is_proposing(&x->context)) history_key_name(keys, key, write.key); /* a lone node has no votes */
    return write;
}

static bool has_intact_disks(const struct sim *s)
{
    return s->disks_lost + s->disks_old + s->tails_lost + s->disks_copied + s->corruptions == 0;
}

static bool has_write(const struct node *n, const struct own_write *write)
{
    const uint32_t replica = replicas_find(n->replicas, &write->replica);
    return replica != REPLICA_NONE && replicas_version(n->replicas, replica)->known > write->after_seq;
}

static bool refuses_key(struct sim *s, uint32_t node, const char *key)
{
    struct sim_session reader = { 0 };
    sim_session_open(&reader, s, node);
    const bool refuses = command_key_is_undecided(&reader.context, bytes_of_text(key));
    sim_session_close(&reader);
    return refuses;
}

void own_writes_check(struct own_writes *w, struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    if (s->options.async || !has_intact_disks(s)) return;
    if (w->confirmed.key[0] && w->confirmed.incarnation == m->incarnation &&
        m->node->commits.synced >= w->confirmed.append)
        w->replied = w->confirmed;
    if (!w->replied.key[0] || has_write(m->node, &w->replied)) return;
    s->tally->checks[CHECK_STRICT_RESTART]++;
    if (!refuses_key(s, node, w->replied.key))
        oracle_fail(s, node, "STRICT_RESTART", "it shows %s without the write that it has acknowledged",
                    w->replied.key);
}
