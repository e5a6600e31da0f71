/* SPDX-License-Identifier: Apache-2.0 */
/* Functions that Debian 12's static libxcrypt and jemalloc refer to. The usual providers need glibc 2.35 or 2.36, which
 * would keep the archive from running on RHEL 9, Amazon Linux 2023 and Ubuntu 22.04. */
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

#define END_OF_STACK 5 /* from <unwind.h>, whose declarations would export these functions */
#define LOCAL_TO_PROGRAM __attribute__((used, visibility("hidden")))

/* libxcrypt calls it when the caller supplies no salt. Like glibc's version, it cannot report an error. */
LOCAL_TO_PROGRAM void arc4random_buf(void *buffer, size_t bytes)
{
    for (size_t filled = 0; filled < bytes;) {
        const ssize_t count = getrandom((uint8_t *)buffer + filled, bytes - filled, 0);
        if (count < 0 && errno != EINTR) abort();
        if (count > 0) filled += (size_t)count;
    }
}

/* Only jemalloc's heap profiler unwinds the stack. It is off by default, and records empty stacks in this build. */
LOCAL_TO_PROGRAM int _Unwind_Backtrace(int (*visit)(void *, void *), void *argument)
{
    (void)visit;
    (void)argument;
    return END_OF_STACK;
}

LOCAL_TO_PROGRAM uintptr_t _Unwind_GetIP(void *context)
{
    (void)context;
    return 0;
}
