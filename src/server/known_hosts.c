/* SPDX-License-Identifier: Apache-2.0 */
#include "server/known_hosts.h"

#include "os/endpoint.h"

#include <netdb.h>

struct search {
    host_matcher *matches;
    void *context;
};

static bool address_matches(struct search s, const char *address)
{
    struct endpoint endpoint;
    return endpoint_parse(bytes_of_text(address), &endpoint) == ERR_OK && s.matches(s.context, endpoint.host);
}

static bool member_matches(struct search s, const struct view *view)
{
    for (uint32_t i = 0; i < view->ring_count; i++) {
        if (address_matches(s, view->ring[i]->node)) return true;
    }
    return false;
}

static bool peer_matches(struct search s, const struct names *names)
{
    for (uint32_t i = 0; i < names->peers_count; i++) {
        if (address_matches(s, names->peers[i])) return true;
        for (const struct addrinfo *a = names->resolved[i]; a; a = a->ai_next) {
            char host[INET6_ADDRSTRLEN];
            if (uv_ip_name(a->ai_addr, host, sizeof host) == 0 && s.matches(s.context, host)) return true;
        }
    }
    return false;
}

static bool report_matches(struct search s, const struct shard_report *report)
{
    for (uint32_t i = 0; i < report->count; i++) {
        if (address_matches(s, report->nodes[i].id)) return true;
    }
    return false;
}

static bool shard_matches(struct search s, struct shard_table *table)
{
    bool is_found = false;
    for (uint32_t i = 0; i < table->count && !is_found; i++) {
        if (i == table->own) continue; /* the view and --peers cover it */
        const struct shard_report *last = shard_table_report(table, i);
        is_found = report_matches(s, table->lines[i].listed) || report_matches(s, last);
        shard_report_drop(last);
    }
    return is_found;
}

bool known_hosts_match(const struct known_hosts *known, host_matcher *matches, void *context)
{
    const struct search s = { matches, context };
    return member_matches(s, known->view) || peer_matches(s, known->peers) ||
           (known->shards && shard_matches(s, known->shards));
}
