/* SPDX-License-Identifier: Apache-2.0 */
/* subcommands: record and usage, which work on meters. */
#ifndef QUIPU_CLI_METERS_SUBCOMMANDS_H
#define QUIPU_CLI_METERS_SUBCOMMANDS_H

#include "cli/dispatch.h"

#define RECORD_OPTIONS                                                                                                 \
    "  --at TIME  when it happened (default: now); with --file, for rows without a time\n"                             \
    "  --file FILE  record the events in a CSV, TSV or JSON Lines file, or - for standard input\n"                     \
    "  --dry-run  check the file, also against the node, but record nothing\n"                                         \
    "  --tz ZONE  of the file's times without an offset, such as Europe/Berlin, +02:00 or UTC\n"                       \
    "  --date-order ORDER  of dates such as 01/02/2027: dmy, mdy or ymd\n"                                             \
    "  --decimal MARK  point or comma; amounts may then have thousands separators\n"                                   \
    "  --amount AMOUNT  for rows without an amount\n"                                                                  \
    "  --source NAME  keeps rows without an id apart from identical rows of other sources\n"                           \
    "  --format FORMAT  jsonl, csv or tsv (default: detect)\n"                                                         \
    "  --encoding NAME  the file's encoding if not UTF-8 or UTF-16, such as windows-1252\n"                            \
    "  --skip N  omit the rows in the first N lines\n"                                                                 \
    "  --timeout DURATION  how long to retry (default: 60s, or 15m if the node is out of memory)\n"
#define USAGE_OPTIONS                                                                                                  \
    "  --from TIME  start of the range, inclusive\n"                                                                   \
    "  --to TIME  its end, exclusive (default: now)\n"                                                                 \
    "  --month YYYY-MM  a calendar month\n"                                                                            \
    "  --last DURATION  such as 24h, widened to whole hours or days\n"                                                 \
    "  --by PERIOD  one row for each minute, hour, day or month\n"                                                     \
    "  --tz ZONE  of dates and periods, such as Europe/Berlin or +02:00 (default: UTC)\n"                              \
    "  --round UNIT  move all bounds down to an hour or minute of UTC, and print the range used\n"                     \
    "  --format FORMAT  table, csv or json\n"                                                                          \
    "  --complete  wait until the sums are final, or exit with 1\n"                                                    \
    "  --timeout DURATION  how long --complete waits (default: 60s)\n"

int subcommand_record(const struct options *o, struct output *out);
int subcommand_usage(const struct options *o, struct output *out);

#endif
