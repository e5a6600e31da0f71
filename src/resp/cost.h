/* SPDX-License-Identifier: Apache-2.0 */
/* cost: admitting the memory of requests that the keyspace does not see as one write: a transaction, a script, and a
 * DEL of many keys (keyspace/write_cost.h). Private to resp. */
#ifndef QUIPU_RESP_COST_H
#define QUIPU_RESP_COST_H

#include "resp/handler.h"
#include "resp/script/analysis.h"

struct estimate;
/* Calls estimate_add for each request, with the database selected that it will use. It may be called twice. */
typedef void request_lister(struct resp_session *s, const void *requests, struct estimate *estimate);
void estimate_add(struct estimate *estimate, const struct request *q);

/* Reserves the memory for all the requests. False if there is not enough. */
bool requests_are_admitted(struct resp_session *s, request_lister *list, const void *requests);
struct write_cost request_cost(struct resp_session *s, const struct request *q);

/* A script's writes are not known in advance. So its first write also reserves for the script's arguments, and under a
 * memory cap each later write is admitted separately. */
struct script_budget {
    int64_t bytes;         /* working memory reserved and not used yet; negative: used and not reserved yet */
    uint64_t excess_bytes; /* reserved beyond the estimate at its first write */
};
bool script_is_admitted(struct resp_session *s, const struct request *script, enum script_growth growth,
                        const struct request *first_write, bool ignores_limit, struct script_budget *ret_budget);
bool script_write_is_admitted(struct resp_session *s, const struct request *q, struct script_budget *budget);

#endif
