/* SPDX-License-Identifier: Apache-2.0 */
/* credits: which credit pays for a budget's spending. It is arithmetic on times and amounts, and uses no keys.
 *
 * Lasting credit is the cap and the top-ups without a TTL. A grant is credit that ends: a top-up with a TTL, or the
 * allowance of the current period. A settlement only raises `spent`. Its growth is divided among the credits later,
 * with the same result, as long as that happens before any credit begins or ends.
 *
 *  (1) The grant that ends soonest pays first, and lasting credit pays the rest.
 *  (2) What lasting credit cannot pay is a debt, which the next credit pays.
 *  (3) A refund goes back in the reverse order: to lasting credit for what it has paid since a grant last began, to the
 *      grants that have not ended, and to lasting credit for its earlier payments. The rest was paid by grants that
 *      have ended, and lapses.
 *  (4) The grants are ordered by their end, and exactly one of them is the allowance if the budget has one.
 *  (5) A time in the period before the current one counts as the current one. Any other time begins its own period.
 *  (6) A jump over a whole period, in either direction, may come from a wrong clock. So if the next jump returns to
 *      the period that was left, that period continues, and counts all that grants have paid meanwhile.
 *  (7) When a grant ends or is lowered, the open holds keep what they need of it (carried.h).
 *  (8) A negative top-up takes back purchased credit: first the lasting top-ups, and then the expiring ones, from the
 *      one that ends last. The rest is paid like a cost, but is not part of `spent`. */
#ifndef QUIPU_COMMAND_BUDGET_CREDITS_H
#define QUIPU_COMMAND_BUDGET_CREDITS_H

#include "command/budget/carried.h"
#include "command/meter/time_zone.h"

#define GRANTS_MAX 1000u
#define ALLOWANCE_WORD_BYTES 65u

enum budget_period {
    PERIOD_NONE,
    PERIOD_HOUR,
    PERIOD_DAY,
    PERIOD_WEEK,
    PERIOD_MONTH,
    PERIOD_QUARTER,
    PERIOD_YEAR,
    PERIOD_COUNT
};
extern const char *const budget_period_names[PERIOD_COUNT];
/* Case-insensitive. PERIOD_NONE for an unknown name. */
enum budget_period budget_period_find(struct bytes name);

struct allowance {
    decimal amount;
    enum budget_period period;
    char zone[ALLOWANCE_WORD_BYTES];
    char start[ALLOWANCE_WORD_BYTES]; /* as the client wrote it, for calendar_parse; empty: there is none */
};

bool allowance_equal(const struct allowance *a, const struct allowance *b);
/* When its first period begins. */
int64_t allowance_start_ms(const struct allowance *a, const struct time_zone *zone);
/* When the period that contains this time begins; 0 before the first. */
int64_t allowance_period_start_ms(const struct allowance *a, const struct time_zone *zone, int64_t ms);
/* As words.h. */
void allowance_encode(const struct allowance *a, struct buffer *out);
bool allowance_decode(struct bytes *text, struct allowance *ret_allowance);

struct grant {
    int64_t end_ms;
    decimal amount, used; /* `used` is the larger one after an allowance was lowered, or a revocation */
    int64_t id;           /* a hash of the top-up's; 0: it is the allowance */
    decimal revoked;      /* the sum of its partial revocations, while it has an amount */
    decimal listed;       /* for payers.h; it is not encoded */
};

/* The period that the latest jump has left. */
struct jump_origin {
    int64_t start_ms, end_ms;
    decimal covered_base; /* `covered` and the carried credit, less what the period had paid */
};

/* A change of the balance that the passing of time has caused. */
struct credit_event {
    enum { EVENT_ALLOWANCE_EXPIRY, EVENT_TOPUP_EXPIRY, EVENT_CARRIED_EXPIRY, EVENT_RENEWAL } kind;
    int64_t at_ms;
    int64_t grant; /* the id of the top-up */
    decimal change;
    decimal left;   /* what the top-up had, including what the holds keep */
    decimal repaid; /* the debt that the renewal pays */
};

/* Zero-initialized, a budget has only lasting credit. */
struct credits {
    decimal spent;   /* as of the latest division */
    decimal covered; /* all that grants have paid */
    decimal recent;  /* what lasting credit has paid since a grant last began */
    struct allowance allowance;
    int64_t period_start_ms;  /* 0 before the allowance's start */
    decimal period_base;      /* `spent` when the period began */
    int64_t topups_added;     /* with a TTL; for the caller */
    int64_t dropped_until_ms; /* the latest end of a top-up that was dropped before it */
    struct grant *grants;
    uint32_t count, cap;

    /* Not encoded with the above. */
    decimal deducted; /* the sum of the negative top-ups, beyond what they took from lasting ones */
    struct jump_origin origin;
    struct carried carried;
    int64_t cut_ms;        /* the period that contains this time ends there; 0: there is none */
    int64_t uncut_end_ms;  /* of the current period, which is encoded with this end; 0: it is not cut */
    struct buffer *events; /* unless NULL, credits_advance adds a struct credit_event for each change */
};

struct past_period {
    int64_t start_ms, end_ms; /* end_ms 0: there is none */
    decimal allowance, spent;
};

void credits_release(struct credits *t);
/* ERR_CORRUPT, ERR_NOMEM. Release *t in any case. */
MUST_USE enum err credits_decode(struct bytes text, struct credits *t);
void credits_encode(const struct credits *t, struct buffer *out);

/* Call it whenever `spent`, the holds or the lasting credit have changed, and before each of the other changes. */
void credits_divide(struct credits *t, decimal spent, decimal lasting);
/* Ends the grants that are due, and renews the allowance, for which it needs the zone and the origin. Returns the
 * period that has ended, if anything was spent in it. */
struct past_period credits_advance(struct credits *t, int64_t now_ms, const struct time_zone *zone, decimal lasting);
/* Inserts it in the order of time. Does nothing if it changes no credit, or beyond a limit that only a debt can
 * reach. */
void credits_add_event(struct credits *t, struct credit_event event);
/* Drops all but the latest of the top-ups that are used up. False if GRANTS_MAX are not used up. */
bool credits_make_room(struct credits *t);
/* ERR_NOMEM. */
MUST_USE enum err credits_add_grant(struct credits *t, struct grant g);
bool credits_have_grant(const struct credits *t, int64_t id);
/* 0 if it has no grant any more. */
decimal credits_topup_left(const struct credits *t, int64_t id);
/* What is left of all top-ups with a TTL. */
decimal credits_expiring(const struct credits *t);
/* Lowers the grant's amount, if there is one, and returns by how much that has lowered what is left. A refund of what
 * the grant has paid beyond its new amount lapses. */
decimal credits_revoke_grant(struct credits *t, int64_t id, decimal amount);
/* Rule (8), for the part that the lasting top-ups lack. The caller lowers the lasting credit by the whole top-up. */
void credits_deduct(struct credits *t, decimal amount);
/* Replaces cut_ms, and undoes the former cut. The time must not advance to a cut. */
void credits_cut_period(struct credits *t, int64_t cut_ms);
/* The current period keeps its spending, and ends as the new allowance says. ERR_NOMEM. */
MUST_USE enum err credits_set_allowance(struct credits *t, const struct allowance *a, int64_t now_ms,
                                        const struct time_zone *zone);
/* Ends the current period, which must have begun earlier than the new allowance's. Returns it, if it had spending. */
struct past_period credits_restart(struct credits *t, const struct allowance *a, int64_t now_ms,
                                   const struct time_zone *zone);

/* These two change `spent` without a division. The caller's `spent` changes by the same amount. */
/* A refund that goes to lasting credit, against rule (3). That must have paid at least as much. */
void credits_refund_lasting(struct credits *t, decimal amount);
/* The current period's spending in another system. The allowance pays for it, and the rest counts as paid. */
void credits_add_imported_cost(struct credits *t, decimal amount);

/* What lasting credit has paid of the costs and of `deducted`. It includes a debt. */
decimal credits_paid_by_lasting(const struct credits *t);
/* The credit that is left, of all kinds. It is negative with a debt. */
decimal credits_balance(const struct credits *t, decimal lasting);
/* Also true without an allowance. credits_advance then needs no zone. */
bool credits_are_in_period(const struct credits *t, int64_t now_ms);
/* For a jump out of the current period, which must exist. */
struct jump_origin credits_jump_origin(const struct credits *t);
/* NULL without an allowance. */
struct grant *credits_current_period(const struct credits *t);
/* The end of the current period, which must exist, without a cut. */
int64_t credits_renewal_ms(const struct credits *t);

decimal grant_left(const struct credits *t, const struct grant *g);

#endif
