/* SPDX-License-Identifier: Apache-2.0 */
#include "server/memory_limit.h"

#include "node/counters.h"
#include "os/log.h"
#include "os/loop.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#define MARKER_NAME "memory-limit"

static bool has_marker(const struct boot *b)
{
    return faccessat(files_directory(b->files), MARKER_NAME, F_OK, 0) == 0;
}

/* The file becomes durable with the journal's next sync of the directory. */
static void create_marker(const struct settings *s, const struct boot *b)
{
    const int directory = files_directory(b->files);
    const int file = openat(directory, MARKER_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) {
        log_line(LOG_WARN,
                 "%s: cannot create the file `" MARKER_NAME "`: %s; a full node may restart without a memory limit",
                 s->data_dir, loop_strerror(-errno));
        return;
    }
    files_give_to_owner(directory, file);
    (void)close(file); /* nothing was written */
}

void memory_limit_settle(const struct settings *s, const struct boot *b)
{
    struct keyspace *keyspace = node_keyspace(b->node);
    const bool is_unmarked = b->files && !has_marker(b), has_default = s->is_max_memory_default && s->max_memory > 0;
    const uint64_t bytes = keyspace_bytes(keyspace);
    /* A backup has no marker, even if its node had a limit. */
    if (has_default && is_unmarked && !b->was_restored && bytes >= s->max_memory) {
        keyspace_limit_bytes(keyspace, 0);
        log_line(LOG_WARN,
                 "the stored keys take %" PRIu64 " MiB, but the default --max-memory is %" PRIu64 " MiB, so this node "
                 "runs without a limit and can run out of memory; add memory or set --max-memory",
                 bytes >> 20, s->max_memory >> 20);
        return;
    }
    if (is_unmarked) create_marker(s, b);
    if (has_default)
        log_line(LOG_INFO, "--max-memory defaults to %" PRIu64 " MiB, of %" PRIu64 " MiB in this machine or container",
                 s->max_memory >> 20, s->machine_bytes >> 20);
}
