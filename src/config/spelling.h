/* SPDX-License-Identifier: Apache-2.0 */
/* spelling: sizes, durations, booleans, lists and addresses in the forms that people type. Letter case is ignored,
 * except in host names. Each parser returns ERR_INVALID for anything else. */
#ifndef QUIPU_CONFIG_SPELLING_H
#define QUIPU_CONFIG_SPELLING_H

#include "os/endpoint.h"

#define PORT_DEFAULT 8000

/* "1048576", "1.5 gb", "512MiB". As in Redis, k, m and g are powers of 1,000, and kb, mb and gb powers of 1,024. */
MUST_USE enum err spelling_size(struct bytes text, int64_t *ret_bytes);
/* "500" (milliseconds), "0.5s", "7 days", "1h30m". */
MUST_USE enum err spelling_duration(struct bytes text, int64_t *ret_ms);
/* The position of the text in a comma-separated list of names, or -1. */
int spelling_find(struct bytes text, const char *names);
/* 1, true, yes, on; 0, false, no, off. */
MUST_USE enum err spelling_boolean(struct bytes text, bool *ret_value);

struct typed_address {
    struct endpoint endpoint;
    bool uses_tls; /* https:// or rediss:// */
    bool has_db;
    uint32_t db; /* the path of a redis:// URL, or 0 */
};
/* "host:port", "host", or a URL without credentials. With a default port of 0, a bare host is invalid. */
MUST_USE enum err spelling_address(struct bytes text, uint16_t default_port, struct typed_address *ret_address);
/* As text_show, but hides the credentials of a URL. */
void spelling_show(const char *text, char *ret_shown, size_t cap);

/* Removes the first item from a comma-separated list, and returns it trimmed. */
struct bytes spelling_next_item(struct bytes *list);

#endif
