/* SPDX-License-Identifier: Apache-2.0 */
/* bucket_text: a meter's bucket as export and import name it, such as hour:2026-12-29T07:00:00Z. The ids
 * of a period have the same name after IDS_PREFIX, and those of untimed events also have UNTIMED_PREFIX. Their value is
 * an x, then 16 hex digits per id. */
#ifndef QUIPU_COMMAND_BUCKET_TEXT_H
#define QUIPU_COMMAND_BUCKET_TEXT_H

#include "node/meters.h"

struct bucket_text {
    char text[64];
};
struct bucket_text bucket_text_of(struct bucket bucket);
/* The time may have any form of meter/calendar.h, and must be the bucket's start. Without an offset it is in UTC. */
MUST_USE bool bucket_text_parse(struct bytes text, struct bucket *ret_bucket);

#define IDS_PREFIX "ids:"
#define UNTIMED_PREFIX "untimed:"
#define IDS_TEXT_BYTES_MAX (1 + 16 * IMPORT_IDS_MAX)
#define IDS_ALLOWED "an x and 16 hex digits for each of up to 1024 ids, as an export writes them"

/* The field that lists this id. */
struct bucket_text ids_field_of(struct stored_id id);
/* Sets the period and is_untimed. False for any other field. */
MUST_USE bool ids_field_parse(struct bytes field, struct id_import *import);
/* Sets the hashes and their count, but not the period. */
MUST_USE bool ids_text_parse(struct bytes text, struct id_import *import);
/* How many of the leading ids share a field. */
size_t ids_in_field(const struct stored_id *ids, size_t count);
/* Formats 1 to IMPORT_IDS_MAX ids. The result points into `room`. */
struct bytes ids_text_of(const struct stored_id *ids, size_t count, char room[IDS_TEXT_BYTES_MAX]);

#endif
