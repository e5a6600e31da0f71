/* SPDX-License-Identifier: Apache-2.0 */
/* herald: tells the sessions of one worker which counters have changed. It reads the feed (keyspace/feed.h) once for
 * all of them. No clock and no thread of its own: whoever has it calls herald_speak when herald_due_ms says so.
 *
 *  (1) A round begins at most once in period_ms, and takes all changes that there are. With `is_latest` each counter is
 *      told once in a round, by its latest change; else each change is told, in order.
 *  (2) A listener remembers up to which change it was told. Who comes back with such a number is told what has changed
 *      since: a round begins at the lowest number, and each listener passes over what it knows.
 *  (3) The feed does not wait. Who missed changes is told LOST, and goes on from there.
 *  (4) Telling only puts something into a session's hands; `wake` comes once a slice for those that were told, and may
 *      end any listener. */
#ifndef QUIPU_NODE_HERALD_H
#define QUIPU_NODE_HERALD_H

#include "node/counters.h"

#define HERALD_NEVER UINT64_MAX
#define HERALD_SLICE 1024u /* records in one call of herald_speak: about a millisecond */

struct herald;

enum telling {
    TELLING_BEGIN,  /* changes from now on are told */
    TELLING_LOST,   /* the same, and some before were missed */
    TELLING_CHANGE, /* of `counter`, which may not exist any more */
    TELLING_ALIVE,  /* nothing; once in alive_ms */
};

struct told {
    enum telling kind;
    uint64_t number; /* of the change, for herald_listen */
    uint32_t events; /* enum feed_event */
    struct listed *counter;
};

/* A name that a listener wants to hear of. The name is the session's, as long as this. */
struct interest {
    struct bytes name;
    struct listener *listener;
    uint32_t db;
    /* The herald's. */
    struct interest *next;
    uint32_t hash;
};

/* Part of a session. */
struct listener {
    void (*tell)(void *context, const struct told *told);
    void (*wake)(void *context);
    void *context;
    bool hears_all;  /* each change, whatever its name; its interests are not looked at then */
    uint32_t weight; /* how much longer than usual it takes to tell it something, in microseconds */
    /* The herald's. */
    struct listener *next, **prev, *next_told;
    uint64_t from;
    bool is_listening, is_new, is_told;
};

struct herald_options {
    struct keyspace *keyspace;
    uint64_t period_ms, alive_ms; /* alive 0: never */
    bool is_latest;
};

MUST_USE enum err herald_new(const struct herald_options *options, struct herald **ret_herald);
void herald_free(struct herald *h); /* nobody listens any more; NULL is fine */

#define LISTEN_FROM_NOW UINT64_MAX
#define LISTEN_LOST (UINT64_MAX - 1) /* after a number that is not known here */
/* Begins with a telling of BEGIN, or goes on after a number that was told: then with the first change since, or LOST.
 * ERR_NOMEM. */
MUST_USE enum err herald_listen(struct herald *h, struct listener *l, uint64_t after);
/* ERR_NOMEM. The listener may be told of a name as often as it said that it is interested. */
MUST_USE enum err herald_add(struct herald *h, struct interest *i);
void herald_remove(struct herald *h, struct interest *i);
/* After its interests were removed. Also for one that does not listen. */
void herald_leave(struct herald *h, struct listener *l);

static inline bool listener_is_on(const struct listener *l)
{
    return l->is_listening;
}

/* When herald_speak has something to do, by what is in the feed now. Any clock that never goes back. */
uint64_t herald_due_ms(const struct herald *h);
/* True if the next change makes it due sooner. */
bool herald_waits(const struct herald *h);
void herald_speak(struct herald *h, uint64_t now_ms);
/* Its two halves: what is told is read in the first, which is kept out of transactions; the second feeds sessions. */
void herald_tell(struct herald *h, uint64_t now_ms);
void herald_wake(struct herald *h);

#endif
