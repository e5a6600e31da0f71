/* SPDX-License-Identifier: Apache-2.0 */
/* bench: the options of that verb, for its help. */
#ifndef QUIPU_CLI_BENCH_H
#define QUIPU_CLI_BENCH_H

#define BENCH_OPTIONS                                                                                                  \
    "  --connections N   (default: 50)\n"                                                                              \
    "  --pipeline N      increments that each sends at once (default: 1)\n"                                            \
    "  --counters N      that are incremented, at random (default: 1000)\n"                                            \
    "  --seconds N       (default: 5)\n"                                                                               \
    "  --keep            the counters stay; else they are deleted\n"

#endif
