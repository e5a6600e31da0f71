/* SPDX-License-Identifier: Apache-2.0 */
/* Each line of the input is a row of a budget, as four words between bars, or else a cursor. A restore that is refused
 * must change nothing. What it has stored must survive a dump, a file and another restore. */
#include "cli/transfer/budget_reader.h"
#include "cli/transfer/budget_tags.h"
#include "cli/transfer/budget_writer.h"
#include "fuzz/harness.h"
#include "test/unit/resp/resp_fixture.h"

#define ROWS_MAX 200u /* the fixture cannot run a second slice */

struct trip {
    struct pipeline node;
    struct budget_set file;
    struct budget_writer writer;
    struct buffer rows; /* of the latest dump */
};

static void begin_call(struct pipeline *p, const char *call, size_t arguments)
{
    pipeline_command(p, "QUIPU.BUDGET", 2 + arguments);
    pipeline_text(p, call);
    pipeline_text(p, "a");
}

/* Returns whether the node has taken the rows. */
static bool send_lines(struct pipeline *p, struct bytes input)
{
    struct bytes rows[ROWS_MAX];
    size_t count = 0;
    while (input.len > 0 && count < ROWS_MAX) {
        const struct bytes line = bytes_take_until(&input, '\n');
        if (bytes_find(line, "|") < line.len) {
            rows[count++] = line;
            continue;
        }
        begin_call(p, "DUMP", 2);
        pipeline_text(p, "CURSOR");
        pipeline_bytes(p, line);
        REQUIRE(pipeline_read(p));
    }
    begin_call(p, "RESTORE", 2 + count * DUMP_ROW_WORDS);
    pipeline_text(p, "REPLACE");
    pipeline_text(p, "ROWS");
    for (size_t i = 0; i < count * DUMP_ROW_WORDS; i++)
        pipeline_bytes(p, bytes_take_until(&rows[i / DUMP_ROW_WORDS], '|'));
    return !redis_reply_is_error(pipeline_read(p), "");
}

static bool hold_row(void *context, const struct row *row)
{
    struct trip *t = context;
    REQUIRE(budget_set_wants(row));
    budget_set_add(&t->file, row, ROW_SELECTED);
    return true;
}

static bool export_budget(void *context, const struct whole_budget *budget)
{
    struct trip *t = context;
    buffer_bytes(&t->rows, buffer_view(&budget->rows));
    return whole_budget_emit(budget, hold_row, t);
}

static void dump(struct trip *t)
{
    const struct bytes name = bytes_of_text("a");
    const struct budget_reader reader = { &t->node, .consume = export_budget, .context = t };
    buffer_clear(&t->rows);
    budget_set_release(&t->file);
    REQUIRE(budget_reader_run(&reader, &name, 1));
}

static bool import_budget(void *context, const struct whole_budget *budget)
{
    struct trip *t = context;
    struct budget_tagger tagger = { .parts = 1 };
    if (budget_tagger_rename(&tagger, &t->file, budget) == ERR_OK) REQUIRE(tagger.budget.count == budget->count);
    budget_tagger_release(&tagger);
    budget_writer_add(&t->writer, budget, false);
    return budget_writer_flush(&t->writer);
}

/* The input can store a wrong number of credits or rows. */
static bool ignore_defect(void *context, struct bytes name, enum budget_defect defect, const char *reason)
{
    (void)context;
    REQUIRE(name.len > 0 && defect == BUDGET_INCOMPLETE && reason[0]);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct resp_fixture f;
    struct output out = { 0 };
    struct trip t = { .writer = { &t.node, &out, .replaces = true } };
    const struct budget_visitor visitor = { .whole = import_budget, .defective = ignore_defect, .context = &t };
    resp_fixture_init(&f);
    REQUIRE(pipeline_open(&t.node, &(struct pipeline_target){ .local = &f.service }));
    REQUIRE(send_lines(&t.node, bytes_of_text(":spent||5|0\n:request:r|reserve|x 1|0\n:sums|version|1|0")));
    dump(&t);
    size_t len = t.rows.len;
    const bool is_taken = send_lines(&t.node, bytes_of(data, size));
    dump(&t);
    REQUIRE(is_taken || t.rows.len == len);
    len = t.rows.len; /* the members may change their order */
    REQUIRE(budget_set_visit(&t.file, &visitor) == ERR_OK && t.writer.refused == 0);
    dump(&t);
    REQUIRE(t.rows.len == len);
    budget_writer_close(&t.writer);
    budget_set_release(&t.file);
    buffer_release(&t.rows);
    pipeline_close(&t.node);
    resp_fixture_release(&f);
    return 0;
}
