/* SPDX-License-Identifier: Apache-2.0 */
/* algebra: the commands that combine sets or sorted sets. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_ALGEBRA_H
#define QUIPU_RESP_COMMANDS_ALGEBRA_H

#include "resp/handler.h"

/* The command's row in the table gives the type of the result, the place of the keys, and whether it is stored. */
command_handler algebra_union, algebra_intersection, algebra_difference, algebra_intersection_size;

#endif
