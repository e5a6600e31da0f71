/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/source.h"

#include <gnutls/crypto.h>

struct script_id script_id_of(struct bytes source)
{
    uint8_t digest[SCRIPT_ID_BYTES / 2];
    REQUIRE(gnutls_hash_fast(GNUTLS_DIG_SHA1, source.ptr, source.len, digest) == 0);
    struct script_id id;
    hex_write(bytes_of(digest, sizeof digest), id.hex);
    return id;
}

bool script_id_parse(struct bytes text, struct script_id *ret_id)
{
    if (text.len != SCRIPT_ID_BYTES) return false;
    memcpy(ret_id->hex, text.ptr, SCRIPT_ID_BYTES);
    for (size_t i = 0; i < SCRIPT_ID_BYTES; i++) {
        const char digit = ret_id->hex[i];
        ret_id->hex[i] = (char)(digit >= 'A' && digit <= 'F' ? digit - 'A' + 'a' : digit);
    }
    return true;
}

/* Removes and returns the text before the first separator, and skips the separators after it. */
static struct bytes take_word(struct bytes *text, const char *separators)
{
    size_t end = 0;
    while (end < text->len && !strchr(separators, text->ptr[end])) end++;
    const struct bytes word = bytes_of(text->ptr, end);
    while (end < text->len && strchr(separators, text->ptr[end])) end++;
    *text = bytes_of(text->ptr + end, text->len - end);
    return word;
}

static bool is(struct bytes word, const char *text)
{
    return bytes_equal(word, bytes_of_text(text));
}

static bool refuse(struct reply *reply, const char *problem, struct bytes word)
{
    reply_errorf(reply, "ERR %s: %.*s", problem, reply_shown(word, 128), (const char *)word.ptr);
    return false;
}

/* allow-key-locking is Upstash's. It permits locking only a script's keys, which analysis.c decides by itself. */
static bool is_ignored(struct bytes flag)
{
    return is(flag, "allow-stale") || is(flag, "no-cluster") || is(flag, "allow-cross-slot-keys") ||
           is(flag, "allow-key-locking");
}

static bool parse_option(struct bytes option, struct reply *reply, struct shebang *shebang)
{
    struct bytes flags = option;
    if (is(option, "flags") || !is(take_word(&flags, "="), "flags"))
        return refuse(reply, "Unknown lua shebang option", option);
    while (flags.len > 0) {
        const struct bytes flag = take_word(&flags, ",");
        if (is(flag, "no-writes"))
            shebang->no_writes = true;
        else if (is(flag, "allow-oom"))
            shebang->allow_oom = true;
        else if (!is_ignored(flag))
            return refuse(reply, "Unexpected flag in script shebang", flag);
    }
    return true;
}

bool shebang_parse(struct bytes source, struct reply *reply, struct shebang *ret_shebang)
{
    static const char spaces[] = " \t\r";
    *ret_shebang = (struct shebang){ 0 };
    if (source.len < 2 || memcmp(source.ptr, "#!", 2) != 0) return true;
    const uint8_t *end = memchr(source.ptr, '\n', source.len);
    if (!end) {
        reply_error(reply, "ERR Invalid script shebang");
        return false;
    }
    ret_shebang->len = (size_t)(end - source.ptr);
    struct bytes line = bytes_of(source.ptr, ret_shebang->len);
    const struct bytes engine = take_word(&line, spaces);
    if (!is(engine, "#!lua")) return refuse(reply, "Unexpected engine in script shebang", engine);
    while (line.len > 0) {
        if (!parse_option(take_word(&line, spaces), reply, ret_shebang)) return false;
    }
    return true;
}
