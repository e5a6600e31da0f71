/* SPDX-License-Identifier: Apache-2.0 */
/* chore: a command that takes long (FLUSHALL, KEYS, DEL of a large hash), done in slices. What its client sent behind
 * it waits; others are served after each slice. Private to resp. */
#ifndef QUIPU_RESP_CHORE_H
#define QUIPU_RESP_CHORE_H

#include "base/bytes.h"
#include "command/listing.h"
#include "resp/sieve.h"

struct member_format;
struct resp_session;
struct slow;

/* Does the next slice. True: the command is done, and has written its reply. */
typedef bool chore_slice(struct resp_session *s);

/* How a reply shows a scored_page. */
enum scored_layout { LAYOUT_COUNT, LAYOUT_NAMES, LAYOUT_FLAT, LAYOUT_PAIRS };

struct chore {
    chore_slice *slice; /* NULL: there is none */
    void *turns;        /* of the loop, from the second slice on */
    struct flush flush;
    struct walk walk; /* through counters, or */
    uint32_t home;    /* through channels */
    struct sieve sieve;
    struct buffer pattern; /* the sieve's */
    struct buffer reply;   /* what is written of it so far */
    size_t reply_at;       /* where the handler began a reply that waits for jobs */
    struct listing listing;
    const struct member_format *format;
    struct scored_page scored;
    enum scored_layout layout;
    void *state; /* of one kind of chore; or NULL */
    void (*free_state)(void *state);
    bool must_finish;  /* even if the client disconnects */
    uint64_t members;  /* in `reply` */
    struct slow *slow; /* for the log, if the slices take long; NULL: nobody is interested */
    uint64_t us;       /* that they took */
};

/* Keeps a pattern for the sieve. False after an error reply. */
bool chore_look_for(struct resp_session *s, struct bytes pattern);
/* The session pauses. What the slices need is in s->chore already; arguments of the command are gone by then. */
void chore_begin(struct resp_session *s, chore_slice *slice);
/* As chore_begin, but inside an atomic section, which cannot pause, it runs all slices. */
void chore_continue(struct resp_session *s, chore_slice *slice);
/* Gives the chore this state, which may be NULL, runs the first slice, and continues if there are more. */
void chore_run(struct resp_session *s, chore_slice *slice, void *state, void (*free_state)(void *state));
/* Call after a write that has left jobs (command/jobs.h), and before writing its reply. The reply is held back until
 * they are done, and replaced if one fails. */
void chore_begin_jobs(struct resp_session *s);
/* True when it is over. */
bool chore_go_on(struct resp_session *s);
void chore_release(struct resp_session *s);

#endif
