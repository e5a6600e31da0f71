/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a file of budgets, with and without options. The rows must not depend on chunk boundaries, and
 * must have distinct names and canonical amounts. The input is also a name, which must survive `budget list`. */
#include "cli/budgets/budget_reader.h"
#include "cli/commands/budget_rows.h"
#include "fuzz/harness.h"
#include "fuzz/table_feed.h"
#include "http/json.h"

static void check_amount(struct bytes text)
{
    decimal amount;
    struct decimal_text canonical;
    if (text.len == 0) return;
    REQUIRE(decimal_parse(text, &amount) == ERR_OK && bytes_equal(text, decimal_format(amount, &canonical)));
}

static void check_rows(const struct budget_table *t)
{
    for (const struct import_row *row = t->rows; t->count > 0 && row < t->rows + t->count; row++) {
        if (row->outcome == IMPORT_REFUSED) {
            REQUIRE(budget_table_refusal(t, row)[0] != '\0');
            continue;
        }
        const struct import_values values = budget_table_values(t, row);
        const struct bytes name = values.items[BUDGET_COLUMN_NAME];
        REQUIRE(name.len > 0 && name.len <= NAME_BYTES_MAX);
        check_amount(values.items[BUDGET_COLUMN_ALLOWANCE]);
        check_amount(values.items[BUDGET_COLUMN_PERIOD_SPENT]);
        check_amount(values.items[BUDGET_COLUMN_BALANCE]);
        check_amount(values.items[BUDGET_COLUMN_EXPIRING]);
        REQUIRE(!values.items[BUDGET_COLUMN_EXPIRING].len == !values.items[BUDGET_COLUMN_EXPIRES_AT].len);
        for (const struct import_row *earlier = t->rows; earlier < row; earlier++)
            REQUIRE(earlier->outcome == IMPORT_REFUSED ||
                    !bytes_equal(name, budget_table_values(t, earlier).items[BUDGET_COLUMN_NAME]));
    }
}

static bool parse(struct budget_reader *r, struct bytes text, size_t step)
{
    r->times.now_ms = INT64_C(1900000000000);
    budget_reader_init(r);
    return table_feed(&r->table, text, step);
}

static void check_file(struct budget_reader whole, struct bytes input)
{
    struct budget_reader chunked = whole;
    const bool ok = parse(&whole, input, input.len);
    REQUIRE(ok == parse(&chunked, input, 1 + input.len % 7));
    REQUIRE(!ok || bytes_equal(buffer_view(&whole.budgets.text), buffer_view(&chunked.budgets.text)));
    check_rows(&whole.budgets);
    budget_reader_release(&whole);
    budget_reader_release(&chunked);
}

/* The exception is a printable name that equals the escaped form of another. */
static void check_listed_name(struct bytes name)
{
    struct buffer coded = { 0 };
    struct output out = { 0 };
    struct budget_reader r = { 0 };
    if (name.len == 0 || name.len > NAME_BYTES_MAX || (!cell_is_binary(name) && bytes_find(name, "\\x") < name.len))
        return;
    base64_write(&coded, name);
    json_t *budget = json_pack("{s:s%}", "name_base64", (const char *)coded.ptr, coded.len);
    struct buffer rows = { 0 };
    budget_rows_add(&rows, budget);
    REQUIRE(!rows.failed && budget_rows_print(&budget_steps[BUDGET_LIST], buffer_view(&rows), REPORT_CSV, &out));
    buffer_release(&rows);
    REQUIRE(parse(&r, buffer_view(&out.text), out.text.len) && r.budgets.count == 1);
    REQUIRE(r.budgets.rows->outcome != IMPORT_REFUSED);
    REQUIRE(bytes_equal(name, budget_table_values(&r.budgets, r.budgets.rows).items[BUDGET_COLUMN_NAME]));
    budget_reader_release(&r);
    buffer_release(&out.text);
    buffer_release(&coded);
    json_decref(budget);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    check_file((struct budget_reader){ 0 }, input);
    check_file((struct budget_reader){ .table.options = { .skip = size % 3,
                                                          .decimal_mark = size % 2 ? '.' : ',',
                                                          .times.order = (enum date_order)(size % 4) } },
               input);
    check_listed_name(input);
    return 0;
}
