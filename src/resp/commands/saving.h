/* SPDX-License-Identifier: Apache-2.0 */
/* saving: the state of BGSAVE, for INFO. Any worker. */
#ifndef QUIPU_RESP_COMMANDS_SAVING_H
#define QUIPU_RESP_COMMANDS_SAVING_H

#include "command/service.h"

enum background_save {
    BACKGROUND_SAVE_DONE, /* also if there was none */
    BACKGROUND_SAVE_RUNNING,
    BACKGROUND_SAVE_FAILED, /* and no snapshot has succeeded since */
};

enum background_save background_save_state(const struct service *service);

#endif
