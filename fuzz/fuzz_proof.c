/* SPDX-License-Identifier: Apache-2.0 */
/* An unauthenticated peer in the challenge-response handshake. The first byte selects which side dials, whether the
 * session is channel-bound, and how the rest is split. The replies must not depend on the split, and the peer is
 * admitted exactly if it sends what a holder of the secret would. The input is also parsed as a secrets file. */
#include "access/peer_auth.h"

#include "fuzz/harness.h"

#define SECRET "the secret of a cluster"

struct side {
    struct peer_auth proof;
    struct buffer sent;
};

static void side_begin(struct side *s, const struct secrets *secrets, bool dials, bool is_bound, struct bytes random)
{
    static const uint8_t session[PEER_AUTH_RANDOM_BYTES] = "of both";
    s->sent = (struct buffer){ 0 };
    peer_auth_begin(&s->proof, secrets, dials, random.ptr, &s->sent);
    if (is_bound) peer_auth_bind(&s->proof, session);
}

/* Returns how many bytes it consumed. */
static size_t feed(struct side *s, struct bytes input, uint8_t how, enum err *ret_err)
{
    struct cuts cuts;
    size_t at = 0;
    cuts_init(&cuts, how, input.len);
    *ret_err = ERR_PARTIAL;
    while (*ret_err == ERR_PARTIAL && at < input.len) {
        struct bytes part = fence_copy(1, bytes_of(input.ptr + at, cuts_next(&cuts) - at));
        const size_t len = part.len;
        *ret_err = peer_auth_receive(&s->proof, &part, &s->sent);
        REQUIRE(part.len == 0 || *ret_err != ERR_PARTIAL);
        at += len - part.len;
    }
    return at;
}

/* Whether the input begins with what a holder of the secret would send, given the same random bytes. That peer must
 * then accept us too. */
static bool is_authentic(const struct secrets *secrets, const struct side *us, bool is_bound, struct bytes input)
{
    const size_t mark = us->proof.dials ? 0 : PEER_AUTH_MAGIC_BYTES,
                 all = mark + PEER_AUTH_RANDOM_BYTES + SIGNATURE_BYTES;
    struct side honest;
    if (input.len < all) return false;
    struct bytes sent = buffer_view(&us->sent);
    side_begin(&honest, secrets, !us->proof.dials, is_bound, bytes_of(input.ptr + mark, PEER_AUTH_RANDOM_BYTES));
    const enum err err = peer_auth_receive(&honest.proof, &sent, &honest.sent);
    const bool is_same = bytes_equal(buffer_view(&honest.sent), bytes_of(input.ptr, all));
    REQUIRE(!is_same || (err == ERR_OK && sent.len == 0));
    buffer_release(&honest.sent);
    return is_same;
}

static void check_handshake(const struct secrets *secrets, uint8_t how, struct bytes input)
{
    static const uint8_t own[PEER_AUTH_RANDOM_BYTES] = "nobody can guess these";
    const bool dials = how & 1, is_bound = how & 2;
    struct side whole, cut;
    enum err cut_err;
    side_begin(&whole, secrets, dials, is_bound, bytes_of(own, sizeof own));
    side_begin(&cut, secrets, dials, is_bound, bytes_of(own, sizeof own));
    struct bytes rest = fence_copy(0, input);
    const enum err err = peer_auth_receive(&whole.proof, &rest, &whole.sent);
    const size_t taken = feed(&cut, input, how >> 2, &cut_err);
    REQUIRE(err == cut_err && (err == ERR_INVALID || taken == input.len - rest.len));
    REQUIRE(bytes_equal(buffer_view(&whole.sent), buffer_view(&cut.sent)));
    REQUIRE((err == ERR_OK) == is_authentic(secrets, &whole, is_bound, input));
    buffer_release(&whole.sent);
    buffer_release(&cut.sent);
}

static void check_file(struct bytes text)
{
    struct secrets *secrets = NULL;
    const char *reason = NULL;
    uint8_t signature[SIGNATURE_BYTES];
    const enum err err = secrets_parse(fence_copy(0, text), &secrets, &reason);
    REQUIRE((err == ERR_OK && secrets) || (err == ERR_INVALID && reason));
    if (err != ERR_OK) return;
    secrets_sign(secrets, text, signature);
    REQUIRE(secrets_have_signed(secrets, text, signature));
    signature[text.len % sizeof signature] ^= 1;
    REQUIRE(!secrets_have_signed(secrets, text, signature));
    secrets_free(secrets);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct secrets *secrets;
    const char *reason;
    if (!secrets) REQUIRE(secrets_parse(bytes_of_text(SECRET), &secrets, &reason) == ERR_OK);
    if (size == 0) return 0;
    const struct bytes input = bytes_of(data + 1, size - 1);
    check_handshake(secrets, data[0], input);
    check_file(input);
    return 0;
}
