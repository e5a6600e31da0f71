/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/foreign_nodes.h"

#include "node/context.h"

#define DISCOVERED_FOR_MS 2000u /* rule (2) */
#define KEPT_MS_MIN 15000u      /* several rounds of discovery */

struct foreign_node {
    struct view_foreign_node shown;
    uint64_t since_ms, until_ms; /* the slot is free from until_ms on */
    bool is_reported;
};

struct foreign_nodes {
    struct foreign_node items[VIEW_FOREIGN_NODES_MAX];
};

/* The node's slot, or else the one that expires first. */
static struct foreign_node *find_slot(struct node *n, struct bytes name)
{
    struct foreign_node *items = n->foreign_nodes->items, *first = items;
    for (struct foreign_node *f = items; f < items + VIEW_FOREIGN_NODES_MAX; f++) {
        if (bytes_equal(name, bytes_of_text(f->shown.node))) return f;
        if (f->until_ms < first->until_ms) first = f;
    }
    return first;
}

static void describe(struct node *n, uint64_t cluster_id, uint64_t own_id, enum foreign_cause cause,
                     char ret_why[LINK_ERROR_BYTES])
{
    static const char *const advice[] = {
        [FOREIGN_BY_MISTAKE] = "correct --peers or the addresses, or run `quipu join` to merge the two for good",
        [FOREIGN_BY_DISCOVERY] = "they stay separate, unless you run `quipu join` to merge the two for good",
        [FOREIGN_BY_RESTORE] = "one is a restored copy, whose writes and deletions `quipu join` would apply to both",
    };
    struct buffer text = { 0 };
    buffer_printf(&text, "it is in cluster " CLUSTER_ID_FORMAT ", and this node in " CLUSTER_ID_FORMAT "; ", cluster_id,
                  own_id);
    buffer_text(&text, advice[cause]);
    buffer_u8(&text, 0);
    n->failed |= text.failed;
    text_copy(ret_why, LINK_ERROR_BYTES, text.failed ? NULL : (const char *)text.ptr);
    buffer_release(&text);
}

void foreign_nodes_add(struct node *n, struct bytes name, uint64_t cluster_id, uint64_t own_id,
                       enum foreign_cause cause, char ret_why[LINK_ERROR_BYTES])
{
    struct foreign_node *f = find_slot(n, name);
    if (!bytes_equal(name, bytes_of_text(f->shown.node)) || f->shown.cluster_id != cluster_id ||
        n->now_ms >= f->until_ms) {
        *f = (struct foreign_node){ .shown.cluster_id = cluster_id, .since_ms = n->now_ms };
        memcpy(f->shown.node, name.ptr, name.len);
    }
    f->until_ms = n->now_ms + greater(KEPT_MS_MIN, 2 * (uint64_t)n->members.backoff_ms_max);
    describe(n, cluster_id, own_id, cause, ret_why);
    text_copy(f->shown.error, sizeof f->shown.error, ret_why);
    if (f->is_reported || (cause == FOREIGN_BY_DISCOVERY && n->now_ms - f->since_ms < DISCOVERED_FOR_MS)) return;
    f->is_reported = true;
    n->view_version++;
    node_notice(n, cause == FOREIGN_BY_MISTAKE ? NOTICE_MERGE_REFUSED : NOTICE_LINK_REFUSED, f->shown.node, 0, ret_why);
}

void foreign_nodes_remove(struct node *n, const char *name)
{
    struct foreign_node *f = find_slot(n, bytes_of_text(name));
    if (strcmp(f->shown.node, name) == 0) *f = (struct foreign_node){ 0 };
}

void foreign_nodes_show(const struct node *n, uint64_t now_ms, struct view *v)
{
    const struct foreign_node *items = n->foreign_nodes->items;
    for (const struct foreign_node *f = items; f < items + VIEW_FOREIGN_NODES_MAX; f++) {
        if (f->is_reported && now_ms < f->until_ms) v->foreign_nodes[v->foreign_nodes_count++] = f->shown;
    }
}

const struct node_part foreign_nodes_part = { .size = sizeof(struct foreign_nodes) };
