/* SPDX-License-Identifier: Apache-2.0 */
/* The input is a series of RECEIPTS bodies, each after a length byte. A node receives them from a peer, and must be
 * able to recover from its own snapshot of the result. Each body is also read as an Idempotency-Key. */
#include "fuzz/harness.h"
#include "http/idempotency_key.h"
#include "keyspace/receipts/batch.h"
#include "test/unit/node/mock_peer.h"

static void check_header(struct bytes value)
{
    struct idempotency_key raw = { 0 }, key = { 0 };
    struct buffer quoted = { 0 };
    idempotency_key_take(&raw, fence_copy(0, value));
    buffer_u8(&quoted, '"');
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] == '"' || value.ptr[i] == '\\') buffer_u8(&quoted, '\\');
        buffer_u8(&quoted, value.ptr[i]);
    }
    buffer_u8(&quoted, '"');
    idempotency_key_take(&key, fence_copy(0, buffer_view(&quoted)));
    REQUIRE(id_is_valid(value) ? key.id.low == request_id_of(value).low : key.state == KEY_INVALID);
    buffer_release(&quoted);
}

static struct mock_link *meet_peer(struct mock_env *w)
{
    struct mock_link *l;
    struct buffer options = { 0 };
    struct hello hello = peer_hello("peer:1", 2);
    options_put(&options, OPTIONS_REQUIRED);
    REQUIRE(mock_accept(w, &l) == ERR_OK && mock_send_hello(w, l, &hello) == ERR_OK);
    REQUIRE(mock_send_buffer(w, l, FRAME_RANGE_REQUEST, &options) == ERR_OK);
    REQUIRE(mock_send(w, l, FRAME_DIGEST, bytes_of("\1", 1)) == ERR_OK);
    return l;
}

static void check_snapshot(struct mock_env *w)
{
    const struct node_options options = mock_options(w, NODE_UNDER_TEST, NULL, 1);
    struct receipt_scan scan = { 0 };
    struct buffer batch = { 0 };
    struct node *copy;
    REQUIRE(node_new(&options, &copy) == ERR_OK);
    while (receipt_batch_scan(keyspace_receipts(node_keyspace(w->node)), &scan, &batch)) {
        REQUIRE(node_recover(copy, RECORD_RECEIPTS, fence_copy(0, buffer_view(&batch))) == ERR_OK);
        buffer_clear(&batch);
    }
    buffer_release(&batch);
    node_free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct mock_env w;
    struct reader in;
    memset(&w, 0, sizeof w);
    w.keeps_closed = true;
    REQUIRE(mock_start(&w, NODE_UNDER_TEST, NULL, 1) == ERR_OK);
    keyspace_limit_ids(node_keyspace(w.node), 1000, 50000);
    const struct mock_link *l = meet_peer(&w);
    for (in = reader_of(bytes_of(data, size)); reader_left(&in) > 0;) {
        const size_t len = reader_u8(&in);
        const struct bytes body = reader_bytes(&in, len < reader_left(&in) ? len : reader_left(&in));
        check_header(body);
        REQUIRE(mock_send(&w, l, FRAME_RECEIPTS, body) == ERR_OK);
    }
    check_snapshot(&w);
    REQUIRE(mock_run_ms(&w, 1500) == ERR_OK);
    mock_end(&w);
    return 0;
}
