/* SPDX-License-Identifier: Apache-2.0 */
/* notify: the notify-keyspace-events setting, and the names of the events that it enables. */
#ifndef QUIPU_RESP_PUBSUB_NOTIFY_H
#define QUIPU_RESP_PUBSUB_NOTIFY_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define NOTIFY_LETTERS "g$lshzxetdnKEm" /* one bit each, from the lowest; A means the first ten */

/* ERR_INVALID: a letter that Redis also rejects. */
MUST_USE enum err notify_read(struct bytes text, uint32_t *ret_classes);
void notify_write(uint32_t classes, char ret_text[sizeof NOTIFY_LETTERS]);

enum notify_where { NOTIFY_KEYSPACE, NOTIFY_KEYEVENT };
bool notify_is_enabled(uint32_t classes, enum notify_where where);

/* Lists the names of the enabled events among `events` (enum feed_event) in the order in which they happened, and
 * returns their number. `exists` says whether the key exists after them. */
#define NOTIFY_EVENTS_MAX 20
uint32_t notify_events(uint32_t classes, uint32_t events, bool exists, const char *ret_names[NOTIFY_EVENTS_MAX]);

#endif
