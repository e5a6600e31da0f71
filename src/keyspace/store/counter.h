/* SPDX-License-Identifier: Apache-2.0 */
/* counter: the operations on a stored counter that the rest of the keyspace may use, whatever its encoding.
 *
 * Only this folder knows the encodings; tools/lint.py checks that. Callers work on decoded entries (crdt/entry.h) and
 * notify the store when they have changed them. Every function needs the stripe's lock.
 *
 * The `number` of a function that only reads may be a packed bucket (runs.h). The others need stripe_unpack first. */
#ifndef QUIPU_KEYSPACE_STORE_COUNTER_H
#define QUIPU_KEYSPACE_STORE_COUNTER_H

#include "crdt/gc/rules.h"
#include "keyspace/store/versions.h"

/* --- Reading --- */

/* Space for decoded entries. Large: do not initialize it. */
struct counter_room {
    struct decoded_entries decoded;
    struct entry_room durable;
};
/* The entries, including pending changes; possibly a copy in *room. Valid until the counter is next changed. */
struct counter_view cell_view(const struct stripe *s, const struct cell *c, struct counter_room *room);

struct counter_view packed_view(const struct stripe *s, uint32_t address, struct counter_room *room);

static inline struct counter_view stripe_view(const struct stripe *s, uint32_t number, struct counter_room *room)
{
    return number_is_packed(number) ? packed_view(s, number, room) : cell_view(s, stripe_cell(s, number), room);
}

/* As cell_exists. */
static inline bool stripe_holds(const struct stripe *s, uint32_t number)
{
    return number_is_packed(number) || cell_exists(stripe_cell(s, number));
}

static inline bool stripe_is_pending(const struct stripe *s, uint32_t number)
{
    return !number_is_packed(number) && stripe_cell(s, number)->pending > 0;
}

/* Describes a counter without a pending write to garbage collection. Large: do not initialize it. */
struct gc_room {
    struct counter_room own, head;
    struct lifetime lifetime;
};
struct gc_subject stripe_gc_subject(struct stripe *s, uint32_t number, struct reader_view by,
                                    const struct watermarks *marks, struct gc_room *room);
/* The same after stripe_begin_own, which moves the entries. */
void gc_subject_move(struct gc_subject *subject, struct gc_room *room, struct counter_view view);
/* Sets the durable entries in *visit and calls the visitor. */
void stripe_visit_durable(const struct stripe *s, uint32_t number, struct visit *visit, keyspace_visitor *visitor,
                          void *context);
/* The durable own entry of a cell with a pending write; seq 0: none. Its extras are the counter's, or in *room. */
struct entry cell_durable(const struct stripe *s, const struct cell *c, struct entry_room *room);
/* The same for any cell and replica. */
struct entry cell_entry(const struct stripe *s, const struct cell *c, uint32_t replica, struct counter_room *room);
struct entry stripe_entry(const struct stripe *s, uint32_t number, uint32_t replica, struct counter_room *room);
/* Whether increments of this node, under its current or a former replica id, are part of the value. */
bool stripe_has_local_counts(const struct stripe *s, uint32_t number, struct reader_view by);
static inline void reading_set_value(struct read_result *reading, enum value_form form, int128 value)
{
    reading->form = form;
    reading->value = form != VALUE_INTEGER ? 0 : net_is_narrow(value) ? (int64_t)value : value_clamped(value);
}

/* The whole value, after stripe_read has returned `reading`. Text is valid until the next change or unlock. */
struct value stripe_value(const struct stripe *s, uint32_t number, struct reader_view by,
                          const struct read_result *reading);
/* The text of the assignment that counts, also if increments have been added to it; or a NULL pointer. */
struct bytes stripe_assigned_text(const struct stripe *s, uint32_t number, struct reader_view by);
/* The integer that stripe_read has just reported, before it was clamped to 64 bits. */
int128 cell_exact_value(const struct cell *c);

/* --- Local writes --- */

/* keyspace_add under the lock, for a plain counter or a member without a derived index. `number` is from table_find.
 * Only if that is 0 are the hash, the name and ret_retired (as in stripe_create) used. */
MUST_USE enum err stripe_add_at(struct keyspace *k, struct stripe *s, uint32_t number, uint64_t hash, struct bytes name,
                                int64_t delta, struct reader_view by, struct read_result *ret_reading,
                                void **ret_retired);
/* These two are for a write that its caller has admitted: neither the memory limit nor a refusal of writes stops it.
 * The second is for a counter without a cell, which gets that position (position.h). */
MUST_USE enum err stripe_add_admitted(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                                      struct reader_view by, struct read_result *ret_reading);
MUST_USE enum err stripe_add_new(struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                                 uint32_t position, int64_t delta, struct reader_view by,
                                 struct read_result *ret_reading, void **ret_retired);
/* Fast path for a counter that exists. False if it does not apply; then nothing was done. */
bool stripe_add_plain(struct keyspace *k, struct stripe *s, uint32_t number, int64_t delta,
                      struct read_result *ret_reading);
/* The same for a decimal, after the caller has admitted the write. */
bool stripe_add_decimal_plain(struct keyspace *k, struct stripe *s, uint32_t number, decimal amount,
                              struct reader_view by);

/* Any other write goes between stripe_begin_own and stripe_end_own, and uses crdt/reset.h. */
struct own_change {
    struct reader_view by;
    struct counter_view view; /* the own entry is the last */
    struct entry *entry;      /* the own entry */
    uint32_t replica;         /* the own one */
    uint64_t pending_seq;
    bool has_changed; /* set by the caller: the entry needs a commit */
    bool is_quiet;    /* set by the caller: keep it out of the change feed */
    /* Private to the store. */
    struct counter_summary before;
};
/* After ERR_NOMEM, do not call stripe_end_own. That usually frees the entries of the view. */
MUST_USE enum err stripe_begin_own(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                   struct own_change *ret_change);
void stripe_end_own(struct keyspace *k, struct stripe *s, uint32_t number, const struct own_change *change);

/* --- Editing any entry in place --- */

/* Makes the entries of stripe_view editable until stripe_serialize. They always are if the counter has both a pending
 * write and a baseline for another replica. ERR_NOMEM. */
MUST_USE enum err stripe_expand(struct stripe *s, uint32_t number);

struct counter_edit {
    struct counter_view view;      /* as stripe_view, but empty unless the entries are editable */
    struct extras *durable;        /* of the own entry's durable version while a change is pending; or NULL */
    struct counter_summary before; /* private to the store */
};
struct counter_edit stripe_begin_edit(const struct stripe *s, uint32_t number);
/* Removes a durable entry and keeps the order of the others. The caller frees its extras. */
void stripe_edit_remove(struct stripe *s, uint32_t number, struct counter_edit *edit, uint32_t replica);
/* An edit that changed something ends with one of these. The first re-evaluates the counter and needs
 * expiry_index_reserve; the second is for changes that readers cannot see. */
void stripe_end_edit(struct stripe *s, uint32_t number, struct reader_view by, const struct counter_edit *edit);
void stripe_end_invisible_edit(struct stripe *s, uint32_t number);

/* --- Durable entries. The caller updates fingerprints and before-images. ERR_NOMEM changes nothing. --- */

/* Whether replacing a plain entry needs neither a notification nor an update of before-images. */
static inline bool stripe_is_plain(const struct keyspace *k, const struct stripe *s)
{
    return !feed_is_on(k->feed) && keyspace_before_images(k, s)->live == 0;
}

/* Replaces `old`, the replica's current entry, with a newer one, and takes ownership of its extras. After
 * stripe_expand. */
MUST_USE enum err stripe_merge(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica,
                               struct reader_view by, const struct entry *old, struct entry *entry);
/* The same for a counter without a cell; *ret_retired as in stripe_create. */
MUST_USE enum err stripe_merge_first(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                                     uint32_t replica, struct reader_view by, struct entry *entry, uint32_t *ret_number,
                                     void **ret_retired);
/* Fast path, which also updates the fingerprint. False if it does not apply; then nothing was done. */
bool stripe_merge_plain(struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica,
                        const struct entry *entry);
/* The entry of `from` becomes `before` (seq 0: it is removed), and `after` is merged as that of `to`. Zeroes the extras
 * that it takes ownership of. */
MUST_USE enum err stripe_reassign_entry(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t from,
                                        struct entry *before, uint32_t to, struct entry *after);
/* Removes the replica's entry; the caller frees its extras. */
MUST_USE enum err stripe_remove_entry(const struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica,
                                      struct reader_view by, struct entry *ret_entry);
/* False if the cell alone shows that no entry has any. */
bool cell_may_have_baselines(const struct cell *c);
/* The node is about to change its replica id, and nothing of the cell is pending. */
void stripe_disown(struct stripe *s, struct cell *c);
/* What an entry contributes to its replica's fingerprints. */
struct entry_mark {
    uint64_t seq; /* 0: there is no entry */
    bool is_tombstone;
};

static inline struct entry_mark entry_mark_of(const struct entry *entry)
{
    return (struct entry_mark){ entry->seq, entry_is_tombstone(entry) };
}

/* Updates the replica's fingerprints for a replaced entry. */
void stripe_note_entry(const struct keyspace *k, uint32_t replica, struct entry_mark before, struct entry_mark after);

/* --- Committing the own entry (seal.c) --- */

struct batch_item;
/* An upper bound for the sealed entry's size in a block. */
size_t cell_sealed_bytes(const struct stripe *s, const struct cell *c);
/* Gives the pending entry its sequence number. The extras of *ret_entry are the counter's, or in *room. */
MUST_USE enum err cell_seal(struct stripe *s, uint32_t number, uint64_t seq, struct entry_room *room,
                            struct entry *ret_entry);
/* Fast path, which changes nothing; false if it does not apply. *ret_durable is the seq of the durable entry. */
bool cell_seal_plain(const struct cell *c, uint64_t seq, struct entry *ret_entry, uint64_t *ret_durable);
/* After either of them: the commit has written the entry. Sets the item's description of it. */
void cell_begin_flight(struct cell *c, struct pending_record *record, uint64_t commit, const struct entry *sealed,
                       struct batch_item *item);
/* The item's entry is on disk and replaces the durable one, which is returned. Notifies the change feed, and releases
 * the record if nothing else is pending. */
struct entry_mark cell_publish(struct stripe *s, struct cell *c, struct pending_record *record, uint64_t commit,
                               const struct batch_item *item);
/* Instead of that, for the only commit in flight: the durable version replaces the pending one, and the counter is
 * evaluated at that time. ERR_NOMEM changes nothing. */
MUST_USE enum err stripe_restore_durable(struct stripe *s, uint32_t number, struct reader_view by);

/* --- The change feed (feed.h) --- */

/* Whether a proposal that may be aborted has changed the counter, or the length or TTL of the cell's collection. */
bool cell_is_proposed(const struct stripe *s, const struct cell *c);

/* The feed events that explain the difference between two versions of an entry. */
uint32_t entry_events(const struct entry *before, const struct entry *after);

/* The own entry `after` has replaced `before` as the durable one. */
void stripe_notify_own(const struct stripe *s, uint32_t number, const struct entry *before, const struct entry *after);
/* After a merge: records the events if the counter reads differently from `before`. */
void stripe_notify_merged(const struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                          const struct read_result *before, uint32_t events);
/* Either of them while the feed is off: only updates feed_exists. */
void stripe_skip_notify(const struct stripe *s, uint32_t number);

/* --- The queue for garbage collection (gc_queue.c). `list` is one of struct gc_queue. --- */

/* Queues a cell that is not inline. If it is already queued, the waiting cells are examined again. */
void gc_queue_add(struct stripe *s, uint32_t number);
/* The popped counter counts as queued until it is pushed again, dismissed or freed. */
uint32_t gc_queue_pop(struct stripe *s, uint32_t *list);
void gc_queue_push(struct stripe *s, uint32_t *list, uint32_t number);
void gc_queue_dismiss(struct stripe *s, uint32_t number);

/* --- Memory --- */

/* Frees a popped counter that does not exist, after table_erase. */
void stripe_free_counter(const struct keyspace *k, struct stripe *s, uint32_t number);
/* Frees all counters and indexes of the stripe. It can be used again after table_init. */
void stripe_release(const struct keyspace *k, struct stripe *s);
/* The same without a pass over the cells, when all of them are free. */
void stripe_release_empty(const struct keyspace *k, struct stripe *s);
/* Moves the counter to the smallest encoding that holds it. Not during a change or an edit. */
void stripe_serialize(struct stripe *s, uint32_t number);
/* Does one step of compacting the stripe's memory. Invalidates pointers to cells and names. */
void stripe_compact_arena(const struct keyspace *k, struct stripe *s);
size_t stripe_counter_bytes(const struct stripe *s, uint32_t number);
/* A lower bound for a counter that SET creates. */
size_t assigned_counter_bytes(size_t name_len);

#endif
