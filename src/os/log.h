/* SPDX-License-Identifier: Apache-2.0 */
/* log: writes text or JSON lines to standard error, each with one write. Thread-safe.
 *
 * Untrusted input can neither flood the log nor forge a line. Each call site is rate-limited (a burst of LOG_BURST
 * lines, then LOG_LINES_PER_S a second), suppressed lines are counted and reported, and unprintable bytes are escaped.
 * Lines are also suppressed if the log's reader is too slow, so that it cannot block the caller. */
#ifndef QUIPU_OS_LOG_H
#define QUIPU_OS_LOG_H

#include "base/bytes.h"
#include "base/lock.h"

#include <stdbool.h>
#include <stdint.h>

#define LOG_BURST 20
#define LOG_LINES_PER_S 4
#define LOG_LINE_BYTES_MAX 2048

enum log_level { LOG_ERROR, LOG_WARN, LOG_INFO, LOG_DEBUG };
enum log_format { LOG_TEXT, LOG_JSON };

/* Call once, before any thread starts. The default is text at level info. */
void log_setup(enum log_format format, enum log_level level);
bool log_wants(enum log_level level);

/* The rate limiter of one call site. Zero-initialized is a full bucket. It must have static lifetime. */
struct log_site {
    struct spinlock lock;
    uint64_t filled_at_ms; /* monotonic; 0: never used */
    uint32_t tokens;
    uint64_t suppressed; /* since the last line that was written */
    const char *place;   /* file:line, for the summary */
    struct log_site *next;
    bool listed;
};

struct log_field {
    const char *key;
    bool is_number;
    bool is_json_only;
    struct bytes text;
    int64_t number;
};

/* For a call site that logs several kinds of lines: pass a separate static site to limit each kind separately. */
void log_line_at(struct log_site *site, enum log_level level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void log_event_at(struct log_site *site, enum log_level level, const char *message, const struct log_field *fields,
                  size_t fields_count);

#define LOG_STRINGIFY_(x) #x
#define LOG_STRINGIFY(x) LOG_STRINGIFY_(x)
#define LOG_SITE_INIT                                                                                                  \
    {                                                                                                                  \
        .place = __FILE__ ":" LOG_STRINGIFY(__LINE__)                                                                  \
    }

/* log_line(LOG_WARN, "cannot bind %s", text) */
#define log_line(level, ...)                                                                                           \
    do {                                                                                                               \
        static struct log_site log_site_here = LOG_SITE_INIT;                                                          \
        log_line_at(&log_site_here, level, __VA_ARGS__);                                                               \
    } while (0)

/* log_event(LOG_INFO, "listening on {address}", log_kind("listening"), log_text("address", text))
 * {key} in the message is replaced by that field. JSON has every field; text appends those that the message lacks. */
#define log_event(level, message, ...)                                                                                 \
    do {                                                                                                               \
        static struct log_site log_site_here = LOG_SITE_INIT;                                                          \
        const struct log_field log_fields_here[] = { __VA_ARGS__ };                                                    \
        log_event_at(&log_site_here, level, message, log_fields_here,                                                  \
                     sizeof log_fields_here / sizeof *log_fields_here);                                                \
    } while (0)

static inline struct log_field log_text(const char *key, const char *text)
{
    return (struct log_field){ .key = key, .text = bytes_of_text(text) };
}
static inline struct log_field log_bytes(const char *key, struct bytes bytes)
{
    return (struct log_field){ .key = key, .text = bytes };
}
static inline struct log_field log_number(const char *key, int64_t number)
{
    return (struct log_field){ .key = key, .is_number = true, .number = number };
}
static inline struct log_field log_json_only(struct log_field field)
{
    field.is_json_only = true;
    return field;
}
/* The name that programs filter by, which stays the same when the message is reworded. */
static inline struct log_field log_kind(const char *name)
{
    return log_json_only(log_text("event", name));
}

/* Logs a summary for each site with unreported suppressed lines. Call it every few seconds, and before exiting. */
void log_report_suppressed(void);

/* Call before logging a fatal error. Other threads' lines are suppressed from now on, so that the reason is the last
 * line of the log. */
void log_begin_fatal(void);

#endif
