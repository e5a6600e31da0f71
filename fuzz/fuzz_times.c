/* SPDX-License-Identifier: Apache-2.0 */
/* Times, buckets, ranges and time zone files. The input is from, to and step, each ended by a newline, then a TZif
 * file. */
#include "command/bucket_text.h"
#include "command/meter/calendar.h"
#include "command/meter/usage_range.h"

#include "fuzz/harness.h"

static struct bytes zone_file;

static enum err read_zone(struct bytes name, struct buffer *out)
{
    (void)name;
    buffer_bytes(out, zone_file);
    return buffer_end(out);
}

static struct bytes take_line(struct bytes *input)
{
    size_t len = 0;
    while (len < input->len && input->ptr[len] != '\n') len++;
    const struct bytes line = bytes_of(input->ptr, len);
    *input = bytes_of(input->ptr + len, input->len - len);
    (void)bytes_take_byte(input, '\n');
    return line;
}

static void check_round_trips(struct bytes text)
{
    struct parsed_time time, again;
    struct bucket bucket, same;
    if (calendar_parse(text, &time))
        REQUIRE(calendar_parse(bytes_of_text(calendar_format(time.ms, 0).text), &again) && again.ms == time.ms);
    if (!bucket_text_parse(text, &bucket)) return;
    REQUIRE(bucket_text_parse(bytes_of_text(bucket_text_of(bucket).text), &same));
    REQUIRE(same.resolution == bucket.resolution && same.number == bucket.number);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct range_words words = { 0 };
    struct usage_range range;
    char detail[METER_DETAIL_BYTES];
    zone_file = bytes_of(data, size);
    words.from = take_line(&zone_file);
    words.to = take_line(&zone_file);
    words.step = take_line(&zone_file);
    if (words.step.len == 0) words.step.ptr = NULL;
    const char *const units[] = { NULL, "minute", "hour" }; /* by the size, which keeps the form of the corpus */
    if (units[size % 3]) words.round = bytes_of_text(units[size % 3]);
    if (zone_file.len > 0) words.zone = zone_file;
    check_round_trips(words.from);
    if (usage_range_init(&range, &words, 0, read_zone, detail) != ERR_OK) return 0;
    REQUIRE(range.count > 0 && range.count <= USAGE_PERIODS_MAX);
    for (uint32_t i = 0; i < range.count; i++)
        REQUIRE((range.bounds_ms[i] < range.bounds_ms[i + 1] || (words.round.ptr && range.count == 1)) &&
                range.bounds_ms[i] % MINUTE_MS == 0);
    usage_range_release(&range);
    return 0;
}
