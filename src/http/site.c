/* SPDX-License-Identifier: Apache-2.0 */
#include "http/site.h"

#include "http/grammar.h"

#include <ctype.h>

static bool is_same(struct bytes a, struct bytes b)
{
    size_t at = 0;
    while (at < a.len && at < b.len && tolower(a.ptr[at]) == tolower(b.ptr[at])) at++;
    return at == a.len && at == b.len;
}

/* The matching item of the comma-separated list, or empty. */
static struct bytes find(const char *list, struct bytes wanted)
{
    struct bytes rest = bytes_of_text(list ? list : "");
    while (rest.len > 0) {
        const struct bytes item = bytes_take_until(&rest, ',');
        if (is_same(item, wanted)) return item;
    }
    return rest;
}

/* Hosts */

static bool is_below(struct bytes host, const char *domain)
{
    const struct bytes end = bytes_of_text(domain);
    return host.len > end.len && is_same(bytes_of(host.ptr + host.len - end.len, end.len), end);
}

/* No DNS name has brackets or an all-digit last label. */
static bool is_address(struct bytes host)
{
    size_t at = host.len;
    while (at > 0 && host.ptr[at - 1] >= '0' && host.ptr[at - 1] <= '9') at--;
    return host.len > 0 && (host.ptr[0] == '[' || (at < host.len && (at == 0 || host.ptr[at - 1] == '.')));
}

static struct bytes without_port(struct bytes host)
{
    return bytes_starts_with(host, "[") ? host : bytes_take_until(&host, ':');
}

/* Removes the trailing dot of a fully qualified name. */
static struct bytes without_root(struct bytes name)
{
    return name.len > 1 && name.ptr[name.len - 1] == '.' ? bytes_of(name.ptr, name.len - 1) : name;
}

static bool host_is_known(const struct site *site, struct bytes host)
{
    const struct bytes name = without_root(without_port(host));
    if (name.len == 0 || is_address(name)) return true; /* browsers always send Host */
    if (is_same(name, bytes_of_text("localhost")) || is_below(name, ".localhost")) return true;
    for (size_t i = 0; i < 2; i++) {
        if (site->own[i] && is_same(name, without_root(bytes_of_text(site->own[i])))) return true;
    }
    if (find(site->hosts, name).len > 0) return true;
    const bool is_local = !memchr(name.ptr, '.', name.len) || is_below(name, ".local") || is_below(name, ".internal") ||
                          is_below(name, ".svc");
    return site->is_shared && is_local;
}

/* Origins */

/* The part after "://", or empty. */
static struct bytes host_of(struct bytes origin)
{
    const size_t at = bytes_find(origin, "://");
    return at > 0 && at < origin.len ? bytes_after(origin, at + 3) : bytes_of(NULL, 0);
}

struct caller site_caller(const struct site *site, struct bytes host, struct bytes origin)
{
    struct caller caller = { .host_is_known = host_is_known(site, host), .origin_is_known = true };
    if (origin.len == 0) return caller;
    const struct bytes page = host_of(origin);
    if (page.len > 0 && is_same(page, host)) return caller; /* same origin, perhaps behind a TLS proxy */
    caller.origin = find(site->origins, origin);
    caller.origin_is_known = caller.origin.len > 0;
    return caller;
}

/* Settings */

bool site_host_is_valid(struct bytes host)
{
    return host_is_valid(host) && !memchr(host.ptr, ':', host.len);
}

bool site_origin_is_valid(struct bytes origin)
{
    const struct bytes host = host_of(origin);
    if (!host_is_valid(host)) return false;
    const struct bytes scheme = bytes_of(origin.ptr, origin.len - host.len - 3);
    for (size_t i = 0; i < scheme.len; i++) {
        const int byte = tolower(scheme.ptr[i]);
        if ((byte < 'a' || byte > 'z') && (i == 0 || !memchr("0123456789+-.", byte, 13))) return false;
    }
    const bool is_default = (is_same(scheme, bytes_of_text("http")) && is_below(host, ":80")) ||
                            (is_same(scheme, bytes_of_text("https")) && is_below(host, ":443"));
    return !is_default;
}
