/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls_context.h"

#include "base/alloc.h"
#include "base/lock.h"
#include "os/clock.h"
#include "os/log.h"

#include <stdio.h>
#include <sys/stat.h>
#include <xxhash.h>

#define VERSION_UNWATCHED UINT64_MAX /* reading a pipe a second time could block forever */
#define DAY_S 86400
#define REMIND_DAYS 21 /* allows for weekly log checks; automatic renewal happens earlier */

struct tls_context {
    struct tls_files files; /* point into the settings */
    enum tls_demand demand; /* for clients */
    bool is_tls_only;
    struct spinlock lock;
    struct tls_keys *keys;       /* under the lock */
    _Atomic(const char *) state; /* tls_context_state */
    /* The rest is the main thread's. */
    time_t remind_at;
    uint64_t version_read;       /* of the files, before they were last read */
    uint64_t version_seen;       /* at the last check */
    struct tls_validity refused; /* of the chain that the last reload refused for its dates; otherwise zero */
    bool has_reload_failed, was_trusted;
};

/* Changes when a file is written, replaced or removed, or a symbolic link leads to another one. */
static uint64_t files_version(const struct tls_files *files)
{
    const char *const paths[] = { files->cert, files->key, files->ca };
    uint64_t version = 0;
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct stat s;
        if (stat(paths[i], &s) != 0) continue;
        if (!S_ISREG(s.st_mode)) return VERSION_UNWATCHED;
        const uint64_t fields[] = { s.st_dev, s.st_ino, (uint64_t)s.st_size, (uint64_t)s.st_ctim.tv_sec,
                                    (uint64_t)s.st_ctim.tv_nsec };
        version = XXH3_64bits_withSeed(fields, sizeof fields, version);
    }
    return version;
}

enum err tls_context_open(const struct settings *settings, struct tls_context **ret_context,
                          char ret_error[TLS_KEYS_ERROR_BYTES])
{
    *ret_context = NULL;
    if (settings->tls_cert[0] == '\0') return ERR_OK;
    struct tls_context *c = mem_alloc_zero(1, sizeof *c);
    if (!c) {
        (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES, "%s", err_text(ERR_NOMEM));
        return ERR_NOMEM;
    }
    c->files = (struct tls_files){ .cert = settings->tls_cert, .key = settings->tls_key, .ca = settings->tls_ca };
    c->is_tls_only = settings->tls_only;
    c->demand = settings->tls_clients;
    c->version_read = c->version_seen = files_version(&c->files);
    enum err err = tls_keys_read(&c->files, &c->keys, ret_error);
    if (err == ERR_OK)
        *ret_context = c;
    else
        tls_context_close(c);
    return err;
}

void tls_context_close(struct tls_context *c)
{
    if (!c) return;
    tls_keys_drop(c->keys);
    mem_free(c);
}

static bool is_valid_now(struct tls_validity validity)
{
    const time_t now = (time_t)(clock_wall_us() / 1000000);
    return validity.start <= now && (validity.end < 0 || now < validity.end);
}

enum err tls_context_reload(struct tls_context *c, char ret_error[TLS_KEYS_ERROR_BYTES])
{
    struct tls_keys *keys = NULL;
    c->version_read = files_version(&c->files);
    c->refused = (struct tls_validity){ 0 };
    enum err err = tls_keys_read(&c->files, &keys, ret_error);
    if (err == ERR_OK && !is_valid_now(tls_keys_validity(keys)) && is_valid_now(tls_keys_validity(c->keys))) {
        c->refused = tls_keys_validity(keys);
        tls_keys_drop(keys);
        const bool is_early = c->refused.start > (time_t)(clock_wall_us() / 1000000);
        (void)snprintf(ret_error, TLS_KEYS_ERROR_BYTES, "a certificate in %s %s", c->files.cert,
                       is_early ? "is not valid yet; the node loads the file once it is" : "has expired");
        err = ERR_INVALID;
    }
    c->has_reload_failed = err != ERR_OK;
    if (err != ERR_OK) return err;
    c->remind_at = 0;
    spinlock_take(&c->lock);
    struct tls_keys *old = c->keys;
    c->keys = keys;
    spinlock_give(&c->lock);
    tls_keys_drop(old);
    return ERR_OK;
}

bool tls_context_has_new_files(struct tls_context *c)
{
    const uint64_t version = files_version(&c->files);
    const bool is_stable = version == c->version_seen;
    c->version_seen = version;
    return is_stable && (version != c->version_read || is_valid_now(c->refused)) && version != VERSION_UNWATCHED;
}

static void warn_ca_expiry(const char *path, time_t expiry, time_t now)
{
    if (expiry < 0 || expiry - now >= REMIND_DAYS * DAY_S) return;
    if (expiry <= now)
        log_event(LOG_ERROR,
                  "a CA certificate in {path} has expired, so the certificates it issued are refused: replace it",
                  log_kind("certificate_expired"), log_text("path", path));
    else
        log_event(LOG_WARN, "a CA certificate in {path} expires in {days} days: replace it",
                  log_kind("certificate_expiring"), log_text("path", path),
                  log_number("days", (int)((expiry - now) / DAY_S)));
}

static void warn_expiry(const struct tls_context *c, time_t now)
{
    const time_t end = tls_keys_validity(c->keys).end;
    warn_ca_expiry(c->files.ca, tls_keys_ca_expiry(c->keys), now);
    if (end < 0 || end - now >= REMIND_DAYS * DAY_S) return;
    if (end <= now)
        log_event(LOG_ERROR, "TLS certificate {path} has expired, so peers and clients refuse this node: replace it",
                  log_kind("certificate_expired"), log_text("path", c->files.cert));
    else
        log_event(LOG_WARN, "TLS certificate {path} expires in {days} days: replace it",
                  log_kind("certificate_expiring"), log_text("path", c->files.cert),
                  log_number("days", (int)((end - now) / DAY_S)));
}

/* A chain that has never passed may come from another CA on purpose, for example on a single node whose --tls-ca is for
 * its clients. If peers refuse such a chain, the node has never joined them, which the status shows anyway. */
void tls_context_check(struct tls_context *c, time_t now)
{
    char reason[TLS_KEYS_REASON_BYTES];
    const struct tls_validity validity = tls_keys_validity(c->keys);
    const bool is_valid = is_valid_now(validity), is_early = !is_valid && now < validity.start;
    const bool is_untrusted = is_valid && c->files.ca[0] && !tls_keys_verify(c->keys, reason);
    c->was_trusted |= is_valid && !is_untrusted;
    const char *state = is_untrusted ? "untrusted" : "ok";
    if (c->has_reload_failed) state = "reload_failed";
    if (is_untrusted && c->was_trusted) state = "no_longer_trusted";
    if (!is_valid) state = is_early ? "not_yet_valid" : "expired";
    const char *previous = atomic_exchange(&c->state, state);
    if (now < c->remind_at && strcmp(state, previous) == 0) return;
    c->remind_at = now + DAY_S;
    warn_expiry(c, now);
    if (is_early)
        log_event(LOG_ERROR,
                  "TLS certificate {path} is not valid yet, so peers and clients refuse this node: check its dates and "
                  "the clock",
                  log_kind("certificate_not_yet_valid"), log_text("path", c->files.cert));
    if (is_untrusted)
        log_event(c->was_trusted ? LOG_ERROR : LOG_WARN,
                  "the chain in {path} fails against {ca}, so peers and clients with those CAs refuse this node; check "
                  "its issuer and intermediate certificates: {detail}",
                  log_kind("certificate_untrusted"), log_text("path", c->files.cert), log_text("ca", c->files.ca),
                  log_text("detail", reason));
}

const char *tls_context_state(const struct tls_context *c)
{
    return c ? atomic_load(&c->state) : NULL;
}

struct tls_expiry tls_context_expiry(struct tls_context *c)
{
    spinlock_take(&c->lock);
    struct tls_keys *keys = tls_keys_hold(c->keys);
    spinlock_give(&c->lock);
    const struct tls_expiry expiry = { tls_keys_validity(keys).end, tls_keys_ca_expiry(keys) };
    tls_keys_drop(keys);
    return expiry;
}

static enum err begin(struct tls_context *c, struct tls_options *options, struct tls **ret_tls)
{
    spinlock_take(&c->lock);
    options->keys = tls_keys_hold(c->keys);
    spinlock_give(&c->lock);
    const enum err err = tls_new(options, ret_tls);
    tls_keys_drop(options->keys);
    return err;
}

/* Without CAs no certificate can be verified, so none is requested. With CAs one always is, since the connection may be
 * from a peer. */
enum err tls_context_accept(struct tls_context *c, struct tls **ret_tls)
{
    struct tls_options options = { .requests_certificate = c->files.ca[0] != '\0', .demand = c->demand };
    return begin(c, &options, ret_tls);
}

/* The dialled host is not checked: a name may cover several nodes, and discovery yields addresses. */
enum err tls_context_dial(struct tls_context *c, struct tls **ret_tls)
{
    struct tls_options options = { .is_client = true,
                                   .demand = c->files.ca[0] ? TLS_VERIFY_REQUIRED : TLS_VERIFY_NONE };
    return begin(c, &options, ret_tls);
}

bool tls_context_admits_client(const struct tls_context *c, const struct tls *tls)
{
    return !c || tls || (c->demand != TLS_VERIFY_REQUIRED && !c->is_tls_only);
}

bool tls_context_verifies_peers(const struct tls_context *c)
{
    return c && c->files.ca[0] != '\0';
}

bool tls_context_admits_peer(const struct tls_context *c, struct tls *tls)
{
    return !tls_context_verifies_peers(c) || (tls && tls_is_server(tls));
}

bool tls_context_is_tls_only(const struct tls_context *c)
{
    return c && c->is_tls_only;
}
