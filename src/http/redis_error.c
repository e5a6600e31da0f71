/* SPDX-License-Identifier: Apache-2.0 */
#include "http/redis_error.h"

#include "node/routing.h"

#define ERROR_BYTES_MAX (64u << 10) /* the rest is cut off, because this text is not converted in slices */

static enum fault fault_of_error(struct bytes error)
{
    const struct {
        const char *start;
        enum fault fault;
    } faults[] = {
        { "NOPERM ", FAULT_FORBIDDEN },
        { "The user executing the script can't", FAULT_FORBIDDEN },
        { "CROSSSLOT ", FAULT_CROSS_SHARD },
        { "IDREUSED ", FAULT_ID_REUSED },
        { "UNCONFIRMED ", FAULT_UNCONFIRMED },
        { "LOADING ", FAULT_LOADING },
        { "CLUSTERDOWN ", FAULT_LOADING },
        { "NOREPLICAS ", FAULT_NO_REPLICAS },
        { "request discarded", FAULT_CLOSING },
        { "Server is shutting down", FAULT_CLOSING },
        { err_text(ERR_FENCED), FAULT_FENCED },
        { err_text(ERR_SKEWED), FAULT_SKEWED },
        { "MISCONF ", FAULT_DISK_FULL },
        { "OOM ", FAULT_MEMORY },
        { BUDGET_KEY_CODE " ", FAULT_BUDGET_KEY },
    };
    if (!bytes_take_prefix(&error, "ERR "))
        (void)bytes_take_prefix(&error, "EXECABORT Transaction discarded because of: ");
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        if (bytes_starts_with(error, faults[i].start)) return faults[i].fault;
    }
    return FAULT_INVALID;
}

/* "MOVED slot node". False for any other text. */
static bool moved_parse(struct bytes error, uint16_t *ret_slot, struct bytes *ret_node)
{
    int64_t slot;
    if (!bytes_take_prefix(&error, "MOVED ") || !memchr(error.ptr, ' ', error.len)) return false;
    if (bytes_to_int64(bytes_take_until(&error, ' '), &slot) != ERR_OK || slot < 0 || slot >= ROUTING_SLOTS)
        return false;
    *ret_slot = (uint16_t)slot;
    *ret_node = error;
    return true;
}

struct bytes redis_error_moved_to(struct bytes error)
{
    uint16_t slot;
    struct bytes node;
    return moved_parse(error, &slot, &node) ? node : bytes_of(NULL, 0);
}

/* A script can return any error, so the target of a redirect comes from the shard table. */
void redis_error_answer(struct exchange *x, struct bytes error)
{
    const struct shard_table *table = x->service->shard_table;
    uint16_t slot;
    struct bytes node;
    if (table && moved_parse(error, &slot, &node) &&
        (!shard_table_owns(table, slot) || x->service->own_slots == OWN_SLOTS_MOVED)) {
        x->keys = (struct key_route){ slot, SPREAD_ONE_SLOT };
        REQUIRE(!exchange_owns_keys(x));
    } else {
        if (error.len > ERROR_BYTES_MAX) error.len = ERROR_BYTES_MAX;
        answer_fail_with(x->answer, fault_of_error(error), error);
    }
    x->answer->consistency = NULL;
}

void redis_error_answer_lost(struct exchange *x)
{
    buffer_release(&x->answer->body);
    answer_fail(
        x->answer, FAULT_UNCONFIRMED,
        "ERR the commands may have run, but there is no memory for their replies (--max-client-memory, ulimit -v)");
    x->answer->consistency = NULL;
    x->answer->close = true;
}
