/* SPDX-License-Identifier: Apache-2.0 */
/* Both ends of a TLS session in memory, and hostile input to one. */
#include "test/unit/testing.h"

#include "net/tls.h"
#include "test/unit/net/tls_fixture.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

static struct authority ours, others;

struct pair {
    struct tls *client, *server;
    struct buffer to_client, to_server; /* the plaintext that each has received */
    enum err client_err, server_err;
};

static struct tls *end_new(struct tls_keys *keys, struct tls_options options)
{
    struct tls *t = NULL;
    options.keys = keys;
    assert_ok(tls_new(&options, &t));
    tls_keys_drop(keys); /* the session holds a reference */
    return t;
}

static struct pair pair_of(struct tls *client, struct tls *server)
{
    return (struct pair){ .client = client, .server = server };
}

/* A client that trusts `trusted`, and a server with a certificate from `ours`. */
static struct pair pair_new(const char *host, const struct authority *trusted)
{
    const struct tls_options client = { .is_client = true, .demand = TLS_VERIFY_REQUIRED, .host = host };
    return pair_of(end_new(keys_of(&ours, "me", NULL, trusted), client),
                   end_new(keys_of(&ours, "node.example", NULL, NULL), (struct tls_options){ 0 }));
}

static void pair_free(struct pair *p)
{
    tls_free(p->client);
    tls_free(p->server);
    buffer_release(&p->to_client);
    buffer_release(&p->to_server);
}

/* Delivers the output of `from` in pieces, each ending at a guard page. */
static enum err deliver(struct tls *from, struct tls *to, struct buffer *plain, size_t piece)
{
    struct buffer ciphertext = *tls_output(from);
    *tls_output(from) = (struct buffer){ 0 };
    enum err err = ERR_OK;
    for (size_t at = 0; at < ciphertext.len && err == ERR_OK; at += piece) {
        struct fenced part =
            fenced_copy(bytes_of(ciphertext.ptr + at, ciphertext.len - at < piece ? ciphertext.len - at : piece));
        err = tls_take(to, part.bytes, plain);
        fenced_release(&part);
    }
    buffer_release(&ciphertext);
    return err;
}

/* Exchanges data until neither side has output. */
static void exchange(struct pair *p, size_t piece)
{
    if (!tls_is_ready(p->client) && p->client_err == ERR_OK)
        p->client_err = tls_take(p->client, bytes_of(NULL, 0), &p->to_client);
    while (tls_output(p->client)->len > 0 || tls_output(p->server)->len > 0) {
        enum err err = deliver(p->client, p->server, &p->to_server, piece);
        if (p->server_err == ERR_OK) p->server_err = err;
        err = deliver(p->server, p->client, &p->to_client, piece);
        if (p->client_err == ERR_OK) p->client_err = err;
    }
}

static void assert_received(struct buffer *received, const char *text)
{
    assert_int_equal(received->len, strlen(text));
    assert_memory_equal(received->ptr, text, strlen(text));
    buffer_clear(received);
}

static void test_data_arrives_however_the_input_is_split(void **state)
{
    (void)state;
    static const size_t pieces[] = { 1, 2, 3, 5, 7, 100, 1000, SIZE_MAX / 2 };
    for (size_t i = 0; i < sizeof pieces / sizeof *pieces; i++) {
        struct pair p = pair_new("node.example", &ours);
        exchange(&p, pieces[i]);
        assert_true(tls_is_ready(p.client) && tls_is_ready(p.server));
        assert_ok(tls_put(p.client, bytes_of_text("PING")));
        assert_ok(tls_put(p.client, bytes_of_text("PING")));
        assert_ok(tls_put(p.server, bytes_of_text("hello")));
        exchange(&p, pieces[i]);
        assert_received(&p.to_server, "PINGPING");
        assert_received(&p.to_client, "hello");
        pair_free(&p);
    }
}

static void test_a_long_text_is_many_records(void **state)
{
    (void)state;
    struct pair p = pair_new("node.example", &ours);
    uint8_t *text = malloc(300000);
    assert_non_null(text);
    for (size_t i = 0; i < 300000; i++) text[i] = (uint8_t)(i * 7 / 3);
    exchange(&p, 4096);
    assert_ok(tls_put(p.server, bytes_of(text, 300000)));
    exchange(&p, 65536);
    assert_int_equal(p.to_client.len, 300000);
    assert_memory_equal(p.to_client.ptr, text, 300000);
    free(text);
    pair_free(&p);
}

static void test_half_closed_session_still_receives(void **state)
{
    (void)state;
    struct pair p = pair_new("node.example", &ours);
    exchange(&p, 4096);
    assert_ok(tls_put(p.client, bytes_of_text("last")));
    tls_end(p.client);
    tls_end(p.client);
    exchange(&p, 4096);
    assert_received(&p.to_server, "last");
    assert_true(tls_has_ended(p.server) && !tls_has_ended(p.client));
    assert_ok(tls_put(p.server, bytes_of_text("reply")));
    tls_end(p.server);
    exchange(&p, 4096);
    assert_received(&p.to_client, "reply");
    assert_true(tls_has_ended(p.client));
    assert_ok(tls_take(p.server, bytes_of_text("behind the end"), &p.to_server));
    assert_int_equal(p.to_server.len, 0);
    pair_free(&p);
}

static void test_a_changed_byte_ends_the_session(void **state)
{
    (void)state;
    for (size_t at = 0; at < 30; at++) {
        struct pair p = pair_new("node.example", &ours);
        exchange(&p, 4096);
        assert_ok(tls_put(p.client, bytes_of_text("INCR hits")));
        assert_true(tls_output(p.client)->len > 30);
        tls_output(p.client)->ptr[at] ^= 1;
        const enum err err = deliver(p.client, p.server, &p.to_server, 4096);
        /* A larger length just waits for more input. In TLS 1.3 the outer type and version are ignored. */
        if (err == ERR_OK) assert_in_range(at, 0, 4);
        if (err != ERR_OK) assert_true(tls_reason(p.server)[0] != '\0');
        if (err != ERR_OK) assert_err(tls_put(p.server, bytes_of_text("x")), ERR_CORRUPT);
        if (at > 2) assert_int_equal(p.to_server.len, 0);
        pair_free(&p);
    }
}

static void test_garbage_is_no_handshake(void **state)
{
    (void)state;
    static const char *const inputs[] = {
        "\x16GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x00\x05\x01\x00\x00\x01\x00",
        "\x17\x03\x03\x00\x01x",      "\x16\x03\x01\xff\xffzzzzzzzz",
        "*1\r\n$4\r\nPING\r\n",
    };
    static const size_t lengths[] = { 19, 10, 6, 13, 14 };
    for (size_t i = 0; i < sizeof inputs / sizeof *inputs; i++) {
        struct pair p = pair_new("node.example", &ours);
        assert_err(tls_take(p.server, bytes_of(inputs[i], lengths[i]), &p.to_server), ERR_CORRUPT);
        assert_true(tls_reason(p.server)[0] != '\0' && !tls_is_ready(p.server));
        assert_err(tls_take(p.server, bytes_of_text("more"), &p.to_server), ERR_CORRUPT);
        pair_free(&p);
    }
}

/* A client that announces a first message of 16 MiB is rejected early. */
static void test_handshake_message_size_is_limited(void **state)
{
    (void)state;
    struct pair p = pair_new("node.example", &ours);
    uint8_t record[5 + 4096] = { 0x16, 3, 1, 0x10, 0, 1, 0xff, 0xff, 0xff };
    enum err err = ERR_OK;
    size_t total = 0;
    for (; err == ERR_OK && total < (1u << 20); total += sizeof record) {
        err = tls_take(p.server, bytes_of(record, sizeof record), &p.to_server);
        memset(record + 5, 0, 9);
    }
    assert_err(err, ERR_CORRUPT);
    assert_in_range(total, 1, 80u << 10);
    pair_free(&p);
}

/* Certificates */

static void test_a_server_of_another_name_or_authority_is_refused(void **state)
{
    (void)state;
    struct pair p = pair_new("other.example", &ours);
    exchange(&p, 4096);
    assert_err(p.client_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.client), "name"));
    assert_err(p.server_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.server), "received alert: "));
    pair_free(&p);
    p = pair_new("node.example", &others);
    exchange(&p, 4096);
    assert_err(p.client_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.client), "NOT trusted"));
    pair_free(&p);
}

struct client_case {
    struct authority *from; /* NULL: has no certificate */
    const char *purpose;
    enum tls_demand demand;
    bool is_admitted, is_server;
};

static void test_client_certificate_policy_is_enforced(void **state)
{
    (void)state;
    const struct client_case cases[] = {
        { NULL, NULL, TLS_VERIFY_NONE, true, false },
        { NULL, NULL, TLS_VERIFY_OPTIONAL, true, false },
        { NULL, NULL, TLS_VERIFY_REQUIRED, false, false },
        { &ours, NULL, TLS_VERIFY_REQUIRED, true, true },
        { &ours, GNUTLS_KP_TLS_WWW_SERVER, TLS_VERIFY_REQUIRED, true, true },
        { &ours, GNUTLS_KP_TLS_WWW_CLIENT, TLS_VERIFY_REQUIRED, true, false },
        { &others, NULL, TLS_VERIFY_NONE, true, false },
        { &others, NULL, TLS_VERIFY_OPTIONAL, false, false },
        { &others, NULL, TLS_VERIFY_REQUIRED, false, false },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct client_case *g = &cases[i];
        const struct tls_files none = { "", "", "", false, NULL };
        struct tls_keys *keys = NULL;
        char error[TLS_KEYS_ERROR_BYTES];
        if (g->from)
            keys = keys_of(g->from, "guest", g->purpose, NULL);
        else
            assert_ok(tls_keys_read(&none, &keys, error));
        struct tls_options server = { .requests_certificate = true, .demand = g->demand };
        struct pair p = pair_of(end_new(keys, (struct tls_options){ .is_client = true }),
                                end_new(keys_of(&ours, "node", NULL, &ours), server));
        exchange(&p, 4096);
        assert_err(p.server_err, g->is_admitted ? ERR_OK : ERR_CORRUPT);
        assert_int_equal(tls_is_ready(p.server), g->is_admitted);
        assert_int_equal(tls_is_server(p.server), g->is_server);
        pair_free(&p);
    }
}

/* A finished handshake in which both ends have such a certificate. */
static struct pair pair_presenting(const char *name, const char *purpose)
{
    struct pair p =
        pair_of(end_new(keys_of(&ours, name, purpose, &ours), (struct tls_options){ .is_client = true }),
                end_new(keys_of(&ours, name, purpose, &ours), (struct tls_options){ .requests_certificate = true }));
    exchange(&p, 4096);
    assert_true(tls_is_ready(p.client) && tls_is_ready(p.server));
    return p;
}

static void test_only_an_explicit_server_auth_is_listed(void **state)
{
    (void)state;
    const char *const purposes[] = { GNUTLS_KP_TLS_WWW_SERVER, NULL, GNUTLS_KP_ANY, GNUTLS_KP_TLS_WWW_CLIENT,
                                     GNUTLS_KP_TLS_WWW_SERVER "0" };
    for (size_t i = 0; i < sizeof purposes / sizeof *purposes; i++) {
        struct pair p = pair_presenting("node", purposes[i]);
        assert_int_equal(tls_lists_server_auth(p.server), i == 0);
        assert_int_equal(tls_lists_server_auth(p.client), i == 0);
        pair_free(&p);
    }
}

static void test_which_hosts_a_certificate_names(void **state)
{
    (void)state;
    const struct {
        const char *name, *host;
        bool is_named;
    } cases[] = {
        { "a.example", "a.example", true },
        { "a.example", "A.Example.", true },
        { "a.example", "a.example.org", false },
        { "a.example", "a", false },
        { "a.example", ".", false },
        { "a.example", "somebody", false }, /* its common name */
        { "*.db.example", "a.db.example", true },
        { "*.db.example", "a.b.db.example", false },
        { "*.db.example", "db.example", false },
        { "*", "localhost", false },
        { "*.0.0.1", "10.0.0.1", false },
        { "10.0.0.1", "10.0.0.1", true },
        { "10.0.0.1", "10.0.0.10", false },
        { "10.0.0.1", "somebody", false },
        { "fd00::1", "FD00:0::1", true },
        { "fd00::1", "fd00::2", false },
        { "CN=a.example", "a.example", true },
        { "CN=10.0.0.1", "10.0.0.1", true },
        { "CN=*.0.0.1", "10.0.0.1", false },
        { "CN=app", "a.example", false },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct pair p = pair_presenting(cases[i].name, NULL);
        if (tls_names_host(p.server, cases[i].host) != cases[i].is_named ||
            tls_names_host(p.client, cases[i].host) != cases[i].is_named)
            fail_msg("wrong result for the certificate %s and the host %s", cases[i].name, cases[i].host);
        pair_free(&p);
    }
}

static void test_a_missing_certificate_lists_and_names_nothing(void **state)
{
    (void)state;
    struct pair p = pair_new("node.example", &ours); /* the server requests none */
    assert_false(tls_names_host(p.client, "node.example"));
    exchange(&p, 4096);
    assert_true(tls_names_host(p.client, "node.example"));
    assert_false(tls_names_host(p.server, "me"));
    assert_false(tls_lists_server_auth(p.server));
    pair_free(&p);
}

static void refuse_files(const char *cert, const char *key, const char *ca, const char *expected)
{
    const struct tls_files files = { .cert = cert, .key = key, .ca = ca };
    struct tls_keys *keys = NULL;
    char error[TLS_KEYS_ERROR_BYTES];
    assert_true(tls_keys_read(&files, &keys, error) != ERR_OK);
    assert_null(keys);
    if (!strstr(error, expected)) fail_msg("\"%s\" does not say \"%s\"", error, expected);
}

static void test_bad_files_are_named(void **state)
{
    (void)state;
    authority_issue(&ours, "node", NULL);
    refuse_files("/nowhere", ours.key_path, "", "TLS certificate /nowhere: No such file");
    refuse_files(ours.cert_path, "/nowhere", "", "TLS key /nowhere: No such file");
    refuse_files(ours.ca, ours.key_path, "", "do not match");
    refuse_files(ours.key_path, ours.key_path, "", "TLS certificate /");
    refuse_files("", "", ours.key_path, "TLS CA certificates /");
    refuse_files("", "", "/dev/null", "TLS CA certificates /dev/null: ");
}

/* A raw GnuTLS client */

struct raw_client {
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
    struct buffer in, out;
};

static ssize_t raw_pull(gnutls_transport_ptr_t context, void *to, size_t len)
{
    struct raw_client *s = context;
    if (s->in.len == 0) {
        gnutls_transport_set_errno(s->session, EAGAIN);
        return -1;
    }
    if (len > s->in.len) len = s->in.len;
    memcpy(to, s->in.ptr, len);
    buffer_drop(&s->in, len);
    return (ssize_t)len;
}

static ssize_t raw_push(gnutls_transport_ptr_t context, const void *from, size_t len)
{
    struct raw_client *s = context;
    buffer_bytes(&s->out, bytes_of(from, len));
    return (ssize_t)len;
}

static void raw_init(struct raw_client *s, const char *priorities)
{
    memset(s, 0, sizeof *s);
    assert_int_equal(gnutls_init(&s->session, GNUTLS_CLIENT | GNUTLS_NONBLOCK), 0);
    assert_int_equal(gnutls_certificate_allocate_credentials(&s->credentials), 0);
    assert_int_equal(gnutls_credentials_set(s->session, GNUTLS_CRD_CERTIFICATE, s->credentials), 0);
    assert_int_equal(gnutls_priority_set_direct(s->session, priorities, NULL), 0);
    gnutls_transport_set_ptr(s->session, s);
    gnutls_transport_set_pull_function(s->session, raw_pull);
    gnutls_transport_set_push_function(s->session, raw_push);
}

static void raw_release(struct raw_client *s)
{
    gnutls_deinit(s->session);
    gnutls_certificate_free_credentials(s->credentials);
    buffer_release(&s->in);
    buffer_release(&s->out);
}

/* Runs a handshake or renegotiation, and returns the first error of either side. */
static enum err raw_handshake(struct raw_client *s, struct tls *server, struct buffer *plain)
{
    enum err err = ERR_OK;
    for (;;) {
        const int status = gnutls_handshake(s->session);
        if (s->out.len > 0) err = tls_take(server, buffer_view(&s->out), plain);
        buffer_clear(&s->out);
        buffer_bytes(&s->in, buffer_view(tls_output(server)));
        buffer_clear(tls_output(server));
        if (err != ERR_OK || status == 0) return err;
        if (status != GNUTLS_E_AGAIN) return ERR_INVALID;
    }
}

static void test_old_versions_are_refused(void **state)
{
    (void)state;
    static const char *const versions[] = { "NORMAL:-VERS-ALL:+VERS-TLS1.0:%COMPAT", "NORMAL:-VERS-ALL:+VERS-TLS1.1",
                                            "NORMAL:-VERS-ALL:+VERS-TLS1.2", "NORMAL:-VERS-ALL:+VERS-TLS1.3" };
    for (size_t i = 0; i < sizeof versions / sizeof *versions; i++) {
        struct raw_client s;
        struct buffer plain = { 0 };
        struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
        raw_init(&s, versions[i]);
        assert_err(raw_handshake(&s, server, &plain), i < 2 ? ERR_CORRUPT : ERR_OK);
        raw_release(&s);
        tls_free(server);
        buffer_release(&plain);
    }
}

static void test_renegotiation_is_refused(void **state)
{
    (void)state;
    struct raw_client s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    raw_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.2");
    assert_ok(raw_handshake(&s, server, &plain));
    assert_err(raw_handshake(&s, server, &plain), ERR_CORRUPT);
    assert_string_equal(tls_reason(server), "renegotiation is not supported");
    raw_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

/* A TLS 1.3 key update is a control message. Data after it in the same input must still be delivered. */
static void test_data_after_a_key_update_is_delivered(void **state)
{
    (void)state;
    struct raw_client s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    raw_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.3");
    assert_ok(raw_handshake(&s, server, &plain));
    assert_int_equal(gnutls_session_key_update(s.session, GNUTLS_KU_PEER), 0);
    assert_int_equal(gnutls_record_send(s.session, "a", 1), 1);
    assert_int_equal(gnutls_session_key_update(s.session, 0), 0);
    assert_int_equal(gnutls_record_send(s.session, "b", 1), 1);
    assert_ok(tls_take(server, buffer_view(&s.out), &plain));
    assert_received(&plain, "ab");
    char received[2];
    assert_ok(tls_put(server, bytes_of_text("c")));
    buffer_bytes(&s.in, buffer_view(tls_output(server)));
    /* the server's key update */
    assert_int_equal(gnutls_record_recv(s.session, received, sizeof received), GNUTLS_E_AGAIN);
    assert_int_equal(gnutls_record_recv(s.session, received, sizeof received), 1);
    assert_int_equal(received[0], 'c');
    raw_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

/* Appends a TLS 1.3 record that GnuTLS would not send: of any type, as the nth since the handshake. */
static void raw_forge_record(struct raw_client *s, uint8_t type, struct bytes content, uint8_t nth)
{
    gnutls_datum_t iv, key;
    uint8_t seq[8], nonce[12], inner[1024], ciphertext[5 + sizeof inner + 16] = { 23, 3, 3 };
    gnutls_aead_cipher_hd_t cipher;
    size_t len = sizeof ciphertext - 5;
    assert_int_equal(gnutls_record_get_state(s->session, 0, NULL, &iv, &key, seq), 0);
    assert_int_equal(iv.size, sizeof nonce);
    memcpy(nonce, iv.data, sizeof nonce);
    for (int i = 0; i < 8; i++) nonce[4 + i] ^= seq[i];
    nonce[11] ^= nth; /* the state's sequence number is still 0 */
    memcpy(inner, content.ptr, content.len);
    inner[content.len] = type;
    ciphertext[3] = (uint8_t)((content.len + 17) >> 8);
    ciphertext[4] = (uint8_t)(content.len + 17);
    assert_int_equal(gnutls_aead_cipher_init(&cipher, gnutls_cipher_get(s->session), &key), 0);
    assert_int_equal(gnutls_aead_cipher_encrypt(cipher, nonce, sizeof nonce, ciphertext, 5, 16, inner, content.len + 1,
                                                ciphertext + 5, &len),
                     0);
    gnutls_aead_cipher_deinit(cipher);
    buffer_bytes(&s->out, bytes_of(ciphertext, 5 + len));
}

/* A 16 MiB handshake message that starts after the handshake, with application data between its parts. */
static void test_endless_message_interleaved_with_data_is_rejected(void **state)
{
    (void)state;
    struct raw_client s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    const uint8_t part[1000] = { 24, 0xff, 0xff, 0xff };
    raw_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.3");
    assert_ok(raw_handshake(&s, server, &plain));
    raw_forge_record(&s, 23, bytes_of_text("text"), 0);
    assert_ok(tls_take(server, buffer_view(&s.out), &plain));
    assert_received(&plain, "text");
    enum err err = ERR_OK;
    uint8_t nth = 1;
    for (; nth < 200 && err == ERR_OK; nth++) {
        buffer_clear(&s.out);
        raw_forge_record(&s, nth % 2 ? 22 : 23, bytes_of(part, sizeof part), nth);
        err = tls_take(server, buffer_view(&s.out), &plain);
    }
    assert_err(err, ERR_CORRUPT);
    raw_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

static enum err handshake_and_send(void *context)
{
    struct tls_keys *keys = context;
    const struct tls_options server = { .keys = keys }, client = { .keys = keys, .is_client = true };
    struct pair p = { 0 };
    enum err err = tls_new(&client, &p.client);
    if (err == ERR_OK) err = tls_new(&server, &p.server);
    if (err == ERR_OK) exchange(&p, 65536);
    if (err == ERR_OK) err = p.client_err == ERR_OK ? p.server_err : p.client_err;
    if (err == ERR_OK) err = tls_put(p.client, bytes_of_text("PING"));
    if (err == ERR_OK) err = deliver(p.client, p.server, &p.to_server, 65536);
    pair_free(&p);
    return err;
}

static void test_a_lack_of_memory_is_an_error(void **state)
{
    (void)state;
    struct tls_keys *keys = keys_of(&ours, "node", NULL, NULL);
    assert_true(each_allocation_fails(handshake_and_send, keys) > 4);
    tls_keys_drop(keys);
}

static int begin(void **state)
{
    (void)state;
    authority_init(&ours);
    authority_init(&others);
    return 0;
}

static int end(void **state)
{
    (void)state;
    authority_release(&ours);
    authority_release(&others);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_data_arrives_however_the_input_is_split),
        cmocka_unit_test(test_a_long_text_is_many_records),
        cmocka_unit_test(test_half_closed_session_still_receives),
        cmocka_unit_test(test_a_changed_byte_ends_the_session),
        cmocka_unit_test(test_garbage_is_no_handshake),
        cmocka_unit_test(test_handshake_message_size_is_limited),
        cmocka_unit_test(test_a_server_of_another_name_or_authority_is_refused),
        cmocka_unit_test(test_client_certificate_policy_is_enforced),
        cmocka_unit_test(test_only_an_explicit_server_auth_is_listed),
        cmocka_unit_test(test_which_hosts_a_certificate_names),
        cmocka_unit_test(test_a_missing_certificate_lists_and_names_nothing),
        cmocka_unit_test(test_bad_files_are_named),
        cmocka_unit_test(test_old_versions_are_refused),
        cmocka_unit_test(test_renegotiation_is_refused),
        cmocka_unit_test(test_data_after_a_key_update_is_delivered),
        cmocka_unit_test(test_endless_message_interleaved_with_data_is_rejected),
        cmocka_unit_test(test_a_lack_of_memory_is_an_error),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
