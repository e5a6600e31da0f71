/* SPDX-License-Identifier: Apache-2.0 */
/* The input is a user's text, a time from the database, and the budgets of a page of GET /v1/ledger/due. Text and times
 * must survive the database, and an accepted row must hold nothing that a database would refuse. json_tree.h
 * must agree with jansson. */
#include "cli/json_tree.h"
#include "cli/ledger/provisional.h"
#include "cli/ledger/stored_text.h"
#include "fuzz/harness.h"
#include "http/json.h"

static void check_text(struct bytes text)
{
    struct buffer stored = { 0 }, decoded = { 0 };
    stored_text_encode(text, &stored);
    REQUIRE(utf8_is_valid(buffer_view(&stored)) && (stored.len == 0 || !memchr(stored.ptr, 0, stored.len)));
    stored_text_decode(buffer_view(&stored), &decoded);
    REQUIRE(bytes_equal(buffer_view(&decoded), text));
    stored_text_decode(text, &decoded);
    buffer_release(&stored);
    buffer_release(&decoded);
}

static void check_time(struct bytes input)
{
    char text[64] = { 0 };
    int64_t ms, again;
    if (input.len > 0) memcpy(text, input.ptr, lesser(input.len, sizeof text - 1));
    if (database_time_read(text, &ms)) REQUIRE(database_time_read(database_time(ms).text, &again) && again == ms);
}

static void check_row(const json_t *row)
{
    struct buffer text = { 0 };
    export_row_write(row, &text);
    json_t *copy = json_loadb((const char *)text.ptr, text.len, 0, NULL); /* like jsonb, it refuses \u0000 */
    int64_t ms;
    REQUIRE(json_equal(row, copy) && json_array_size(row) == EXPORT_COLUMNS_COUNT);
    REQUIRE(export_row_text(row, EXPORT_AT)[0] != '\0' && export_row_text(row, EXPORT_BALANCE)[0] != '\0');
    if (database_time_read(export_row_text(row, EXPORT_AT), &ms))
        REQUIRE(strcmp(database_time(ms).text, export_row_text(row, EXPORT_AT)) == 0);
    json_decref(copy);
    buffer_release(&text);
}

static bool may_be_too_deep(struct bytes input)
{
    size_t brackets = 0;
    for (size_t i = 0; i < input.len; i++) brackets += input.ptr[i] == '[' || input.ptr[i] == '{';
    return brackets > JSON_DEPTH_MAX || memchr(input.ptr, '\0', input.len); /* jansson ignores a NUL after a number */
}

static void check_page(struct bytes input)
{
    json_t *items = json_loadb((const char *)input.ptr, input.len, JSON_ALLOW_NUL, NULL);
    json_t *tree = json_tree_read(input);
    REQUIRE(tree ? json_equal(tree, items) : !items || may_be_too_deep(input));
    json_decref(tree);
    struct due_page page;
    const bool is_valid = due_page_read(items, 0, &page);
    for (size_t i = 0; is_valid && i < json_array_size(items); i++) {
        const json_t *rows = json_array_get(page.rows, i);
        for (size_t k = 0; k < json_array_size(rows); k++) check_row(json_array_get(rows, k));
    }
    due_page_release(&page);
    json_decref(items);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_text(bytes_of(data, size));
    check_time(bytes_of(data, size));
    check_page(bytes_of(data, size));
    return 0;
}
