/* SPDX-License-Identifier: Apache-2.0 */
/* quipu create-token: appends a user with a random password to a users file, or replaces a user's password, and prints
 * the token (access/token.h). */
#include "access/lines.h"
#include "access/password.h"
#include "cli/commands/saving.h"
#include "cli/dispatch.h"
#include "config/users_file.h"
#include "os/entropy.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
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

struct request {
    const char *path, *name;
    const char *role, *prefixes; /* NULL: not given */
    char hash[PASSWORD_HASH_BYTES];
};

/* Always false. */
static bool fail(const struct output *out, const char *path, enum err err)
{
    return output_error(out, "users file %s: %s", path, err == ERR_IO ? strerror(errno) : err_text(err));
}

/* Parses the text as a node would. NULL after a message. */
static struct users *parse(const struct output *out, const char *path, const struct buffer *text, bool warns)
{
    struct users *users = NULL;
    struct users_diagnostic diagnostic = { 0 };
    const enum err err = text->failed ? ERR_NOMEM : users_parse(buffer_view(text), &users, &diagnostic);
    if (err == ERR_INVALID)
        output_error(out, "%s is unchanged; line %u: %s", path, diagnostic.line > 0 ? diagnostic.line : 1,
                     diagnostic.reason);
    else if (err != ERR_OK)
        (void)fail(out, path, err);
    else if (warns && diagnostic.reason)
        output_error(out, "warning: %s, line %u: %s", path, diagnostic.line, diagnostic.reason);
    return users;
}

static bool is_valid(const struct output *out, const char *path, const struct buffer *text)
{
    struct users *users = parse(out, path, text, true);
    const bool is_parsed = users != NULL;
    users_free(users);
    return is_parsed;
}

/* Removes the first field from a line that has no blanks around it. */
static struct bytes take_field(struct bytes *line)
{
    size_t len = 0;
    while (len < line->len && line->ptr[len] != ' ' && line->ptr[len] != '\t') len++;
    const struct bytes field = bytes_of(line->ptr, len);
    *line = bytes_trim(bytes_of(line->ptr + len, line->len - len));
    return field;
}

/* Finds the user's line, and returns the fields after the name. */
static bool find_user(struct bytes text, const char *name, struct bytes *ret_fields)
{
    for (struct line line; lines_next(&text, &line);) {
        if (!bytes_equal(take_field(&line.text), bytes_of_text(name))) continue;
        *ret_fields = line.text;
        return true;
    }
    return false;
}

static bool add_user(const struct request *r, const struct output *out, struct buffer *text)
{
    const size_t before = text->len;
    struct bytes fields;
    if (find_user(buffer_view(text), r->name, &fields))
        return output_error(out, "%s is already defined in %s; add --replace to give it a new token", r->name, r->path);
    if (before > 0 && text->ptr[before - 1] != '\n') buffer_u8(text, '\n');
    buffer_printf(text, "%s %s %s %s\n", r->name, r->role, r->prefixes ? r->prefixes : "*", r->hash);
    if (!is_valid(out, r->path, text)) return false;
    const enum err err = append(r->path, bytes_of(text->ptr + before, text->len - before));
    return err == ERR_OK || fail(out, r->path, err);
}

/* Copies the text from *at up to the field, then the replacement if there is one. */
static void splice_field(struct buffer *result, const uint8_t **at, struct bytes field, const char *replacement)
{
    if (!replacement) return;
    buffer_bytes(result, bytes_of(*at, (size_t)(field.ptr - *at)));
    buffer_text(result, replacement);
    *at = field.ptr + field.len;
}

/* Keeps the layout and comments of the file. */
static void rewrite_user(const struct request *r, struct bytes text, const struct user *user, struct buffer *result)
{
    struct bytes rest;
    REQUIRE(find_user(text, r->name, &rest));
    const struct bytes role = take_field(&rest);
    const uint8_t *at = text.ptr, *prefixes = rest.ptr;
    (void)take_field(&rest); /* the prefixes, which continue after a comma and a blank */
    struct bytes hash = take_field(&rest);
    while (rest.len > 0 && !bytes_equal(hash, bytes_of_text(user->hash))) hash = take_field(&rest);
    splice_field(result, &at, role, r->role);
    splice_field(result, &at, bytes_trim(bytes_of(prefixes, (size_t)(hash.ptr - prefixes))), r->prefixes);
    splice_field(result, &at, hash, r->hash);
    buffer_bytes(result, bytes_of(at, (size_t)(text.ptr + text.len - at)));
}

/* Replaces the file atomically. It keeps its owner, group and mode, so that the node can still read it. */
static bool replace_file(const struct output *out, const char *path, struct bytes text)
{
    struct stat about;
    struct saved_file file;
    if (stat(path, &about) != 0) return fail(out, path, ERR_IO);
    if (!saved_file_open(out, path, &file)) return false;
    if (fchown(file.fd, about.st_uid, about.st_gid) == 0 && fchmod(file.fd, about.st_mode & ACCESSPERMS) == 0 &&
        output_write(file.fd, text) == ERR_OK)
        return saved_file_keep(out, &file);
    (void)fail(out, path, ERR_IO);
    saved_file_drop(&file);
    return false;
}

/* An unknown name is refused: after a typing error, the old token would stay valid unnoticed. */
static bool replace_user(const struct request *r, const struct output *out, const struct buffer *text)
{
    struct buffer result = { 0 };
    struct users *users = parse(out, r->path, text, false);
    const struct user *user = users ? users_find(users, bytes_of_text(r->name)) : NULL;
    if (users && !user) output_error(out, "%s has no user %s; omit --replace to add it", r->path, r->name);
    if (user) rewrite_user(r, buffer_view(text), user, &result);
    const bool is_replaced =
        user && is_valid(out, r->path, &result) && replace_file(out, r->path, buffer_view(&result));
    users_free(users);
    secret_release(&result);
    return is_replaced;
}

/* Locks the file against other runs of create-token, which may replace it while this one waits. -1 with errno. */
static int open_locked(const char *path)
{
    for (;;) {
        struct stat locked, named;
        const int fd = open(path, O_RDWR | O_CLOEXEC);
        if (fd < 0) return -1;
        const bool is_locked = flock(fd, LOCK_EX) == 0 && fstat(fd, &locked) == 0 && stat(path, &named) == 0;
        if (is_locked && locked.st_dev == named.st_dev && locked.st_ino == named.st_ino) return fd;
        const int cause = errno;
        (void)close(fd); /* nothing was written */
        errno = cause;
        if (!is_locked) return -1;
    }
}

/* Changes the file only if a node would accept the result. False after a message. */
static bool update_file(const struct request *r, bool replaces, const struct output *out)
{
    struct buffer text = { 0 };
    const int lock = open_locked(r->path);
    if (lock < 0 && (errno != ENOENT || replaces)) return fail(out, r->path, ERR_IO);
    const enum err err = lock < 0 ? ERR_OK : file_read_whole(r->path, USERS_FILE_BYTES_MAX, &text);
    const bool is_updated = err != ERR_OK ? fail(out, r->path, err)
                            : replaces    ? replace_user(r, out, &text)
                                          : add_user(r, out, &text);
    if (lock >= 0) (void)close(lock); /* nothing was written through it */
    secret_release(&text);
    return is_updated;
}

static bool has_blank(const char *word)
{
    return word && strpbrk(word, " \t\r\n");
}

int subcommand_create_token(const struct options *o, struct output *out)
{
    struct request r = { o->words[0], o->words[1], o->words[2], o->words_count > 3 ? o->words[3] : NULL, "" };
    if (!r.role && !o->replace)
        return output_usage_error(out, "missing argument ROLE; allowed: reader, spender, writer, admin");
    if (r.name[0] == '\0' || r.name[strspn(r.name, NAME_CHARACTERS)] != '\0')
        return output_usage_error(out, "NAME must consist of letters, digits, dashes, dots and underscores");
    if (has_blank(r.role) || has_blank(r.prefixes))
        return output_usage_error(out, "ROLE and PREFIXES cannot contain blanks; separate prefixes with commas");
    const struct id128 secret = entropy_id(), salt = entropy_id();
    char password[2 * sizeof secret.bytes + 1];
    id128_hex(&secret, password);
    const enum err err = password_hash(bytes_of_text(password), salt.bytes, r.hash);
    if (err != ERR_OK) output_error(out, "cannot hash the password: %s", err_text(err));
    if (err != ERR_OK || !update_file(&r, o->replace, out)) return EXIT_FAILED;
    buffer_printf(&out->text, o->json ? "{\"token\":\"%s.%s\"}\n" : "%s.%s\n", r.name, password);
    return EXIT_OK;
}
