/* SPDX-License-Identifier: Apache-2.0 */
/* drain: claims a source's ledger for the database, and moves its waiting rows there. */
#ifndef QUIPU_CLI_LEDGER_DRAIN_H
#define QUIPU_CLI_LEDGER_DRAIN_H

#include "cli/ledger/exporter.h"

/* The figures of GET /v1/ledger. */
struct ledger_page {
    bool is_enabled;
    const char *consumer; /* NULL: none */
    int64_t waiting, time_ms;
    int64_t checkpoint; /* see losses.h; -1: the node has none */
    int64_t oldest_ms;  /* INT64_MAX: no row waits */
    const json_t *rows;
};
/* The result points into the response. False if that is malformed. */
MUST_USE bool ledger_page_read(const json_t *response, struct ledger_page *ret_page);

/* Begins a transaction that depends on this page: it compares the clocks, and raises the checkpoint. False leaves the
 * reason in database_error. */
MUST_USE bool drain_begin(struct exporter *e, struct source *s, const struct ledger_page *page,
                          struct ledger_times *ret_times);

/* Finds out whose the ledger is, or claims it, or exports a page. These take separate turns, so that the caller can
 * stop before any shard is claimed if one belongs to another database. *ret_pause_ms: until the next turn. */
MUST_USE enum turn drain_take_turn(struct exporter *e, struct source *s, struct request *r, uint64_t *ret_pause_ms);

#endif
