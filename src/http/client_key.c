/* SPDX-License-Identifier: Apache-2.0 */
#include "http/client_key.h"

#include "http/query.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <gnutls/crypto.h>
#include <stdio.h>
#include <strings.h>

#define NETWORK_BYTES (INET6_ADDRSTRLEN + sizeof "/128")
#define PORT_DIGITS_MAX 5u

/* Returns how many lines the header has, and sets *value to the last. head_scan has ensured that no line is folded, and
 * that each ends with CR LF. */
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

static bool parse_address(int family, struct bytes text, struct in6_addr *ret_address)
{
    char terminated[INET6_ADDRSTRLEN];
    if (text.len >= sizeof terminated) return false;
    snprintf(terminated, sizeof terminated, "%.*s", (int)text.len, (const char *)text.ptr);
    return inet_pton(family, terminated, ret_address) == 1;
}

/* The address in "192.0.2.1:80", "[2001:db8::1]:80" or "[2001:db8::1]". Any other text is returned as it is. Some
 * proxies append a port to an IPv6 address without brackets, which shows only if the whole is not an address. */
static struct bytes strip_port(struct bytes text)
{
    struct in6_addr address;
    if (text.len == 0 || parse_address(AF_INET6, text, &address)) return text;
    size_t digits = 0;
    while (digits < text.len - 1 && isdigit(text.ptr[text.len - 1 - digits])) digits++;
    const bool has_port = digits > 0 && digits <= PORT_DIGITS_MAX && text.ptr[text.len - 1 - digits] == ':';
    struct bytes host = bytes_of(text.ptr, has_port ? text.len - 1 - digits : text.len);
    if (host.len >= 2 && host.ptr[0] == '[' && host.ptr[host.len - 1] == ']')
        host = bytes_of(host.ptr + 1, host.len - 2);
    return parse_address(AF_INET, host, &address) || parse_address(AF_INET6, host, &address) ? host : text;
}

/* Of a list, as in X-Forwarded-For, only the last item is from the proxy. In the header Forwarded (RFC 7239), an item
 * looks like for="[2001:db8::1]:80";proto=https. */
static struct bytes last_address(struct bytes list)
{
    size_t start = list.len;
    while (start > 0 && list.ptr[start - 1] != ',') start--;
    const struct bytes item = bytes_trim(bytes_after(list, start));
    for (struct bytes pairs = item; pairs.len > 0;) {
        struct bytes value = bytes_trim(bytes_take_until(&pairs, ';'));
        if (!bytes_take_prefix_folded(&value, "for=")) continue;
        return strip_port(bytes_take_byte(&value, '"') ? bytes_take_until(&value, '"') : value);
    }
    return strip_port(item);
}

/* An IPv6 address becomes its network, as in "2001:db8::/64", or the IPv4 address that it maps. Any other text stays as
 * it is. */
static struct bytes network_of(struct bytes text, uint8_t bits, char room[NETWORK_BYTES])
{
    struct in6_addr address;
    if (!parse_address(AF_INET6, text, &address)) return text;
    if (IN6_IS_ADDR_V4MAPPED(&address)) {
        REQUIRE(inet_ntop(AF_INET, &address.s6_addr[12], room, INET6_ADDRSTRLEN));
    } else {
        for (uint32_t bit = bits; bit < 128; bit++) address.s6_addr[bit / 8] &= (uint8_t) ~(0x80u >> bit % 8);
        REQUIRE(inet_ntop(AF_INET6, &address, room, INET6_ADDRSTRLEN));
        snprintf(room + strlen(room), sizeof "/128", "/%u", bits);
    }
    return bytes_of_text(room);
}

static enum fault set_client(struct request *r, struct bytes value, uint8_t prefix_bits)
{
    char room[NETWORK_BYTES];
    uint8_t digest[32];
    if (prefix_bits > 0) value = network_of(value, prefix_bits, room);
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, value.ptr, value.len, digest) != 0) return FAULT_MEMORY;
    memcpy(r->client, digest, sizeof r->client);
    return FAULT_NONE;
}

/* The headers to which each proxy appends the address of its client, such as X-Original-Forwarded-For. */
static bool lists_addresses(struct bytes name)
{
    static const char suffix[] = "forwarded-for";
    const size_t len = sizeof suffix - 1;
    return bytes_equal_folded(name, "forwarded") ||
           (name.len >= len && bytes_equal_folded(bytes_after(name, name.len - len), suffix));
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
    /* A proxy adds its line of addresses after the visitor's, so the earlier lines must not affect the key. */
    const bool has_addresses = bits > 0 || lists_addresses(name.text);
    if (times > 1 && !has_addresses)
        return request_refuse(r, FAULT_MALFORMED,
                              name.times > 0 ? "duplicate key header" : "duplicate Quipu-Key header");
    r->has_client = times > 0 || name.times > 0; /* visitors without the named header share one limit */
    if (!r->has_client)
        return bits == 0 ? FAULT_NONE : request_refuse(r, FAULT_INVALID, "ipv6_prefix needs Quipu-Key or key_header");
    return set_client(r, has_addresses ? last_address(value) : value, (uint8_t)bits);
}
