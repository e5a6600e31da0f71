/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/login.h"

#include "access/password.h"
#include "cli/verbs.h"
#include "config/users_file.h"
#include "http/json.h"
#include "os/entropy.h"

#include <errno.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

#define TEXT_BYTES_MAX (64u << 10)

/* Without what ends the line; more lines are none of it. */
static struct bytes first_line(const struct buffer *text)
{
    const uint8_t *end = text->len > 0 ? memchr(text->ptr, '\n', text->len) : NULL;
    size_t len = end ? (size_t)(end - text->ptr) : text->len;
    if (end && len > 0 && text->ptr[len - 1] == '\r') len--;
    return bytes_of(text->ptr, len);
}

static bool read_password(const struct output *out, struct options *o, struct buffer *ret_memory)
{
    struct buffer text = { 0 }, plain = { 0 };
    if (!o->password_file) return true;
    enum err err = file_read_whole(o->password_file, TEXT_BYTES_MAX, &text);
    if (err != ERR_OK) {
        output_complain(out, "password file %s: %s", o->password_file, err == ERR_IO ? strerror(errno) : err_text(err));
        return false;
    }
    buffer_printf(&plain, "%s:", o->user);
    buffer_bytes(&plain, first_line(&text));
    buffer_text(ret_memory, "Basic ");
    base64_write(ret_memory, buffer_view(&plain));
    buffer_u8(ret_memory, '\0');
    err = plain.failed ? ERR_NOMEM : buffer_end(ret_memory);
    secret_release(&text);
    secret_release(&plain);
    if (err != ERR_OK) output_complain(out, "%s", err_text(err));
    if (err == ERR_OK) o->caller.authorization = (const char *)ret_memory->ptr;
    return err == ERR_OK;
}

bool login_read(const struct output *out, struct options *o, struct buffer *ret_secret)
{
    char error[TLS_KEYS_ERROR_BYTES];
    if (o->tls && tls_keys_read(&o->tls_files, &o->caller.tls, error) != ERR_OK) {
        output_complain(out, "%s", error);
        return false;
    }
    return read_password(out, o, ret_secret);
}

void login_forget(struct options *o, struct buffer *secret)
{
    tls_keys_drop(o->caller.tls);
    secret_release(secret);
}

/* Making a hash */

/* On a terminal nobody sees what is typed. */
static enum err read_secretly(struct buffer *text)
{
    struct termios before, silent;
    const bool is_terminal = tcgetattr(STDIN_FILENO, &before) == 0;
    if (is_terminal) {
        silent = before;
        silent.c_lflag &= ~(tcflag_t)ECHO;
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent); /* at worst it is seen */
        (void)fputs("password: ", stderr);
    }
    char line[PASSWORD_BYTES_MAX + 3];
    enum err err = ERR_OK;
    size_t len = 0;
    while (len < sizeof line && !memchr(line, '\n', len)) {
        const ssize_t got = read(STDIN_FILENO, line + len, sizeof line - len);
        if (got < 0 && errno != EINTR) err = ERR_IO;
        if (got == 0 || err != ERR_OK) break;
        if (got > 0) len += (size_t)got;
    }
    buffer_bytes(text, bytes_of(line, len));
    secret_wipe(line, sizeof line);
    if (is_terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &before);
        (void)fputc('\n', stderr);
    }
    return err == ERR_OK ? buffer_end(text) : err;
}

int verb_hash_password(const struct options *o, struct output *out)
{
    (void)o;
    struct buffer text = { 0 };
    char hash[PASSWORD_HASH_BYTES];
    const struct id128 salt = entropy_id();
    enum err err = read_secretly(&text);
    if (err == ERR_OK) err = password_hash(first_line(&text), salt.bytes, hash);
    secret_release(&text);
    if (err == ERR_OK)
        buffer_printf(&out->text, "%s\n", hash);
    else if (err == ERR_INVALID)
        output_complain(out, "a password has 1 to %u bytes, none of them NUL", PASSWORD_BYTES_MAX);
    else
        output_complain(out, "standard input: %s", err_text(err));
    return err == ERR_OK ? EXIT_OK : EXIT_FAILED;
}
