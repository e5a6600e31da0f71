/* SPDX-License-Identifier: Apache-2.0 */
/* users_file: reads the files that --users-file and --peer-secret-file name. */
#ifndef QUIPU_CONFIG_USERS_FILE_H
#define QUIPU_CONFIG_USERS_FILE_H

#include "access/peer_auth.h"
#include "access/users.h"
#include "config/settings.h"

#define USERS_FILE_BYTES_MAX (16u << 20)
#define USERS_FILE_ERROR_BYTES 4096

/* On error, ret_error holds one line that names the file and line number. *ret_users is NULL if no file is
 * configured. */
MUST_USE enum err users_file_read(const struct settings *settings, struct users **ret_users,
                                  char ret_error[USERS_FILE_ERROR_BYTES]);

/* Likewise for the peer secrets. */
MUST_USE enum err secrets_file_read(const struct settings *settings, struct secrets **ret_secrets,
                                    char ret_error[USERS_FILE_ERROR_BYTES]);

/* Reads a whole file or pipe; the caller wipes the text. ERR_IO with errno; ERR_TOO_LONG; ERR_NOMEM. */
MUST_USE enum err file_read_whole(const char *path, size_t bytes_max, struct buffer *ret_text);

#endif
