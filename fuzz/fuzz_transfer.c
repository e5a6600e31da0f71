/* SPDX-License-Identifier: Apache-2.0 */
/* A peer forwards an arbitrary budget step, or sends an arbitrary result. A step that is returned must have written
 * nothing. One that runs must survive another encoding, and its origin must be able to read the result.
 *
 * Input: the length of the result (one byte), the result, and the step. */
#include "command/budget/transfer.h"
#include "fuzz/harness.h"
#include "node/meters.h"
#include "test/unit/resp/resp_fixture.h"

/* The protocols use the result's state and positions as indexes. */
static void check_result(const struct budget_call *call)
{
    REQUIRE(budget_state_name(call->state) && call->refused_by < call->count);
    REQUIRE(call->state != BUDGET_IS_LIMITED || call->batch.decisive < call->batch.count);
    if (call->step->result != RESULT_ROW) return;
    struct reader rows = reader_of(buffer_view(&call->rows));
    struct budget_row row;
    REQUIRE(budget_row_next(&rows, &row) && row.count >= BUDGET_ROW_FIELDS_MIN && reader_left(&rows) == 0);
    for (uint32_t i = 0; i < row.count; i++) REQUIRE(strlen(row.fields[i].name) < call->rows.len);
}

/* Does the origin's part, and appends the step as that would have sent it. */
static void check_origin(struct resp_fixture *f, struct bytes step, struct bytes result, struct bytes forged,
                         struct buffer *encoded)
{
    struct command_context c = { .service = &f->service, .peer = &f->peer };
    struct forwarded_user user = { .user = { .name = "" } };
    struct budget_call call = { .level = CONSISTENCY_STRICT };
    struct buffer again = { 0 };
    REQUIRE(transfer_read_step(step, &c, &user, &call));
    command_set_user(&c, &user.user);
    REQUIRE(budget_call_check(&c, &call) == ERR_OK);
    transfer_write_step(&c, &call, encoded);
    REQUIRE(transfer_read_result(result, &call));
    check_result(&call);
    transfer_write_result(&call, &again);
    REQUIRE(bytes_equal(result, buffer_view(&again)));
    buffer_clear(&call.rows);
    if (transfer_read_result(forged, &call)) check_result(&call);
    budget_call_release(&call);
    buffer_release(&user.prefixes);
    buffer_release(&again);
}

/* On an empty node. */
static bool run_step(struct bytes step, struct bytes forged, struct buffer *result, struct buffer *encoded)
{
    struct resp_fixture f;
    resp_fixture_init(&f);
    f.service.budget_id_retention_ms = BUDGET_RETENTION_MS_DEFAULT;
    for (uint32_t i = 0; i < RESOLUTIONS; i++) f.service.meter_retention_ms[i] = 7 * DAY_MS;
    struct buffer marks = { 0 };
    const bool has_run =
        budget_transfer_run(&f.service, fence_copy(0, step), &(struct step_marks){ &marks, .number = 1 }, result);
    REQUIRE(has_run == (marks.len > 0));
    buffer_release(&marks);
    REQUIRE(!keyspace_in_section());
    if (has_run)
        check_origin(&f, step, buffer_view(result), forged, encoded);
    else
        REQUIRE(result->len == 0 && !keyspace_is_dirty(f.service.keyspace));
    resp_fixture_release(&f);
    return has_run;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || data[0] >= size) return 0;
    const struct bytes forged = fence_copy(1, bytes_of(data + 1, data[0]));
    struct buffer results[2] = { 0 }, steps[2] = { 0 };
    if (run_step(bytes_after(bytes_of(data, size), 1 + forged.len), forged, &results[0], &steps[0])) {
        REQUIRE(run_step(buffer_view(&steps[0]), forged, &results[1], &steps[1]));
        REQUIRE(bytes_equal(buffer_view(&results[0]), buffer_view(&results[1])));
        REQUIRE(bytes_equal(buffer_view(&steps[0]), buffer_view(&steps[1])));
    }
    for (uint32_t i = 0; i < 2; i++) {
        buffer_release(&results[i]);
        buffer_release(&steps[i]);
    }
    return 0;
}
