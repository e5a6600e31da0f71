/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/login.h"

#include "access/password.h"
#include "access/token.h"
#include "cli/dispatch.h"
#include "cli/nodes.h"
#include "config/users_file.h"
#include "http/json.h"
#include "os/entropy.h"

#include <errno.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

#define LOGIN_TEXT_BYTES_MAX (64u << 10)

struct line login_find_password(struct bytes text)
{
    for (struct line line; lines_next(&text, &line);) {
        struct bytes rest = line.text;
        while (bytes_take_byte(&rest, '#')) continue;
        if (rest.len > 0 && rest.ptr[0] != ' ' && rest.ptr[0] != '\t') return line;
    }
    return (struct line){ 0 };
}

/* Whether the password's line is complete. A terminal gives one line. */
static bool has_password(struct bytes text, bool is_terminal)
{
    while (text.len > 0 && text.ptr[text.len - 1] != '\n') text.len--;
    return text.len > 0 && (is_terminal || login_find_password(text).text.len > 0);
}

/* Reads from standard input, with echo off on a terminal. */
static enum err read_without_echo(struct buffer *text)
{
    struct termios before, silent;
    const bool is_terminal = tcgetattr(STDIN_FILENO, &before) == 0;
    if (is_terminal) {
        silent = before;
        silent.c_lflag &= ~(tcflag_t)ECHO;
        (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent); /* at worst the input is echoed */
        (void)fputs("password: ", stderr);
    }
    char line[LOGIN_TEXT_BYTES_MAX];
    enum err err = ERR_OK;
    size_t len = 0;
    while (len < sizeof line && !has_password(bytes_of(line, len), is_terminal)) {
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

enum err login_set_password(struct options *o, struct bytes user, struct bytes password, struct buffer *secret)
{
    const size_t plain_len = user.len + strlen(":") + password.len, encoded_len = (plain_len + 2) / 3 * 4;
    o->caller = (struct caller){ .tls = o->caller.tls };
    secret_release(secret);
    /* The header is encoded from the start of the same buffer, which therefore must not move. */
    if (!buffer_reserve(secret, plain_len + sizeof "Basic " + encoded_len)) return ERR_NOMEM;
    buffer_bytes(secret, user);
    buffer_u8(secret, ':');
    buffer_bytes(secret, password);
    buffer_text(secret, "Basic ");
    base64_write(secret, bytes_of(secret->ptr, plain_len));
    buffer_u8(secret, '\0');
    o->caller.user = bytes_of(secret->ptr, user.len);
    o->caller.password = bytes_of(secret->ptr + user.len + 1, password.len);
    o->caller.authorization = (const char *)secret->ptr + plain_len;
    return ERR_OK;
}

/* Other failures are left for the subcommand's own request to report. */
static bool is_rejected(const struct options *o)
{
    struct answer answer;
    struct failure failure;
    if (client_get(&o->node, &o->caller, "/peers", CLIENT_TIMEOUT_MS, &answer, &failure) != ERR_OK) return false;
    buffer_release(&answer.body);
    return answer.status == 401;
}

/* If the node rejects a password that the user may have meant otherwise, this explains how the file was read. */
static enum err use_password(struct options *o, struct bytes text, struct buffer *field)
{
    const struct line line = login_find_password(text);
    const enum err err = login_set_password(o, bytes_of_text(o->user), line.text, field);
    const bool is_doubtful = line.text.len == 0 || line.text.len != line.verbatim.len;
    if (err != ERR_OK || !is_doubtful || !is_rejected(o)) return err;
    return line.text.len == 0 ? ERR_NOT_FOUND : ERR_DENIED;
}

static enum err use_token(struct options *o, struct bytes text, struct buffer *field)
{
    struct bytes user, password;
    const struct bytes token = login_find_password(text).text;
    if (token.len == 0 || !token_split(token, &user, &password)) return ERR_INVALID;
    return login_set_password(o, user, password, field);
}

static bool read_password(const struct output *out, struct options *o, struct buffer *ret_memory)
{
    struct buffer text = { 0 };
    const char *path = o->token_file ? o->token_file : o->password_file;
    if (!path && !o->user) return true;
    enum err err = path ? file_read_whole(path, LOGIN_TEXT_BYTES_MAX, &text) : read_without_echo(&text);
    const bool is_utf16 = lines_are_utf16(buffer_view(&text));
    if (err == ERR_OK)
        err = is_utf16 ? ERR_INVALID : (o->token_file ? use_token : use_password)(o, buffer_view(&text), ret_memory);
    if (err != ERR_OK) {
        const char *reason = err == ERR_IO ? strerror(errno) : err_text(err);
        if (err == ERR_NOT_FOUND)
            reason = "the file is empty, or has only comments; put the password on its first line";
        if (err == ERR_DENIED)
            reason = "the node has rejected the password without the blanks or byte order mark around it; if those are "
                     "part of it, "
                     "give the user a password that has none";
        if (err == ERR_INVALID) reason = is_utf16 ? LINES_UTF16_ERROR : "expected a token from quipu create-token";
        if (path)
            output_error(out, "%s file %s: %s", o->token_file ? "token" : "password", path, reason);
        else
            output_error(out, "%s", err == ERR_DENIED ? reason : "no password was entered");
    }
    secret_release(&text);
    return err == ERR_OK;
}

bool login_read(const struct output *out, struct options *o, struct buffer *ret_secret)
{
    char error[TLS_KEYS_ERROR_BYTES];
    if (o->tls && tls_keys_read(&o->tls_files, &o->caller.tls, error) != ERR_OK) return output_error(out, "%s", error);
    return (o->retries_nodes || nodes_choose(o, out)) && read_password(out, o, ret_secret);
}

void login_release(struct options *o, struct buffer *secret)
{
    tls_keys_drop(o->caller.tls);
    secret_release(secret);
}

/* hash-password */

int subcommand_hash_password(const struct options *o, struct output *out)
{
    (void)o;
    struct buffer text = { 0 };
    char hash[PASSWORD_HASH_BYTES];
    const struct id128 salt = entropy_id();
    enum err err = read_without_echo(&text);
    const struct line line = login_find_password(buffer_view(&text));
    if (err == ERR_OK) err = password_hash(line.text, salt.bytes, hash);
    if (err == ERR_OK && line.padded.len != line.text.len)
        output_error(out, "warning: the leading or trailing blanks are not part of the password");
    secret_release(&text);
    if (err == ERR_OK)
        buffer_printf(&out->text, "%s\n", hash);
    else if (err == ERR_INVALID)
        output_error(out, "a password must be 1 to %u bytes long, contain no NUL, and not look like a # comment",
                     PASSWORD_BYTES_MAX);
    else
        output_error(out, "standard input: %s", err_text(err));
    return err == ERR_OK ? EXIT_OK : EXIT_FAILED;
}
