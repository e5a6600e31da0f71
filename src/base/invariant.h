/* SPDX-License-Identifier: Apache-2.0 */
/* invariant: whole-object checks that the simulator, the fuzzers and the AddressSanitizer build run. A checker returns
 * NULL, or a description of the first invariant that does not hold. Other builds compile the call but never make it. */
#ifndef QUIPU_BASE_INVARIANT_H
#define QUIPU_BASE_INVARIANT_H

#include "base/err.h"

#if defined(QUIPU_CHECK) || defined(QUIPU_FORCE)
#define INVARIANTS_ARE_CHECKED 1
#else
#define INVARIANTS_ARE_CHECKED 0
#endif

static inline void invariant_report(const char *violation, const char *file, int line)
{
    if (violation) require_failed(violation, file, line);
}

#define CHECK_INVARIANTS(call) (INVARIANTS_ARE_CHECKED ? invariant_report(call, __FILE__, __LINE__) : (void)0)

#endif
