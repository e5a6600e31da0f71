/* SPDX-License-Identifier: Apache-2.0 */
/* settings_sources: finds the text of each setting in the flags, the environment and the config file. */
#ifndef QUIPU_CONFIG_SETTINGS_SOURCES_H
#define QUIPU_CONFIG_SETTINGS_SOURCES_H

#include "config/settings_rows.h"

/* In ascending precedence. Within one source, the last value wins. */
enum source { SOURCE_DEFAULT, SOURCE_FILE, SOURCE_ENVIRONMENT, SOURCE_FLAG };

struct raw_setting {
    const char *name;  /* as its source spells it */
    const char *value; /* NULL: not set, and without a default */
    enum source source;
    uint32_t line; /* in the config file */
};

struct raw_settings {
    struct raw_setting items[ROW_COUNT];
    struct buffer file; /* values point into it; the caller releases it */
    enum settings_action action;
    uint64_t overridden; /* as in struct settings */
    char *ret_error;     /* SETTINGS_ERROR_BYTES */
};

/* ERR_INVALID with a message in ret_error; ERR_NOMEM. */
MUST_USE enum err raw_settings_collect(struct raw_settings *raw, int argc, char **argv, char **environment);
/* Writes a message that names the setting's source and value. Always ERR_INVALID. */
MUST_USE enum err raw_settings_reject(const struct raw_settings *raw, enum row_id id, const char *problem,
                                      const char *allowed);

#endif
