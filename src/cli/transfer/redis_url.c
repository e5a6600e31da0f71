/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/redis_url.h"

#include "access/password.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

bool redis_url_detect(const char *text)
{
    static const char *const schemes[] = { "redis://", "rediss://", "valkey://", "valkeys://" };
    for (size_t i = 0; i < sizeof schemes / sizeof *schemes; i++)
        if (strncasecmp(text, schemes[i], strlen(schemes[i])) == 0) return true;
    return false;
}

/* A percent sign that starts no escape is kept literally. */
static void percent_decode(const char *at, const char *end, struct buffer *out)
{
    while (at < end) {
        const bool is_escape = end - at >= 3 && at[0] == '%' && isxdigit((uint8_t)at[1]) && isxdigit((uint8_t)at[2]);
        buffer_u8(out, (uint8_t)(is_escape ? strtol((char[]){ at[1], at[2], '\0' }, NULL, 16) : *at));
        at += is_escape ? 3 : 1;
    }
}

const char *redis_url_parse(const char *text, struct redis_url *url)
{
    char address[ADDRESS_BYTES_MAX + 8];
    int64_t db = 0;
    *url = (struct redis_url){ 0 };
    if (!redis_url_detect(text)) return "the scheme is unknown";
    url->uses_tls = strncasecmp(text, "rediss", 6) == 0 || strncasecmp(text, "valkeys", 7) == 0;
    const char *host = text + strcspn(text, ":") + 3, *at_sign = strrchr(host, '@');
    if (at_sign) { /* without a colon, all of it is the password, as in redis-cli */
        const char *colon = memchr(host, ':', (size_t)(at_sign - host));
        if (colon) percent_decode(host, colon, &url->user);
        percent_decode(colon ? colon + 1 : host, at_sign, &url->password);
        if (url->user.failed || url->password.failed) return err_text(ERR_NOMEM);
        host = at_sign + 1;
    }
    if (strchr(host, '?')) return "query parameters are not supported";
    const size_t len = strcspn(host, "/");
    if (len == 0 || len >= ADDRESS_BYTES_MAX) return "the host is missing or too long";
    const bool has_port = host[len - 1] != ']' && memchr(host, ':', len);
    snprintf(address, sizeof address, "%.*s%s", (int)len, host, has_port ? "" : ":6379");
    if (endpoint_parse(bytes_of_text(address), &url->server) != ERR_OK) return "the host or port is invalid";
    url->has_db = host[len] == '/' && host[len + 1] != '\0';
    if (url->has_db && (bytes_to_int64(bytes_of_text(host + len + 1), &db) != ERR_OK || db < 0 || db > INT32_MAX))
        return "the database is not a number";
    url->db = (uint32_t)db;
    return NULL;
}

void redis_url_release(struct redis_url *url)
{
    buffer_release(&url->user);
    secret_release(&url->password);
}
