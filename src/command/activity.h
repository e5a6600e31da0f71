/* SPDX-License-Identifier: Apache-2.0 */
/* activity: the keys with the most requests or rejections in the last minute, over the whole cluster.
 *
 * The node that serves the client sends a question to its peers. Each node filters and ranks its own sample (sample.h)
 * and answers with its best rows, and the asking node adds them up. The filter is part of the question, so that other
 * keys cannot crowd out those of a user with few prefixes.
 *
 *   question: subject u8 (1), order u8, database u8, rows u16, count u8 and that many globs, and the allowed prefixes,
 *             if any. Globs and prefixes are strings
 *   answer:   per key: name string, requests varint, rejections varint */
#ifndef QUIPU_COMMAND_ACTIVITY_H
#define QUIPU_COMMAND_ACTIVITY_H

#include "command/context.h"
#include "command/glob.h"
#include "command/ranking.h"

#define ACTIVITY_WINDOW_MS (SAMPLE_SLOTS * SAMPLE_SLOT_MS)

struct activity_filter {
    enum sample_kind order;
    struct glob_set match;
    uint32_t rows; /* per node, from 1 to RANKING_ROWS_MAX */
};

/* For the selected database and the keys that the user may read. */
void activity_write_question(const struct command_context *c, const struct activity_filter *filter, struct buffer *out);
/* This node's answer, of at most QUERY_BYTES_MAX bytes. ERR_CORRUPT: the question is malformed. ERR_NOMEM. */
MUST_USE enum err activity_answer(struct sample *sample, struct bytes question, struct buffer *out);

struct node_answer {
    struct bytes node, answer;
};
/* Reads the next of a query's answers (node/action.h). False at the end. */
bool node_answer_next(struct reader *answers, struct node_answer *ret_answer);
/* Adds up the answers, and offers each key to the ranking. It trusts no peer to have checked the user's prefixes.
 * ERR_CORRUPT: an answer is malformed. ERR_NOMEM. */
MUST_USE enum err activity_merge(const struct user *user, enum sample_kind order, struct bytes answers,
                                 struct ranking *ranking);

struct query_wait {
    struct blocked *blocked;
    struct buffer answers;
};
/* Blocks until the peers' answers have been appended to wait->answers. ERR_NOMEM. */
MUST_USE enum err command_query_peers(struct command_context *c, struct bytes question, struct query_wait *wait);

#endif
