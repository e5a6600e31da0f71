/* SPDX-License-Identifier: Apache-2.0 */
/* budget_range: a range of names in the index of budgets (store/budget_index.h), which ops/budget_names.h reads. */
#ifndef QUIPU_KEYSPACE_BUDGET_RANGE_H
#define QUIPU_KEYSPACE_BUDGET_RANGE_H

#include "base/bytes.h"

enum budget_names {
    NAMES_OF_BUDGETS,  /* the NAME of each key NAME:sums */
    NAMES_OF_REQUESTS, /* each key NAME:request:ID */
    BUDGET_NAME_KINDS,
};

struct budget_range {
    enum budget_names kind;
    uint32_t db;
    struct bytes prefix; /* for requests, it starts with a budget's name and REQUEST_INFIX */
    struct bytes after;  /* the range has only greater names */
};

#endif
