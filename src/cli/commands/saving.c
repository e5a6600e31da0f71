/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/saving.h"

#include "os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROGRESS_AFTER_MS 1000
#define PROGRESS_PERIOD_MS 100

void size_text(uint64_t bytes, char ret_text[SIZE_TEXT_BYTES])
{
    static const char *const units[] = { "KiB", "MiB", "GiB", "TiB" };
    double size = (double)bytes / 1024;
    size_t unit = 0;
    for (; size >= 1024 && unit + 1 < sizeof units / sizeof *units; unit++) size /= 1024;
    (void)snprintf(ret_text, SIZE_TEXT_BYTES, "%.1f %s", size, units[unit]);
}

void progress_add(struct progress *p, uint64_t amount)
{
    const uint64_t now_ms = clock_ms();
    char done[32], total[32], text[160];
    p->done += amount;
    if (now_ms - p->began_ms < PROGRESS_AFTER_MS || now_ms - p->shown_ms < PROGRESS_PERIOD_MS) return;
    p->shown_ms = now_ms;
    if (p->unit) {
        (void)snprintf(done, sizeof done, "%" PRIu64 " %s", p->done, p->unit);
        (void)snprintf(total, sizeof total, "%" PRIu64, p->total);
    } else {
        size_text(p->done, done);
        size_text(p->total, total);
    }
    if (p->done > 0 && p->done <= p->total) {
        const uint64_t left_s =
            (uint64_t)((uint128)(now_ms - p->began_ms) * (p->total - p->done) / p->done + 999) / 1000;
        (void)snprintf(text, sizeof text, "%s %s of %s, %" PRIu64 " %%, %" PRIu64 ":%02" PRIu64 " left", p->action,
                       done, total, p->done * 100 / p->total, left_s / 60, left_s % 60);
    } else {
        (void)snprintf(text, sizeof text, "%s %s", p->action, done);
    }
    output_progress(text);
}

/* Files */

static char interrupted_name[PATH_MAX]; /* the file to remove, if not empty */
static const int interruptions[] = { SIGINT, SIGTERM, SIGHUP };

static void on_interruption(int number)
{
    if (interrupted_name[0]) (void)unlink(interrupted_name);
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

static void remove_on_interruption(const char *name)
{
    if (name) memcpy(interrupted_name, name, strlen(name) + 1);
    for (size_t i = 0; i < sizeof interruptions / sizeof *interruptions; i++)
        if (signal(interruptions[i], name ? on_interruption : SIG_DFL) == SIG_IGN) /* respect nohup */
            (void)signal(interruptions[i], SIG_IGN);
}

static volatile sig_atomic_t interruption;

static void on_deferred_signal(int number)
{
    interruption = number;
}

void interruptions_defer(void)
{
    /* No SA_RESTART, so that a blocked read returns. */
    const struct sigaction deferring = { .sa_handler = on_deferred_signal, .sa_flags = (int)SA_RESETHAND };
    struct sigaction before;
    for (size_t i = 0; i < sizeof interruptions / sizeof *interruptions; i++)
        if (sigaction(interruptions[i], &deferring, &before) == 0 && before.sa_handler == SIG_IGN) /* respect nohup */
            (void)signal(interruptions[i], SIG_IGN);
}

bool interruptions_pending(void)
{
    return interruption != 0;
}

void interruptions_raise(void)
{
    remove_on_interruption(NULL);
    if (interruption != 0) (void)raise(interruption);
}

/* Resolves symbolic links, so that the target is replaced and not the link. False after a message. */
static bool find_name(const struct output *out, const char *name, char ret_name[PATH_MAX])
{
    struct stat about;
    if (realpath(name, ret_name)) return true;
    if (errno == ENOENT && lstat(name, &about) == 0) return output_file_error(out, name, "dangling symbolic link");
    const int len = snprintf(ret_name, PATH_MAX, "%s", name);
    return (len >= 0 && len < PATH_MAX) || output_file_error(out, name, strerror(ENAMETOOLONG));
}

bool saved_file_open(const struct output *out, const char *name, struct saved_file *ret_file)
{
    struct stat about;
    *ret_file = (struct saved_file){ .fd = -1 };
    if (!find_name(out, name, ret_file->name)) return false;
    const int len = snprintf(ret_file->temporary_name, sizeof ret_file->temporary_name, "%s.XXXXXX", ret_file->name);
    if (len < 0 || (size_t)len >= sizeof ret_file->temporary_name)
        return output_file_error(out, name, strerror(ENAMETOOLONG));
    if (stat(name, &about) == 0 && !S_ISREG(about.st_mode)) return output_file_error(out, name, "not a regular file");
    ret_file->fd = mkostemp(ret_file->temporary_name, O_CLOEXEC); /* mode 0600 */
    if (ret_file->fd < 0) return output_file_error(out, name, strerror(errno));
    remove_on_interruption(ret_file->temporary_name);
    return true;
}

/* A rename is durable only after its directory is synced. */
static int sync_folder_of(const char *name)
{
    char path[PATH_MAX];
    memcpy(path, name, strlen(name) + 1);
    const int fd = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return -1;
    const int result = fsync(fd), error = errno;
    (void)close(fd);
    errno = error;
    return result;
}

bool saved_file_keep(const struct output *out, struct saved_file *file)
{
    const bool is_kept = fsync(file->fd) == 0 && rename(file->temporary_name, file->name) == 0;
    if (!is_kept) {
        (void)output_file_error(out, file->name, strerror(errno));
        saved_file_drop(file);
        return false;
    }
    remove_on_interruption(NULL);
    (void)close(file->fd);
    return sync_folder_of(file->name) == 0 || output_file_error(out, file->name, strerror(errno));
}

void saved_file_drop(struct saved_file *file)
{
    (void)unlink(file->temporary_name); /* the earlier failure is the one reported */
    remove_on_interruption(NULL);
    (void)close(file->fd);
}
