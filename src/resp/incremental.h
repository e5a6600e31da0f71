/* SPDX-License-Identifier: Apache-2.0 */
/* incremental: a long command (FLUSHALL, KEYS, DEL of a large hash) that runs in slices. The client's later commands
 * wait; other clients are served after each slice. Private to resp. */
#ifndef QUIPU_RESP_INCREMENTAL_H
#define QUIPU_RESP_INCREMENTAL_H

#include "base/bytes.h"
#include "base/consistency.h"
#include "command/flush.h"
#include "command/listing.h"
#include "resp/glob_filter.h"

struct member_format;
struct resp_session;
struct slowlog_entry;

/* Runs the next slice. True: the command is done, and has written its reply. */
typedef bool incremental_slice(struct resp_session *s);

/* How a reply shows a scored_page. */
enum scored_layout { LAYOUT_COUNT, LAYOUT_NAMES, LAYOUT_FLAT, LAYOUT_PAIRS };

struct incremental {
    incremental_slice *slice; /* NULL: no incremental command is running */
    void *task;               /* scheduler handle, from the second slice on, except while the client is blocked */
    bool has_yielded;         /* a slice has run */
    struct database_flush flush;
    struct walk walk;   /* cursor over keys */
    struct cursor next; /* for the client */
    uint32_t bucket;    /* cursor over channels */
    struct glob_filter filter;
    struct buffer pattern; /* storage for filter.pattern */
    struct buffer reply;   /* the reply so far */
    size_t reply_at;       /* output offset of a reply that is held back for jobs */
    struct listing listing;
    const struct member_format *format;
    struct scored_page scored;
    enum scored_layout layout;
    void *state; /* command-specific; may be NULL */
    void (*free_state)(void *state);
    const enum consistency *own_level;   /* of a command that ignores its connection's, and claims no keys; or NULL */
    bool must_finish;                    /* even if the client disconnects */
    uint64_t members;                    /* in `reply` */
    struct slowlog_entry *slowlog_entry; /* logged if the slices take long; NULL: not timed */
    uint64_t us;                         /* total time of the slices */
};

/* Copies a pattern for the glob filter. False after an error reply. */
bool incremental_set_pattern(struct resp_session *s, struct bytes pattern);
/* Copies a key to the listing, for the slices to use. False after an error reply. */
bool incremental_set_key(struct resp_session *s, struct key key);
struct key incremental_key(const struct resp_session *s);
/* The result of a slice that ends with `err`. Unless that is ERR_PARTIAL, it sends `reply` or the error. */
bool incremental_end_slice(struct resp_session *s, enum err err);
/* Pauses the session. Copy all that the slices need to s->incremental first, because the arguments do not last. */
void incremental_begin(struct resp_session *s, incremental_slice *slice);
/* As incremental_begin, but inside an atomic section, which cannot pause, it runs all slices. */
void incremental_continue(struct resp_session *s, incremental_slice *slice);
/* Takes over the state, which may be NULL, runs the first slice, and continues if there are more. */
void incremental_run(struct resp_session *s, incremental_slice *slice, void *state, void (*free_state)(void *state));
/* Call after a write that has left jobs (command/jobs.h), and before writing its reply. The reply is held back until
 * they are done, and replaced if one fails. */
void incremental_begin_jobs(struct resp_session *s);
/* Runs one slice. True when the command has ended. */
bool incremental_step(struct resp_session *s);
/* For a client that is blocked between two slices: the worker stops polling it until the next one has run. */
void incremental_suspend(struct resp_session *s);
void incremental_release(struct resp_session *s);

#endif
