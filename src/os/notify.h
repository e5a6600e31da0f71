/* SPDX-License-Identifier: Apache-2.0 */
/* notify: systemd's readiness protocol, one datagram to NOTIFY_SOCKET. See sd_notify(3). */
#ifndef QUIPU_OS_NOTIFY_H
#define QUIPU_OS_NOTIFY_H

/* Sends a state such as "READY=1" if a service manager asked for it. Logs a failure. */
void notify_service_manager(const char *state);

#endif
