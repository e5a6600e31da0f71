/* SPDX-License-Identifier: Apache-2.0 */
/* disk: the simulator's storage: one directory, with a page cache and durable contents. The seed determines all
 * randomness.
 *  (1) A successful sync makes all earlier writes to the file durable. A successful create, rename or remove is durable
 *      at once.
 *  (2) After a power cut, each unsynced 512-byte sector has its old contents or those after any one of the writes
 *      since. So writes can be lost, torn and reordered.
 *  (3) A failed sync discards its writes: the cache still shows them, but no later sync persists them.
 * Tests request all other faults explicitly; naming a missing file in such a request is a test bug. Handles opened
 * before a power cut, kill or restore return ERR_IO for everything but close. */
#ifndef QUIPU_SIM_WORLD_DISK_H
#define QUIPU_SIM_WORLD_DISK_H

#include "journal/storage.h"

#include <stdbool.h>
#include <stdint.h>

#define DISK_SECTOR_BYTES 512u

struct disk;
struct tally;

struct disk *disk_new(uint64_t seed, uint64_t capacity_bytes); /* capacity 0: no limit */
void disk_free(struct disk *d);                                /* close all handles first */
struct storage disk_storage(struct disk *d);

/* --- Planned faults. Operations are create, write, sync, rename and remove, counted from 1 --- */
uint64_t disk_operations(const struct disk *d);
/* Fails the nth operation from now. ERR_FULL has no effect; ERR_IO may have a partial one. 0 cancels. */
void disk_fail_at(struct disk *d, uint64_t nth, enum err err);
/* Cuts the power during the nth operation from now, which may have a partial effect. It and all later ones return
 * ERR_IO until disk_restart. 0 cancels. */
void disk_cut_at(struct disk *d, uint64_t nth);
/* The next sync fails, as in (3). */
void disk_fail_sync(struct disk *d);
/* The next write lands at a random offset of a random file. */
void disk_misdirect(struct disk *d);
void disk_set_capacity(struct disk *d, uint64_t capacity_bytes);

void disk_count_faults(struct disk *d, struct tally *tally); /* as they occur; borrows the tally */
void disk_clear_faults(struct disk *d);                      /* cancels planned faults and the capacity limit */

/* --- Process exits --- */
/* Fails everything with ERR_IO until disk_kill or disk_restart, so that a dying process's cleanup has no effect. */
void disk_freeze(struct disk *d);
bool disk_has_lost_power(const struct disk *d); /* the power failed during an operation */
void disk_kill(struct disk *d);                 /* only the process ends: the cache survives */
void disk_restart(struct disk *d);              /* cuts the power, if it is still on, and restores it */

/* --- Corruption, of both the cache and the durable contents --- */
void disk_flip_bit(struct disk *d, const char *name, uint64_t offset, unsigned bit);
void disk_zero_sector(struct disk *d, const char *name, uint64_t sector);
void disk_truncate(struct disk *d, const char *name, uint64_t bytes);
void disk_put(struct disk *d, const char *name, struct bytes content); /* creates or replaces a file */
void disk_delete(struct disk *d, const char *name);

/* Picks a file by the random number `chance`. Returns false if there is none. */
bool disk_pick(const struct disk *d, uint64_t chance, char ret_name[STORAGE_NAME_MAX], uint64_t *ret_bytes);

/* --- Copies. Like a device snapshot, they hold only the durable contents --- */
struct disk *disk_clone(const struct disk *d, uint64_t seed);
/* Rolls the disk back to the image. */
void disk_restore(struct disk *d, const struct disk *image);

/* --- Inspection --- */
bool disk_has(const struct disk *d, const char *name);
struct bytes disk_content(const struct disk *d, const char *name); /* from the cache; valid until the next change */
uint64_t disk_used(const struct disk *d);                          /* bytes of all files */
/* A hash of all file names and contents. */
uint64_t disk_digest(const struct disk *d);

#endif
