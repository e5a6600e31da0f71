/* SPDX-License-Identifier: Apache-2.0 */
/* Test certificates: a CA and the certificates that it issues, as files in a temporary directory. */
#ifndef QUIPU_TEST_UNIT_NET_TLS_FIXTURE_H
#define QUIPU_TEST_UNIT_NET_TLS_FIXTURE_H

#include "test/unit/testing.h"

#include "net/tls_keys.h"

#include <arpa/inet.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

struct authority {
    gnutls_x509_privkey_t key;
    gnutls_x509_crt_t cert;
    char folder[64], ca[96], cert_path[96], key_path[96]; /* the last two: of the latest certificate issued */
};

static inline void write_pem(const char *path, const gnutls_datum_t *pem)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(pem->data, 1, pem->size, file), pem->size);
    assert_int_equal(fclose(file), 0);
}

/* name: a DNS name, an IP address, or "CN=..." for a certificate without alternative names. */
static inline void certificate_set_name(gnutls_x509_crt_t cert, const char *name)
{
    uint8_t ip[sizeof(struct in6_addr)];
    const bool is_common_name = strncmp(name, "CN=", 3) == 0;
    const unsigned ip_bytes = inet_pton(AF_INET, name, ip) == 1 ? 4 : inet_pton(AF_INET6, name, ip) == 1 ? 16 : 0;
    assert_int_equal(gnutls_x509_crt_set_dn(cert, is_common_name ? name : "CN=somebody", NULL), 0);
    if (ip_bytes > 0)
        assert_int_equal(
            gnutls_x509_crt_set_subject_alt_name(cert, GNUTLS_SAN_IPADDRESS, ip, ip_bytes, GNUTLS_FSAN_SET), 0);
    else if (!is_common_name)
        assert_int_equal(gnutls_x509_crt_set_subject_alt_name(cert, GNUTLS_SAN_DNSNAME, name, (unsigned)strlen(name),
                                                              GNUTLS_FSAN_SET),
                         0);
}

/* purpose: the extended key usage; NULL: any. signer: NULL for a self-signed certificate. */
static inline gnutls_x509_crt_t certificate_new(gnutls_x509_privkey_t key, const char *name, const char *purpose,
                                                const struct authority *signer)
{
    static uint8_t serial = 1;
    gnutls_x509_crt_t cert;
    assert_int_equal(gnutls_x509_crt_init(&cert), 0);
    assert_int_equal(gnutls_x509_crt_set_version(cert, 3), 0);
    assert_int_equal(gnutls_x509_crt_set_serial(cert, &serial, 1), 0);
    serial++;
    assert_int_equal(gnutls_x509_crt_set_activation_time(cert, time(NULL) - 3600), 0);
    assert_int_equal(gnutls_x509_crt_set_expiration_time(cert, time(NULL) + 3600), 0);
    certificate_set_name(cert, name);
    assert_int_equal(gnutls_x509_crt_set_key(cert, key), 0);
    assert_int_equal(gnutls_x509_crt_set_ca_status(cert, signer == NULL), 0);
    if (purpose) assert_int_equal(gnutls_x509_crt_set_key_purpose_oid(cert, purpose, 0), 0);
    assert_int_equal(
        gnutls_x509_crt_sign2(cert, signer ? signer->cert : cert, signer ? signer->key : key, GNUTLS_DIG_SHA256, 0), 0);
    return cert;
}

static inline gnutls_x509_privkey_t key_new(void)
{
    gnutls_x509_privkey_t key;
    assert_int_equal(gnutls_x509_privkey_init(&key), 0);
    assert_int_equal(
        gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA, GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0), 0);
    return key;
}

static inline void authority_init(struct authority *a)
{
    gnutls_datum_t pem;
    memset(a, 0, sizeof *a);
    (void)snprintf(a->folder, sizeof a->folder, "/tmp/quipu-tls-XXXXXX");
    assert_non_null(mkdtemp(a->folder));
    (void)snprintf(a->ca, sizeof a->ca, "%s/ca.pem", a->folder);
    (void)snprintf(a->cert_path, sizeof a->cert_path, "%s/cert.pem", a->folder);
    (void)snprintf(a->key_path, sizeof a->key_path, "%s/key.pem", a->folder);
    a->key = key_new();
    a->cert = certificate_new(a->key, "CN=authority", NULL, NULL);
    assert_int_equal(gnutls_x509_crt_export2(a->cert, GNUTLS_X509_FMT_PEM, &pem), 0);
    write_pem(a->ca, &pem);
    gnutls_free(pem.data);
}

static inline void authority_release(struct authority *a)
{
    (void)unlink(a->ca);
    (void)unlink(a->cert_path);
    (void)unlink(a->key_path);
    assert_int_equal(rmdir(a->folder), 0);
    gnutls_x509_crt_deinit(a->cert);
    gnutls_x509_privkey_deinit(a->key);
}

/* Issues a certificate, and writes it and its key to files. */
static inline void authority_issue(struct authority *a, const char *name, const char *purpose)
{
    gnutls_datum_t pem;
    gnutls_x509_privkey_t key = key_new();
    gnutls_x509_crt_t cert = certificate_new(key, name, purpose, a);
    assert_int_equal(gnutls_x509_crt_export2(cert, GNUTLS_X509_FMT_PEM, &pem), 0);
    write_pem(a->cert_path, &pem);
    gnutls_free(pem.data);
    assert_int_equal(gnutls_x509_privkey_export2(key, GNUTLS_X509_FMT_PEM, &pem), 0);
    write_pem(a->key_path, &pem);
    gnutls_free(pem.data);
    gnutls_x509_crt_deinit(cert);
    gnutls_x509_privkey_deinit(key);
}

/* Keys with a certificate from `a` that trust the CA `trusted` (NULL: none). */
static inline struct tls_keys *keys_of(struct authority *a, const char *name, const char *purpose,
                                       const struct authority *trusted)
{
    struct tls_keys *keys = NULL;
    char error[TLS_KEYS_ERROR_BYTES];
    authority_issue(a, name, purpose);
    const struct tls_files files = { .cert = a->cert_path, .key = a->key_path, .ca = trusted ? trusted->ca : "" };
    assert_ok(tls_keys_read(&files, &keys, error));
    return keys;
}

#endif
