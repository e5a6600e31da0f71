# SPDX-License-Identifier: Apache-2.0
cli_sources += files(
  'arguments.c',
  'cell.c',
  'columns.c',
  'delimited.c',
  'import_redis.c',
  'json_items.c',
  'jsonl.c',
  'loader.c',
  'pipeline.c',
  'redis_url.c',
  'row_reader.c',
  'row_writer.c',
  'scanner.c',
)
