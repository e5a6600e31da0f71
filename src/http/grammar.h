/* SPDX-License-Identifier: Apache-2.0 */
/* grammar: strict syntax checks of a request head, by RFC 9112 and RFC 9110.
 *
 * llhttp parses heads, but tolerates input that two programs may read differently (request smuggling): a bare LF as a
 * line ending, folded lines, a space before the colon, empty names, control characters. So every head is scanned here
 * first, each byte once however the input is split, and llhttp sees only complete, valid heads. The size limits of a
 * head are enforced here too. */
#ifndef QUIPU_HTTP_GRAMMAR_H
#define QUIPU_HTTP_GRAMMAR_H

#include "base/bytes.h"
#include "http/fault.h"

#include <stdbool.h>
#include <stdint.h>

#define HEAD_BYTES_MAX (16u << 10)
#define TARGET_BYTES_MAX (8u << 10) /* a 1,024-byte name takes 3,072 when fully escaped */
#define METHOD_BYTES_MAX 32u
#define FIELDS_MAX 100u

struct head_scan {
    uint32_t scanned; /* bytes of the head scanned so far */
    uint32_t part;    /* bytes of the method, target, version or name that is being read */
    uint32_t fields;
    uint8_t state;
};

void head_scan_init(struct head_scan *h);
/* For the trailer after a chunked body, which is like a head without a request line. */
void head_scan_init_trailer(struct head_scan *h);
/* `input` starts at the head's first byte, and includes the bytes scanned by earlier calls. *ret_end: the head is
 * complete, and is h->scanned bytes long. A fault is found at the same byte however the input is split. */
enum fault head_scan(struct head_scan *h, struct bytes input, bool *ret_end);

/* A host name, IPv4 address or IPv6 address in brackets, with or without a port. No user, no path, not empty. */
bool host_is_valid(struct bytes host);

#endif
