/* SPDX-License-Identifier: Apache-2.0 */
/* pseudonyms: the replacements for the names and ids of one customer.
 *
 *  (1) They come from a keyed hash, so equal texts get equal replacements and different texts different ones. The key
 *      is random and is never stored, so nobody can test a guess afterwards.
 *  (2) A text has the customer's name as a part if that follows the start, `:` or `{`, and precedes the end, `:` or
 *      `}`. The braces of a name that is a hash tag, such as {acme}, do not belong to the part.
 *
 * All texts are in their stored form (stored_text.h). The functions that return JSON return NULL without memory. */
#ifndef QUIPU_CLI_LEDGER_PSEUDONYMS_H
#define QUIPU_CLI_LEDGER_PSEUDONYMS_H

#include "base/bytes.h"

#include <jansson.h>

struct pseudonyms {
    struct bytes name, part; /* not in the stored form */
    struct id128 key;
    struct buffer decoded, budget, replaced, encoded; /* scratch space */
    bool has_failed;                                  /* for lack of memory, an answer may have been wrong */
};

/* The name must outlast it, and must not be empty. */
void pseudonyms_init(struct pseudonyms *p, const char *name);
/* Also wipes the key. */
void pseudonyms_release(struct pseudonyms *p);

/* Whether the budget is the customer's own, or one of its sub-budgets NAME:*. */
bool pseudonyms_cover_budget(struct pseudonyms *p, const char *budget);
/* Rule (2). */
bool pseudonyms_find_name(struct pseudonyms *p, const char *text);
/* Whether the text has the first part of this budget's name as a part. */
bool pseudonyms_find_owner(struct pseudonyms *p, const char *text, const char *budget);
/* A quick test for a text, or JSON with texts: false if it certainly lacks the name. NULL is fine. */
bool pseudonyms_may_find_name(const struct pseudonyms *p, const char *text);

/* Replaces the whole text. */
json_t *pseudonyms_replace(struct pseudonyms *p, const char *text);
/* For a text that has the name as a part. Replaces that and each later part, which may name the customer's users. */
json_t *pseudonyms_replace_parts(struct pseudonyms *p, const char *text);

#endif
