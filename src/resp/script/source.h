/* SPDX-License-Identifier: Apache-2.0 */
/* source: a script's ID and its optional first line, "#!lua flags=...". */
#ifndef QUIPU_RESP_SCRIPT_SOURCE_H
#define QUIPU_RESP_SCRIPT_SOURCE_H

#include "node/scripts/cache.h"
#include "resp/reply.h"

struct shebang {
    size_t len; /* without the line break; 0: the script has none */
    bool no_writes, allow_oom;
};

struct script_id script_id_of(struct bytes source);
/* Accepts either case. False if the length is wrong. */
bool script_id_parse(struct bytes text, struct script_id *ret_id);
/* False after an error reply. */
bool shebang_parse(struct bytes source, struct reply *reply, struct shebang *ret_shebang);

#endif
