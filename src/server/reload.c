/* SPDX-License-Identifier: Apache-2.0 */
#include "server/reload.h"

#include "config/users_file.h"
#include "net/tls_context.h"
#include "os/log.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Reading a pipe or terminal a second time could block the main thread forever. */
static bool is_rereadable(const char *path, char ret_error[USERS_FILE_ERROR_BYTES])
{
    struct stat status;
    if (stat(path, &status) != 0 || S_ISREG(status.st_mode)) return true; /* the read reports a missing file */
    (void)snprintf(ret_error, USERS_FILE_ERROR_BYTES, "%s is not a regular file", path);
    return false;
}

static bool reload_users(const struct settings *settings, struct users *users)
{
    char error[USERS_FILE_ERROR_BYTES];
    struct users *reloaded = NULL;
    if (!is_rereadable(settings->users_file, error) || users_file_read(settings, &reloaded, error) != ERR_OK) {
        log_event(LOG_ERROR, "SIGHUP: the old users are kept: {detail}", log_kind("reload_failed"),
                  log_text("detail", error));
        return false;
    }
    const uint32_t revoked = users_replace(users, reloaded);
    log_event(LOG_INFO, "SIGHUP: users reloaded", log_kind("reloaded"), log_number("removed_or_changed", revoked));
    return revoked > 0;
}

static void reload_secrets(const struct settings *settings, struct secrets *secrets)
{
    char error[USERS_FILE_ERROR_BYTES];
    struct secrets *reloaded = NULL;
    if (!is_rereadable(settings->peer_secret_file, error) || secrets_file_read(settings, &reloaded, error) != ERR_OK) {
        log_event(LOG_ERROR, "SIGHUP: the old peer secrets are kept: {detail}", log_kind("reload_failed"),
                  log_text("detail", error));
        return;
    }
    secrets_replace(secrets, reloaded);
    log_event(LOG_INFO, "SIGHUP: peer secrets reloaded", log_kind("reloaded"));
}

static void reload_certificates(struct tls_context *tls, const char *cause)
{
    char error[TLS_KEYS_ERROR_BYTES];
    if (tls_context_reload(tls, error) == ERR_OK)
        log_event(LOG_INFO, "{cause}: certificates reloaded for new connections", log_kind("reloaded"),
                  log_text("cause", cause));
    else
        log_event(LOG_ERROR, "{cause}: the old certificates are kept: {detail}", log_kind("reload_failed"),
                  log_text("cause", cause), log_text("detail", error));
}

static void report_changed_settings(const struct settings *settings)
{
    _Static_assert(USERS_FILE_ERROR_BYTES >= SETTINGS_ERROR_BYTES, "one buffer takes both errors");
    char error[USERS_FILE_ERROR_BYTES];
    struct buffer names = { 0 };
    const char *path = settings->origin.config_file;
    if (!is_rereadable(path, error) || settings_list_changed(settings, environ, &names, error) != ERR_OK)
        log_event(LOG_ERROR, "SIGHUP: cannot check the config file for changes: {detail}", log_kind("reload_failed"),
                  log_text("detail", error));
    else if (names.len > 0)
        log_event(LOG_WARN, "SIGHUP: restart the node to apply the settings that changed in {path}: {settings}",
                  log_kind("restart_needed"), log_text("path", path), log_bytes("settings", buffer_view(&names)));
    buffer_release(&names);
}

bool reload_has_files(const struct guards *guards)
{
    return guards->users || guards->secrets || guards->tls;
}

bool reload_files(const struct settings *settings, const struct guards *guards)
{
    if (!reload_has_files(guards))
        log_line(
            LOG_WARN,
            "SIGHUP: nothing to reload: the node has no users, secrets or certificates; restart it to change settings");
    if (settings->origin.config_file) report_changed_settings(settings);
    if (guards->tls) reload_certificates(guards->tls, "SIGHUP");
    if (guards->secrets) reload_secrets(settings, guards->secrets);
    return guards->users && reload_users(settings, guards->users);
}

void reload_changed_certificates(const struct guards *guards)
{
    if (guards->tls && tls_context_has_new_files(guards->tls)) reload_certificates(guards->tls, "TLS files changed");
}
