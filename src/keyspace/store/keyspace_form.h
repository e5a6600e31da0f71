/* SPDX-License-Identifier: Apache-2.0 */
/* The forms that a cell's counter can have (keyspace_cell.h), and how it gets from one to another. Private to the
 * store; under the shard's lock. Nobody outside sees a difference. */
#ifndef QUIPU_COUNT_KEYSPACE_FORM_H
#define QUIPU_COUNT_KEYSPACE_FORM_H

#include "keyspace/store/counter.h"

static inline struct counter_view full_view(struct full *f)
{
    return (struct counter_view){ f->shares, f->count };
}

/* See shard_view. */
struct counter_view cell_view(const struct cell *c, struct counter_room *room);
/* All durable entries of a cell that is not expanded. */
void cell_read(const struct shard *s, const struct cell *c, struct unpacked *ret_unpacked);

/* Whether the cell has a plain entry of the replica that is quickly found. The net of a compact cell is the one with
 * what is pending. */
static inline bool cell_find_plain(const struct cell *c, uint32_t replica, struct plain_share *ret_share)
{
    if (cell_is_packed(c)) return packed_find_plain(cell_packed(c), replica, ret_share);
    *ret_share = (struct plain_share){ .seq = c->seq, .net = c->net };
    return cell_is_compact(c) && c->replica == replica;
}

/* A full counter that says what the cell's does, which stays as it is. ERR_NOMEM. */
MUST_USE enum err cell_unfold(const struct keyspace *k, const struct shard *s, const struct cell *c,
                              struct full **ret_full);
/* Makes any cell a full, expanded one. ERR_NOMEM changes nothing. */
MUST_USE enum err shard_spill(const struct keyspace *k, struct shard *s, struct cell *c);
/* A cell that was given no entry so far becomes a full one without any. */
void shard_set_full(struct shard *s, struct cell *c, struct full *f);

/* For a counter that begins anew with increments of this node, which nothing is durable of; see slab_adopt.
 * ERR_NOMEM. */
MUST_USE enum err packed_new_own(const struct keyspace *k, uint32_t own, struct packed **ret_packed);
/* Makes room for increments of this node in a cell that is not full and has only others' so far. ERR_TOO_LONG: it has
 * to be a full one. ERR_NOMEM. Both change nothing. */
MUST_USE enum err shard_begin_count(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t own);
/* Joins an entry that is newer than `old`, which the cell, not a full one, has of the replica; its extras stay the
 * caller's. Errors as above. */
MUST_USE enum err shard_join_count(const struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica,
                                   const struct entry *old, const struct entry *entry);

#endif
