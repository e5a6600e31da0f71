/* SPDX-License-Identifier: Apache-2.0 */
/* audit_log: writes the events of command/audit.h to the log. Any thread. */
#ifndef QUIPU_SERVER_OPS_AUDIT_LOG_H
#define QUIPU_SERVER_OPS_AUDIT_LOG_H

#include "command/audit.h"

void audit_log(const struct audit_event *event);

#endif
