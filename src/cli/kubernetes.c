/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/kubernetes.h"

#include "access/lines.h"
#include "access/password.h"
#include "cli/client.h"
#include "config/users_file.h"

#include <errno.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACCOUNT_FILE_BYTES_MAX (64u << 10)
#define ACCOUNT_PATH_BYTES (DATA_DIR_BYTES_MAX + 16)

/* Always ERR_INVALID. */
__attribute__((format(printf, 2, 3))) static enum err fail(char ret_error[SCALING_ERROR_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(ret_error, SCALING_ERROR_BYTES, format, args);
    va_end(args);
    return ERR_INVALID;
}

/* Appends the first line of one of the account's files. */
static enum err append_file(const struct kubernetes *k, const char *file, struct buffer *out,
                            char ret_error[SCALING_ERROR_BYTES])
{
    char path[ACCOUNT_PATH_BYTES];
    struct buffer text = { 0 };
    (void)snprintf(path, sizeof path, "%s/%s", k->account_dir, file);
    const enum err err = file_read_whole(path, ACCOUNT_FILE_BYTES_MAX, &text);
    if (err != ERR_OK) return fail(ret_error, "%s: %s", path, err == ERR_IO ? strerror(errno) : err_text(err));
    struct bytes rest = buffer_view(&text);
    struct line line;
    if (lines_next(&rest, &line)) buffer_bytes(out, line.text);
    secret_release(&text);
    return ERR_OK;
}

/* The answer is a Scale, which omits a count of 0, or a Status that explains the error. */
static enum err parse_answer(const struct answer *answer, int64_t *ret_replicas, char ret_error[SCALING_ERROR_BYTES])
{
    json_t *body = json_loadb((const char *)answer->body.ptr, answer->body.len, 0, NULL);
    const char *message = json_string_value(json_object_get(body, "message"));
    json_int_t replicas = 0;
    enum err err = ERR_OK;
    if (answer->status != 200)
        err = fail(ret_error, "status %u: %s", answer->status, message ? message : "no message");
    else if (json_unpack(body, "{s:{s?I}}", "spec", "replicas", &replicas) != 0)
        err = fail(ret_error, "the response is not a Scale object");
    else
        *ret_replicas = replicas;
    json_decref(body);
    return err;
}

static enum err get_scale(const struct kubernetes *k, const char *path, const char *authorization,
                          int64_t *ret_replicas, char ret_error[SCALING_ERROR_BYTES])
{
    char ca[ACCOUNT_PATH_BYTES], tls_error[TLS_KEYS_ERROR_BYTES];
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", k->account_dir);
    const struct tls_files files = { .cert = "", .key = "", .ca = ca, .ca_option = "--kubernetes-account" };
    struct caller caller = { .authorization = authorization };
    if (tls_keys_read(&files, &caller.tls, tls_error) != ERR_OK) return fail(ret_error, "%s", tls_error);
    struct answer answer;
    struct failure failure;
    enum err err = client_get(&k->api, &caller, path, CLIENT_TIMEOUT_MS, &answer, &failure);
    tls_keys_drop(caller.tls);
    if (err != ERR_OK) return fail(ret_error, "%s", failure.text);
    err = parse_answer(&answer, ret_replicas, ret_error);
    buffer_release(&answer.body);
    return err;
}

/* Reads the account's files each time, because Kubernetes renews them. */
static enum err read_replicas(const struct replica_source *source, int64_t *ret_replicas,
                              char ret_error[SCALING_ERROR_BYTES])
{
    const struct kubernetes *k = (const struct kubernetes *)source;
    struct buffer path = { 0 }, authorization = { 0 };
    buffer_text(&path, "/apis/apps/v1/namespaces/");
    buffer_text(&authorization, "Bearer ");
    enum err err = append_file(k, "namespace", &path, ret_error);
    if (err == ERR_OK) err = append_file(k, "token", &authorization, ret_error);
    buffer_text(&path, "/statefulsets/");
    buffer_bytes(&path, source->pod.stateful_set);
    buffer_text(&path, "/scale");
    buffer_u8(&path, '\0');
    buffer_u8(&authorization, '\0');
    if (err == ERR_OK && (path.failed || authorization.failed)) err = fail(ret_error, "%s", err_text(ERR_NOMEM));
    if (err == ERR_OK)
        err = get_scale(k, (const char *)path.ptr, (const char *)authorization.ptr, ret_replicas, ret_error);
    buffer_release(&path);
    secret_release(&authorization);
    return err;
}

enum err kubernetes_init(struct kubernetes *k, const struct settings *settings, char ret_error[SCALING_ERROR_BYTES])
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    char address[ADDRESS_BYTES_MAX] = "";
    *k = (struct kubernetes){ .source.read = read_replicas, .account_dir = settings->kubernetes_account };
    if (!pod_id_parse(settings->node.text, &k->source.pod))
        return fail(ret_error, "--kubernetes-account: the node ID %s must start with the pod's name, such as quipu-0",
                    settings->node.text);
    if (host && port) (void)snprintf(address, sizeof address, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
    if (endpoint_parse(bytes_of_text(address), &k->api) != ERR_OK)
        return fail(ret_error, "--kubernetes-account: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT must give "
                               "the address of the API; omit this setting outside a pod");
    return ERR_OK;
}
