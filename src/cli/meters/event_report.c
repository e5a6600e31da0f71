/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_report.h"

#include "command/meter/calendar.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

static const char *skip_values(const char *at)
{
    for (;;) {
        const char *quote_end = *at == '"' ? strchr(at + 1, '"') : NULL;
        if (!quote_end && !isdigit((uint8_t)*at)) return at;
        at = (quote_end ? quote_end : at) + 1;
    }
}

/* Whether the messages differ only in numbers and quoted text. */
static bool have_same_cause(const char *a, const char *b)
{
    for (;; a++, b++) {
        a = skip_values(a);
        b = skip_values(b);
        if (*a != *b || *a == '\0') return *a == *b;
    }
}

static void extend(struct line_range *range, uint64_t line)
{
    if (range->rows++ == 0) range->first = line;
    range->last = line;
}

void event_report_flush(struct event_report *r)
{
    const struct line_range range = r->refused;
    const char *unit = table_unit(r->table->has_items);
    if (range.rows == 1) output_error(r->out, "%s, %s %" PRIu64 ": %s", r->file, unit, range.first, r->refusal);
    if (range.rows > 1)
        output_error(r->out, "%s, %ss %" PRIu64 " to %" PRIu64 ": %s (and %" PRIu64 " more like it)", r->file, unit,
                     range.first, range.last, r->refusal, range.rows - 1);
    r->refused.rows = 0;
}

void event_report_add(struct event_report *r, uint64_t line, enum event_outcome outcome, int64_t at_ms,
                      const char *refusal)
{
    REQUIRE(outcome != EVENT_PENDING);
    const bool is_first = r->counts[outcome]++ == 0;
    if (outcome != EVENT_REFUSED || !have_same_cause(r->refusal, refusal)) event_report_flush(r);
    if (outcome == EVENT_REFUSED) {
        if (r->refused.rows == 0) snprintf(r->refusal, sizeof r->refusal, "%s", refusal);
        extend(&r->refused, line);
    } else if (outcome == EVENT_DUPLICATE) {
        r->duplicate_ranges += r->last_outcome != EVENT_DUPLICATE;
        if (r->duplicate_ranges <= REPORT_RANGES_MAX) extend(&r->duplicates[r->duplicate_ranges - 1], line);
    } else {
        if (is_first || at_ms < r->earliest_ms) r->earliest_ms = at_ms;
        if (is_first || at_ms > r->latest_ms) r->latest_ms = at_ms;
    }
    r->last_line = line;
    r->last_outcome = outcome;
}

static void put_duplicates(const struct event_report *r, struct buffer *text)
{
    buffer_printf(text, "duplicate: %s%s", table_unit(r->table->has_items), output_plural(r->counts[EVENT_DUPLICATE]));
    for (size_t i = 0; i < r->duplicate_ranges && i < REPORT_RANGES_MAX; i++) {
        const struct line_range *range = &r->duplicates[i];
        buffer_printf(text, "%s %" PRIu64, i > 0 ? "," : "", range->first);
        if (range->rows > 1) buffer_printf(text, " to %" PRIu64, range->last);
    }
    buffer_text(text, r->duplicate_ranges > REPORT_RANGES_MAX ? " and more\n" : "\n");
}

void event_report_end(struct event_report *r, bool is_finished)
{
    struct buffer *text = &r->out->text;
    const uint64_t recorded = r->counts[EVENT_RECORDED], duplicate = r->counts[EVENT_DUPLICATE],
                   refused = r->counts[EVENT_REFUSED];
    event_report_flush(r);
    if (r->out->json) {
        buffer_printf(
            text, "{\"recorded\":%" PRIu64 ",\"duplicate\":%" PRIu64 ",\"refused\":%" PRIu64 ",\"finished\":%s%s}\n",
            recorded, duplicate, refused, is_finished ? "true" : "false", r->is_dry_run ? ",\"dry_run\":true" : "");
        return;
    }
    buffer_printf(text, "%" PRIu64 " %s, %" PRIu64 " duplicate, %" PRIu64 " refused\n", recorded,
                  r->is_dry_run ? "valid" : "recorded", duplicate, refused);
    if (recorded > 0)
        buffer_printf(text, "times: %s to %s\n", calendar_format(r->earliest_ms, 0).text,
                      calendar_format(r->latest_ms, 0).text);
    if (duplicate > 0) put_duplicates(r, text);
}
