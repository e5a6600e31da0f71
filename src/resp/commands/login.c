/* SPDX-License-Identifier: Apache-2.0 */
/* AUTH, HELLO and ACL WHOAMI. The session pauses while another thread verifies a password. */
#include "resp/commands/login.h"

#include "access/password.h"
#include "command/budget/call.h"
#include "resp/commands/counter.h"
#include "resp/locking.h"
#include "resp/shared.h"
#include "resp/topology/role.h"
#include "resp/transaction.h"

static const char too_many[] = "ERR too many concurrent logins, try again";
static const char wrong_pass[] = "WRONGPASS invalid username-password pair or user is disabled.";

/* NULL: unauthenticated. */
static void set_user(struct resp_session *s, const struct user *user)
{
    command_set_user(&s->context, user);
    s->needs_slow_path |= !s->context.is_unrestricted;
    atomic_store(&s->client.user, user);
}

void login_begin(struct resp_session *s)
{
    set_user(s, s->service->resp->access ? NULL : &user_default);
}

bool resp_session_needs_login(const struct resp_session *s)
{
    return !s->context.user;
}

bool resp_session_is_revoked(const struct resp_session *s)
{
    return user_is_revoked(s->context.user);
}

/* Authorization */

static bool is_login(const struct request *q)
{
    uint32_t index = 1;
    while (index < q->argc && !request_arg_is_secret(q, index)) index++;
    return index < q->argc;
}

/* StackExchange.Redis asks for the number of databases when it connects, and without an answer assumes a cluster. */
bool login_permits_command(const struct resp_session *s, const struct request *q, const struct command *c)
{
    const bool asks_databases = c->handler == config_get && q->argc == 3 && arg_is(request_arg(q, 2), "databases");
    return command_authorize(&s->context, asks_databases ? RIGHT_READ : (enum right)c->right);
}

bool login_permits_keys(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (s->context.is_unrestricted) return true;
    const struct key_range keys = request_keys(q, c);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        const struct bytes key = request_arg(q, i);
        if (key_is_placeholder(c, key)) continue;
        if (!(c->traits & TRAIT_NAMES_BUDGET ? budget_is_permitted : command_authorize_key)(&s->context, key))
            return false;
    }
    return true;
}

bool login_permits(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!s->context.user && c->right != RIGHT_OPEN) {
        reply_errorf(&s->reply, "%sNOAUTH Authentication required.",
                     c->traits & TRAIT_RUNS_QUEUE ? "EXECABORT Transaction discarded because of: " : "");
    } else if (transaction_length(s) >= 0 && is_login(q)) {
        /* The queued commands would need authorizing again, and a queued password would not be wiped. */
        reply_error(&s->reply, "ERR Command not allowed inside a transaction");
    } else if (!login_permits_command(s, q, c)) {
        reply_errorf(&s->reply, "NOPERM this user has no permissions to run the '%s' command",
                     command_full_name(c).text);
    } else if (!login_permits_keys(s, q, c)) {
        reply_refused(s, ERR_DENIED);
    } else {
        return true;
    }
    return false;
}

/* Authentication */

/* A wrong password keeps the previous user. False after an error reply. */
static bool login_end(struct resp_session *s)
{
    secret_wipe(s->parser.inline_text.ptr, s->parser.inline_text.cap);
    if (s->context.blocked.result.login.err == ERR_OK)
        set_user(s, s->context.blocked.result.login.user);
    else
        reply_error(&s->reply, s->context.blocked.result.login.err == ERR_FULL ? too_many : wrong_pass);
    return s->context.blocked.result.login.err == ERR_OK;
}

static void auth_finish(struct resp_session *s)
{
    if (login_end(s)) reply_ok(&s->reply);
}

/* Without configured users, every client is `default`, which needs no password. False after an error reply. */
static bool is_default(struct resp_session *s, struct bytes name)
{
    if (bytes_equal(name, bytes_of_text(user_default.name))) return true;
    reply_error(&s->reply, wrong_pass);
    return false;
}

void command_auth(struct resp_session *s, const struct request *q)
{
    const struct bytes name = q->argc == 2 ? bytes_of_text(user_default.name) : request_arg(q, 1);
    if (q->argc > 3) {
        reply_syntax_error(s);
    } else if (s->service->resp->access) {
        const struct bytes password = request_arg(q, q->argc - 1);
        session_block(s, command_log_in(&s->context, s->service->resp->access, name, password), auth_finish);
    } else if (q->argc == 2) {
        reply_error(&s->reply, "ERR AUTH <password> called without any password configured for the default user. "
                               "Are you sure your configuration is correct?");
    } else if (is_default(s, name)) {
        reply_ok(&s->reply);
    }
}

struct hello {
    int64_t version;
    bool has_user, has_name;
    struct bytes user, password, name;
};

static bool hello_read(struct resp_session *s, const struct request *q, struct hello *h)
{
    *h = (struct hello){ .version = s->reply.version };
    if (q->argc >= 2 && bytes_to_int64(request_arg(q, 1), &h->version) != ERR_OK) {
        reply_error(&s->reply, "ERR Protocol version is not an integer or out of range");
        return false;
    }
    if (h->version < 2 || h->version > 3) {
        reply_error(&s->reply, "NOPROTO unsupported protocol version");
        return false;
    }
    for (uint32_t i = 2; i < q->argc; i++) {
        struct bytes option = request_arg(q, i);
        uint32_t more = q->argc - i - 1;
        if (arg_is(option, "auth") && more >= 2) {
            h->has_user = true;
            h->user = request_arg(q, i + 1);
            h->password = request_arg(q, i + 2);
            i += 2;
        } else if (arg_is(option, "setname") && more >= 1) {
            h->has_name = true;
            h->name = request_arg(q, ++i);
        } else {
            reply_errorf(&s->reply, "ERR Syntax error in HELLO option '%.*s'", reply_shown(option, 512),
                         (const char *)option.ptr);
            return false;
        }
    }
    return true;
}

/* Applies the options in s->pause, and replies. */
static void hello_accept(struct resp_session *s)
{
    if (s->pause.sets_name) clients_replace_label(&s->service->resp->clients, &s->client.labels.name, &s->pause.name);
    s->reply.version = s->pause.version;
    struct reply *r = &s->reply;
    reply_map(r, 7);
    reply_pair_text(r, "server", "redis");
    reply_pair_text(r, "version", REDIS_VERSION);
    reply_pair_integer(r, "proto", r->version);
    reply_pair_integer(r, "id", (int64_t)s->context.peer->id);
    reply_pair_text(r, "mode", redirect_is_cluster(s->service) ? "cluster" : "standalone");
    reply_pair_text(r, "role", role_is_replica(s->service) ? "replica" : "master");
    reply_bulk_text(r, "modules");
    reply_array(r, 0);
}

static void hello_finish(struct resp_session *s)
{
    if (login_end(s)) hello_accept(s);
    buffer_release(&s->pause.name);
}

void command_hello(struct resp_session *s, const struct request *q)
{
    struct hello h;
    const struct access *access = s->service->resp->access;
    if (!hello_read(s, q, &h)) return;
    if (!s->context.user && !h.has_user) {
        reply_error(&s->reply, "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
                               "AUTH <user> <pass> option can be used to authenticate the client and select the RESP "
                               "protocol version at the same time");
        return;
    }
    if (h.has_user && !access && !is_default(s, h.user)) return;
    if (h.has_name && !client_set_label(s, &s->pause.name, h.name, "Client names")) return;
    s->pause.sets_name = h.has_name;
    s->pause.version = (uint8_t)h.version;
    if (h.has_user && access)
        session_block(s, command_log_in(&s->context, access, h.user, h.password), hello_finish);
    else
        hello_accept(s);
}

void acl_whoami(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_bulk_text(&s->reply, s->context.user->name);
}
