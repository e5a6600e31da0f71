/* SPDX-License-Identifier: Apache-2.0 */
#include "config/users_file.h"

#include "access/password.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES 65536u

static enum err read_all(int fd, size_t bytes_max, struct buffer *text)
{
    for (;;) {
        uint8_t *room = buffer_reserve(text, READ_BYTES);
        if (!room) return ERR_NOMEM;
        const ssize_t got = read(fd, room, READ_BYTES);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return ERR_IO;
        if (got == 0) return ERR_OK;
        text->len += (size_t)got;
        if (text->len > bytes_max) return ERR_TOO_LONG;
    }
}

enum err file_read_whole(const char *path, size_t bytes_max, struct buffer *ret_text)
{
    struct buffer text = { 0 };
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return ERR_IO;
    enum err err = read_all(fd, bytes_max, &text);
    const int cause = errno;
    (void)close(fd);
    errno = cause;
    if (err == ERR_OK)
        *ret_text = text;
    else
        secret_release(&text);
    return err;
}

/* Logs the reason as a warning if the file was accepted. It may be NULL, and the line 0. Returns err. */
static enum err report(const char *what, const char *path, enum err err, uint32_t line, const char *reason,
                       char ret_error[USERS_FILE_ERROR_BYTES])
{
    char place[24] = "";
    if (err != ERR_OK && !reason) reason = err == ERR_IO ? strerror(errno) : err_text(err);
    if (line > 0) (void)snprintf(place, sizeof place, ", line %" PRIu32, line);
    if (err != ERR_OK)
        (void)snprintf(ret_error, USERS_FILE_ERROR_BYTES, "%s file %s%s: %s", what, path, place, reason);
    else if (reason)
        log_line(LOG_WARN, "%s file %s%s: %s", what, path, place, reason);
    return err;
}

enum err secrets_file_read(const struct settings *settings, struct secrets **ret_secrets,
                           char ret_error[USERS_FILE_ERROR_BYTES])
{
    const char *path = settings->peer_secret_file, *reason = NULL;
    struct buffer text = { 0 };
    *ret_secrets = NULL;
    if (path[0] == '\0') return ERR_OK;
    enum err err = file_read_whole(path, USERS_FILE_BYTES_MAX, &text);
    if (err != ERR_OK) return report("secret", path, err, 0, NULL, ret_error);
    err = secrets_parse(buffer_view(&text), ret_secrets, &reason);
    secret_release(&text);
    return report("secret", path, err, 0, reason, ret_error);
}

enum err users_file_read(const struct settings *settings, struct users **ret_users,
                         char ret_error[USERS_FILE_ERROR_BYTES])
{
    const char *path = settings->users_file;
    struct buffer text = { 0 };
    struct users_diagnostic diagnostic = { 0 };
    *ret_users = NULL;
    if (path[0] == '\0') return ERR_OK;
    enum err err = file_read_whole(path, USERS_FILE_BYTES_MAX, &text);
    if (err != ERR_OK) return report("users", path, err, 0, NULL, ret_error);
    err = users_parse(buffer_view(&text), ret_users, &diagnostic);
    secret_release(&text);
    if (err == ERR_NOMEM) diagnostic = (struct users_diagnostic){ 0 };
    return report("users", path, err, diagnostic.line, diagnostic.reason, ret_error);
}
