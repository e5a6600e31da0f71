/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/connection.h"

#include "config/spelling.h"
#include "os/text.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NODE_DEFAULT "localhost"
#define PROBE_TIMEOUT_MS 2000
#define VALUE_SHOWN_BYTES 72

/* A value, and the name of its source for messages. */
struct given {
    const char *name;
    const char *value; /* NULL: not given */
};

/* An empty variable counts as unset. */
static struct given variable(const char *name)
{
    const char *value = getenv(name);
    return (struct given){ name, value && value[0] ? value : NULL };
}

static struct given flag_or_variable(const char *flag, const char *value, const char *variable_name)
{
    return value ? (struct given){ flag, value } : variable(variable_name);
}

/* The node */

static bool default_node_listens(void)
{
    struct typed_address address;
    struct failure failure;
    int fd = -1;
    REQUIRE(spelling_address(bytes_of_text(NODE_DEFAULT), PORT_DEFAULT, &address) == ERR_OK);
    if (client_connect(&address.endpoint, PROBE_TIMEOUT_MS, &fd, &failure) != ERR_OK) return false;
    (void)close(fd); /* nothing was written */
    return true;
}

/* The packaged file comes last, so that it never diverts a command from a node on the default address. */
static const char *find_config_file(const struct options *o, bool has_address)
{
    const char *path = flag_or_variable("--config", o->flags.config, "QUIPU_CONFIG").value;
    if (path || has_address || o->flags.port) return path;
    return access(PACKAGED_CONFIG_FILE, R_OK) == 0 && !default_node_listens() ? PACKAGED_CONFIG_FILE : NULL;
}

/* Like any flag, --config overrides the variables. */
static struct given find_address(const struct options *o)
{
    if (o->flags.node || o->flags.config) return (struct given){ "--node", o->flags.node };
    const struct given own = variable("QUIPU_NODE");
    return own.value ? own : variable("NODE_ID");
}

static enum err resolve_port(struct options *o, char ret_error[OPTIONS_ERROR_BYTES])
{
    const char *text = o->flags.port;
    int64_t port = PORT_DEFAULT;
    if (text && (bytes_to_int64(bytes_of_text(text), &port) != ERR_OK || port < 1 || port > UINT16_MAX))
        return text_fail(ret_error, "--port: \"%s\" is invalid; allowed: 1 to 65535", text_brief(text).text);
    o->port = (uint16_t)port;
    return ERR_OK;
}

static enum err resolve_nodes(struct options *o, struct given nodes, char ret_error[OPTIONS_ERROR_BYTES])
{
    char shown[VALUE_SHOWN_BYTES];
    const char *name = nodes.name;
    const bool has_db_flag = o->has_db;
    uint32_t url_db = 0;
    spelling_show(nodes.value, shown, sizeof shown);
    if (strchr(nodes.value, '@'))
        return text_fail(ret_error, "%s: remove the credentials; use --user and --password-file", name);
    o->nodes = nodes.value;
    for (struct bytes list = bytes_of_text(o->nodes); list.len > 0 || o->nodes_count == 0; o->nodes_count++) {
        struct typed_address address;
        if (spelling_address(spelling_next_item(&list), o->port, &address) != ERR_OK)
            return text_fail(ret_error, "%s: \"%s\" is invalid; allowed: " ENDPOINT_ALLOWED, name, shown);
        if (o->flags.port && address.endpoint.port != o->port)
            return text_fail(ret_error, "--port: %s \"%s\" has another port; use --node HOST:PORT alone", name, shown);
        if (o->nodes_count > 0 && address.db != url_db)
            return text_fail(ret_error, "%s: the URLs name different databases", name);
        if (o->nodes_count == 0) o->node = address.endpoint;
        url_db = address.db;
        o->has_db |= address.has_db;
        o->tls |= address.uses_tls;
    }
    if (!has_db_flag) o->db = url_db;
    return ERR_OK;
}

/* Credentials */

/* A password without a name logs in as `default`, as with Redis. */
static enum err resolve_user(struct options *o, char ret_error[OPTIONS_ERROR_BYTES])
{
    const struct option_flags *flags = &o->flags;
    const bool names_user = flags->user || flags->password_file;
    if (names_user && flags->token_file)
        return text_fail(ret_error, "--token-file: cannot be combined with --user or --password-file");
    if (!names_user) o->token_file = flag_or_variable("--token-file", flags->token_file, "QUIPU_TOKEN_FILE").value;
    if (o->token_file) return ERR_OK;
    const struct given user = flag_or_variable("--user", flags->user, "QUIPU_USER");
    o->user = user.value;
    o->password_file = flag_or_variable("--password-file", flags->password_file, "QUIPU_PASSWORD_FILE").value;
    if (o->user && !o->password_file && !isatty(STDIN_FILENO))
        return text_fail(ret_error, "%s: needs a password; add --password-file FILE", user.name);
    if (o->user && strchr(o->user, ':'))
        return text_fail(ret_error, "%s: a user name cannot contain a colon", user.name);
    if (o->password_file && !o->user) o->user = "default";
    return ERR_OK;
}

/* A TLS file from any source turns TLS on. QUIPU_TLS overrides the other variables and the config file, but not a flag
 * or a URL. */
static enum err resolve_tls(struct options *o, const struct client_settings *config,
                            char ret_error[OPTIONS_ERROR_BYTES])
{
    const struct option_flags *flags = &o->flags;
    const struct given ca = flag_or_variable("--tls-ca", flags->tls_ca, "QUIPU_TLS_CA"),
                       cert = flag_or_variable("--tls-cert", flags->tls_cert, "QUIPU_TLS_CERT"),
                       key = flag_or_variable("--tls-key", flags->tls_key, "QUIPU_TLS_KEY"),
                       choice = variable("QUIPU_TLS");
    bool is_on = ca.value || cert.value || key.value || config->has_tls || config->tls_ca[0];
    o->tls |= flags->tls_ca || flags->tls_cert || flags->tls_key;
    if (!o->tls && choice.value && spelling_boolean(bytes_of_text(choice.value), &is_on) != ERR_OK)
        return text_fail(ret_error, "QUIPU_TLS: \"%s\" is invalid; allowed: 0, 1", text_brief(choice.value).text);
    o->tls |= is_on;
    if (!o->tls) return ERR_OK;
    if (cert.value && !key.value) return text_fail(ret_error, "%s: also requires --tls-key", cert.name);
    if (key.value && !cert.value) return text_fail(ret_error, "%s: also requires --tls-cert", key.name);
    o->tls_files = (struct tls_files){ .cert = cert.value ? cert.value : "",
                                       .key = key.value ? key.value : "",
                                       .ca = ca.value ? ca.value : config->tls_ca,
                                       .trusts_system = true };
    return ERR_OK;
}

enum err connection_resolve(struct options *o, struct client_settings *storage, char ret_error[OPTIONS_ERROR_BYTES])
{
    _Static_assert(OPTIONS_ERROR_BYTES >= SETTINGS_ERROR_BYTES, "holds the errors of the config file");
    struct given nodes = find_address(o);
    const char *config_file = find_config_file(o, nodes.value != NULL);
    *storage = (struct client_settings){ 0 };
    enum err err = config_file ? settings_read_for_client(config_file, storage, ret_error) : ERR_OK;
    if (!nodes.value) nodes = (struct given){ "node-id", config_file ? storage->node.text : NODE_DEFAULT };
    if (err == ERR_OK) err = resolve_port(o, ret_error);
    if (err == ERR_OK) err = resolve_nodes(o, nodes, ret_error);
    if (err == ERR_OK) err = resolve_user(o, ret_error);
    if (err == ERR_OK) err = resolve_tls(o, storage, ret_error);
    return err;
}
