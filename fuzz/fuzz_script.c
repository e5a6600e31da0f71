/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a Lua script: the shebang parser, the key analysis, the sandbox and both conversions. A script that the
 * analysis calls confined must leave no key but the declared one. */
#include "fuzz/harness.h"
#include "resp/script/analysis.h"
#include "test/unit/resp/resp_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) return 0;
    const struct bytes source = fence_copy(0, bytes_of(data, size));
    struct resp_fixture f;
    resp_fixture_init(&f);
    f.service.resp->scripting.timeout_ms = 20;
    struct resp_session *s = resp_session_new(&f.service, &f.peer);
    struct buffer input = { 0 };
    buffer_printf(&input, "*5\r\n$4\r\nEVAL\r\n$%zu\r\n", size);
    buffer_bytes(&input, source);
    buffer_text(&input, "\r\n$1\r\n1\r\n$1\r\na\r\n$1\r\n7\r\nDEL a\r\nDBSIZE\r\n");
    REQUIRE(s && buffer_end(&input) == ERR_OK);
    struct outcome o = { 0 };
    resp_feed_all(s, buffer_view(&input), &o);
    REQUIRE(!o.close && !keyspace_has_work(f.service.keyspace) && !keyspace_in_section());
    if (script_analyze(source).is_confined) REQUIRE(memcmp(o.out.ptr + o.out.len - 4, ":0\r\n", 4) == 0);
    resp_session_free(s);
    buffer_release(&input);
    buffer_release(&o.out);
    resp_fixture_release(&f);
    return 0;
}
