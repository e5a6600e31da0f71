/* SPDX-License-Identifier: Apache-2.0 */
#include "http/client_key.h"

#include "http/query.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <gnutls/crypto.h>
#include <stdio.h>
#include <strings.h>

#define NETWORK_BYTES (INET6_ADDRSTRLEN + sizeof "/128")

/* Returns how often the header occurs. head_scan has ensured that each has one line, which ends with CR LF. */
static uint32_t find_header(struct bytes head, struct bytes name, struct bytes *value)
{
    uint32_t times = 0;
    for (const uint8_t *end; (end = memchr(head.ptr, '\r', head.len));) {
        const struct bytes line = bytes_of(head.ptr, (size_t)(end - head.ptr));
        head = bytes_after(head, line.len + 2);
        if (line.len <= name.len || line.ptr[name.len] != ':') continue;
        if (strncasecmp((const char *)line.ptr, (const char *)name.ptr, name.len) != 0) continue;
        *value = bytes_trim(bytes_after(line, name.len + 1));
        times++;
    }
    return times;
}

/* Of a list, as in X-Forwarded-For, only the last address is from the proxy. An IPv6 address becomes its network, as in
 * "2001:db8::/64", or the IPv4 address that it maps. Other text stays as it is. */
static struct bytes network_of(struct bytes list, uint8_t bits, char room[NETWORK_BYTES])
{
    size_t start = list.len;
    while (start > 0 && list.ptr[start - 1] != ',') start--;
    const struct bytes text = bytes_trim(bytes_after(list, start));
    struct in6_addr address;
    snprintf(room, NETWORK_BYTES, "%.*s", (int)text.len, (const char *)text.ptr);
    if (inet_pton(AF_INET6, room, &address) != 1) return text;
    if (IN6_IS_ADDR_V4MAPPED(&address)) {
        REQUIRE(inet_ntop(AF_INET, &address.s6_addr[12], room, INET6_ADDRSTRLEN));
    } else {
        for (uint32_t bit = bits; bit < 128; bit++) address.s6_addr[bit / 8] &= (uint8_t) ~(0x80u >> bit % 8);
        REQUIRE(inet_ntop(AF_INET6, &address, room, INET6_ADDRSTRLEN));
        snprintf(room + strlen(room), sizeof "/128", "/%u", bits);
    }
    return bytes_of_text(room);
}

static bool is_header_name(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (!isalnum(name.ptr[i]) && !strchr("-_.", name.ptr[i])) return false;
    }
    return name.len > 0;
}

enum fault client_key_read(struct request *r, struct bytes head)
{
    if (!bytes_starts_with(r->path, "/v1/limits")) return FAULT_NONE;
    int64_t bits = 0;
    const struct query_value name = query_find(r->query, bytes_of_text("key_header"));
    if (name.times > 1 || (name.times == 1 && !is_header_name(name.text)))
        return request_refuse(r, FAULT_INVALID, "key_header must be the name of one header, such as X-Api-Key");
    if (!query_integer(query_find(r->query, bytes_of_text("ipv6_prefix")), 1, 128, &bits))
        return request_refuse(r, FAULT_INVALID, "ipv6_prefix must be one integer from 1 to 128, such as 64");
    struct bytes value = bytes_of_text("");
    const uint32_t times = find_header(head, name.times > 0 ? name.text : bytes_of_text("Quipu-Key"), &value);
    if (times > 1)
        return request_refuse(r, FAULT_MALFORMED,
                              name.times > 0 ? "duplicate key header" : "duplicate Quipu-Key header");
    r->has_client = times > 0 || name.times > 0; /* visitors without the named header share one limit */
    if (!r->has_client)
        return bits == 0 ? FAULT_NONE : request_refuse(r, FAULT_INVALID, "ipv6_prefix needs Quipu-Key or key_header");
    char room[NETWORK_BYTES];
    uint8_t digest[32];
    if (bits > 0) value = network_of(value, (uint8_t)bits, room);
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, value.ptr, value.len, digest) != 0) return FAULT_MEMORY;
    memcpy(r->client, digest, sizeof r->client);
    return FAULT_NONE;
}
