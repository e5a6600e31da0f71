/* SPDX-License-Identifier: Apache-2.0 */
/* A stored row and a row's key are either refused, or read back as they were written. */
#include "fuzz/harness.h"
#include "http/ledger_json.h"

static void check_row(struct bytes input)
{
    struct ledger_row row, again;
    struct buffer encoded = { 0 }, first = { 0 }, second = { 0 };
    if (!ledger_row_decode(input, &row)) return;
    ledger_row_encode(&row, &encoded);
    REQUIRE(ledger_row_decode(buffer_view(&encoded), &again));
    ledger_json_write_row(&first, &row);
    ledger_json_write_row(&second, &again);
    REQUIRE(bytes_equal(buffer_view(&first), buffer_view(&second)));
    buffer_release(&encoded);
    buffer_release(&first);
    buffer_release(&second);
}

static void check_key(struct bytes input)
{
    struct row_key key, again;
    struct buffer json = { 0 };
    if (!ledger_json_parse_key(input, &key)) return;
    ledger_json_write_key(&json, key);
    REQUIRE(ledger_json_parse_key(bytes_of(json.ptr + strlen("\"key\":\""), input.len), &again));
    REQUIRE(key.written_ms == again.written_ms && key.hash == again.hash);
    buffer_release(&json);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = fence_copy(0, bytes_of(data, size));
    check_row(input);
    check_key(input);
    return 0;
}
