/* SPDX-License-Identifier: Apache-2.0 */
/* secrets: the shared secrets that authenticate peers, one per line. A node signs with the first and accepts any.
 * Thread-safe.
 *
 * A line that starts with # is a comment, unless it is the file's only line and a single word. Elsewhere, a secret that
 * starts with # is written \#. */
#ifndef QUIPU_ACCESS_SECRETS_H
#define QUIPU_ACCESS_SECRETS_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define SECRET_BYTES_MIN 16u /* a shorter one can be guessed */
#define SECRET_BYTES_MAX 1024u
#define SECRETS_MAX 8u
#define SIGNATURE_BYTES 32u /* HMAC-SHA256 */

struct secrets;

/* ERR_INVALID with a reason; ERR_NOMEM. After ERR_OK the reason is a warning or NULL. It never quotes the text. */
MUST_USE enum err secrets_parse(struct bytes text, struct secrets **ret_secrets, const char **ret_reason);
void secrets_free(struct secrets *s); /* NULL is fine */

/* Moves the contents of replacement into s, and frees replacement. */
void secrets_replace(struct secrets *s, struct secrets *replacement);
/* Changes with each replacement. */
uint32_t secrets_generation(const struct secrets *s);

void secrets_sign(const struct secrets *s, struct bytes text, uint8_t ret_signature[SIGNATURE_BYTES]);

bool secrets_have_signed(const struct secrets *s, struct bytes text, const uint8_t signature[SIGNATURE_BYTES]);
/* Like secrets_have_signed; on success it also signs reply with the secret that matched. */
bool secrets_countersign(const struct secrets *s, struct bytes text, const uint8_t signature[SIGNATURE_BYTES],
                         struct bytes reply, uint8_t ret_signature[SIGNATURE_BYTES]);

#endif
