/* SPDX-License-Identifier: Apache-2.0 */
/* Two ends of a session in memory, and what strangers may send to one. */
#include "test/unit/testing.h"

#include "net/tls.h"
#include "test/unit/net/tls_fixture.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

static struct authority ours, others;

struct pair {
    struct tls *client, *server;
    struct buffer to_client, to_server; /* what each has heard */
    enum err client_err, server_err;
};

static struct tls *end_new(struct tls_keys *keys, struct tls_options options)
{
    struct tls *t = NULL;
    options.keys = keys;
    assert_ok(tls_new(&options, &t));
    tls_keys_drop(keys); /* the session holds them */
    return t;
}

static struct pair pair_of(struct tls *client, struct tls *server)
{
    return (struct pair){ .client = client, .server = server };
}

/* A client that believes `believed`, and a server for whom `ours` vouches. */
static struct pair pair_new(const char *host, const struct authority *believed)
{
    const struct tls_options client = { .begins = true, .demand = TLS_DEMANDS_ONE, .host = host };
    return pair_of(end_new(keys_of(&ours, "me", NULL, believed), client),
                   end_new(keys_of(&ours, "node.example", NULL, NULL), (struct tls_options){ 0 }));
}

static void pair_free(struct pair *p)
{
    tls_free(p->client);
    tls_free(p->server);
    buffer_release(&p->to_client);
    buffer_release(&p->to_server);
}

/* Brings what `from` has for `to` there, in pieces; each flush against an unmapped page. */
static enum err carry(struct tls *from, struct tls *to, struct buffer *plain, size_t piece)
{
    struct buffer coded = *tls_coded(from);
    *tls_coded(from) = (struct buffer){ 0 };
    enum err err = ERR_OK;
    for (size_t at = 0; at < coded.len && err == ERR_OK; at += piece) {
        struct fenced part = fenced_copy(bytes_of(coded.ptr + at, coded.len - at < piece ? coded.len - at : piece));
        err = tls_take(to, part.bytes, plain);
        fenced_release(&part);
    }
    buffer_release(&coded);
    return err;
}

/* Until neither has anything to say. */
static void talk(struct pair *p, size_t piece)
{
    if (!tls_is_ready(p->client) && p->client_err == ERR_OK)
        p->client_err = tls_take(p->client, bytes_of(NULL, 0), &p->to_client);
    while (tls_coded(p->client)->len > 0 || tls_coded(p->server)->len > 0) {
        enum err err = carry(p->client, p->server, &p->to_server, piece);
        if (p->server_err == ERR_OK) p->server_err = err;
        err = carry(p->server, p->client, &p->to_client, piece);
        if (p->client_err == ERR_OK) p->client_err = err;
    }
}

static void assert_heard(struct buffer *heard, const char *text)
{
    assert_int_equal(heard->len, strlen(text));
    assert_memory_equal(heard->ptr, text, strlen(text));
    buffer_clear(heard);
}

static void test_both_ends_hear_each_other_however_the_bytes_are_cut(void **state)
{
    (void)state;
    static const size_t pieces[] = { 1, 2, 3, 5, 7, 100, 1000, SIZE_MAX / 2 };
    for (size_t i = 0; i < sizeof pieces / sizeof *pieces; i++) {
        struct pair p = pair_new("node.example", &ours);
        talk(&p, pieces[i]);
        assert_true(tls_is_ready(p.client) && tls_is_ready(p.server));
        assert_ok(tls_put(p.client, bytes_of_text("PING")));
        assert_ok(tls_put(p.client, bytes_of_text("PING")));
        assert_ok(tls_put(p.server, bytes_of_text("hello")));
        talk(&p, pieces[i]);
        assert_heard(&p.to_server, "PINGPING");
        assert_heard(&p.to_client, "hello");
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
    talk(&p, 4096);
    assert_ok(tls_put(p.server, bytes_of(text, 300000)));
    talk(&p, 65536);
    assert_int_equal(p.to_client.len, 300000);
    assert_memory_equal(p.to_client.ptr, text, 300000);
    free(text);
    pair_free(&p);
}

static void test_who_has_ended_may_still_listen(void **state)
{
    (void)state;
    struct pair p = pair_new("node.example", &ours);
    talk(&p, 4096);
    assert_ok(tls_put(p.client, bytes_of_text("last")));
    tls_end(p.client);
    tls_end(p.client);
    talk(&p, 4096);
    assert_heard(&p.to_server, "last");
    assert_true(tls_has_ended(p.server) && !tls_has_ended(p.client));
    assert_ok(tls_put(p.server, bytes_of_text("reply")));
    tls_end(p.server);
    talk(&p, 4096);
    assert_heard(&p.to_client, "reply");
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
        talk(&p, 4096);
        assert_ok(tls_put(p.client, bytes_of_text("INCR hits")));
        assert_true(tls_coded(p.client)->len > 30);
        tls_coded(p.client)->ptr[at] ^= 1;
        const enum err err = carry(p.client, p.server, &p.to_server, 4096);
        /* A longer record is waited for; its kind and version mean nothing in 1.3, where the true ones are inside. */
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

/* Who says that he has a first message of 16 MiB is not listened to for so long. */
static void test_a_handshake_has_a_longest_message(void **state)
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
    talk(&p, 4096);
    assert_err(p.client_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.client), "name"));
    assert_err(p.server_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.server), "received alert: "));
    pair_free(&p);
    p = pair_new("node.example", &others);
    talk(&p, 4096);
    assert_err(p.client_err, ERR_CORRUPT);
    assert_non_null(strstr(tls_reason(p.client), "NOT trusted"));
    pair_free(&p);
}

struct guest {
    struct authority *from; /* NULL: has no certificate */
    const char *purpose;
    enum tls_demand demand;
    bool is_let_in, is_server;
};

static void test_who_comes_must_have_what_is_demanded(void **state)
{
    (void)state;
    const struct guest guests[] = {
        { NULL, NULL, TLS_DEMANDS_NOTHING, true, false },
        { NULL, NULL, TLS_DEMANDS_TRUTH, true, false },
        { NULL, NULL, TLS_DEMANDS_ONE, false, false },
        { &ours, NULL, TLS_DEMANDS_ONE, true, true },
        { &ours, GNUTLS_KP_TLS_WWW_SERVER, TLS_DEMANDS_ONE, true, true },
        { &ours, GNUTLS_KP_TLS_WWW_CLIENT, TLS_DEMANDS_ONE, true, false },
        { &others, NULL, TLS_DEMANDS_NOTHING, true, false },
        { &others, NULL, TLS_DEMANDS_TRUTH, false, false },
        { &others, NULL, TLS_DEMANDS_ONE, false, false },
    };
    for (size_t i = 0; i < sizeof guests / sizeof *guests; i++) {
        const struct guest *g = &guests[i];
        const struct tls_files none = { "", "", "", false, NULL };
        struct tls_keys *keys = NULL;
        char error[TLS_KEYS_ERROR_BYTES];
        if (g->from)
            keys = keys_of(g->from, "guest", g->purpose, NULL);
        else
            assert_ok(tls_keys_read(&none, &keys, error));
        struct tls_options server = { .asks = true, .demand = g->demand };
        struct pair p = pair_of(end_new(keys, (struct tls_options){ .begins = true }),
                                end_new(keys_of(&ours, "node", NULL, &ours), server));
        talk(&p, 4096);
        assert_err(p.server_err, g->is_let_in ? ERR_OK : ERR_CORRUPT);
        assert_int_equal(tls_is_ready(p.server), g->is_let_in);
        assert_int_equal(tls_is_server(p.server), g->is_server);
        pair_free(&p);
    }
}

static void refuse_files(const char *cert, const char *key, const char *ca, const char *complaint)
{
    const struct tls_files files = { .cert = cert, .key = key, .ca = ca };
    struct tls_keys *keys = NULL;
    char error[TLS_KEYS_ERROR_BYTES];
    assert_true(tls_keys_read(&files, &keys, error) != ERR_OK);
    assert_null(keys);
    if (!strstr(error, complaint)) fail_msg("\"%s\" does not say \"%s\"", error, complaint);
}

static void test_bad_files_are_named(void **state)
{
    (void)state;
    authority_vouch(&ours, "node", NULL);
    refuse_files("/nowhere", ours.key_path, "", "TLS certificate /nowhere: No such file");
    refuse_files(ours.cert_path, "/nowhere", "", "TLS key /nowhere: No such file");
    refuse_files(ours.ca, ours.key_path, "", "do not match");
    refuse_files(ours.key_path, ours.key_path, "", "TLS certificate /");
    refuse_files("", "", ours.key_path, "TLS CA certificates /");
    refuse_files("", "", "/dev/null", "TLS CA certificates /dev/null: ");
}

/* A client that is not ours */

struct stranger {
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
    struct buffer in, out;
};

static ssize_t stranger_pull(gnutls_transport_ptr_t context, void *to, size_t len)
{
    struct stranger *s = context;
    if (s->in.len == 0) {
        gnutls_transport_set_errno(s->session, EAGAIN);
        return -1;
    }
    if (len > s->in.len) len = s->in.len;
    memcpy(to, s->in.ptr, len);
    buffer_drop(&s->in, len);
    return (ssize_t)len;
}

static ssize_t stranger_push(gnutls_transport_ptr_t context, const void *from, size_t len)
{
    struct stranger *s = context;
    buffer_bytes(&s->out, bytes_of(from, len));
    return (ssize_t)len;
}

static void stranger_init(struct stranger *s, const char *priorities)
{
    memset(s, 0, sizeof *s);
    assert_int_equal(gnutls_init(&s->session, GNUTLS_CLIENT | GNUTLS_NONBLOCK), 0);
    assert_int_equal(gnutls_certificate_allocate_credentials(&s->credentials), 0);
    assert_int_equal(gnutls_credentials_set(s->session, GNUTLS_CRD_CERTIFICATE, s->credentials), 0);
    assert_int_equal(gnutls_priority_set_direct(s->session, priorities, NULL), 0);
    gnutls_transport_set_ptr(s->session, s);
    gnutls_transport_set_pull_function(s->session, stranger_pull);
    gnutls_transport_set_push_function(s->session, stranger_push);
}

static void stranger_release(struct stranger *s)
{
    gnutls_deinit(s->session);
    gnutls_certificate_free_credentials(s->credentials);
    buffer_release(&s->in);
    buffer_release(&s->out);
}

/* The first error of either, in a handshake or whatever else is under way. */
static enum err stranger_talk(struct stranger *s, struct tls *server, struct buffer *plain)
{
    enum err err = ERR_OK;
    for (;;) {
        const int status = gnutls_handshake(s->session);
        if (s->out.len > 0) err = tls_take(server, buffer_view(&s->out), plain);
        buffer_clear(&s->out);
        buffer_bytes(&s->in, buffer_view(tls_coded(server)));
        buffer_clear(tls_coded(server));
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
        struct stranger s;
        struct buffer plain = { 0 };
        struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
        stranger_init(&s, versions[i]);
        assert_err(stranger_talk(&s, server, &plain), i < 2 ? ERR_CORRUPT : ERR_OK);
        stranger_release(&s);
        tls_free(server);
        buffer_release(&plain);
    }
}

static void test_renegotiation_is_refused(void **state)
{
    (void)state;
    struct stranger s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    stranger_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.2");
    assert_ok(stranger_talk(&s, server, &plain));
    assert_err(stranger_talk(&s, server, &plain), ERR_CORRUPT);
    assert_string_equal(tls_reason(server), "renegotiation is not supported");
    stranger_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

/* New keys of 1.3 are news of the session itself; what comes behind them in the same bytes must be heard. */
static void test_new_keys_do_not_hide_what_follows(void **state)
{
    (void)state;
    struct stranger s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    stranger_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.3");
    assert_ok(stranger_talk(&s, server, &plain));
    assert_int_equal(gnutls_session_key_update(s.session, GNUTLS_KU_PEER), 0);
    assert_int_equal(gnutls_record_send(s.session, "a", 1), 1);
    assert_int_equal(gnutls_session_key_update(s.session, 0), 0);
    assert_int_equal(gnutls_record_send(s.session, "b", 1), 1);
    assert_ok(tls_take(server, buffer_view(&s.out), &plain));
    assert_heard(&plain, "ab");
    char heard[2];
    assert_ok(tls_put(server, bytes_of_text("c")));
    buffer_bytes(&s.in, buffer_view(tls_coded(server)));
    assert_int_equal(gnutls_record_recv(s.session, heard, sizeof heard), GNUTLS_E_AGAIN); /* its own new keys */
    assert_int_equal(gnutls_record_recv(s.session, heard, sizeof heard), 1);
    assert_int_equal(heard[0], 'c');
    stranger_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

/* Appends a record of 1.3 that GnuTLS itself would not send: of any type, the nth since the handshake. */
static void stranger_forge(struct stranger *s, uint8_t type, struct bytes content, uint8_t nth)
{
    gnutls_datum_t iv, key;
    uint8_t seq[8], nonce[12], inner[1024], coded[5 + sizeof inner + 16] = { 23, 3, 3 };
    gnutls_aead_cipher_hd_t cipher;
    size_t len = sizeof coded - 5;
    assert_int_equal(gnutls_record_get_state(s->session, 0, NULL, &iv, &key, seq), 0);
    assert_int_equal(iv.size, sizeof nonce);
    memcpy(nonce, iv.data, sizeof nonce);
    for (int i = 0; i < 8; i++) nonce[4 + i] ^= seq[i];
    nonce[11] ^= nth; /* the state's own number stands at 0 */
    memcpy(inner, content.ptr, content.len);
    inner[content.len] = type;
    coded[3] = (uint8_t)((content.len + 17) >> 8);
    coded[4] = (uint8_t)(content.len + 17);
    assert_int_equal(gnutls_aead_cipher_init(&cipher, gnutls_cipher_get(s->session), &key), 0);
    assert_int_equal(
        gnutls_aead_cipher_encrypt(cipher, nonce, sizeof nonce, coded, 5, 16, inner, content.len + 1, coded + 5, &len),
        0);
    gnutls_aead_cipher_deinit(cipher);
    buffer_bytes(&s->out, bytes_of(coded, 5 + len));
}

/* A message of 16 MiB that begins after the handshake, and text between its parts. */
static void test_a_message_without_an_end_may_not_hide_behind_text(void **state)
{
    (void)state;
    struct stranger s;
    struct buffer plain = { 0 };
    struct tls *server = end_new(keys_of(&ours, "node", NULL, NULL), (struct tls_options){ 0 });
    const uint8_t part[1000] = { 24, 0xff, 0xff, 0xff };
    stranger_init(&s, "NORMAL:-VERS-ALL:+VERS-TLS1.3");
    assert_ok(stranger_talk(&s, server, &plain));
    stranger_forge(&s, 23, bytes_of_text("text"), 0);
    assert_ok(tls_take(server, buffer_view(&s.out), &plain));
    assert_heard(&plain, "text");
    enum err err = ERR_OK;
    uint8_t nth = 1;
    for (; nth < 200 && err == ERR_OK; nth++) {
        buffer_clear(&s.out);
        stranger_forge(&s, nth % 2 ? 22 : 23, bytes_of(part, sizeof part), nth);
        err = tls_take(server, buffer_view(&s.out), &plain);
    }
    assert_err(err, ERR_CORRUPT);
    stranger_release(&s);
    tls_free(server);
    buffer_release(&plain);
}

static enum err story_of_little_memory(void *context)
{
    struct tls_keys *keys = context;
    const struct tls_options server = { .keys = keys }, client = { .keys = keys, .begins = true };
    struct pair p = { 0 };
    enum err err = tls_new(&client, &p.client);
    if (err == ERR_OK) err = tls_new(&server, &p.server);
    if (err == ERR_OK) talk(&p, 65536);
    if (err == ERR_OK) err = p.client_err == ERR_OK ? p.server_err : p.client_err;
    if (err == ERR_OK) err = tls_put(p.client, bytes_of_text("PING"));
    if (err == ERR_OK) err = carry(p.client, p.server, &p.to_server, 65536);
    pair_free(&p);
    return err;
}

static void test_a_lack_of_memory_is_an_error(void **state)
{
    (void)state;
    struct tls_keys *keys = keys_of(&ours, "node", NULL, NULL);
    assert_true(each_allocation_fails(story_of_little_memory, keys) > 4);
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
        cmocka_unit_test(test_both_ends_hear_each_other_however_the_bytes_are_cut),
        cmocka_unit_test(test_a_long_text_is_many_records),
        cmocka_unit_test(test_who_has_ended_may_still_listen),
        cmocka_unit_test(test_a_changed_byte_ends_the_session),
        cmocka_unit_test(test_garbage_is_no_handshake),
        cmocka_unit_test(test_a_handshake_has_a_longest_message),
        cmocka_unit_test(test_a_server_of_another_name_or_authority_is_refused),
        cmocka_unit_test(test_who_comes_must_have_what_is_demanded),
        cmocka_unit_test(test_bad_files_are_named),
        cmocka_unit_test(test_old_versions_are_refused),
        cmocka_unit_test(test_renegotiation_is_refused),
        cmocka_unit_test(test_new_keys_do_not_hide_what_follows),
        cmocka_unit_test(test_a_message_without_an_end_may_not_hide_behind_text),
        cmocka_unit_test(test_a_lack_of_memory_is_an_error),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
