/* SPDX-License-Identifier: Apache-2.0 */
/* Scripts for three nodes, a, b and c, that write one key. Nodes exchange writes only where a script says so. Steps are
 * separated by semicolons, and times are in seconds.
 *
 *   wait S                  time passes
 *   sync [X Y]              all nodes, or these two, exchange their writes
 *   X add|set|nx N [F]      INCRBY, SET, SET NX; for a hash HINCRBY, HSET, HSETNX of the field F, by default "f"
 *   X setex N S, X hdel F   SET EX, HDEL
 *   X del, X persist, X expire S [O]   O is nx, xx, gt or lt. A miss leaves a deferred TTL
 *   X expireat S            PEXPIREAT, that long after its clock
 *   X once N                an increment with a fixed id
 *   X correct N             the node receives all receipts, and has then corrected N duplicates in all
 *   X skew S                its clock is that much ahead
 *   X pulls Y               it receives Y's next write, and is catching up until its next sync
 *   X takes Y               the same with all of Y's writes
 *   remove                  a and b collect garbage as if c were no member
 *   X backup                an incarnation begins that may diverge
 *   X reassign              all nodes move that incarnation to a new replica ID; no writes may follow
 *
 * These assert a result. X may be "all", and N may be "-" for none.
 *
 *   X get N [F], X ttl S, X len N, X drain N, X getdel N, X getset N (which sets 0) */
#ifndef QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_SCRIPT_H
#define QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_SCRIPT_H

#include "test/unit/keyspace/keyspace_cluster.h"

/* Runs the script twice: without garbage collection, and with it after every step. Then deletes the key, and asserts
 * that all memory is collected. */
void script_check(enum key_type type, const char *script);

#endif
