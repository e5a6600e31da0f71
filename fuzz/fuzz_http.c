/* SPDX-License-Identifier: Apache-2.0 */
/* Results must not depend on how a client's bytes are split. One session gets them whole and another in pieces, each
 * with its own keyspace; the first input byte selects the split. Replies, commit watermarks, closing and counters must
 * be equal, so no request runs without a reply.
 *
 * If that byte is 0xff, the client must log in. A refused request whose body has not arrived then closes the
 * connection, so the sessions are equal only up to that point. */
#include "test/unit/access/access_fixture.h"
#include "test/unit/http/http_fixture.h"

#include "fuzz/harness.h"

#define HOW_UNAUTHENTICATED 0xff

struct outcome {
    size_t consumed;
    uint64_t watermark;
    bool close;
};

/* Feeds the session the unconsumed part of the first len bytes, until it needs more. */
static void feed(struct world *w, struct bytes input, size_t len, struct outcome *outcome)
{
    size_t consumed;
    bool has_yielded;
    do {
        size_t available = len - outcome->consumed;
        struct session_result result;
        struct bytes view = fence_copy(0, bytes_of(input.ptr + outcome->consumed, available));
        http_session_feed(w->session, view, &w->out, &result);
        consumed = result.consumed;
        REQUIRE(consumed <= available && !w->out.failed);
        outcome->consumed += consumed;
        outcome->close = result.close;
        if (result.wait_commit > outcome->watermark) outcome->watermark = result.wait_commit;
        has_yielded = result.wait;
        REQUIRE(has_yielded == (w->stub.tasks > 0)); /* any other wait ends at once */
        if (has_yielded) w->stub.task(w->stub.task_context);
    } while (has_yielded || (consumed > 0 && !outcome->close && outcome->consumed < len));
}

static void world_start(struct world *w, const struct access *access)
{
    static struct site site = { .is_shared = true };
    world_init(w);
    site.access = access;
    w->service.site = &site;
    w->verify_at_once = true;
}

static void feed_in_pieces(struct world *w, struct bytes input, uint8_t how, struct outcome *outcome)
{
    struct cuts cuts;
    cuts_init(&cuts, how, input.len);
    while (cuts.at < input.len && !outcome->close) feed(w, input, cuts_next(&cuts), outcome);
}

static void require_same(const struct world *a, const struct world *b)
{
    REQUIRE(bytes_equal(buffer_view(&a->out), buffer_view(&b->out)));
    REQUIRE(keyspace_count(a->service.keyspace) == keyspace_count(b->service.keyspace));
    for (int stat = 0; stat < STAT_COUNT; stat++) {
        REQUIRE(stats_get(&a->stats, (enum stats_item)stat) == stats_get(&b->stats, (enum stats_item)stat));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct world whole, split;
    if (size < 2) return 0;
    const struct access *access = data[0] == HOW_UNAUTHENTICATED ? access_stub_new() : NULL;
    struct bytes input = bytes_of(data + 1, size - 1);
    struct outcome a = { 0 }, b = { 0 };
    world_start(&whole, access);
    world_start(&split, access);
    feed(&whole, input, input.len, &a);
    feed_in_pieces(&split, input, data[0], &b);
    if (access && b.close) {
        REQUIRE(keyspace_count(split.service.keyspace) <= keyspace_count(whole.service.keyspace));
    } else {
        REQUIRE(a.close == b.close && a.watermark == b.watermark);
        REQUIRE(a.close || http_session_in_head(whole.session) == http_session_in_head(split.session));
        require_same(&whole, &split);
    }
    world_release(&whole);
    world_release(&split);
    if (access) access_end();
    return 0;
}
