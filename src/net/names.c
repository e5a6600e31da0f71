/* SPDX-License-Identifier: Apache-2.0 */
#include "net/names.h"

#include "os/endpoint.h"

#include <netdb.h>
#include <stdio.h>

static bool is_stopped(const struct names *n)
{
    return uv_is_closing((const uv_handle_t *)&n->timer);
}

/* One IPv4 and one IPv6 address usually belong to the same machine. */
static bool is_one_of_many(const struct addrinfo *which, const struct addrinfo *all)
{
    uint32_t alike = 0;
    for (const struct addrinfo *a = all; a; a = a->ai_next) alike += a->ai_family == which->ai_family;
    return alike > 1;
}

static void report_addresses(const struct names *n, const struct addrinfo *all, uint16_t port)
{
    for (const struct addrinfo *a = all; a; a = a->ai_next) {
        char host[64], address[80];
        if (!is_one_of_many(a, all) || uv_ip_name(a->ai_addr, host, sizeof host) != 0) continue;
        (void)snprintf(address, sizeof address, a->ai_family == AF_INET6 ? "[%s]:%u" : "%s:%u", host, port);
        n->found(n->context, address);
    }
}

/* Takes ownership. The old addresses stay while the resolver fails, but not once the name is gone. */
static void keep_addresses(struct names *n, int status, struct addrinfo *addresses)
{
    if (status != 0 && status != UV_EAI_NONAME && status != UV_EAI_NODATA) return;
    uv_freeaddrinfo(n->resolved[n->next - 1]); /* NULL is fine */
    n->resolved[n->next - 1] = addresses;
}

static void look_up_next(struct names *n);

static void on_looked_up(uv_getaddrinfo_t *lookup, int status, struct addrinfo *addresses)
{
    struct names *n = lookup->data;
    struct endpoint endpoint;
    n->is_looking_up = false;
    if (is_stopped(n)) {
        uv_freeaddrinfo(addresses); /* NULL is fine */
        return;
    }
    keep_addresses(n, status, addresses);
    if (status == 0 && endpoint_parse(bytes_of_text(n->peers[n->next - 1]), &endpoint) == ERR_OK)
        report_addresses(n, addresses, endpoint.port);
    look_up_next(n);
}

static void on_timer(uv_timer_t *timer)
{
    struct names *n = timer->data;
    n->next = 0;
    look_up_next(n);
}

static bool is_name(const struct endpoint *endpoint)
{
    struct in6_addr address;
    return uv_inet_pton(AF_INET, endpoint->host, &address) != 0 &&
           uv_inet_pton(AF_INET6, endpoint->host, &address) != 0;
}

/* A failed lookup is retried in the next period. */
static void look_up_next(struct names *n)
{
    const struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
    struct endpoint endpoint;
    n->lookup.data = n;
    while (!n->is_looking_up && n->next < n->peers_count) {
        if (endpoint_parse(bytes_of_text(n->peers[n->next++]), &endpoint) != ERR_OK || !is_name(&endpoint)) continue;
        n->has_names = true;
        n->is_looking_up = uv_getaddrinfo(n->timer.loop, &n->lookup, on_looked_up, endpoint.host, NULL, &hints) == 0;
    }
    if (!n->is_looking_up && n->has_names) REQUIRE(uv_timer_start(&n->timer, on_timer, NAMES_PERIOD_MS, 0) == 0);
}

void names_start(struct names *n, uv_loop_t *loop, char *const *peers, uint32_t peers_count, names_found *found,
                 void *context)
{
    REQUIRE(peers_count <= PEERS_COUNT_MAX);
    *n = (struct names){ .peers = peers, .peers_count = peers_count, .found = found, .context = context };
    REQUIRE(uv_timer_init(loop, &n->timer) == 0);
    n->timer.data = n;
    REQUIRE(uv_timer_start(&n->timer, on_timer, 0, 0) == 0);
}

void names_stop(struct names *n)
{
    uv_close((uv_handle_t *)&n->timer, NULL);
    for (uint32_t i = 0; i < n->peers_count; i++) {
        uv_freeaddrinfo(n->resolved[i]); /* NULL is fine */
        n->resolved[i] = NULL;
    }
    if (n->is_looking_up) (void)uv_cancel((uv_req_t *)&n->lookup); /* a running lookup must be awaited */
}
