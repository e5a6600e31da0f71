/* SPDX-License-Identifier: Apache-2.0 */
/* The verb import: adds what lines say, as `quipu list` prints them. They go to the node a thousand at a time, each
 * thousand as one request: what is wrong with a line is said before anything of its thousand counts. */
#include "cli/ask.h"
#include "cli/commands/saving.h"
#include "cli/verbs.h"
#include "http/json.h"
#include "os/clock.h"
#include "os/text.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define ITEMS_MAX 1000u
#define ITEM_BYTES_MAX (128u << 10) /* of names; a request may have 1 MiB, and JSON six bytes for one */

struct import {
    const struct options *o;
    struct output *out;
    FILE *file;
    const char *name;
    struct progress progress;
    json_t *items;
    size_t items_bytes;
    uint64_t line, sent, added; /* read; up to where all was added; how many that were */
};

/* Lines */

static json_t *item_of(struct bytes name, int64_t delta)
{
    json_t *text = json_stringn((const char *)name.ptr, name.len); /* NULL: it is no UTF-8, or there is no memory */
    struct buffer coded = { 0 };
    if (!text) {
        base64_write(&coded, name);
        if (!coded.failed) text = json_stringn((const char *)coded.ptr, coded.len);
    }
    json_t *item = json_pack("{s:o,s:I}", coded.len > 0 ? "name_base64" : "name", text, "delta", (json_int_t)delta);
    buffer_release(&coded);
    return item;
}

/* False after a message. */
static bool take_line(struct import *m, struct bytes line)
{
    uint8_t name[NAME_BYTES_MAX];
    size_t len = 0;
    int64_t delta = 0;
    const uint8_t *tab = memrchr(line.ptr, '\t', line.len);
    const size_t before = tab ? (size_t)(tab - line.ptr) : 0;
    const bool is_read = tab && text_read_shown(bytes_of(line.ptr, before), name, sizeof name, &len) && len > 0 &&
                         bytes_to_int64(bytes_of(tab + 1, line.len - before - 1), &delta) == ERR_OK;
    if (!is_read) {
        char shown[72];
        text_show(line, shown, sizeof shown);
        output_complain(m->out, "%s, line %" PRIu64 ": \"%s\" is invalid; allowed: a name, a tab and an integer",
                        m->name, m->line, shown);
        return false;
    }
    if (delta == 0) return true;
    m->items_bytes += len;
    if (json_array_append_new(m->items, item_of(bytes_of(name, len), delta)) == 0) return true;
    output_complain(m->out, "%s", err_text(ERR_NOMEM));
    return false;
}

/* Requests */

/* Each increment stands alone: a counter may have no room for its own, or the node is told to stop between two. False
 * after a message. */
static bool check_results(struct import *m, const json_t *answer)
{
    const json_t *results = json_object_get(answer, "results");
    size_t refused = 0;
    if (json_array_size(results) != json_array_size(m->items)) {
        (void)ask_misfit(m->out, &m->o->node);
        return false;
    }
    for (size_t i = 0; i < json_array_size(results); i++) {
        const json_t *item = json_array_get(m->items, i);
        const char *error = ask_text(json_array_get(results, i), "error"), *name = ask_text(item, "name");
        if (!error) continue;
        refused++;
        output_complain(m->out, "%s was not added: %s", name ? name : ask_text(item, "name_base64"), error);
    }
    if (refused == 0) return true;
    m->sent = 0; /* this says it all */
    output_complain(m->out, "all other lines up to line %" PRIu64 " were added", m->line);
    return false;
}

static bool send_items(struct import *m)
{
    bool missing = false;
    if (json_array_size(m->items) == 0) return true;
    const struct question q = { .node = &m->o->node,
                                .caller = &m->o->caller,
                                .method = "POST",
                                .path = "/v1/increments",
                                .db = m->o->db,
                                .body = m->items,
                                .unsure_text = "the last batch may or may not have been applied" };
    json_t *answer = ask(m->out, &q, &missing);
    const bool is_well = answer && check_results(m, answer);
    json_decref(answer);
    if (!is_well) return false;
    m->sent = m->line;
    m->added += json_array_size(m->items);
    m->items_bytes = 0;
    return json_array_clear(m->items) == 0;
}

static bool import_all(struct import *m)
{
    char *line = NULL;
    size_t cap = 0;
    ssize_t len = 0;
    bool is_well = true;
    interruptions_note();
    while (is_well && !interruptions_noted() && (len = getline(&line, &cap, m->file)) >= 0) {
        m->line++;
        progress_add(&m->progress, (uint64_t)len);
        const size_t end = len > 0 && line[len - 1] == '\n' ? (size_t)len - 1 : (size_t)len;
        if (end > 0) is_well = take_line(m, bytes_of(line, end));
        if (is_well && (json_array_size(m->items) == ITEMS_MAX || m->items_bytes >= ITEM_BYTES_MAX))
            is_well = send_items(m);
    }
    if (interruptions_noted()) {
        is_well = false;
    } else if (is_well && ferror(m->file)) {
        output_complain(m->out, "%s: %s", m->name, strerror(errno));
        is_well = false;
    }
    free(line);
    return is_well && send_items(m);
}

int verb_import(const struct options *o, struct output *out)
{
    const bool is_input = o->words_count == 0 || strcmp(o->words[0], "-") == 0;
    struct import m = { .o = o, .out = out, .name = is_input ? "standard input" : o->words[0], .items = json_array() };
    struct stat about;
    m.progress = (struct progress){ .what = "read", .began_ms = clock_ms() };
    m.file = is_input ? stdin : fopen(o->words[0], "re");
    if (!m.file) {
        output_complain(out, "%s: %s", m.name, strerror(errno));
        json_decref(m.items);
        return EXIT_FAILED;
    }
    if (fstat(fileno(m.file), &about) == 0 && S_ISREG(about.st_mode)) m.progress.total = (uint64_t)about.st_size;
    const bool is_well = m.items && import_all(&m);
    output_progress(NULL);
    if (!is_well && m.sent > 0)
        output_complain(out, "lines 1 to %" PRIu64 " were added; resume after them to avoid counting them twice",
                        m.sent);
    if (is_well && o->json)
        buffer_printf(&out->text, "{\"added\":%" PRIu64 "}\n", m.added);
    else if (is_well)
        buffer_printf(&out->text, "%" PRIu64 " were added\n", m.added);
    if (!is_input) (void)fclose(m.file); /* it was only read */
    json_decref(m.items);
    if (!is_well) interruptions_obey(); /* else it came too late */
    return is_well ? EXIT_OK : EXIT_FAILED;
}
