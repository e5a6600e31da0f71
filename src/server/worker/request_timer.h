/* SPDX-License-Identifier: Apache-2.0 */
/* request_timer: request latency, from the start of the event-loop iteration that read a request until its reply may
 * be sent. That includes waits for the disk and for peers. Requests that arrive in one read count as one.
 *
 *  (1) Reading the clock for every request would cost several percent. In each period, a worker times the first
 *      SAMPLER_EXACT requests and then ever fewer. A sample counts for the requests skipped before it.
 *  (2) A request is chosen when it arrives, so slow and fast ones are equally likely to be timed.
 *  (3) A session that reads ahead may never be idle. Its sample ends with the first output after the session has
 *      consumed the input that had arrived at the start. */
#ifndef QUIPU_SERVER_WORKER_REQUEST_TIMER_H
#define QUIPU_SERVER_WORKER_REQUEST_TIMER_H

#include "base/random.h"
#include "command/metric.h"
#include "server/worker/outbox.h"

#define SAMPLER_EXACT 32u

/* One per worker and protocol. Zero-initialized is valid. */
struct request_sampler {
    int32_t countdown; /* requests still to skip */
    uint32_t skips;    /* its initial value */
    uint32_t samples;  /* in this period */
    struct durations durations;
};

/* One per connection. */
struct request_timer {
    struct request_sampler *sampler; /* NULL until the protocol is known */
    uint64_t weight;                 /* requests that the running sample counts for; 0: none is running */
    uint64_t started_us;
    struct reply_point point; /* that the reply waits for; zero: not known yet */
    size_t input_left;        /* rule (3) */
    bool has_reply;
};

/* Call about once a second. */
void request_sampler_begin_period(struct request_sampler *s);

/* Call once per read. If true, call request_timer_start, or else the next read is due instead. */
static inline bool request_timer_is_due(const struct request_timer *t)
{
    if (!t->sampler || --t->sampler->countdown >= 0) return false;
    t->sampler->countdown = 0;
    return true;
}

/* If a sample is running, the request is queued behind that one and joins it. */
void request_timer_start(struct request_timer *t, uint64_t started_us, size_t input_left, struct random *random);
/* Rule (3). Call after each feed. */
static inline void request_timer_note_feed(struct request_timer *t, size_t consumed, bool has_output)
{
    if (t->weight == 0) return;
    t->input_left -= consumed < t->input_left ? consumed : t->input_left;
    t->has_reply |= t->input_left == 0 && has_output;
}
/* For a running sample whose reply is in the outbox: whether that reply may be sent. */
bool request_timer_is_released(struct request_timer *t, const struct outbox *out, struct reply_point released);
void request_timer_stop(struct request_timer *t, uint64_t now_us);

#endif
