/* SPDX-License-Identifier: Apache-2.0 */
/* meters: the commands on meters. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_METERS_H
#define QUIPU_RESP_COMMANDS_METERS_H

#include "resp/table.h"

command_handler quipu_record, quipu_usage, quipu_buckets, quipu_setbucket, quipu_addids;
command_handler quipu_receipts, quipu_addreceipt; /* receipts.c */

#endif
