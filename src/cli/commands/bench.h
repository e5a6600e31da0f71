/* SPDX-License-Identifier: Apache-2.0 */
/* bench: the subcommand's options, for its help. */
#ifndef QUIPU_CLI_COMMANDS_BENCH_H
#define QUIPU_CLI_COMMANDS_BENCH_H

#define BENCH_OPTIONS                                                                                                  \
    "  --connections N   concurrent connections (default: 50)\n"                                                       \
    "  --pipeline N      pipelined increments per connection (default: 1)\n"                                           \
    "  --counters N      number of counters, incremented at random (default: 1000)\n"                                  \
    "  --seconds N       duration (default: 5)\n"                                                                      \
    "  --keep            do not delete the counters afterwards\n"

#endif
