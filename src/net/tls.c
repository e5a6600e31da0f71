/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls.h"

#include "access/password.h"
#include "base/alloc.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>

/* That lead to nothing: of a handshake, most of all the other side's certificates, or a record that is not whole yet.
 * GnuTLS would keep up to 16 MiB of a message that does not end. */
#define SILENT_BYTES_MAX (64u << 10)
#define REASON_BYTES 256
#define HOST_BYTES 256

struct tls {
    gnutls_session_t session;
    struct tls_keys *keys;
    enum tls_demand demand;
    struct bytes in;     /* while tls_take runs: what GnuTLS has not taken yet */
    bool has_hungered;   /* GnuTLS asked for more than that */
    size_t silent_bytes; /* taken since the other side has said something, or shaken hands */
    struct buffer coded;
    bool begins, is_ready, has_ended, has_said_end, is_broken;
    char host[HOST_BYTES]; /* empty: any */
    char reason[REASON_BYTES];
};

/* The two ends of GnuTLS */

static ssize_t on_pull(gnutls_transport_ptr_t context, void *to, size_t len)
{
    struct tls *t = context;
    if (t->in.len == 0) {
        t->has_hungered = true;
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
    buffer_bytes(&t->coded, bytes_of(from, len));
    if (!t->coded.failed) return (ssize_t)len;
    gnutls_transport_set_errno(t->session, ENOMEM);
    return -1;
}

/* Life */

static bool is_address(const char *host)
{
    uint8_t address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

static int session_init(struct tls *t, const struct tls_options *o)
{
    const unsigned side = o->begins ? GNUTLS_CLIENT : GNUTLS_SERVER;
    int status = gnutls_init(&t->session, side | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS);
    if (status < 0) return status;
    gnutls_transport_set_ptr(t->session, t);
    gnutls_transport_set_pull_function(t->session, on_pull);
    gnutls_transport_set_pull_timeout_function(t->session, on_pull_timeout);
    gnutls_transport_set_push_function(t->session, on_push);
    gnutls_handshake_set_timeout(t->session, 0); /* whoever has the clock sees to that */
    gnutls_handshake_set_max_packet_length(t->session, SILENT_BYTES_MAX);
    if (o->asks) gnutls_certificate_server_set_request(t->session, GNUTLS_CERT_REQUEST);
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
    t->begins = options->begins;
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
    tls_keys_drop(t->keys);
    buffer_release(&t->coded);
    mem_free(t);
}

/* Errors */

static enum err fail(struct tls *t, const char *reason)
{
    t->is_broken = true;
    (void)snprintf(t->reason, sizeof t->reason, "%s", reason);
    size_t len = strlen(t->reason);
    while (len > 0 && t->reason[len - 1] == ' ') t->reason[--len] = '\0';
    return t->coded.failed ? ERR_NOMEM : ERR_CORRUPT;
}

static enum err fail_status(struct tls *t, int status)
{
    const bool was_told = status == GNUTLS_E_FATAL_ALERT_RECEIVED;
    const char *alert = was_told ? gnutls_alert_get_name(gnutls_alert_get(t->session)) : NULL;
    char told[REASON_BYTES];
    if (!was_told) (void)gnutls_alert_send_appropriate(t->session, status); /* at worst it hears nothing */
    (void)snprintf(told, sizeof told, "received alert: %s", alert ? alert : "unknown error");
    return fail(t, was_told ? told : gnutls_strerror(status));
}

/* Certificates */

/* 0 and the status, or GnuTLS's error, which says that there is none. */
static int look_at_certificate(struct tls *t, const char *purpose, unsigned *ret_status)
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
    (void)gnutls_alert_send(t->session, GNUTLS_AL_FATAL, alert); /* at worst it hears nothing */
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
    if (t->demand == TLS_DEMANDS_NOTHING) return ERR_OK;
    const bool has_one = gnutls_certificate_get_peers(t->session, &count) && count > 0;
    if (!has_one)
        return t->demand == TLS_DEMANDS_TRUTH ? ERR_OK : refuse_certificate(t, GNUTLS_A_CERTIFICATE_REQUIRED, 0);
    const int error = look_at_certificate(t, t->begins ? GNUTLS_KP_TLS_WWW_SERVER : NULL, &status);
    if (error < 0) return fail_status(t, error);
    return status == 0 ? ERR_OK : refuse_certificate(t, GNUTLS_A_BAD_CERTIFICATE, status);
}

bool tls_is_server(struct tls *t)
{
    unsigned status = 0;
    return t->is_ready && look_at_certificate(t, GNUTLS_KP_TLS_WWW_SERVER, &status) == 0 && status == 0;
}

bool tls_lacks_key_usage(const struct tls *t)
{
    unsigned count = 0;
    size_t oid_bytes = 0;
    gnutls_x509_crt_t cert;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(t->session, &count);
    if (!chain || count == 0 || gnutls_x509_crt_init(&cert) < 0) return false;
    const bool lacks =
        gnutls_x509_crt_import(cert, chain, GNUTLS_X509_FMT_DER) == 0 &&
        gnutls_x509_crt_get_key_purpose_oid(cert, 0, NULL, &oid_bytes, NULL) == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE;
    gnutls_x509_crt_deinit(cert);
    return lacks;
}

/* Bytes */

/* ERR_PARTIAL: more input is needed. */
static enum err shake_hands(struct tls *t)
{
    for (;;) {
        t->has_hungered = false;
        const int status = gnutls_handshake(t->session);
        if (status == 0) break;
        const bool goes_on =
            status == GNUTLS_E_AGAIN || status == GNUTLS_E_INTERRUPTED || status == GNUTLS_E_WARNING_ALERT_RECEIVED;
        if (!goes_on) return fail_status(t, status);
        if (t->has_hungered) return ERR_PARTIAL;
    }
    const enum err err = check_demand(t);
    t->is_ready = err == ERR_OK;
    return err;
}

/* GnuTLS's own copy may be a secret, too. */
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

/* ERR_PARTIAL: that was all. */
static enum err take_record(struct tls *t, struct buffer *plain)
{
    gnutls_packet_t packet = NULL;
    t->has_hungered = false;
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
    const bool goes_on = got == GNUTLS_E_AGAIN || got == GNUTLS_E_INTERRUPTED || got == GNUTLS_E_WARNING_ALERT_RECEIVED;
    if (!goes_on) return fail_status(t, (int)got);
    return t->has_hungered ? ERR_PARTIAL : ERR_OK; /* news of the session itself; there may be more behind it */
}

/* Whether nothing has come of too many bytes. */
static bool is_at_length(struct tls *t, size_t taken, bool was_said)
{
    t->silent_bytes = was_said ? 0 : t->silent_bytes + taken;
    return t->silent_bytes > SILENT_BYTES_MAX;
}

enum err tls_take(struct tls *t, struct bytes coded, struct buffer *plain)
{
    const bool was_ready = t->is_ready;
    const size_t plain_before = plain->len;
    if (t->is_broken) return ERR_CORRUPT;
    t->in = coded;
    enum err err = t->is_ready ? ERR_OK : shake_hands(t);
    while (err == ERR_OK) err = t->has_ended ? ERR_PARTIAL : take_record(t, plain);
    t->in = bytes_of(NULL, 0); /* what comes behind the end is nothing */
    if (t->coded.failed) return fail(t, err_text(ERR_NOMEM));
    if (err != ERR_PARTIAL) return err;
    const bool was_said = plain->len > plain_before || t->is_ready != was_ready;
    return is_at_length(t, coded.len, was_said) ? fail(t, "message too long") : ERR_OK;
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
    if (!t->is_ready || t->is_broken || t->has_said_end) return;
    t->has_said_end = true;
    (void)gnutls_bye(t->session, GNUTLS_SHUT_WR); /* goes to memory; a lack of that shows in tls_coded */
}

struct buffer *tls_coded(struct tls *t)
{
    return &t->coded;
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
