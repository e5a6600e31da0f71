/* SPDX-License-Identifier: Apache-2.0 */
/* postgresql_url: checks a postgresql:// URL, and connects to its hosts with a timeout. */
#ifndef QUIPU_CLI_LEDGER_POSTGRESQL_URL_H
#define QUIPU_CLI_LEDGER_POSTGRESQL_URL_H

#include "cli/ledger/database.h"
#include "cli/ledger/libpq.h"

struct postgresql_url {
    const struct libpq *pq;
    struct buffer text;                      /* each buffer ends with a NUL */
    struct buffer hosts, addresses, ports;   /* lists with commas, in the order in which to try them */
    uint64_t hosts_count, connect_timeout_s; /* the timeout is for each host */
};

/* Sets d->name. Fails as database_open. Release the URL in any case. */
MUST_USE enum err postgresql_url_read(struct postgresql_url *url, const struct libpq *pq, struct database *d,
                                      const char *text);
void postgresql_url_release(struct postgresql_url *url);

/* The result is that of PQconnectdbParams. With `skips_read_only`, it passes over standbys. */
struct pg_conn *postgresql_url_connect(const struct postgresql_url *url, const struct database *d,
                                       bool skips_read_only);
/* Whether the server of this connection answers a new one, if only to refuse it. */
bool postgresql_url_ping(const struct postgresql_url *url, const struct database *d, const struct pg_conn *connection);

#endif
