/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls.h"

#include "access/password.h"
#include "base/alloc.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>

/* Limits input that yields no plaintext: a handshake, mostly the peer's certificates, or an incomplete record. GnuTLS
 * would buffer up to 16 MiB of an unfinished message. */
#define SILENT_BYTES_MAX (64u << 10)
#define REASON_BYTES 256
#define HOST_BYTES 256
#define OID_BYTES 128

struct tls {
    gnutls_session_t session;
    struct tls_keys *keys;
    gnutls_x509_crt_t peer; /* NULL until peer_certificate has parsed it */
    enum tls_demand demand;
    struct bytes in;     /* during tls_take: input that GnuTLS has not read yet */
    bool needs_input;    /* GnuTLS ran out of input */
    size_t silent_bytes; /* input since the last plaintext or the handshake's end */
    struct buffer output;
    bool is_client, is_ready, has_ended, has_sent_close, is_broken;
    char host[HOST_BYTES]; /* empty: any */
    char reason[REASON_BYTES];
};

/* GnuTLS transport callbacks */

static ssize_t on_pull(gnutls_transport_ptr_t context, void *to, size_t len)
{
    struct tls *t = context;
    if (t->in.len == 0) {
        t->needs_input = true;
        gnutls_transport_set_errno(t->session, EAGAIN);
        return -1;
    }
    if (len > t->in.len) len = t->in.len;
    memcpy(to, t->in.ptr, len);
    t->in = bytes_of(t->in.ptr + len, t->in.len - len);
    return (ssize_t)len;
}

static int on_pull_timeout(gnutls_transport_ptr_t context, unsigned ms)
{
    (void)ms;
    const struct tls *t = context;
    return t->in.len > 0;
}

static ssize_t on_push(gnutls_transport_ptr_t context, const void *from, size_t len)
{
    struct tls *t = context;
    buffer_bytes(&t->output, bytes_of(from, len));
    if (!t->output.failed) return (ssize_t)len;
    gnutls_transport_set_errno(t->session, ENOMEM);
    return -1;
}

/* Setup */

static bool is_address(const char *host)
{
    uint8_t address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

static int session_init(struct tls *t, const struct tls_options *o)
{
    const unsigned side = o->is_client ? GNUTLS_CLIENT : GNUTLS_SERVER;
    int status = gnutls_init(&t->session, side | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS);
    if (status < 0) return status;
    gnutls_transport_set_ptr(t->session, t);
    gnutls_transport_set_pull_function(t->session, on_pull);
    gnutls_transport_set_pull_timeout_function(t->session, on_pull_timeout);
    gnutls_transport_set_push_function(t->session, on_push);
    gnutls_handshake_set_timeout(t->session, 0); /* the caller enforces timeouts */
    gnutls_handshake_set_max_packet_length(t->session, SILENT_BYTES_MAX);
    if (o->requests_certificate) gnutls_certificate_server_set_request(t->session, GNUTLS_CERT_REQUEST);
    status = gnutls_priority_set(t->session, tls_keys_priorities(t->keys));
    if (status >= 0) status = gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, tls_keys_credentials(t->keys));
    if (status >= 0 && t->host[0] && !is_address(t->host))
        status = gnutls_server_name_set(t->session, GNUTLS_NAME_DNS, t->host, strlen(t->host));
    return status;
}

enum err tls_new(const struct tls_options *options, struct tls **ret_tls)
{
    struct tls *t = mem_alloc_zero(1, sizeof *t);
    if (!t) return ERR_NOMEM;
    t->keys = tls_keys_hold(options->keys);
    t->demand = options->demand;
    t->is_client = options->is_client;
    if (options->host) {
        REQUIRE(strlen(options->host) < sizeof t->host);
        memcpy(t->host, options->host, strlen(options->host) + 1);
    }
    if (session_init(t, options) < 0) {
        tls_free(t);
        return ERR_NOMEM;
    }
    *ret_tls = t;
    return ERR_OK;
}

void tls_free(struct tls *t)
{
    if (!t) return;
    if (t->session) gnutls_deinit(t->session);
    if (t->peer) gnutls_x509_crt_deinit(t->peer);
    tls_keys_drop(t->keys);
    buffer_release(&t->output);
    mem_free(t);
}

/* Errors */

static enum err fail(struct tls *t, const char *reason)
{
    t->is_broken = true;
    (void)snprintf(t->reason, sizeof t->reason, "%s", reason);
    size_t len = strlen(t->reason);
    while (len > 0 && t->reason[len - 1] == ' ') t->reason[--len] = '\0';
    return t->output.failed ? ERR_NOMEM : ERR_CORRUPT;
}

static enum err fail_status(struct tls *t, int status)
{
    const bool is_alert = status == GNUTLS_E_FATAL_ALERT_RECEIVED;
    const char *alert = is_alert ? gnutls_alert_get_name(gnutls_alert_get(t->session)) : NULL;
    char message[REASON_BYTES];
    if (!is_alert) (void)gnutls_alert_send_appropriate(t->session, status); /* best effort */
    (void)snprintf(message, sizeof message, "received alert: %s", alert ? alert : "unknown error");
    return fail(t, is_alert ? message : gnutls_strerror(status));
}

/* Certificates */

/* Returns 0 with the verification status, or a GnuTLS error if there is no certificate. */
static int verify_certificate(struct tls *t, const char *purpose, unsigned *ret_status)
{
    gnutls_typed_vdata_st wanted[2];
    unsigned count = 0;
    if (t->host[0])
        wanted[count++] = (gnutls_typed_vdata_st){ .type = GNUTLS_DT_DNS_HOSTNAME, .data = (void *)t->host };
    if (purpose)
        wanted[count++] =
            (gnutls_typed_vdata_st){ .type = GNUTLS_DT_KEY_PURPOSE_OID, .data = (void *)(uintptr_t)purpose };
    return gnutls_certificate_verify_peers(t->session, wanted, count, ret_status);
}

static enum err refuse_certificate(struct tls *t, gnutls_alert_description_t alert, unsigned status)
{
    gnutls_datum_t text = { 0 };
    (void)gnutls_alert_send(t->session, GNUTLS_AL_FATAL, alert); /* best effort */
    if (alert == GNUTLS_A_CERTIFICATE_REQUIRED) return fail(t, "no certificate was presented");
    if (gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0) < 0)
        return fail(t, "the certificate is not trusted");
    const enum err err = fail(t, (const char *)text.data);
    gnutls_free(text.data);
    return err;
}

static enum err check_demand(struct tls *t)
{
    unsigned status = 0, count = 0;
    if (t->demand == TLS_VERIFY_NONE) return ERR_OK;
    const bool has_one = gnutls_certificate_get_peers(t->session, &count) && count > 0;
    if (!has_one)
        return t->demand == TLS_VERIFY_OPTIONAL ? ERR_OK : refuse_certificate(t, GNUTLS_A_CERTIFICATE_REQUIRED, 0);
    const int error = verify_certificate(t, t->is_client ? GNUTLS_KP_TLS_WWW_SERVER : NULL, &status);
    if (error < 0) return fail_status(t, error);
    return status == 0 ? ERR_OK : refuse_certificate(t, GNUTLS_A_BAD_CERTIFICATE, status);
}

bool tls_is_server(struct tls *t)
{
    unsigned status = 0;
    return t->is_ready && verify_certificate(t, GNUTLS_KP_TLS_WWW_SERVER, &status) == 0 && status == 0;
}

/* The certificate whose key signed the handshake. NULL if there is none, or without memory. */
static gnutls_x509_crt_t peer_certificate(struct tls *t)
{
    unsigned count = 0;
    gnutls_x509_crt_t cert;
    if (t->peer || !t->is_ready) return t->peer;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(t->session, &count);
    if (!chain || count == 0 || gnutls_x509_crt_init(&cert) < 0) return NULL;
    if (gnutls_x509_crt_import(cert, chain, GNUTLS_X509_FMT_DER) == 0)
        t->peer = cert;
    else
        gnutls_x509_crt_deinit(cert);
    return t->peer;
}

bool tls_lists_server_auth(struct tls *t)
{
    gnutls_x509_crt_t cert = peer_certificate(t);
    if (!cert) return false;
    for (unsigned i = 0;; i++) {
        char oid[OID_BYTES];
        size_t oid_bytes = sizeof oid;
        if (gnutls_x509_crt_get_key_purpose_oid(cert, i, oid, &oid_bytes, NULL) < 0) return false;
        if (strcmp(oid, GNUTLS_KP_TLS_WWW_SERVER) == 0) return true;
    }
}

bool tls_names_host(struct tls *t, const char *host)
{
    gnutls_x509_crt_t cert = peer_certificate(t);
    char name[HOST_BYTES];
    size_t len = strlen(host);
    if (len > 0 && host[len - 1] == '.') len--; /* certificates omit the root's dot */
    if (!cert || len == 0 || len >= sizeof name) return false;
    memcpy(name, host, len);
    name[len] = '\0';
    if (gnutls_x509_crt_check_hostname2(cert, name, 0)) return true;
    /* GnuTLS looks for an address only among the IP addresses, but many certificates have it as their common name. */
    const unsigned as_text = GNUTLS_VERIFY_DO_NOT_ALLOW_IP_MATCHES | GNUTLS_VERIFY_DO_NOT_ALLOW_WILDCARDS;
    return is_address(name) && gnutls_x509_crt_check_hostname2(cert, name, as_text);
}

/* Data */

/* ERR_PARTIAL: more input is needed. */
static enum err handshake(struct tls *t)
{
    for (;;) {
        t->needs_input = false;
        const int status = gnutls_handshake(t->session);
        if (status == 0) break;
        const bool can_continue =
            status == GNUTLS_E_AGAIN || status == GNUTLS_E_INTERRUPTED || status == GNUTLS_E_WARNING_ALERT_RECEIVED;
        if (!can_continue) return fail_status(t, status);
        if (t->needs_input) return ERR_PARTIAL;
    }
    const enum err err = check_demand(t);
    t->is_ready = err == ERR_OK;
    return err;
}

/* Wipes GnuTLS's copy, which may contain a secret. */
static enum err take_packet(struct tls *t, gnutls_packet_t packet, struct buffer *plain)
{
    gnutls_datum_t data = { 0 };
    gnutls_packet_get(packet, &data, NULL);
    buffer_bytes(plain, bytes_of(data.data, data.size));
    secret_wipe(data.data, data.size);
    gnutls_packet_deinit(packet);
    if (!plain->failed) return ERR_OK;
    (void)fail(t, err_text(ERR_NOMEM));
    return ERR_NOMEM;
}

/* ERR_PARTIAL: no more records. */
static enum err take_record(struct tls *t, struct buffer *plain)
{
    gnutls_packet_t packet = NULL;
    t->needs_input = false;
    const ssize_t got = gnutls_record_recv_packet(t->session, &packet);
    if (packet) return take_packet(t, packet, plain);
    if (got == 0) {
        t->has_ended = true;
        return ERR_PARTIAL;
    }
    if (got == GNUTLS_E_REHANDSHAKE) {
        (void)gnutls_alert_send(t->session, GNUTLS_AL_FATAL, GNUTLS_A_NO_RENEGOTIATION);
        return fail(t, "renegotiation is not supported");
    }
    const bool can_continue =
        got == GNUTLS_E_AGAIN || got == GNUTLS_E_INTERRUPTED || got == GNUTLS_E_WARNING_ALERT_RECEIVED;
    if (!can_continue) return fail_status(t, (int)got);
    return t->needs_input ? ERR_PARTIAL : ERR_OK; /* a control record; more may follow */
}

/* Whether too much input has yielded no progress. */
static bool exceeds_silent_limit(struct tls *t, size_t taken, bool has_progress)
{
    t->silent_bytes = has_progress ? 0 : t->silent_bytes + taken;
    return t->silent_bytes > SILENT_BYTES_MAX;
}

enum err tls_take(struct tls *t, struct bytes ciphertext, struct buffer *plain)
{
    const bool was_ready = t->is_ready;
    const size_t plain_before = plain->len;
    if (t->is_broken) return ERR_CORRUPT;
    t->in = ciphertext;
    enum err err = t->is_ready ? ERR_OK : handshake(t);
    while (err == ERR_OK) err = t->has_ended ? ERR_PARTIAL : take_record(t, plain);
    t->in = bytes_of(NULL, 0); /* input after close_notify is ignored */
    if (t->output.failed) return fail(t, err_text(ERR_NOMEM));
    if (err != ERR_PARTIAL) return err;
    const bool has_progress = plain->len > plain_before || t->is_ready != was_ready;
    return exceeds_silent_limit(t, ciphertext.len, has_progress) ? fail(t, "message too long") : ERR_OK;
}

enum err tls_put(struct tls *t, struct bytes plain)
{
    REQUIRE(t->is_ready);
    if (t->is_broken) return ERR_CORRUPT;
    while (plain.len > 0) {
        const ssize_t took = gnutls_record_send(t->session, plain.ptr, plain.len);
        if (took < 0) return fail(t, gnutls_strerror((int)took));
        plain = bytes_of(plain.ptr + took, plain.len - (size_t)took);
    }
    return ERR_OK;
}

void tls_end(struct tls *t)
{
    if (!t->is_ready || t->is_broken || t->has_sent_close) return;
    t->has_sent_close = true;
    (void)gnutls_bye(t->session, GNUTLS_SHUT_WR); /* only an allocation can fail, which shows in tls_output */
}

struct buffer *tls_output(struct tls *t)
{
    return &t->output;
}

bool tls_is_ready(const struct tls *t)
{
    return t->is_ready;
}

bool tls_has_ended(const struct tls *t)
{
    return t->has_ended;
}

enum err tls_binding(const struct tls *t, uint8_t ret_binding[TLS_BINDING_BYTES])
{
    static const char label[] = "EXPORTER-Channel-Binding";
    REQUIRE(t->is_ready);
    const int status =
        gnutls_prf_rfc5705(t->session, sizeof label - 1, label, 0, "", TLS_BINDING_BYTES, (char *)ret_binding);
    return status == 0 ? ERR_OK : ERR_INVALID;
}

const char *tls_reason(const struct tls *t)
{
    return t->reason;
}
