/* SPDX-License-Identifier: Apache-2.0 */
/* A line is built on the stack and written with one call, so lines of different threads do not interleave and nothing
 * is allocated. An overlong line is truncated between characters, and stays valid JSON. */
#include "os/log.h"

#include "os/clock.h"
#include "os/text.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#define MS_PER_LINE (1000 / LOG_LINES_PER_S)
#define MESSAGE_BYTES_MAX 1400 /* of the line; fields share the rest */
#define LINE_END_BYTES 2       /* "}\n" */
#define READER_MS 100

static const char *const level_names[] = { "error", "warn", "info", "debug" };
static enum log_format format_now = LOG_TEXT;
static enum log_level level_now = LOG_INFO;
static _Atomic(struct log_site *) sites_listed; /* sites that ever suppressed a line; append-only */
static atomic_bool is_ending;
static _Thread_local bool is_fatal_thread;

void log_setup(enum log_format format, enum log_level level)
{
    format_now = format;
    level_now = level;
}

bool log_wants(enum log_level level)
{
    return level <= level_now;
}

void log_begin_fatal(void)
{
    is_fatal_thread = true;
    atomic_store(&is_ending, true);
}

/* Line */

struct line {
    char text[LOG_LINE_BYTES_MAX];
    size_t len, limit; /* limit: the maximum length while writing the current part */
    bool is_truncated; /* something did not fit; later appends are ignored */
};

/* Appends all of the text or none. */
static void line_put(struct line *l, const char *text, size_t len)
{
    l->is_truncated = l->is_truncated || len > l->limit - l->len;
    if (l->is_truncated) return;
    memcpy(l->text + l->len, text, len);
    l->len += len;
}

static void line_text(struct line *l, const char *text)
{
    line_put(l, text, strlen(text));
}

static void line_json(struct line *l, struct bytes text)
{
    line_text(l, "\"");
    while (text.len > 0 && !l->is_truncated) {
        size_t shown = text_shown_bytes(text), taken = shown > 0 ? shown : 1;
        char escaped[8];
        if (*text.ptr == '"' || *text.ptr == '\\') {
            line_put(l, (const char[]){ '\\', (char)*text.ptr }, 2);
        } else if (shown > 0) {
            line_put(l, (const char *)text.ptr, shown);
        } else {
            /* JSON cannot represent a stray non-ASCII byte, so it becomes U+FFFD. */
            snprintf(escaped, sizeof escaped, "\\u%04x", *text.ptr < 0x80 ? *text.ptr : 0xfffd);
            line_text(l, escaped);
        }
        text = bytes_of(text.ptr + taken, text.len - taken);
    }
    line_text(l, "\"");
}

static void line_shown(struct line *l, struct bytes text, bool quoted)
{
    while (text.len > 0 && !l->is_truncated) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        bool is_quote = quoted && *text.ptr == '"', is_backslash = !quoted && *text.ptr == '\\';
        size_t len = text_show_next(&text, shown);
        if (is_quote)
            line_text(l, "\\\"");
        else
            line_put(l, shown, is_backslash ? 1 : len);
    }
}

static void line_value(struct line *l, struct bytes text)
{
    bool quoted = text.len == 0;
    for (size_t i = 0; i < text.len && !quoted; i++) quoted = text.ptr[i] <= ' ' || strchr("\"=\\", text.ptr[i]);
    if (quoted) line_text(l, "\"");
    line_shown(l, text, quoted);
    if (quoted) line_text(l, "\"");
}

/* A field that does not fit is omitted, along with all later ones. */
static void line_field(struct line *l, const struct log_field *f)
{
    bool json = format_now == LOG_JSON;
    size_t before = l->len;
    char number[24];
    line_text(l, json ? ",\"" : " ");
    line_text(l, f->key);
    line_text(l, json ? "\":" : "=");
    if (f->is_number) {
        snprintf(number, sizeof number, "%" PRId64, f->number);
        line_text(l, number);
    } else if (json) {
        line_json(l, f->text);
    } else {
        line_value(l, f->text);
    }
    if (l->is_truncated) l->len = before;
}

static void line_time(struct line *l)
{
    struct timespec now = { 0 };
    struct tm parts = { 0 };
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &parts);
    char date[24], whole[40];
    strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &parts);
    snprintf(whole, sizeof whole, "%s.%03dZ", date, (int)(now.tv_nsec / 1000000));
    line_text(l, whole);
}

static void line_header(struct line *l, enum log_level level, struct bytes message)
{
    bool json = format_now == LOG_JSON;
    l->limit = MESSAGE_BYTES_MAX;
    line_text(l, json ? "{\"time\":\"" : "");
    line_time(l);
    line_text(l, json ? "\",\"level\":\"" : " ");
    line_text(l, level_names[level]);
    if (json) {
        line_text(l, "\",\"message\":");
        line_json(l, message);
    } else {
        line_text(l, strlen(level_names[level]) == 4 ? "  " : " "); /* aligns the messages */
        line_shown(l, message, false);
    }
    l->limit = sizeof l->text - LINE_END_BYTES;
    if (l->is_truncated) {
        l->is_truncated = false;
        line_text(l, json ? "...\"" : "...");
    }
}

/* A terminal polls as writable even if only part of a line fits, and the write would block, so it is reopened as
 * non-blocking. -1: standard error is no terminal, or belongs to another user. */
static int terminal_open(void)
{
    const int flags = O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    return isatty(STDERR_FILENO) ? open("/proc/self/fd/2", flags) : -1;
}

/* Returns the bytes written. */
static size_t write_some(int fd, const char *text, size_t len)
{
    size_t at = 0;
    while (at < len) {
        const ssize_t written = write(fd, text + at, len - at);
        if (written < 0 && errno == EINTR) continue;
        if (written <= 0) break;
        at += (size_t)written;
    }
    return at;
}

/* False: the disk is full, the log's reader is too slow, or another thread is logging a fatal error. Waiting for the
 * reader would stall this thread's clients, so it waits briefly, and not at all while the reader stays behind. */
static bool line_write(const struct line *l)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* keeps the poll result valid until the write */
    static bool is_behind, is_partial;
    const int errno_before = errno;
    (void)pthread_mutex_lock(&mutex); /* cannot fail */
    if (atomic_load(&is_ending) && !is_fatal_thread) {
        (void)pthread_mutex_unlock(&mutex);
        return false;
    }
    const int terminal = terminal_open();
    struct pollfd reader = { .fd = terminal >= 0 ? terminal : STDERR_FILENO, .events = POLLOUT };
    bool has_room = poll(&reader, 1, is_behind ? 0 : READER_MS) > 0;
    if (has_room && is_partial) has_room = write_some(reader.fd, "\n", 1) == 1;
    const size_t written = has_room ? write_some(reader.fd, l->text, l->len) : 0;
    if (has_room) is_partial = written > 0 && written < l->len;
    const bool is_written = written == l->len;
    is_behind = !is_written;
    if (terminal >= 0) (void)close(terminal);
    (void)pthread_mutex_unlock(&mutex);
    errno = errno_before;
    return is_written;
}

/* The index of the field whose {key} begins the text, or count. */
static size_t placeholder_at(struct bytes text, const struct log_field *fields, size_t count)
{
    const uint8_t *end = text.ptr[0] == '{' ? memchr(text.ptr, '}', text.len) : NULL;
    for (size_t i = 0; end && i < count; i++) {
        const struct bytes key = bytes_of(text.ptr + 1, (size_t)(end - text.ptr) - 1);
        if (!fields[i].is_json_only && bytes_equal(key, bytes_of_text(fields[i].key))) return i;
    }
    return count;
}

/* Copies the message with its placeholders replaced, unescaped. Returns a bit for each field that it used. */
static uint64_t line_expand(struct line *l, struct bytes message, const struct log_field *fields, size_t count)
{
    uint64_t used = 0;
    REQUIRE(count <= 64);
    for (size_t at = 0; at < message.len; at++) {
        const size_t i = placeholder_at(bytes_of(message.ptr + at, message.len - at), fields, count);
        struct bytes piece = bytes_of(message.ptr + at, 1);
        char number[24];
        if (i < count) {
            snprintf(number, sizeof number, "%" PRId64, fields[i].number);
            piece = fields[i].is_number ? bytes_of_text(number) : fields[i].text;
            used |= UINT64_C(1) << i;
            at += strlen(fields[i].key) + 1;
        }
        for (size_t k = 0; k < piece.len; k++) line_put(l, (const char *)piece.ptr + k, 1);
    }
    return used;
}

static bool write_line(enum log_level level, struct bytes message, const struct log_field *fields, size_t count,
                       uint64_t suppressed)
{
    struct line line = { .len = 0 }, expanded = { .limit = MESSAGE_BYTES_MAX };
    const uint64_t used = line_expand(&expanded, message, fields, count);
    line_header(&line, level, bytes_of(expanded.text, expanded.len));
    for (size_t i = 0; i < count && !line.is_truncated; i++) {
        if (format_now == LOG_JSON || !(fields[i].is_json_only || used >> i & 1)) line_field(&line, &fields[i]);
    }
    if (suppressed > 0 && !line.is_truncated) {
        struct log_field field = log_number("suppressed", (int64_t)suppressed);
        line_field(&line, &field);
    }
    line.is_truncated = false;
    line.limit = sizeof line.text;
    line_text(&line, format_now == LOG_JSON ? "}\n" : "\n");
    return line_write(&line);
}

/* Sites */

static void site_refill(struct log_site *s, uint64_t now_ms)
{
    if (s->filled_at_ms == 0) {
        s->tokens = LOG_BURST;
        s->filled_at_ms = now_ms;
        return;
    }
    uint64_t more = now_ms > s->filled_at_ms ? (now_ms - s->filled_at_ms) / MS_PER_LINE : 0;
    s->tokens = more < LOG_BURST - s->tokens ? s->tokens + (uint32_t)more : LOG_BURST;
    s->filled_at_ms += more * MS_PER_LINE;
}

static void site_list(struct log_site *s)
{
    if (s->listed) return;
    s->listed = true;
    s->next = atomic_load(&sites_listed);
    while (!atomic_compare_exchange_weak(&sites_listed, &s->next, s)) continue;
}

static void site_suppress(struct log_site *s, uint64_t lines)
{
    spinlock_take(&s->lock);
    s->suppressed += lines;
    site_list(s);
    spinlock_give(&s->lock);
}

/* Takes a token if there is one, and then also returns the number of lines suppressed since the last. */
static bool site_take(struct log_site *s, uint64_t *ret_suppressed)
{
    const uint64_t now_ms = clock_read_us(CLOCK_MONOTONIC) / 1000 + 1; /* never 0 */
    spinlock_take(&s->lock);
    site_refill(s, now_ms);
    bool may = s->tokens > 0;
    if (may) {
        s->tokens--;
        *ret_suppressed = s->suppressed;
        s->suppressed = 0;
    } else {
        s->suppressed++;
        site_list(s);
    }
    spinlock_give(&s->lock);
    return may;
}

void log_report_suppressed(void)
{
    for (struct log_site *s = atomic_load(&sites_listed); s; s = s->next) {
        spinlock_take(&s->lock);
        uint64_t suppressed = s->suppressed;
        s->suppressed = 0;
        spinlock_give(&s->lock);
        if (suppressed == 0) continue;
        char message[160];
        const char *place = s->place ? s->place : "one source", *slash = strrchr(place, '/');
        snprintf(message, sizeof message, "%" PRIu64 " more lines from %s were suppressed", suppressed,
                 slash ? slash + 1 : place);
        if (!write_line(LOG_WARN, bytes_of_text(message), NULL, 0, 0)) site_suppress(s, suppressed);
    }
}

void log_line_at(struct log_site *site, enum log_level level, const char *format, ...)
{
    uint64_t suppressed = 0;
    if (!log_wants(level) || !site_take(site, &suppressed)) return;
    char message[MESSAGE_BYTES_MAX]; /* a longer message would not fit in the line anyway */
    va_list args;
    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    if (!write_line(level, bytes_of_text(message), NULL, 0, suppressed)) site_suppress(site, suppressed + 1);
}

void log_event_at(struct log_site *site, enum log_level level, const char *message, const struct log_field *fields,
                  size_t fields_count)
{
    uint64_t suppressed = 0;
    if (!log_wants(level) || !site_take(site, &suppressed)) return;
    if (!write_line(level, bytes_of_text(message), fields, fields_count, suppressed))
        site_suppress(site, suppressed + 1);
}
