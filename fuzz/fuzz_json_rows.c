/* SPDX-License-Identifier: Apache-2.0 */
/* A page of budgets from a node, as the command line splits and prints it. jansson must agree on the rows. */
#include "cli/commands/budget_rows.h"
#include "cli/json_rows.h"
#include "fuzz/harness.h"

static void compare_row(struct bytes text, const json_t *expected)
{
    struct json_row row = { 0 };
    const bool is_read = json_row_read(&row, text);
    REQUIRE(!is_read || json_is_object(expected));
    const json_t *name = json_object_get(expected, "name");
    struct bytes value;
    if (is_read && json_is_string(name) && !json_object_get(expected, "name_base64"))
        REQUIRE(json_row_get(&row, "name", &value) &&
                bytes_equal(value, bytes_of(json_string_value(name), json_string_length(name))));
    json_row_release(&row);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer rows = { 0 }, rest = { 0 };
    const bool is_split = json_rows_split(bytes_of(data, size), "budgets", &rows, &rest);
    json_t *page = json_loadb((const char *)data, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
    const json_t *items = json_object_get(page, "budgets");
    REQUIRE(is_split || !page);
    size_t count = 0;
    for (struct reader r = reader_of(buffer_view(&rows)); page && reader_left(&r) > 0; count++)
        compare_row(reader_string(&r, SIZE_MAX), json_array_get(items, count));
    REQUIRE(count == json_array_size(items));
    for (enum report_format format = REPORT_TABLE; is_split && format <= REPORT_JSON; format++) {
        struct output out = { 0 };
        REQUIRE(budget_rows_print(&budget_steps[BUDGET_LIST], buffer_view(&rows), format, &out) || out.text.len == 0);
        buffer_release(&out.text);
    }
    json_decref(page);
    buffer_release(&rows);
    buffer_release(&rest);
    return 0;
}
