/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls_keys.h"

#include "access/password.h"
#include "base/alloc.h"
#include "config/users_file.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#define PEM_BYTES_MAX (4u << 20) /* a system trust store has a few hundred KiB */
#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

struct tls_keys {
    atomic_uint holders;
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priorities;
    gnutls_x509_crt_t *chain; /* this process's certificate comes first */
    unsigned chain_count;
    struct tls_validity validity;
    time_t ca_expiry;
};

static enum err fail(char ret_error[TLS_KEYS_ERROR_BYTES], enum err err, const char *what, const char *path,
                     const char *reason)
{
    (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES, "%s %s: %s", what, path, reason);
    return err;
}

static enum err read_pem(const char *what, const char *path, struct buffer *ret_text,
                         char ret_error[TLS_KEYS_ERROR_BYTES])
{
    enum err err = file_read_whole(path, PEM_BYTES_MAX, ret_text);
    if (err == ERR_OK) return ERR_OK;
    return fail(ret_error, err, what, path, err == ERR_IO ? strerror(errno) : err_text(err));
}

static gnutls_datum_t datum(const struct buffer *text)
{
    return (gnutls_datum_t){ .data = text->ptr, .size = (unsigned)text->len };
}

static struct tls_validity chain_validity(const struct tls_keys *keys)
{
    struct tls_validity all = { -1, -1 };
    for (unsigned i = 0; i < keys->chain_count; i++) {
        const time_t start = gnutls_x509_crt_get_activation_time(keys->chain[i]);
        const time_t end = gnutls_x509_crt_get_expiration_time(keys->chain[i]);
        if (start > all.start) all.start = start;
        if (end >= 0 && (all.end < 0 || end < all.end)) all.end = end;
    }
    return all;
}

static enum err add_pair(struct tls_keys *keys, const struct tls_files *files, char ret_error[TLS_KEYS_ERROR_BYTES])
{
    struct buffer cert = { 0 }, key = { 0 };
    enum err err = read_pem("TLS certificate", files->cert, &cert, ret_error);
    if (err == ERR_OK) err = read_pem("TLS key", files->key, &key, ret_error);
    if (err == ERR_OK) {
        const gnutls_datum_t cert_text = datum(&cert), key_text = datum(&key);
        int status = gnutls_certificate_set_x509_key_mem2(keys->credentials, &cert_text, &key_text, GNUTLS_X509_FMT_PEM,
                                                          NULL, 0);
        if (status >= 0)
            status = gnutls_certificate_get_x509_crt(keys->credentials, 0, &keys->chain, &keys->chain_count);
        if (status < 0) {
            keys->chain_count = 0;
            (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES, "TLS certificate %s with key %s: %s", files->cert,
                           files->key, gnutls_strerror(status));
            err = ERR_INVALID;
        }
    }
    buffer_release(&cert);
    secret_release(&key);
    return err;
}

static time_t earliest_expiry(const gnutls_datum_t *pem)
{
    gnutls_x509_crt_t *certs = NULL;
    unsigned count = 0;
    time_t earliest = -1;
    if (gnutls_x509_crt_list_import2(&certs, &count, pem, GNUTLS_X509_FMT_PEM, 0) < 0) return -1;
    for (unsigned i = 0; i < count; i++) {
        const time_t expiry = gnutls_x509_crt_get_expiration_time(certs[i]);
        if (expiry >= 0 && (earliest < 0 || expiry < earliest)) earliest = expiry;
        gnutls_x509_crt_deinit(certs[i]);
    }
    gnutls_free(certs);
    return earliest;
}

static enum err add_authorities(struct tls_keys *keys, const struct tls_files *files,
                                char ret_error[TLS_KEYS_ERROR_BYTES])
{
    struct buffer text = { 0 };
    enum err err = read_pem("TLS CA certificates", files->ca, &text, ret_error);
    if (err != ERR_OK) return err;
    const gnutls_datum_t pem = datum(&text);
    const int count = gnutls_certificate_set_x509_trust_mem(keys->credentials, &pem, GNUTLS_X509_FMT_PEM);
    if (count > 0) keys->ca_expiry = earliest_expiry(&pem);
    buffer_release(&text);
    if (count > 0) return ERR_OK;
    return fail(ret_error, ERR_INVALID, "TLS CA certificates", files->ca,
                count < 0 ? gnutls_strerror(count) : "the file contains no certificate");
}

/* GnuTLS knows only the trust store of the distribution that built it, and the release archive carries Debian's. */
static bool add_system_authorities(struct tls_keys *keys)
{
    static const char *const bundles[] = {
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora, Amazon Linux */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    int count = gnutls_certificate_set_x509_system_trust(keys->credentials);
    for (size_t i = 0; count <= 0 && i < sizeof bundles / sizeof *bundles; i++)
        count = gnutls_certificate_set_x509_trust_file(keys->credentials, bundles[i], GNUTLS_X509_FMT_PEM);
    return count > 0;
}

enum err tls_keys_read(const struct tls_files *files, struct tls_keys **ret_keys, char ret_error[TLS_KEYS_ERROR_BYTES])
{
    struct tls_keys *keys = mem_alloc_zero(1, sizeof *keys);
    (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES, "TLS: %s", err_text(ERR_NOMEM));
    if (!keys) return ERR_NOMEM;
    atomic_store(&keys->holders, 1);
    keys->ca_expiry = -1;
    enum err err = ERR_OK;
    if (gnutls_certificate_allocate_credentials(&keys->credentials) < 0 ||
        gnutls_priority_init(&keys->priorities, PRIORITIES, NULL) < 0)
        err = ERR_NOMEM;
    if (err == ERR_OK && files->cert[0]) err = add_pair(keys, files, ret_error);
    keys->validity = chain_validity(keys);
    if (err == ERR_OK && files->ca[0]) err = add_authorities(keys, files, ret_error);
    if (err == ERR_OK && !files->ca[0] && files->trusts_system && !add_system_authorities(keys)) {
        (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES,
                       "the system trust store has no CA certificates; install the package ca-certificates, or use %s",
                       files->ca_option ? files->ca_option : "--tls-ca");
        err = ERR_NOT_FOUND;
    }
    if (err == ERR_OK)
        *ret_keys = keys;
    else
        tls_keys_drop(keys);
    return err;
}

struct tls_keys *tls_keys_hold(struct tls_keys *keys)
{
    atomic_fetch_add(&keys->holders, 1);
    return keys;
}

void tls_keys_drop(struct tls_keys *keys)
{
    if (!keys || atomic_fetch_sub(&keys->holders, 1) > 1) return;
    if (keys->credentials) gnutls_certificate_free_credentials(keys->credentials);
    if (keys->priorities) gnutls_priority_deinit(keys->priorities);
    for (unsigned i = 0; i < keys->chain_count; i++) gnutls_x509_crt_deinit(keys->chain[i]);
    gnutls_free(keys->chain);
    mem_free(keys);
}

struct tls_validity tls_keys_validity(const struct tls_keys *keys)
{
    return keys->validity;
}

bool tls_keys_verify(const struct tls_keys *keys, char ret_reason[TLS_KEYS_REASON_BYTES])
{
    gnutls_typed_vdata_st purpose = { .type = GNUTLS_DT_KEY_PURPOSE_OID,
                                      .data = (void *)(uintptr_t)GNUTLS_KP_TLS_WWW_SERVER };
    gnutls_x509_trust_list_t trusted;
    gnutls_datum_t text = { 0 };
    unsigned status = 0;
    gnutls_certificate_get_trust_list(keys->credentials, &trusted);
    int error =
        gnutls_x509_trust_list_verify_crt2(trusted, keys->chain, keys->chain_count, &purpose, 1, 0, &status, NULL);
    if (error == 0 && status == 0) return true;
    if (error == 0) error = gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0);
    (void)snprintf(ret_reason, TLS_KEYS_REASON_BYTES, "%s",
                   error < 0 ? gnutls_strerror(error) : (const char *)text.data);
    gnutls_free(text.data);
    return false;
}

time_t tls_keys_ca_expiry(const struct tls_keys *keys)
{
    return keys->ca_expiry;
}

void *tls_keys_credentials(const struct tls_keys *keys)
{
    return keys->credentials;
}

void *tls_keys_priorities(const struct tls_keys *keys)
{
    return keys->priorities;
}
