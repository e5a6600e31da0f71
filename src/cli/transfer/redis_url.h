/* SPDX-License-Identifier: Apache-2.0 */
/* redis_url: parses redis://[[user]:password@]host[:port][/db], and rediss:// for TLS. */
#ifndef QUIPU_CLI_TRANSFER_REDIS_URL_H
#define QUIPU_CLI_TRANSFER_REDIS_URL_H

#include "os/endpoint.h"

struct redis_url {
    struct endpoint server;
    struct buffer user, password;
    uint32_t db;
    bool has_db, uses_tls;
};

bool redis_url_detect(const char *text);
/* Returns NULL or the reason for failure, which never quotes the URL. Release *url in both cases. */
const char *redis_url_parse(const char *text, struct redis_url *url);
void redis_url_release(struct redis_url *url);

#endif
