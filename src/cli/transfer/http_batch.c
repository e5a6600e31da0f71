/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/http_batch.h"

#include "cli/ask.h"
#include "os/text.h"

#include <inttypes.h>

/* Takes over the commands. NULL after a message. */
static json_t *run_transaction(struct http_batches *h, json_t *commands)
{
    unsigned status = 0;
    const struct question q = {
        .method = "POST", .path = "/v1/redis/multi-exec", .db = h->db, .body = commands, .status = &status
    };
    json_t *results = commands ? ask(h->options, h->out, &q) : NULL;
    const bool is_expected = json_array_size(results) == json_array_size(commands);
    if (!commands) output_error(h->out, "%s", err_text(ERR_NOMEM));
    if (results && !is_expected) (void)ask_report_unexpected(h->out, &h->options->node);
    h->is_unsure = commands && !is_expected && (status < 400 || status == 424 || (status >= 500 && status != 507));
    json_decref(commands);
    if (is_expected) return results;
    json_decref(results);
    return NULL;
}

static void delete_counter(struct http_batches *h)
{
    if (h->counter.len > 0)
        json_decref(run_transaction(h, json_pack("[[ss%]]", "DEL", h->counter.ptr, h->counter.len)));
    h->is_unsure = false; /* at worst the counter expires */
    buffer_release(&h->counter);
}

/* NULL without memory. */
static json_t *commands_of(const struct http_batches *h, const struct row *rows, size_t count)
{
    json_t *commands = json_array();
    int failures = 0;
    for (const struct row *row = rows; row < rows + count; row++) {
        char digits[INT128_TEXT_BYTES];
        const struct bytes value = row_value(row, digits);
        failures |= json_array_append_new(
            commands, json_pack("[ss%s%]", "INCRBYFLOAT", row->name.ptr, row->name.len, value.ptr, value.len));
    }
    failures |= json_array_append_new(commands,
                                      json_pack("[ss%IsI]", "SET", h->counter.ptr, h->counter.len,
                                                (json_int_t)rows[count - 1].line, "PX", (json_int_t)CHECKPOINT_TTL_MS));
    if (failures == 0) return commands;
    json_decref(commands);
    return NULL;
}

bool http_batches_post(struct http_batches *h, struct row *rows, size_t count, struct row_rejecter rejecter)
{
    if (h->db != rows->db) delete_counter(h);
    h->db = rows->db;
    if (h->counter.len == 0) {
        struct bytes stem = bytes_of(rows->name.ptr, lesser(rows->name.len, NAME_BYTES_MAX / 2));
        while (stem.len < rows->name.len && (stem.ptr[stem.len] & 0xc0) == 0x80) stem.len--; /* a whole character */
        checkpoint_name(h->checkpoint, stem, 0, &h->counter);
    }
    json_t *results = run_transaction(h, commands_of(h, rows, count));
    for (size_t i = 0; results && i < count; i++) {
        const char *error = ask_text(json_array_get(results, i), "error");
        if (error) rejecter.refuse(rejecter.context, &rows[i], error);
    }
    const bool is_applied = results != NULL;
    json_decref(results);
    return is_applied;
}

void http_batches_close(struct http_batches *h, uint64_t acknowledged_line)
{
    char name[TEXT_CHARACTER_BYTES_MAX * NAME_BYTES_MAX];
    if (!h->is_unsure) {
        delete_counter(h);
        return;
    }
    text_show(buffer_view(&h->counter), name, sizeof name);
    output_error(h->out,
                 "the last batch may have been applied; once quipu status shows every member alive, resume with --skip "
                 "and the value of the counter %s in database %" PRIu32 ", or with --skip %" PRIu64
                 " if that does not exist",
                 name, h->db, acknowledged_line);
    buffer_release(&h->counter);
}
