/* SPDX-License-Identifier: Apache-2.0 */
/* process_list: hides passwords in the arguments from other users, who can read them in /proc/PID/cmdline. They stay
 * visible for the moment between the start of the process and this call. */
#ifndef QUIPU_CLI_PROCESS_LIST_H
#define QUIPU_CLI_PROCESS_LIST_H

#include "base/bytes.h"

/* Points argv at copies, which last until the process ends, and masks the originals: a URL's credentials and query, and
 * whatever follows password= or pwd=. Call it once. Fails only with ERR_NOMEM. */
MUST_USE enum err process_list_hide_passwords(int argc, char **argv);

#endif
