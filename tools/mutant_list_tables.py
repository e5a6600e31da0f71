# SPDX-License-Identifier: Apache-2.0
"""Mutants of the reader of files (src/cli/table) and of its three commands. mutant_list.py describes the fields."""
from mutant_list import Mutant

READER = "test_table_reader.py::test_"
UPGRADE = "test_table_upgrade.py::test_"
CREDIT = "test_budget_import_credit.py::test_"
PASTED = "test_pasted_tables.py::test_"
RESUME = "test_import_resume.py::test_"

# test, name, rule, file in src/cli, old text, new text
TABLE_MUTANTS = tuple(Mutant(name, rule, f"src/cli/{file}", old, new, test=test)
                      for test, name, rule, file, old, new in (
    (READER + "the_order_of_rows_changes_no_cell", "table_takes_any_comma", "a decimal comma needs its option in CSV",
     "table/amount.c", "has_comma && !style.has_decimal_commas", "has_comma && style.is_json"),
    (READER + "amounts", "table_trusts_points", "1.234 is ambiguous beside semicolons",
     "table/values.c", ".points_may_group = is_regional &&", ".points_may_group = is_json &&"),
    (READER + "amounts", "table_takes_rounded_amount", "an amount that a spreadsheet has rounded is refused",
     "table/amount.c", "        reason = check_rounding(room.text);\n", ""),
    (READER + "amounts", "table_drops_parentheses", "an accountant's parentheses are a minus",
     "table/amount.c", "room->text[0] = ends_negative ||", "room->text[0] = !ends_negative &&"),
    (READER + "json_numbers_are_exact", "table_doubts_json", "a number in JSON is exact",
     "table/amount.c", "} else if (style.is_json) {", "} else if (style.mark) {"),
    (READER + "a_zone_in_a_title_is_a_word_of_its_own", "table_finds_zone_in_word", "a title's zone is a word",
     "table/cell_time.c", "!isalpha(title.ptr[at - 1]) || !isalpha(title.ptr[at])", "isalpha(title.ptr[at])"),
    (READER + "times_that_were_cut_off_or_do_not_exist_are_refused", "table_takes_november_31", "a date exists",
     "table/cell_time.c", "calendar_date(*ret_days).day == parts.tm_mday", "calendar_date(*ret_days).day > 0"),
    (READER + "totals", "table_loads_total", "a row of totals is refused",
     "table/totals.c", "is_near(row->amounts[i], t->sums[i]) ||", "is_near(row->amounts[i], t->sums[i]) && i > 0 &&"),
    (PASTED + "the_message_names_totals_and_notes", "table_calls_any_row_a_sum", "only a matching amount is a sum",
     "table/totals.c", "is_near(amount.value, t->sums[i]))", "amount.value != 0)"),
    (READER + "an_export_may_have_a_counter_called_total", "table_refuses_exported_total", "an export has no totals",
     "transfer/key_reader.c", "if (!t->is_exported) totals_offer_label", "totals_offer_label"),
    (READER + "no_break_spaces_in_names", "table_keeps_outer_space", "a name has no no-break space at its end",
     "table/values.c", "if (is_odd && !is_exact)", "if (is_odd && is_exact)"),
    (READER + "a_half_written_line_waits_while_the_file_is_open", "table_reads_half_line",
     "an open file's last line waits",
     "table/table_file.c", "errno == EAGAIN) return END_OF_OPEN_FILE", "errno == EAGAIN) return END_OF_CLOSED_FILE"),
    (READER + "files", "table_needs_last_line_end", "a closed file needs no last line end",
     "table/table_file.c", "return has_lease || time(NULL)", "return time(NULL)"),
    (READER + "two_titles_for_one_column_are_refused", "table_ignores_rival", "a column has one title",
     "table/rows.c", "if (t->layout.rival != NO_COLUMN)", "if (t->layout.rival == 0)"),
    (READER + "every_csv_keeps_text_as_text", "table_writes_boolean", "TRUE stays text in a spreadsheet",
     "table/csv_text.c", '"tTfF#"', '"#"'),
    (UPGRADE + "a_file_that_the_release_has_loaded_adds_nothing", "table_hashes_null", "derived ids do not change",
     "meters/event_reader.c", "titles[i] != 0 ? rows_clean_cell(t, t->row.items[i].text)",
     "titles[i] != 0 ? t->row.items[i].text"),
    (UPGRADE + "an_export_of_the_release_keeps_its_names", "table_strips_old_apostrophe",
     "old exports keep their names",
     "table/values.c", "(t->format == FILE_CSV && csv_text_is_formula(*text))", "t->format == FILE_CSV"),
    (CREDIT + "a_balance_expires", "budget_import_never_expires", "expires_at applies to the balance",
     "budgets/budget_reader.c", "if (table_has(t, BUDGET_COLUMN_EXPIRING) || !has_time) {",
     "if (table_has(t, BUDGET_COLUMN_BALANCE) || !has_time) {"),
    (CREDIT + "the_period_sets_the_renewals", "budget_import_ignores_period", "the row's period gives the cycle",
     "budgets/budget_times.c", "    *start = text;\n", "    (void)start;\n"),
    (CREDIT + "a_future_start_still_schedules_the_plan_of_an_existing_budget", "budget_import_backdates_update",
     "only a new budget has a trial", "budgets/import_pass.c",
     "!row->exists && values.first_start", "values.first_start"),
    (RESUME + "the_node_is_killed", "import_repeats_last_row", "the checkpoint's own row is applied",
     "transfer/checkpoint.c", "*ret_is_applied = row.position <=", "*ret_is_applied = row.position <"),
    (RESUME + "other_rows_cannot_resume_it", "import_resumes_other_rows", "a resumed run has the same rows",
     "transfer/checkpoint.c", "if (s->checksum != s->resumed % CHECKSUMS)", "if (s->checksum < 0)"),
    (RESUME + "a_batch_that_arrives_after_the_resumption_is_dropped", "import_does_not_watch",
     "a late batch is dropped",
     "transfer/checkpoint.c", '"WATCH", 1', '"EXISTS", 1'),
    (RESUME + "a_member_that_may_hold_a_batch_is_awaited", "import_resumes_without_member",
     "resuming needs every member",
     "transfer/lagging_members.c", "shard, PEERS_ALL,", "shard, PEERS_ALIVE,")))
