/* SPDX-License-Identifier: Apache-2.0 */
/* The verb backup. */
#include "cli/ask.h"
#include "cli/commands/saving.h"
#include "cli/verbs.h"
#include "node/journal.h"
#include "os/clock.h"
#include "os/tar.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define BEGIN_TIMEOUT_MS 60000 /* the node may have to wait for its disk */
#define NODE_PATIENCE_MS 10000 /* with a client that takes nothing */

struct taking {
    struct progress progress;
    int fd;
    int error;                     /* of the write that failed */
    uint64_t longest_ms;           /* that a write took */
    uint8_t head[TAR_BLOCK_BYTES]; /* the first bytes, as far as they have come */
    size_t head_bytes;
    bool is_other; /* it is no backup, whatever its status says: some server between may have a page for everything */
};

/* So far. */
static bool looks_right(struct taking *t, struct bytes part)
{
    const size_t wanted = sizeof t->head - t->head_bytes, len = part.len < wanted ? part.len : wanted;
    struct tar_file file;
    if (t->progress.total == 0) return false; /* nobody could see whether all has come */
    if (len == 0) return true;
    memcpy(t->head + t->head_bytes, part.ptr, len);
    t->head_bytes += len;
    return t->head_bytes < sizeof t->head || (tar_get_header(t->head, &file) == ERR_OK && journal_reads(file.name));
}

static bool take_part(void *context, struct bytes part)
{
    struct taking *t = context;
    t->is_other = !looks_right(t, part);
    if (t->is_other) return false;
    const uint64_t began_ms = clock_ms();
    if (output_write(t->fd, part) != ERR_OK) t->error = errno;
    const uint64_t took_ms = clock_ms() - began_ms;
    if (took_ms > t->longest_ms) t->longest_ms = took_ms;
    if (t->error == 0) progress_add(&t->progress, part.len);
    return t->error == 0;
}

/* False after a message, or if nobody reads it any more. */
static bool take(const struct options *o, const struct output *out, struct taking *t)
{
    const struct question q = { .node = &o->node,
                                .caller = &o->caller,
                                .method = "GET",
                                .path = "/v1/backup",
                                .timeout_ms = BEGIN_TIMEOUT_MS,
                                .part = take_part,
                                .part_bytes = &t->progress.total,
                                .context = t };
    const bool was_answered = ask_parts(out, &q);
    output_progress(NULL);
    if (!was_answered && t->longest_ms >= NODE_PATIENCE_MS)
        output_complain(out, "the output blocked for %" PRIu64 " s, and the node times out after 10 s; use a file",
                        t->longest_ms / 1000);
    if (!was_answered) return false;
    if (t->error != 0 && t->error != EPIPE) output_complain(out, "cannot write the backup: %s", strerror(t->error));
    if (t->error != 0) return false;
    if (!t->is_other && t->head_bytes == sizeof t->head && t->progress.done == t->progress.total) return true;
    (void)ask_misfit(out, &o->node);
    return false;
}

static int save(const struct options *o, struct output *out, const char *name)
{
    struct saved_file file;
    if (!saved_file_open(out, name, &file)) return EXIT_FAILED;
    struct taking t = { .progress = { .what = "saved", .began_ms = clock_ms() }, .fd = file.fd };
    if (!take(o, out, &t)) {
        saved_file_drop(&file);
        return EXIT_FAILED;
    }
    if (!saved_file_keep(out, &file)) return EXIT_FAILED;
    char size[SIZE_TEXT_BYTES];
    size_text(t.progress.done, size);
    if (o->json) {
        json_t *saved = json_pack("{s:s,s:I}", "file", name, "bytes", (json_int_t)t.progress.done);
        output_json(out, saved);
        json_decref(saved);
    } else {
        output_shown(out, bytes_of_text(name));
        buffer_printf(&out->text, ": %s; restore it with quipu restore\n", size);
    }
    return EXIT_OK;
}

int verb_backup(const struct options *o, struct output *out)
{
    if (o->words_count > 0 && strcmp(o->words[0], "-") != 0) return save(o, out, o->words[0]);
    if (isatty(STDOUT_FILENO) == 1) {
        output_complain(out, "cannot write a backup to a terminal; name a file, or redirect the output");
        return EXIT_USAGE;
    }
    struct taking t = { .progress = { .what = "saved", .began_ms = clock_ms() }, .fd = STDOUT_FILENO };
    return take(o, out, &t) ? EXIT_OK : EXIT_FAILED;
}
