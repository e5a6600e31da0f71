/* SPDX-License-Identifier: Apache-2.0 */
/* An LD_PRELOAD shim that lets ThreadSanitizer see libuv close a file descriptor.
 *
 * libuv closes with syscall(SYS_close), and the journal opens with openat(). The sanitizer intercepts neither. If the
 * journal gets a number that libuv has just used in another thread, it reports a race between two unrelated files. */
#include <dlfcn.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SYSCALL_ARGUMENTS_MAX 6

long syscall(long number, ...)
{
    long a[SYSCALL_ARGUMENTS_MAX];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < SYSCALL_ARGUMENTS_MAX; i++) a[i] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_close) return close((int)a[0]);
    const union {
        void *symbol;
        long (*call)(long, ...);
    } next = { .symbol = dlsym(RTLD_NEXT, "syscall") };
    return next.call(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
