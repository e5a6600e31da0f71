/* SPDX-License-Identifier: Apache-2.0 */
/* sketch: the registers of an open key, as members of its collection. Private to the keyspace.
 *
 *  (1) A member's name is a generation and a span (chunk.h). Its values belong to that generation, so a node that saw
 *      the key expire early overwrites nothing that a late extension revives.
 *  (2) Each replica keeps its own chunk as its value of the member, written like SET NX, which resets nothing. The
 *      chunk has only the registers that this replica raised.
 *  (3) The sketch is the union of all values that are held and whose generation lives.
 *  (4) A write leaves out a register only if the generation that it joins has it, since another may end sooner.
 *  (5) All versions of all chunks of a generation have one timestamp, that of its first write. A DEL that saw any of
 *      them therefore hides all, and a concurrent write is deleted whole, as if it had come first. By (4), part of
 *      that write may be stored only in the chunks that the DEL saw.
 *  (6) A DEL writes only the members that its node has. A node that merges a chunk of another member of that
 *      generation, or the DEL itself, deletes the rest with the same timestamp. The repair is an ordinary write.
 *  (7) GC keeps a DEL while an excused member may know the generation. */
#ifndef QUIPU_KEYSPACE_HYPERLOGLOG_SKETCH_H
#define QUIPU_KEYSPACE_HYPERLOGLOG_SKETCH_H

#include "keyspace/hyperloglog/chunk.h"
#include "keyspace/keys/open_key.h"

/* Merges the sketch into *h. */
void sketch_read(const struct open_key *o, struct hll *h);

/* Creates the sketch if need be, and raises these registers; the list is overwritten. *ret_changed: a read differs now.
 * If it has to write although may_grow is false, it fails with ERR_NOMEM instead. */
MUST_USE enum err sketch_raise(struct open_key *o, struct register_list list, bool may_grow, bool *ret_changed);
/* The same with all registers of *h. */
MUST_USE enum err sketch_merge(struct open_key *o, const struct hll *h, bool may_grow, bool *ret_changed);

/* Appends it in the format of Redis. ERR_NOMEM. */
MUST_USE enum err sketch_format(const struct open_key *o, struct buffer *text);

/* For the row of the type. */
generation_id sketch_member_generation(struct bytes name);
MUST_USE enum err sketch_complete_deletion(struct open_key *o, generation_id generation);
MUST_USE enum err sketch_copy(const struct open_key *from, struct open_key *to);
uint64_t sketch_digest(const struct open_key *o);

#endif
