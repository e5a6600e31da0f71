/* SPDX-License-Identifier: Apache-2.0 */
/* Additions to cmocka. Include this header first; it includes cmocka. */
#ifndef QUIPU_TEST_UNIT_TESTING_H
#define QUIPU_TEST_UNIT_TESTING_H

#include "base/alloc.h"
#include "base/bytes.h"
#include "base/err.h"

/* cmocka.h requires these headers first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

/* On failure, prints the error's text instead of its number. */
#define assert_err(actual, expected) assert_string_equal(err_text(actual), err_text(expected))
#define assert_ok(actual) assert_err(actual, ERR_OK)

/* A copy of some bytes that ends at an inaccessible guard page, so that reading past the end crashes. */
struct fenced {
    struct bytes bytes;
    uint8_t *map;
    size_t map_bytes;
};

static inline struct fenced fenced_copy(struct bytes bytes)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    size_t used = (bytes.len / page + 1) * page;
    uint8_t *map = mmap(NULL, used + page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_true(map != MAP_FAILED);
    assert_int_equal(mprotect(map + used, page, PROT_NONE), 0); /* munmap would let it be reused */
    uint8_t *start = map + used - bytes.len;
    if (bytes.len > 0) memcpy(start, bytes.ptr, bytes.len);
    return (struct fenced){ bytes_of(start, bytes.len), map, used + page };
}

static inline void fenced_release(struct fenced *f)
{
    assert_int_equal(munmap(f->map, f->map_bytes), 0);
    *f = (struct fenced){ 0 };
}

/* Calls scenario repeatedly, failing the first allocation, then the second, and so on, until a run does not reach the
 * failing one. It must return ERR_NOMEM if an allocation failed, unless the failure was forgiven, and otherwise ERR_OK,
 * and must never leak. Returns the number of allocations in a full run. */
static inline uint64_t each_allocation_fails(enum err (*scenario)(void *context), void *context)
{
    for (uint64_t nth = 1;; nth++) {
        mem_fail_at(nth);
        enum err err = scenario(context);
        uint64_t requests = mem_requests();
        mem_fail_at(0);
        assert_err(err, requests >= nth && !mem_failure_was_tolerated() ? ERR_NOMEM : ERR_OK);
        if (requests < nth) return requests;
    }
}

/* Runs call in a child process and expects it to abort, as a failed REQUIRE does. */
static inline void assert_aborts(void (*call)(void *context), void *context)
{
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        signal(SIGABRT, SIG_DFL);
        close(STDERR_FILENO);
        call(context);
        _exit(0);
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

#endif
