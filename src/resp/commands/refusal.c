/* SPDX-License-Identifier: Apache-2.0 */
/* The error replies for refused commands on keys. */
#include "command/memory.h"
#include "command/memory_report.h"
#include "resp/commands/counter.h"
#include "resp/consistency.h"

#define TEXT(number) TEXT_OF(number)
#define TEXT_OF(number) #number

const char *refusal_text(enum err err)
{
    switch (err) {
    case ERR_RANGE:
        return "increment or decrement would overflow";
    case ERR_NOMEM:
        return command_was_refused_by_cap() ? CAP_REFUSAL_TEXT
                                            : "OOM command not allowed when used memory > 'maxmemory'.";
    case ERR_ID_REUSED:
        return "IDREUSED this id was used with another amount";
    case ERR_IDS_FULL:
        return "OOM no room for more ids: --id-memory or, in an outage, --max-memory is reached";
    case ERR_DENIED:
        return "NOPERM this user has no permissions to access one of the keys used as arguments";
    case ERR_WRONG_TYPE:
        return "WRONGTYPE Operation against a key holding the wrong kind of value";
    case ERR_TOO_LONG:
        return "hash field must be at most " TEXT(NAME_BYTES_MAX) " bytes long";
    case ERR_NOT_INTEGER:
        return "value is not an integer or out of range";
    case ERR_NOT_NUMBER:
        return "value is not a valid float";
    case ERR_NOT_HLL:
        return "WRONGTYPE Key is not a valid HyperLogLog string value.";
    case ERR_CORRUPT_HLL:
        return "INVALIDOBJ Corrupted HLL object detected";
    case ERR_CLOSED:
        return "Server is shutting down, writes are refused.";
    case ERR_FULL:
        return "MISCONF Errors writing to the AOF file: No space left on device. Writes are refused while reads go on.";
    default:
        return err_text(err);
    }
}

void reply_refused(struct resp_session *s, enum err err)
{
    const bool has_code = err == ERR_NOMEM || err == ERR_FULL || err == ERR_DENIED || err == ERR_WRONG_TYPE ||
                          err == ERR_ID_REUSED || err == ERR_IDS_FULL || err == ERR_NOT_HLL || err == ERR_CORRUPT_HLL;
    if (err == ERR_FENCED && consistency_retries_fenced(s)) return;
    if (err == ERR_INVALID)
        reply_error(&s->reply, "ERR key must be 1 to " TEXT(NAME_BYTES_MAX) " bytes long");
    else if (err == ERR_BUDGET_KEY)
        reply_errorf(&s->reply, BUDGET_KEY_CODE " %s", budget_guard_refusal());
    else if (err == ERR_NOMEM)
        reply_error(&s->reply, memory_report_refusal(s->service, refusal_text(err)));
    else
        reply_errorf(&s->reply, "%s%s", has_code ? "" : "ERR ", refusal_text(err));
}
