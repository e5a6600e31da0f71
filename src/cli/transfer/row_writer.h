/* SPDX-License-Identifier: Apache-2.0 */
/* row_writer: formats rows so that key_reader restores them exactly and spreadsheets evaluate no name. */
#ifndef QUIPU_CLI_TRANSFER_ROW_WRITER_H
#define QUIPU_CLI_TRANSFER_ROW_WRITER_H

#include "cli/transfer/row.h"

void row_write_header(struct buffer *out, enum file_format format);
/* Writes expires_at_ms, not ttl_ms. */
void row_write(struct buffer *out, enum file_format format, const struct row *row);
/* The text as JSON that a terminal can show, or as base64. `key` lacks its closing quote, as in ,"name */
void row_write_json_member(struct buffer *out, const char *key, struct bytes text);

#endif
