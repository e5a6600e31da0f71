/* SPDX-License-Identifier: Apache-2.0 */
/* sorted_sets: the commands on sorted sets. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_SORTED_SETS_H
#define QUIPU_RESP_COMMANDS_SORTED_SETS_H

#include "command/sorted_sets.h"
#include "resp/commands/values.h"

/* sorted_sets.c */
command_handler zset_zadd, zset_zincrby;

/* sorted_ranges.c */
command_handler zset_zrange, zset_zrevrange, zset_zrangebyscore, zset_zrevrangebyscore, zset_zrangebylex,
    zset_zrevrangebylex, zset_zcount, zset_zlexcount, zset_zrank, zset_zrevrank, zset_zremrangebyrank,
    zset_zremrangebyscore, zset_zremrangebylex, zset_zpopmin, zset_zpopmax, zset_zrangestore;
/* After a write to s->incremental.scored with this result: replies with the page's count, once any job is done. */
void reply_scored_count(struct resp_session *s, enum err err);

/* scan.c */
command_handler scan_zscan;

#endif
