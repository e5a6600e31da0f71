/* SPDX-License-Identifier: Apache-2.0 */
/* inspect: what is in a data directory, as a node that started on it would find it. Nothing in it changes. */
#ifndef QUIPU_SERVER_INSPECT_H
#define QUIPU_SERVER_INSPECT_H

#include "config/settings.h"
#include "node/journal.h"
#include "server/disk/files.h"

#define INSPECT_TEXT_BYTES 256

struct contents {
    uint64_t counters;
    char cluster[CLUSTER_BYTES_MAX]; /* whose it is; empty if nothing says so */
    struct id128 replica;            /* under whose id its node would go on, */
    uint64_t own_seq;                /* ... after this one */
    struct journal_report journal;
};

/* As journal_open, with all the errors of that; *ret_contents then has the place in its report. ERR_NOT_FOUND: there is
 * no journal. Needs the memory that the node would. */
MUST_USE enum err inspect(struct files *files, struct contents *ret_contents);

/* In a line: what a hole is, and why a journal was refused. */
void inspect_hole_text(const struct journal_hole *hole, char ret_text[INSPECT_TEXT_BYTES]);
void inspect_refusal_text(const struct files *files, const struct journal_report *report, enum err err,
                          char ret_text[INSPECT_TEXT_BYTES]);

#endif
