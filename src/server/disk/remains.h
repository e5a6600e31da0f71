/* SPDX-License-Identifier: Apache-2.0 */
/* remains: the room of a file that is removed, given back in pieces. A file system frees all of it at once, and where
 * it tells the disk so (`discard`), syncs of other files wait for that: about a millisecond for each MB.
 *
 *   remains_hold -> the name is removed, by whoever -> remains_shrink ... -> remains_release
 *
 *  (1) A file that still has a name, or that somebody has open, is left as it is: a backup may be reading it.
 *  (2) Nothing can fail. What cannot be done in pieces is done at once, when the last one lets go of the file. */
#ifndef QUIPU_SERVER_REMAINS_H
#define QUIPU_SERVER_REMAINS_H

#include <stdbool.h>
#include <stdint.h>

#define REMAINS_PIECE_BYTES (1u << 20) /* smaller ones take hardly less time each */

struct remains {
    int fd; /* -1: there is nothing to do */
};

struct remains remains_hold(int directory, const char *name);
/* Gives back a piece, but not the last. False: it did not, and is not to be called again. */
bool remains_shrink(const struct remains *r);
void remains_release(struct remains *r);

#endif
