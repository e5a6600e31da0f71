/* SPDX-License-Identifier: Apache-2.0 */
/* tls_keys: this process's certificate and key, and the CAs that it trusts. Immutable once read, so any thread may use
 * it. Reference-counted. */
#ifndef QUIPU_NET_TLS_KEYS_H
#define QUIPU_NET_TLS_KEYS_H

#include "base/err.h"

#include <stdbool.h>
#include <time.h>

#define TLS_KEYS_ERROR_BYTES 8192 /* two paths and a reason */
#define TLS_KEYS_REASON_BYTES 256

/* Paths of PEM files; empty: none. */
struct tls_files {
    const char *cert; /* including its chain */
    const char *key;
    const char *ca;
    bool trusts_system;    /* if ca is empty, use the system trust store */
    const char *ca_option; /* the option that sets ca, for messages; NULL: --tls-ca */
};

struct tls_keys;

/* On error, ret_error holds one line that names the file. */
MUST_USE enum err tls_keys_read(const struct tls_files *files, struct tls_keys **ret_keys,
                                char ret_error[TLS_KEYS_ERROR_BYTES]);
struct tls_keys *tls_keys_hold(struct tls_keys *keys); /* returns it */
void tls_keys_drop(struct tls_keys *keys);             /* NULL is fine */
/* The period in which all certificates of this process's chain are valid. -1: unknown. */
struct tls_validity {
    time_t start, end;
};
struct tls_validity tls_keys_validity(const struct tls_keys *keys);
/* Whether a peer with the same CAs would accept this process's chain now. One thread at a time. */
bool tls_keys_verify(const struct tls_keys *keys, char ret_reason[TLS_KEYS_REASON_BYTES]);
/* The earliest expiry time in the CA file. -1: there is no such file. */
time_t tls_keys_ca_expiry(const struct tls_keys *keys);

/* --- For tls.c: a gnutls_certificate_credentials_t and a gnutls_priority_t --- */
void *tls_keys_credentials(const struct tls_keys *keys);
void *tls_keys_priorities(const struct tls_keys *keys);

#endif
