/* SPDX-License-Identifier: Apache-2.0 */
/* The input is read as a peer's question, and as a peer's answer. */
#include "command/activity.h"

#include "fuzz/harness.h"

static enum err merge(struct bytes answer)
{
    struct buffer answers = { 0 };
    struct ranking ranking = { .limit = 3 };
    buffer_string(&answers, bytes_of_text("a:1"));
    buffer_string(&answers, answer);
    const enum err err = activity_merge(&user_default, SAMPLE_REQUESTS, fence_copy(1, buffer_view(&answers)), &ranking);
    REQUIRE(ranking_sort(&ranking) == ERR_OK);
    for (uint32_t i = 1; i < ranking.count; i++) REQUIRE(ranking.rows[i - 1]->score >= ranking.rows[i]->score);
    ranking_release(&ranking);
    buffer_release(&answers);
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct sample sample;
    if (!sample.slots) {
        REQUIRE(sample_init(&sample) == ERR_OK);
        for (uint32_t i = 0; i < 12; i++)
            sample_add(&sample, (enum sample_kind)(i % 2),
                       &(struct sample_event){ i, i / 8, bytes_of("a:bc", 1 + i % 3) });
    }
    struct buffer answer = { 0 };
    const struct bytes input = fence_copy(0, bytes_of(data, size));
    const enum err answered = activity_answer(&sample, input, &answer), merged = merge(input);
    REQUIRE(answered == ERR_CORRUPT || merge(buffer_view(&answer)) == ERR_OK);
    REQUIRE(merged == ERR_OK || merged == ERR_CORRUPT);
    buffer_release(&answer);
    return 0;
}
