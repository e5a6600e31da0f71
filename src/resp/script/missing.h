/* SPDX-License-Identifier: Apache-2.0 */
/* missing: what happens when a script reads a name that the sandbox lacks. An undefined global is an error, as in
 * Redis. A name that Redis does provide is also reported as unsupported. */
#ifndef QUIPU_RESP_SCRIPT_MISSING_H
#define QUIPU_RESP_SCRIPT_MISSING_H

#include "resp/script/run.h"

/* Call once all globals are defined, before sandbox_seal. *run outlives the state. */
void missing_install(lua_State *lua, struct script_run *run);

#endif
