/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/postgresql_url.h"

#include "cli/ledger/driver.h"

#include <stdio.h>
#include <stdlib.h>

#define CONNECT_TIMEOUT_S 10
#define CONNECT_TIMEOUT_S_MIN 2 /* libpq before 17 rounds a lower one up */
#define CONNECT_TIMEOUT_S_MAX 3600

static const char *option_value(const struct pg_option *options, const char *keyword)
{
    while (options->keyword && strcmp(options->keyword, keyword) != 0) options++;
    return options->keyword && options->value ? options->value : "";
}

/* Of libpq's messages, only that about an unknown option does not quote the URL. If an @ follows, the supposed option
 * may be a part of the password. */
static enum err refuse(struct database *d, const char *text, const char *libpq_message)
{
    struct bytes option = bytes_of_text(libpq_message ? libpq_message : "");
    const char *query = strchr(text, '?'), *at_sign = query ? strchr(query, '@') : NULL;
    if (bytes_take_prefix(&option, "invalid URI query parameter: ") && !at_sign)
        driver_fail(d, "the URL is invalid: libpq has no option %s", (const char *)option.ptr);
    else
        driver_fail(d, "the URL is invalid; its form is postgresql://USER:PASSWORD@HOST:PORT/DATABASE?OPTION=VALUE, "
                       "with characters such as @, / and %% percent-encoded");
    return ERR_INVALID;
}

/* An unescaped @ or / in a password, or a wrong separator before an option, moves a part of the password into the host,
 * port or database, which messages would show. */
static bool may_hold_password(const char *part)
{
    return strchr(part, '@') || strcasestr(part, "password=");
}

static uint64_t count_items(const char *list)
{
    uint64_t count = 1;
    for (; *list; list++) count += *list == ',';
    return count;
}

/* Moves the first item to the end, `turns` times. */
static void rotate_list(const char *list, uint64_t turns, struct buffer *out)
{
    const char *first = list;
    for (turns %= count_items(list); turns > 0; turns--) first += strcspn(first, ",") + 1;
    buffer_text(out, first);
    if (first != list) buffer_printf(out, ",%.*s", (int)(first - list - 1), list);
    buffer_u8(out, '\0');
}

/* To libpq, 0 or less means no limit. */
static bool read_connect_timeout(const char *in_url, uint64_t *ret_s)
{
    const char *text = in_url[0] ? in_url : getenv("PGCONNECT_TIMEOUT");
    int64_t seconds = 0;
    if (text && text[0] && bytes_to_int64(bytes_trim(bytes_of_text(text)), &seconds) != ERR_OK) return false;
    *ret_s = seconds > 0 ? lesser((uint64_t)seconds, CONNECT_TIMEOUT_S_MAX) : CONNECT_TIMEOUT_S;
    return true;
}

static enum err read_options(struct postgresql_url *url, struct database *d, const char *text,
                             const struct pg_option *options)
{
    const char *hosts = option_value(options, "host"), *addresses = option_value(options, "hostaddr");
    const char *ports = option_value(options, "port"), *name = option_value(options, "dbname");
    if (may_hold_password(hosts) || may_hold_password(name) || ports[strspn(ports, "0123456789,")] != '\0')
        return refuse(d, text, NULL);
    snprintf(d->name, sizeof d->name, "postgresql://%s%s%s/%s", hosts, *ports ? ":" : "", ports, name);
    if (!read_connect_timeout(option_value(options, "connect_timeout"), &url->connect_timeout_s)) {
        driver_fail(d, "connect_timeout or PGCONNECT_TIMEOUT is not a number of seconds");
        return ERR_INVALID;
    }
    /* libpq takes the first host that accepts a connection, even if it never completes a transaction. */
    url->hosts_count = greater(count_items(hosts), count_items(addresses));
    rotate_list(hosts, d->attempt.failures, &url->hosts);
    rotate_list(addresses, d->attempt.failures, &url->addresses);
    rotate_list(ports, d->attempt.failures, &url->ports);
    buffer_bytes(&url->text, bytes_of(text, strlen(text) + 1));
    if (!url->text.failed && !url->hosts.failed && !url->addresses.failed && !url->ports.failed) return ERR_OK;
    driver_fail(d, "%s", err_text(ERR_NOMEM));
    return ERR_IO;
}

enum err postgresql_url_read(struct postgresql_url *url, const struct libpq *pq, struct database *d, const char *text)
{
    char *message = NULL;
    *url = (struct postgresql_url){ .pq = pq };
    struct pg_option *options = pq->conninfoParse(text, &message);
    const enum err err = options ? read_options(url, d, text, options) : refuse(d, text, message);
    pq->conninfoFree(options);
    pq->freemem(message);
    return err;
}

void postgresql_url_release(struct postgresql_url *url)
{
    buffer_release(&url->text);
    buffer_release(&url->hosts);
    buffer_release(&url->addresses);
    buffer_release(&url->ports);
}

/* The hosts share the time that is left. */
static const char *timeout_text(const struct postgresql_url *url, const struct database *d, uint64_t hosts_count,
                                char text[INT128_TEXT_BYTES])
{
    const uint64_t total_ms = driver_wait_ms(d, url->connect_timeout_s * hosts_count * 1000);
    return int128_text(greater(total_ms / hosts_count / 1000, CONNECT_TIMEOUT_S_MIN), text);
}

/* The URL, in `dbname`, overrides the options before it. libpq ignores those that are empty. */
struct pg_conn *postgresql_url_connect(const struct postgresql_url *url, const struct database *d, bool skips_read_only)
{
    char timeout[INT128_TEXT_BYTES];
    const char *const options[][2] = { { "keepalives_idle", "15" },
                                       { "keepalives_interval", "5" },
                                       { "keepalives_count", "3" },
                                       { "fallback_application_name", "quipu ledger" },
                                       { "dbname", (const char *)url->text.ptr },
                                       { "host", (const char *)url->hosts.ptr },
                                       { "hostaddr", (const char *)url->addresses.ptr },
                                       { "port", (const char *)url->ports.ptr },
                                       { "connect_timeout", timeout_text(url, d, url->hosts_count, timeout) },
                                       { "target_session_attrs", skips_read_only ? "read-write" : "" },
                                       { "client_encoding", "UTF8" },
                                       { NULL, NULL } };
    enum { COUNT = sizeof options / sizeof *options };
    const char *keywords[COUNT], *values[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        keywords[i] = options[i][0];
        values[i] = options[i][1];
    }
    return url->pq->connectdbParams(keywords, values, 1);
}

bool postgresql_url_ping(const struct postgresql_url *url, const struct database *d, const struct pg_conn *connection)
{
    const struct libpq *pq = url->pq;
    char timeout[INT128_TEXT_BYTES];
    const char *const keywords[] = { "dbname", "host", "hostaddr", "port", "connect_timeout", NULL };
    const char *const values[] = { (const char *)url->text.ptr,      pq->host(connection),
                                   pq->hostaddr(connection),         pq->port(connection),
                                   timeout_text(url, d, 1, timeout), NULL };
    return pq->pingParams(keywords, values, 1) != PG_PING_NO_RESPONSE;
}
