/* SPDX-License-Identifier: Apache-2.0 */
/* source: one region of one shard, from which the exporter reads, and requests to it.
 *
 * A source's addresses are its members and those in --node. The latter may be load balancers, for any shards and
 * regions, and the members may be unreachable. So a response counts only if it names the source's shard and region. */
#ifndef QUIPU_CLI_LEDGER_SOURCE_H
#define QUIPU_CLI_LEDGER_SOURCE_H

#include "base/consistency.h"
#include "cli/ledger/database.h"
#include "cli/ledger/retry.h"
#include "cli/options.h"
#include "cli/quiet_request.h"

/* Stands for members whose region no reachable node knows. Nothing can be read from it, so no period becomes final. */
#define REGION_UNKNOWN "(unknown)"
#define PROBE_TIMEOUT_MS 2000
#define BALANCER_ATTEMPTS_MAX 32 /* to get a response from the right shard and region */

enum claim {
    CLAIM_UNKNOWN,  /* at the start, and after any failure */
    CLAIM_DISABLED, /* the ledger is off, and no row waits */
    CLAIM_FREE,     /* no database has it, or --take-over applies */
    CLAIM_OWNED,
    CLAIM_FOREIGN,
    CLAIM_OCCUPIED, /* the database has the rows of another ledger */
};

/* See drain.h. */
struct drain {
    struct retry retry;
    uint32_t address; /* counted cyclically */
    enum claim claim;
    bool is_enabled, may_take_over;
    uint32_t page_halvings;
    int64_t since_ms;   /* identifies the ledger */
    int64_t checkpoint; /* for the next acknowledgement; 0: none */
    int64_t time_ms;    /* the nodes' time in the latest response */
    int64_t start_ms;   /* in the first one */
    int64_t backlog;    /* the rows that waited then, less those read since */
    bool is_caught_up;  /* those rows are exported */
    int64_t wanted_ms;  /* the survey waits for the rows that were written until then; 0: it does not */
};

enum survey_phase { SURVEY_START, SURVEY_DRAIN_BEFORE, SURVEY_PAGES, SURVEY_DRAIN_AFTER, SURVEY_DONE };

/* See survey.h. */
struct survey {
    struct retry retry;
    uint32_t address;
    enum survey_phase phase;
    int64_t start_ms, end_ms; /* by the nodes' clocks */
    uint32_t db;
    json_t *cursor;       /* NULL: the first page of `db` */
    uint64_t pages;       /* of `db` */
    uint32_t furthest_db; /* these two are the furthest page that any attempt has reached */
    uint64_t furthest_pages;
};

struct source {
    struct source *next;
    char shard[12], region[REGION_BYTES]; /* empty if the cluster has none */
    struct buffer addresses;              /* struct source_address, in the order of preference */
    bool may_lack_region;                 /* its shard has a member whose region is unknown */
    bool is_listed;                       /* used by topology.c */
    struct drain drain;
    struct survey survey;
};

struct source_address {
    struct endpoint endpoint;
    bool is_member;
};

struct sources {
    struct source *first;
    bool is_whole; /* every shard has at least one */
};

struct source *sources_find(const struct sources *sources, const char *shard, const char *region);
bool sources_may_lack_region(const struct sources *sources, const char *shard);
void source_free(struct source *s);

uint32_t source_addresses_count(const struct source *s);
const struct source_address *source_address_at(const struct source *s, uint32_t index); /* counted cyclically */

/* For messages: `action`, followed by the shard and the region if there are any. */
struct source_task {
    char text[160];
};
struct source_task source_task(const struct source *s, const char *action);

/* As request_send. */
json_t *source_request(const struct source *s, uint32_t address, const struct caller *caller, struct request *r);

#endif
