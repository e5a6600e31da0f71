/* SPDX-License-Identifier: Apache-2.0 */
/* The text of a plan's version: whatever is accepted is written in a form that gives the same plan again. */
#include "command/budget/plan_state.h"
#include "fuzz/harness.h"

/* False if the text has no plan. */
static bool normalize(struct bytes text, struct buffer *out)
{
    struct plan_state state;
    if (!plan_state_decode(&text, &state)) return false;
    const struct plan_order order = plan_order_decode(text);
    REQUIRE(order.calls_count <= PLAN_ORDER_CALLS_MAX && state.stamp.start.cause < CAUSES);
    REQUIRE(state.plan.stage == PLAN_STEADY || state.plan.other.period != PERIOD_NONE);
    plan_state_encode(&state, out);
    plan_order_encode(&order, out);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer once = { 0 }, twice = { 0 };
    if (normalize(bytes_of(data, size), &once))
        REQUIRE(normalize(buffer_view(&once), &twice) && bytes_equal(buffer_view(&once), buffer_view(&twice)));
    buffer_release(&once);
    buffer_release(&twice);
    return 0;
}
