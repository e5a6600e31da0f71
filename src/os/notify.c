/* SPDX-License-Identifier: Apache-2.0 */
#include "os/notify.h"

#include "os/log.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* Returns 0 or an errno value. */
static int send_state(const char *path, const char *state)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    const size_t len = strlen(path);
    if (len >= sizeof address.sun_path) return ENAMETOOLONG;
    memcpy(address.sun_path, path, len + 1);
    if (path[0] == '@') address.sun_path[0] = '\0'; /* the abstract namespace */
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return errno;
    const socklen_t address_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    const int err = sendto(fd, state, strlen(state), 0, (struct sockaddr *)&address, address_len) < 0 ? errno : 0;
    close(fd);
    return err;
}

void notify_service_manager(const char *state)
{
    const char *path = getenv("NOTIFY_SOCKET");
    const int err = path && path[0] ? send_state(path, state) : 0;
    if (err != 0) log_line(LOG_WARN, "cannot send %s to NOTIFY_SOCKET %s: %s", state, path, strerror(err));
}
