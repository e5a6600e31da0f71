/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/dispatch.h"
#include "os/address_space.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

/* Read by jemalloc. With one arena, any thread can reuse what another has freed. Without the background thread, only
 * later allocations return free pages to the kernel, so an idle node would keep them. */
#define MALLOC_OPTIONS "narenas:1,dirty_decay_ms:1000,background_thread:true"
__attribute__((used)) const char *malloc_conf = MALLOC_OPTIONS;

#define TIGHT_CAP_BYTES (UINT64_C(4) << 30)

/* jemalloc keeps freed address space, in pieces that a large buffer or a thread's stack cannot use. Under a tight cap
 * it has to unmap them. A larger heap could exceed the kernel's limit on mappings that way. */
static void configure_allocator(void)
{
    const uint64_t cap = address_space_cap();
    if (cap > 0 && cap <= TIGHT_CAP_BYTES) malloc_conf = MALLOC_OPTIONS ",retain:false";
}
/* It runs before the constructors of libraries, which allocate. */
__attribute__((used, section(".preinit_array"))) static void (*const preinit)(void) = configure_allocator;

/* If a standard descriptor is closed, a socket or the journal could take its number and receive messages. The
 * placeholder is opened in the wrong direction, so using it still fails as on a closed descriptor. */
static void descriptors_fill(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) >= 0 || errno != EBADF) continue;
        if (open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) != fd) abort();
    }
}

int main(int argc, char **argv)
{
    descriptors_fill();
    (void)signal(SIGXFSZ, SIG_IGN); /* treat the file size limit like a full disk */
    return dispatch_command_line(argc, argv);
}
