/* SPDX-License-Identifier: Apache-2.0 */
/* quipu create-token: appends a user with a random password to a users file, and prints the token (access/token.h). */
#include "access/password.h"
#include "cli/verbs.h"
#include "config/users_file.h"
#include "os/entropy.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._" /* valid in RFC 6750 */

/* ERR_IO with errno. A failed write leaves no partial line. */
static enum err append(const char *path, struct bytes line)
{
    const int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0) return ERR_IO;
    const off_t before = lseek(fd, 0, SEEK_END);
    errno = ENOSPC; /* the cause of a short write */
    int cause = write(fd, line.ptr, line.len) == (ssize_t)line.len && fsync(fd) == 0 ? 0 : errno;
    if (cause != 0 && ftruncate(fd, before) != 0) cause = errno;
    if (close(fd) != 0 && cause == 0) cause = errno;
    errno = cause;
    return cause == 0 ? ERR_OK : ERR_IO;
}

/* Changes the file only if a node would accept the result. False after a message. */
static bool add_user(const struct options *o, const struct output *out, const char *prefixes, const char *password)
{
    const char *path = o->words[0];
    const struct id128 salt = entropy_id();
    char hash[PASSWORD_HASH_BYTES] = "";
    struct buffer text = { 0 };
    struct users *users = NULL;
    struct users_complaint wrong = { 0 };
    enum err err = file_read_whole(path, USERS_FILE_BYTES_MAX, &text);
    if (err == ERR_OK || (err == ERR_IO && errno == ENOENT))
        err = password_hash(bytes_of_text(password), salt.bytes, hash);
    const size_t before = text.len;
    if (err == ERR_OK) {
        if (before > 0 && text.ptr[before - 1] != '\n') buffer_u8(&text, '\n');
        buffer_printf(&text, "%s %s %s %s\n", o->words[1], o->words[2], prefixes, hash);
        err = text.failed ? ERR_NOMEM : users_parse(buffer_view(&text), &users, &wrong);
    }
    if (err == ERR_OK) err = append(path, bytes_of(text.ptr + before, text.len - before));
    if (wrong.reason)
        output_complain(out, "%s is unchanged; line %u: %s", path, wrong.line > 0 ? wrong.line : 1, wrong.reason);
    else if (err != ERR_OK)
        output_complain(out, "users file %s: %s", path, err == ERR_IO ? strerror(errno) : err_text(err));
    users_free(users);
    secret_release(&text);
    return err == ERR_OK;
}

int verb_create_token(const struct options *o, struct output *out)
{
    const char *name = o->words[1], *prefixes = o->words_count > 3 ? o->words[3] : "*";
    if (name[0] == '\0' || name[strspn(name, NAME_CHARACTERS)] != '\0') {
        output_complain(out, "NAME must consist of letters, digits, dashes, dots and underscores");
        return EXIT_USAGE;
    }
    if (strpbrk(o->words[2], " \t\r\n") || strpbrk(prefixes, " \t\r\n")) {
        output_complain(out, "ROLE and PREFIXES cannot contain blanks; separate prefixes with commas");
        return EXIT_USAGE;
    }
    const struct id128 secret = entropy_id();
    char password[2 * sizeof secret.bytes + 1];
    for (size_t i = 0; i < sizeof secret.bytes; i++) snprintf(password + 2 * i, 3, "%02x", secret.bytes[i]);
    if (!add_user(o, out, prefixes, password)) return EXIT_FAILED;
    buffer_printf(&out->text, o->json ? "{\"token\":\"%s.%s\"}\n" : "%s.%s\n", name, password);
    return EXIT_OK;
}
