/* SPDX-License-Identifier: Apache-2.0 */
/* Which hosts a peer's certificate without serverAuth may name. */
#include "test/unit/testing.h"

#include "config/shards_file.h"
#include "server/known_hosts.h"

#include <netdb.h>
#include <stdio.h>

static struct view_member members[] = {
    { .node = "self.example:8000", .state = MEMBER_ALIVE, .is_self = true },
    { .node = "[fd00::2]:8000", .state = MEMBER_DOWN },
    { .node = "left.example:8000", .state = MEMBER_LEFT },
};
static struct view_member *ring[] = { &members[0], &members[1] };
static struct view_contact contacts[] = { { .address = "discovered.example:8000", .state = "connecting" } };
static const struct view view = {
    .members = members, .members_count = 3, .ring = ring, .ring_count = 2, .contacts = contacts, .contacts_count = 1
};
static const struct names no_peers;

static bool is_same_host(void *wanted, const char *host)
{
    return strcmp(wanted, host) == 0;
}

static bool knows(const struct known_hosts *known, const char *host)
{
    return known_hosts_match(known, is_same_host, (void *)(uintptr_t)host);
}

static void test_members_are_known_until_they_leave(void **state)
{
    (void)state;
    const struct known_hosts known = { &view, &no_peers, NULL };
    assert_true(knows(&known, "self.example"));
    assert_true(knows(&known, "fd00::2"));
    assert_false(knows(&known, "left.example"));
    assert_false(knows(&known, "discovered.example"));
}

static void test_peers_and_their_addresses_are_known(void **state)
{
    (void)state;
    char name[] = "all.example:8000", address[] = "10.0.0.1:8000", *const peers[] = { address, name };
    struct names names = { .peers = peers, .peers_count = 2 };
    const struct known_hosts known = { &view, &names, NULL };
    assert_true(knows(&known, "all.example"));
    assert_true(knows(&known, "10.0.0.1"));
    assert_false(knows(&known, "10.0.0.2"));

    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
    assert_int_equal(uv_ip4_addr("10.0.0.2", 0, &v4), 0);
    assert_int_equal(uv_ip6_addr("fd00::3", 0, &v6), 0);
    struct addrinfo second = { .ai_addr = (struct sockaddr *)&v6 };
    struct addrinfo first = { .ai_addr = (struct sockaddr *)&v4, .ai_next = &second };
    names.resolved[1] = &first;
    assert_true(knows(&known, "10.0.0.2"));
    assert_true(knows(&known, "fd00::3"));
    assert_false(knows(&known, "10.0.0.3"));
}

static void report_member(struct shard_table *table, uint32_t line, const char *id)
{
    struct shard_report *report = shard_report_new(table->lines[line].slots, 1);
    assert_non_null(report);
    (void)snprintf(report->nodes[0].id, sizeof report->nodes[0].id, "%s", id);
    shard_table_replace(table, line, report);
}

static void test_listed_and_reported_nodes_of_other_shards_are_known(void **state)
{
    (void)state;
    struct endpoint self;
    char reason[SHARDS_REASON_BYTES];
    struct known_hosts known = { &view, &no_peers, NULL };
    assert_ok(endpoint_parse(bytes_of_text(members[0].node), &self));
    const struct bytes file = bytes_of_text("0-99 self.example:8000\n100-16383 listed.example:8000\n");
    assert_ok(shards_file_parse(file, &self, &known.shards, reason));
    assert_false(knows(&known, "reported.example"));
    report_member(known.shards, 1, "reported.example:8000");
    assert_true(knows(&known, "reported.example"));
    assert_true(knows(&known, "listed.example"));
    report_member(known.shards, 1, "successor.example:8000");
    assert_false(knows(&known, "reported.example"));
    shard_table_free(known.shards);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_members_are_known_until_they_leave),
        cmocka_unit_test(test_peers_and_their_addresses_are_known),
        cmocka_unit_test(test_listed_and_reported_nodes_of_other_shards_are_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
