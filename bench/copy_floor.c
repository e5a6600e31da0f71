/* SPDX-License-Identifier: Apache-2.0 */
/* What it costs to do nothing with a row's bytes but copy them once: pieces one after the other from a buffer that the
 * cache holds, as a socket's does, and to random places among many, as counters lie. Prints CPU time a piece. */
#include "base/random.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define SOURCE_PIECES 64u /* a pipeline */
#define COPIES 20000000u

struct row {
    const char *what;
    size_t bytes, places;
};

static const struct row rows[] = {
    { "an INCR and its reply, in the cache", 45, SOURCE_PIECES },
    { "an HTTP request and its answer, in the cache", 200, SOURCE_PIECES },
    { "a name and its value, to one of 1 M places", 22, 1000000 },
    { "a name and its value, to one of 10 M places", 22, 10000000 },
};

static double cpu_ns(void)
{
    struct timespec now;
    if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now) != 0) abort();
    return (double)now.tv_sec * 1e9 + (double)now.tv_nsec;
}

static double ns_a_copy(const struct row *row, const uint8_t *from, uint8_t *to)
{
    struct random random;
    random_init(&random, 1);
    const double before = cpu_ns();
    for (size_t i = 0; i < COPIES; i++) {
        const size_t place = row->places > SOURCE_PIECES ? random_below(&random, row->places) : i % SOURCE_PIECES;
        memcpy(to + place * row->bytes, from + i % SOURCE_PIECES * row->bytes, row->bytes);
        __asm__ volatile("" : : "r"(to) : "memory"); /* nobody reads it, and yet it is to be written */
    }
    return (cpu_ns() - before) / COPIES;
}

int main(void)
{
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        const size_t bytes = (SOURCE_PIECES + row->places) * row->bytes;
        uint8_t *memory = malloc(bytes);
        if (!memory) {
            perror("copy_floor");
            return 1;
        }
        memset(memory, 1, bytes); /* page faults are not part of it */
        printf("%6.1f ns  %3zu B: %s\n", ns_a_copy(row, memory, memory + SOURCE_PIECES * row->bytes), row->bytes,
               row->what);
        free(memory);
    }
    return 0;
}
