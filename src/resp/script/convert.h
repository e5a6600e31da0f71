/* SPDX-License-Identifier: Apache-2.0 */
/* convert: between RESP replies and Lua values, by Redis's rules. Both directions run under vm_run, ignore metatables
 * and raise no Lua error. */
#ifndef QUIPU_RESP_SCRIPT_CONVERT_H
#define QUIPU_RESP_SCRIPT_CONVERT_H

#include "resp/diagnostics/command_stats.h"
#include "resp/reply.h"
#include "resp/script/vm.h"

#define SCRIPT_REPLY_DEPTH_MAX 128u
#define SCRIPT_REPLY_BYTES_MAX (64u << 20)

/* Pushes the value of the one reply that a command handler wrote. False, with nothing pushed, for anything else. */
MUST_USE bool convert_to_lua(lua_State *lua, struct bytes reply);
/* Pops a value and writes it; aborts the run beyond the limits. script_version is that of redis.setresp. */
void convert_to_reply(lua_State *lua, struct reply *reply, struct resp_stats *resp_stats, uint8_t script_version);

/* The error table of a failed command is marked, so that the error is not counted again if the script passes it on.
 * These set and test the mark of the table on top of the stack. */
void convert_mark_counted(lua_State *lua);
bool convert_is_counted(lua_State *lua);
/* Writes an error of a script. Call it with aborts deferred. */
void convert_put_error(struct reply *reply, struct resp_stats *resp_stats, const char *text, bool is_counted);

#endif
