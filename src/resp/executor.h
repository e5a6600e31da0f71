/* SPDX-License-Identifier: Apache-2.0 */
/* executor: the implementation of command/executor.h. */
#ifndef QUIPU_RESP_EXECUTOR_H
#define QUIPU_RESP_EXECUTOR_H

#include "command/executor.h"

extern const struct executor resp_executor;

#endif
