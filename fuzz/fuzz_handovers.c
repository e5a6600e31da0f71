/* SPDX-License-Identifier: Apache-2.0 */
/* The input is a series of handovers of drains, each after a length byte. A node reads them, and finds the owner of
 * each replica, even if the heirs form a cycle. It inherits only replicas that lead to itself. */
#include "crdt/replicas.h"
#include "fuzz/harness.h"
#include "keyspace/ops/handover_table.h"
#include "node/view.h"
#include "test/unit/node/mock_peer.h"

static void check_owners(struct mock_env *w)
{
    const struct replicas *replicas = node_replicas(w->node);
    const struct view *view;
    REQUIRE(node_view(w->node, w->now_ms, &view) == ERR_OK);
    for (uint32_t i = 1; i < replicas_count(replicas); i++) {
        const struct view_member *owner = view_replica_owner(view, replicas_id(replicas, i));
        REQUIRE(!replicas_is_inherited(replicas, i) || (owner && owner->is_self));
    }
    view_drop(view);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct mock_env w;
    struct id128 leaver = { { 0xff } };
    memset(&w, 0, sizeof w);
    REQUIRE(mock_start(&w, NODE_UNDER_TEST, NULL, 1) == ERR_OK);
    for (struct reader in = reader_of(bytes_of(data, size)); reader_left(&in) > 0; leaver.bytes[1]++) {
        const size_t len = reader_u8(&in);
        const struct bytes value = reader_bytes(&in, lesser(len, reader_left(&in)));
        REQUIRE(handover_table_add(node_keyspace(w.node), &leaver, value) == ERR_OK);
    }
    REQUIRE(mock_run_ms(&w, 1500) == ERR_OK);
    check_owners(&w);
    mock_end(&w);
    return 0;
}
