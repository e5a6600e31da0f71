/* SPDX-License-Identifier: Apache-2.0 */
/* A batch with an Idempotency-Key stays safe to retry while a cluster is upgraded from 0.3.0. */
#include "test/unit/http/test_http_world.h"

#include "keyspace/receipts/ids.h"

#define IN_ORDER "[{\"name\":\"a\"},{\"name\":\"b\"}]"
#define REVERSED "[{\"name\":\"b\"},{\"name\":\"a\"}]"

static void begin(struct world *w, struct view_member *ring[2])
{
    world_init(w);
    ring[0] = &w->members[0];
    ring[1] = &w->members[1];
    w->view.ring = ring;
    w->view.ring_count = 2;
    keyspace_limit_ids(w->service.keyspace, 60000, 1 << 20);
}

static void set_peer_version(struct world *w, const char *version)
{
    snprintf(w->members[1].status.usage.version, MEMBER_VERSION_BYTES, "%s", version);
}

static void post(struct world *w, const char *body, bool is_replay)
{
    char text[256];
    snprintf(text, sizeof text,
             "POST /v1/increments HTTP/1.1\r\nHost: localhost\r\nIdempotency-Key: k\r\nContent-Length: %zu\r\n\r\n%s",
             strlen(body), body);
    buffer_clear(&w->out);
    world_send_text(w, text);
    assert_true((find_text(buffer_view(&w->out), "\"replayed\":true") != NULL) == is_replay);
    assert_true((find_text(buffer_view(&w->out), "\"replayed\":false") != NULL) != is_replay);
}

/* Whether 0.3.0 would take the second item of IN_ORDER for a replay. */
static bool has_positional_id(struct world *w)
{
    struct keyspace *k = w->service.keyspace;
    const struct bytes name = bytes_of_text("b");
    return keyspace_has_id(k, keyspace_hash_key(k, name), name,
                           request_id_derive(request_id_of(bytes_of_text("k")), 1));
}

static void test_ids_are_positional_until_the_upgrade_ends(void **state)
{
    (void)state;
    struct world w;
    struct view_member *ring[2];
    begin(&w, ring);
    set_peer_version(&w, "0.3.0");
    post(&w, IN_ORDER, false);
    assert_true(has_positional_id(&w));
    set_peer_version(&w, "0.4.0");
    post(&w, IN_ORDER, true);
    world_release(&w);
}

static void test_ids_by_occurrence_are_found_after_an_older_member_joins(void **state)
{
    (void)state;
    struct world w;
    struct view_member *ring[2];
    begin(&w, ring);
    post(&w, IN_ORDER, false);
    assert_false(has_positional_id(&w));
    set_peer_version(&w, "0.3.0");
    post(&w, REVERSED, true);
    world_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ids_are_positional_until_the_upgrade_ends),
        cmocka_unit_test(test_ids_by_occurrence_are_found_after_an_older_member_joins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
