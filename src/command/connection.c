/* SPDX-License-Identifier: Apache-2.0 */
#include "command/connection.h"

#include "command/admission.h"
#include "command/cursor.h"

void command_end_client(struct command_context *c)
{
    command_release_keys(c);
    command_end_feed(c, false);
    waits_drop_outcome(c);
    command_drop_pages(c);
    command_drop_forwarded(c);
}

bool command_client_has_closed(const struct command_context *c)
{
    return c->service->waits && c->service->waits->options.is_closed(c->blocked.wake_context);
}
