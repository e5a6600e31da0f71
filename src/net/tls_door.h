/* SPDX-License-Identifier: Apache-2.0 */
/* tls_door: what a node's settings say about TLS, for everybody who comes to its port and for its links to other nodes.
 * Made before there are threads; any thread may use it. The keys may change meanwhile: who begins a session gets those
 * of that moment. */
#ifndef QUIPU_SERVER_TLS_DOOR_H
#define QUIPU_SERVER_TLS_DOOR_H

#include "config/settings.h"
#include "net/tls.h"

struct tls_door;

/* *ret_door is NULL if the settings name no certificate. An error has one line in ret_error, which names the file. */
MUST_USE enum err tls_door_open(const struct settings *settings, struct tls_door **ret_door,
                                char ret_error[TLS_KEYS_ERROR_BYTES]);
void tls_door_close(struct tls_door *d); /* NULL is fine */

/* Reads the files again. After an error the old keys hold. */
MUST_USE enum err tls_door_renew(struct tls_door *d, char ret_error[TLS_KEYS_ERROR_BYTES]);

/* Says in the log, once a day, that the certificate or a CA certificate expires soon. */
void tls_door_remind(struct tls_door *d, time_t now);

/* Of the keys in use, as tls_keys_end and tls_keys_ca_expiry. */
struct tls_expiry {
    time_t certificate, ca;
};
struct tls_expiry tls_door_expiry(struct tls_door *d);

/* The server's end, for whoever connects. ERR_NOMEM. */
MUST_USE enum err tls_door_accept(struct tls_door *d, struct tls **ret_tls);
/* The client's end, for a link to another node. ERR_NOMEM. */
MUST_USE enum err tls_door_dial(struct tls_door *d, struct tls **ret_tls);

/* Whether a client may speak without TLS; tls is NULL then. One with TLS has been looked at in its handshake. */
bool tls_door_lets_client(const struct tls_door *d, const struct tls *tls);
/* Whether it may be a peer: with --tls-ca, only who has a certificate from there that is good for a server. */
bool tls_door_lets_peer(const struct tls_door *d, struct tls *tls);
/* Whether --tls-only is set; d may be NULL. */
bool tls_door_is_tls_only(const struct tls_door *d);
/* Warns if an admitted peer's certificate could just as well be a client's. */
void tls_door_warn_key_usage(const struct tls_door *d, const struct tls *tls, const char *address);

#endif
