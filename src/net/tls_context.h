/* SPDX-License-Identifier: Apache-2.0 */
/* tls_context: the node's TLS configuration, for incoming connections and outgoing links. It is created before any
 * thread starts, and is thread-safe. The keys can be reloaded; a session keeps those that were current at its start. */
#ifndef QUIPU_NET_TLS_CONTEXT_H
#define QUIPU_NET_TLS_CONTEXT_H

#include "config/settings.h"
#include "net/tls.h"

struct tls_context;

/* *ret_context is NULL if no certificate is configured. On error, ret_error holds one line that names the file. */
MUST_USE enum err tls_context_open(const struct settings *settings, struct tls_context **ret_context,
                                   char ret_error[TLS_KEYS_ERROR_BYTES]);
void tls_context_close(struct tls_context *c); /* NULL is fine */

/* Main thread. Rereads the files. After an error the old keys stay in use. ERR_INVALID also if the old chain is within
 * its validity period and the new one is not. */
MUST_USE enum err tls_context_reload(struct tls_context *c, char ret_error[TLS_KEYS_ERROR_BYTES]);
/* Main thread, every few seconds. Whether the files have changed since the last attempt to read them, but not since the
 * previous call. That lets a writer finish: a chain that lacks its last certificate would load without error.
 * Also true once a chain that was refused for its dates has become valid. */
bool tls_context_has_new_files(struct tls_context *c);

/* Main thread, every few seconds. Checks the chain's dates, and verifies it against the CAs. Logs a problem or an
 * approaching expiry when it appears, and then once a day. */
void tls_context_check(struct tls_context *c, time_t now);
/* The result of the last check, as the field `certificate` in openapi.json. NULL before the first, or if c is NULL. */
const char *tls_context_state(const struct tls_context *c);

/* For the current keys; see tls_keys_validity and tls_keys_ca_expiry. */
struct tls_expiry {
    time_t certificate, ca;
};
struct tls_expiry tls_context_expiry(struct tls_context *c);

/* A server session for an incoming connection. ERR_NOMEM. */
MUST_USE enum err tls_context_accept(struct tls_context *c, struct tls **ret_tls);
/* A client session for a link to another node. ERR_NOMEM. */
MUST_USE enum err tls_context_dial(struct tls_context *c, struct tls **ret_tls);

/* tls is NULL for a plaintext client. A TLS client is always admitted, since the handshake has verified it. */
bool tls_context_admits_client(const struct tls_context *c, const struct tls *tls);
/* Whether --tls-ca is set; the context may be NULL. */
bool tls_context_verifies_peers(const struct tls_context *c);
/* With --tls-ca, a peer needs a server certificate issued by one of those CAs. links.h has a further condition. */
bool tls_context_admits_peer(const struct tls_context *c, struct tls *tls);
/* Whether --tls-only is set; the context may be NULL. */
bool tls_context_is_tls_only(const struct tls_context *c);

#endif
