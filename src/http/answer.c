/* SPDX-License-Identifier: Apache-2.0 */
#include "http/answer.h"

#include "command/budget_guard.h"
#include "http/json.h"
#include "http/routes/pages.h"

#include <stdio.h>
#include <time.h>

#define BODY_BYTES_KEPT (4u << 10)

static const char media_json[] = "application/json";

static const struct {
    unsigned status;
    const char *code, *title;
} faults[] = { [FAULT_NONE] = { 200, "", "" },
#define X(name, status, code, title) [FAULT_##name] = { status, code, title },
               FAULT_LIST(X)
#undef X
};

enum fault fault_of_err(enum err err)
{
    switch (err) {
    case ERR_RANGE:
        return FAULT_RANGE;
    case ERR_DENIED:
        return FAULT_FORBIDDEN;
    case ERR_FULL:
        return FAULT_DISK_FULL;
    case ERR_FENCED:
        return FAULT_FENCED;
    case ERR_CLOSED:
        return FAULT_CLOSING;
    case ERR_NOMEM:
        return FAULT_MEMORY;
    case ERR_WRONG_TYPE:
    case ERR_NOT_HLL:
    case ERR_CORRUPT_HLL:
        return FAULT_WRONG_TYPE;
    case ERR_NOT_INTEGER:
        return FAULT_NOT_INTEGER;
    case ERR_NOT_NUMBER:
        return FAULT_NOT_NUMBER;
    case ERR_VALUE_TOO_LONG:
        return FAULT_VALUE_LARGE;
    case ERR_ID_REUSED:
        return FAULT_ID_REUSED;
    case ERR_BUDGET_KEY:
        return FAULT_BUDGET_KEY;
    case ERR_IDS_FULL:
        return FAULT_IDS_FULL;
    case ERR_SKEWED:
        return FAULT_SKEWED;
    default:
        return FAULT_INVALID;
    }
}

const char *fault_title(enum fault fault)
{
    return faults[fault].title;
}

const char *fault_detail(enum fault fault)
{
    return fault == FAULT_BUDGET_KEY ? budget_guard_refusal() : fault_title(fault);
}

void answer_begin(struct answer *a, enum style style)
{
    struct buffer body = a->body, limit_fields = a->limit_fields;
    if (body.cap > BODY_BYTES_KEPT) buffer_release(&body);
    buffer_clear(&body);
    buffer_clear(&limit_fields);
    *a = (struct answer){
        .style = style, .status = 200, .media = media_json, .limit_fields = limit_fields, .body = body
    };
}

void answer_release(struct answer *a)
{
    buffer_release(&a->limit_fields);
    buffer_release(&a->body);
}

void answer_fail(struct answer *a, enum fault fault, const char *detail)
{
    answer_fail_with(a, fault, bytes_of_text(detail ? detail : fault_detail(fault)));
}

void answer_fail_with(struct answer *a, enum fault fault, struct bytes text)
{
    REQUIRE(fault > FAULT_NONE && fault < FAULT_COUNT);
    struct buffer *body = &a->body;
    buffer_clear(body);
    a->status = faults[fault].status;
    a->retry_after = fault == FAULT_CLOSING || fault == FAULT_LOGINS || fault == FAULT_HOLDS || fault == FAULT_BACKUP ||
                     fault == FAULT_LOADING || fault == FAULT_NO_REPLICAS;
    a->close = fault == FAULT_LENGTH;
    a->is_fenced = fault == FAULT_FENCED;
    a->is_endless = false;
    a->body_follows = 0;
    buffer_clear(&a->limit_fields);
    if (a->style != STYLE_PROBLEM) {
        a->media = media_json;
        buffer_text(body, a->style == STYLE_BASIC ? "{\"success\":false,\"error\":" : "{\"error\":");
        json_write_text(body, text);
        buffer_text(body, "}");
        return;
    }
    a->media = "application/problem+json";
    buffer_printf(body,
                  "{\"type\":\"urn:quipu:problem:%s\",\"title\":\"%s\",\"status\":%u,\"detail\":", faults[fault].code,
                  faults[fault].title, faults[fault].status);
    json_write_text(body, text);
    buffer_text(body, fault == FAULT_UNCONFIRMED ? ",\"indeterminate\":true}" : ",\"indeterminate\":false}");
}

/* Percent-encodes what a URL cannot contain, so that the result is also valid in a header and in a JSON string. */
static void url_part_write(struct buffer *out, struct bytes part)
{
    for (size_t i = 0; i < part.len; i++) {
        const uint8_t byte = part.ptr[i];
        if (byte <= ' ' || byte > '~' || strchr("\"#<>[\\]^`{|}", byte))
            buffer_printf(out, "%%%02X", byte);
        else
            buffer_u8(out, byte);
    }
}

/* The URL is the last string in the body, where location_write finds it. */
void answer_redirect(struct answer *a, bool uses_tls, const char *node, struct bytes path, struct bytes query)
{
    a->style = STYLE_PROBLEM;
    answer_fail(a, FAULT_MOVED, "the key belongs to another shard; repeat the request at the URL in Location");
    if (a->body.failed) return;
    a->body.len--; /* the closing brace */
    buffer_printf(&a->body, ",\"location\":\"%s://%s", uses_tls ? "https" : "http", node);
    url_part_write(&a->body, path);
    if (query.len > 0) buffer_u8(&a->body, '?');
    url_part_write(&a->body, query);
    buffer_text(&a->body, "\"}");
}

/* Serialization */

static void date_write(struct date *d, time_t now)
{
    static const char days[][4] = { "Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat" };
    static const char months[][4] = {
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"
    };
    struct tm t = { .tm_wday = 4, .tm_mday = 1, .tm_year = 70 };
    (void)gmtime_r(&now, &t); /* fails only if the clock is millions of years off */
    /* strftime would follow the locale */
    snprintf(d->text, sizeof d->text, "%s, %02u %s %04u %02u:%02u:%02u GMT", days[t.tm_wday], (unsigned)t.tm_mday % 100,
             months[t.tm_mon], (unsigned)(t.tm_year + 1900) % 10000, (unsigned)t.tm_hour % 100,
             (unsigned)t.tm_min % 100, (unsigned)t.tm_sec % 100);
}

void date_set(struct date *d, uint64_t wall_us)
{
    const uint64_t second = wall_us / 1000000;
    if (d->text[0] && d->second == second) return;
    d->second = second;
    date_write(d, (time_t)second);
    const int len =
        snprintf(d->typical_head, sizeof d->typical_head,
                 "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nDate: %s\r\nContent-Length: ", d->text);
    REQUIRE(len > 0 && (size_t)len < sizeof d->typical_head);
    d->typical_head_len = (uint8_t)len;
}

const struct http_status http_statuses[HTTP_STATUSES] = {
    { 200, "OK" },
    { 202, "Accepted" },
    { 204, "No Content" },
    { 304, "Not Modified" },
    { 307, "Temporary Redirect" },
    { 400, "Bad Request" },
    { 401, "Unauthorized" },
    { 402, "Payment Required" },
    { 403, "Forbidden" },
    { 404, "Not Found" },
    { 405, "Method Not Allowed" },
    { 409, "Conflict" },
    { 411, "Length Required" },
    { 412, "Precondition Failed" },
    { 413, "Content Too Large" },
    { 414, "URI Too Long" },
    { 415, "Unsupported Media Type" },
    { 417, "Expectation Failed" },
    { 421, "Misdirected Request" },
    { 422, "Unprocessable Content" },
    { 424, "Failed Dependency" },
    { 429, "Too Many Requests" },
    { 431, "Request Header Fields Too Large" },
    { 501, "Not Implemented" },
    { 503, "Service Unavailable" },
    { 505, "HTTP Version Not Supported" },
    { 507, "Insufficient Storage" },
    { 0, "Unknown" },
};

uint32_t http_status_index(unsigned code)
{
    uint32_t at = 0;
    while (at < HTTP_STATUSES - 1 && http_statuses[at].code != code) at++;
    return at;
}

static void field_write(struct buffer *out, const char *name, const char *value)
{
    buffer_text(out, name);
    buffer_text(out, ": ");
    buffer_text(out, value);
    buffer_text(out, "\r\n");
}

static void location_write(const struct answer *a, struct buffer *out)
{
    if (a->body.failed) return;
    const size_t end = a->body.len - strlen("\"}");
    size_t start = end;
    while (a->body.ptr[start - 1] != '"') start--;
    buffer_text(out, "Location: ");
    buffer_bytes(out, bytes_of(a->body.ptr + start, end - start));
    buffer_text(out, "\r\n");
}

static const char *allowed_headers(const struct answer *a)
{
    if (a->style == STYLE_REDIS) /* Upstash's clients send a token even to a node without users */
        return "Authorization, Content-Type, Upstash-Encoding, Upstash-Sync-Token, Upstash-Telemetry-Platform, "
               "Upstash-Telemetry-Retry, Upstash-Telemetry-Runtime, Upstash-Telemetry-Sdk";
    return a->has_users
               ? "Authorization, Content-Type, Last-Event-ID, If-Match, If-None-Match, Idempotency-Key, Quipu-Key"
               : "Content-Type, Last-Event-ID, If-Match, If-None-Match, Idempotency-Key, Quipu-Key";
}

/* The CORS headers. The methods and allowed headers are sent only in reply to a preflight (OPTIONS). */
static void origin_write(const struct answer *a, struct buffer *out)
{
    buffer_text(out, "Access-Control-Allow-Origin: ");
    buffer_bytes(out, a->origin);
    buffer_text(out, "\r\n");
    field_write(out, "Vary", "Origin");
    if (a->consistency) field_write(out, "Access-Control-Expose-Headers", "Quipu-Consistency");
    if (a->ignored_key) field_write(out, "Access-Control-Expose-Headers", "Quipu-Idempotency");
    if (a->limit_fields.len > 0)
        field_write(out, "Access-Control-Expose-Headers", "RateLimit, RateLimit-Policy, Retry-After");
    if (a->status != 204 || !a->allow) return;
    field_write(out, "Access-Control-Allow-Methods", a->allow);
    field_write(out, "Access-Control-Allow-Headers", allowed_headers(a));
    field_write(out, "Access-Control-Max-Age", "600");
}

static bool is_typical(const struct answer *a, const struct answer_frame *frame)
{
    const bool is_plain = a->status == 200 && a->media == media_json && !a->is_endless && !a->allow && !a->retry_after;
    return is_plain && !a->page && a->origin.len == 0 && !frame->close && !frame->old_version && !frame->without_body &&
           !a->ignored_key && a->limit_fields.len == 0 && a->scan_us == 0;
}

/* no-cache makes browsers revalidate each time, so that after an upgrade no old page talks to a new node. */
static void page_write(const struct page *page, struct buffer *out)
{
    field_write(out, "ETag", page->tag);
    field_write(out, "Cache-Control", "no-cache");
    field_write(out, "Content-Security-Policy", page->policy);
    field_write(out, "X-Content-Type-Options", "nosniff");
    field_write(out, "X-Frame-Options", "DENY"); /* for browsers without frame-ancestors */
    field_write(out, "Referrer-Policy", "same-origin");
}

void answer_write(const struct answer *a, const struct answer_frame *frame, struct buffer *out)
{
    if (a->body.failed || a->limit_fields.failed) out->failed = true; /* never send a truncated response */
    if (is_typical(a, frame)) {
        buffer_bytes(out, bytes_of(frame->date->typical_head, frame->date->typical_head_len));
        buffer_decimal(out, (int64_t)a->body.len);
        if (a->consistency) {
            buffer_text(out, "\r\nQuipu-Consistency: ");
            buffer_text(out, a->consistency);
        }
        buffer_text(out, "\r\n\r\n");
        buffer_bytes(out, buffer_view(&a->body));
        return;
    }
    buffer_text(out, "HTTP/1.1 ");
    buffer_decimal(out, a->status);
    buffer_u8(out, ' ');
    buffer_text(out, http_statuses[http_status_index(a->status)].reason);
    buffer_text(out, "\r\n");
    if (a->status != 204 && a->status != 304) { /* no body, so no Content-Length: RFC 9110, 8.6 */
        if (a->media) field_write(out, "Content-Type", a->media);
        if (a->is_endless) {
            field_write(out, "Cache-Control", "no-store");
            field_write(out, "X-Accel-Buffering", "no"); /* nginx would otherwise buffer the events */
        } else {
            buffer_text(out, "Content-Length: ");
            buffer_decimal(out, (int64_t)(a->body.len + a->body_follows));
            buffer_text(out, "\r\n");
        }
    }
    field_write(out, "Date", frame->date->text);
    if (a->allow) field_write(out, "Allow", a->allow);
    if (a->page) page_write(a->page, out);
    buffer_bytes(out, buffer_view(&a->limit_fields));
    if (a->consistency) field_write(out, "Quipu-Consistency", a->consistency);
    if (a->ignored_key) field_write(out, "Quipu-Idempotency", "ignored");
    if (a->scan_us > 0) buffer_printf(out, "Server-Timing: scan;dur=%.3f\r\n", (double)a->scan_us / 1000);
    if (a->status == 307) location_write(a, out);
    if (a->status == 401) field_write(out, "WWW-Authenticate", "Basic realm=\"quipu\", charset=\"UTF-8\"");
    if (a->origin.len > 0) origin_write(a, out);
    if (a->retry_after) field_write(out, "Retry-After", "1");
    if (frame->close) {
        field_write(out, "Connection", "close");
    } else if (frame->old_version) {
        field_write(out, "Connection", "keep-alive");
    }
    buffer_text(out, "\r\n");
    if (!frame->without_body) buffer_bytes(out, buffer_view(&a->body));
}
