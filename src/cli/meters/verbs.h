/* SPDX-License-Identifier: Apache-2.0 */
/* verbs: the subcommands on meters. */
#ifndef QUIPU_CLI_METERS_VERBS_H
#define QUIPU_CLI_METERS_VERBS_H

#include "cli/verbs.h"

#define RECORD_OPTIONS "  --at TIME  when it happened (default: now)\n"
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

int verb_record(const struct options *o, struct output *out);
int verb_usage(const struct options *o, struct output *out);

#endif
