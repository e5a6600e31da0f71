/* SPDX-License-Identifier: Apache-2.0 */
/* buffer_move: appending a large buffer to another without holding its contents twice. */
#ifndef QUIPU_BASE_BUFFER_MOVE_H
#define QUIPU_BASE_BUFFER_MOVE_H

#include "base/bytes.h"

#define BUFFER_MOVE_BYTES_MIN (1u << 20) /* less is copied */

/* Appends `from` to `to` and releases it. Pointers into either become invalid. A failure of either is left in `to`. */
void buffer_move(struct buffer *to, struct buffer *from);

#endif
