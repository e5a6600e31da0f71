/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/nodes.h"

#include "config/spelling.h"

#define PROBE_TIMEOUT_MS 2000

struct endpoint nodes_at(const struct options *o, uint32_t index)
{
    struct bytes list = bytes_of_text(o->nodes);
    struct typed_address address;
    for (index %= o->nodes_count; index > 0; index--) spelling_next_item(&list);
    REQUIRE(spelling_address(spelling_next_item(&list), o->port, &address) == ERR_OK);
    return address.endpoint;
}

bool nodes_probe(const struct options *o, uint32_t *index, struct failure *ret_failure)
{
    bool has_response = false;
    for (uint32_t i = *index, end = i + o->nodes_count; i < end; i++) {
        const struct endpoint node = nodes_at(o, i);
        struct answer answer;
        if (client_get(&node, &o->caller, "/readyz", PROBE_TIMEOUT_MS, &answer, ret_failure) != ERR_OK) continue;
        buffer_release(&answer.body);
        if (answer.status == 200 || !has_response) *index = i % o->nodes_count;
        if (answer.status == 200) return true;
        has_response = true;
    }
    return has_response;
}

bool nodes_choose(struct options *o, const struct output *out)
{
    struct failure failure = { 0 };
    uint32_t index = 0;
    if (o->nodes_count > 1 && !nodes_probe(o, &index, &failure))
        return output_error(out, "none of the %u nodes responds; %s", o->nodes_count, failure.text);
    o->node = nodes_at(o, index);
    return true;
}
