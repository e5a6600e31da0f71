/* SPDX-License-Identifier: Apache-2.0 */
/* tls_keys: who this process is over TLS, and whom it believes: a certificate with its key, and authorities. Read from
 * files as a whole and never changed afterwards, so that any thread may use it. Each holder drops it once. */
#ifndef QUIPU_SERVER_TLS_KEYS_H
#define QUIPU_SERVER_TLS_KEYS_H

#include "base/err.h"

#include <stdbool.h>
#include <time.h>

#define TLS_KEYS_ERROR_BYTES 8192 /* two paths and a reason */

/* Paths of PEM files; an empty one: none. */
struct tls_files {
    const char *cert; /* with what leads from it to its authority */
    const char *key;
    const char *ca;
    bool believes_system;  /* where ca is empty: the authorities that this machine believes */
    const char *ca_option; /* the option that sets ca, for messages; NULL: --tls-ca */
};

struct tls_keys;

/* An error has one line in ret_error, which names the file. */
MUST_USE enum err tls_keys_read(const struct tls_files *files, struct tls_keys **ret_keys,
                                char ret_error[TLS_KEYS_ERROR_BYTES]);
struct tls_keys *tls_keys_hold(struct tls_keys *keys); /* returns it */
void tls_keys_drop(struct tls_keys *keys);             /* NULL is fine */
/* When the own certificate ends, or what leads to its authority if that is sooner. -1: not known. */
time_t tls_keys_end(const struct tls_keys *keys);
/* The earliest expiry time in the CA file. -1: there is no such file. */
time_t tls_keys_ca_expiry(const struct tls_keys *keys);

/* --- For tls.c: a gnutls_certificate_credentials_t and a gnutls_priority_t --- */
void *tls_keys_credentials(const struct tls_keys *keys);
void *tls_keys_priorities(const struct tls_keys *keys);

#endif
