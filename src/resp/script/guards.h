/* SPDX-License-Identifier: Apache-2.0 */
/* guards: wrappers for the stock library functions that some arguments would crash, or that keep state between
 * scripts. docs/reference/security.md lists the advisories behind them. */
#ifndef QUIPU_RESP_SCRIPT_GUARDS_H
#define QUIPU_RESP_SCRIPT_GUARDS_H

#include "base/random.h"
#include "resp/script/vm.h"

/* math.random draws from `generator`, which outlives the state. */
void guards_install(lua_State *lua, struct random *generator);

#endif
