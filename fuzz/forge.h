/* SPDX-License-Identifier: Apache-2.0 */
/* forge: random well-formed messages and entries, written by the core's own encoders. All the fuzzers' knowledge of the
 * formats is here. Ids, names, seqs and members come from small sets, so that forged messages refer to each other. */
#ifndef QUIPU_FUZZ_FORGE_H
#define QUIPU_FUZZ_FORGE_H

#include "base/random.h"
#include "cluster/frame.h"
#include "crdt/entry.h"

#define FORGE_IDS 6u /* peer_id(1) and up; in most targets the first is the node's own */

struct id128 forge_id(struct random *r);
/* Never empty. Points into static memory or `into`. */
struct bytes forge_name(struct random *r, char into[16]);
uint64_t forge_seq(struct random *r);
int128 forge_net(struct random *r);
/* Unrecorded, legacy, or born near the start of time or near the clock of most targets. */
generation_id forge_generation(struct random *r);
/* Extras as resets, assignments and TTLs produce them, and sometimes well-formed nonsense. They refer to replicas 1 to
 * `replicas`, except `owner`. May return NULL. */
struct extras *forge_extras(struct random *r, uint64_t seq, uint32_t owner, uint32_t replicas);
/* A snapshot or delta block of up to eight entries, some with before-images. */
void forge_block(struct random *r, bool is_snapshot, struct buffer *out);
/* A journal record about incarnations: histories, votes or a reassignment. */
void forge_history(struct random *r, uint8_t kind, struct buffer *out);
/* The journal record of the strict acceptor. */
void forge_acceptor(struct random *r, struct buffer *out);
void forge_voters(struct random *r, struct buffer *out);
/* The body of a frame of this kind. */
void forge_body(struct random *r, enum frame_kind kind, struct buffer *out);

#endif
