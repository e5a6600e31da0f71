/* SPDX-License-Identifier: Apache-2.0 */
/* The generator's mode for requests that consist of sequential calls, in any protocol.
 *
 *   integer_load calls RATE SECONDS KEYS (POOLS MESSAGE PREFIX MARK MARKS)...
 *
 * Requests arrive as a Poisson process, whether or not earlier ones were answered. Five arguments describe each call.
 * POOLS lists inherited sockets by server, as in 3,4/5,6. A call goes to a random server, on the connection that became
 * idle last, or waits for one. A '+' after a server's only socket, as in 3+/4+, makes it a shared connection: a call is
 * written at once, whether or not earlier ones were answered, and the replies arrive in the same order.
 *
 * In MESSAGE, each run of twelve '#' becomes the request's random key number, and each run of twelve '?' its random id.
 * The reply must start with PREFIX, and ends after MARKS further bytes that equal MARK. Any other reply ends the
 * program with an error. MESSAGE and PREFIX are in hexadecimal.
 *
 * It prints a line for each request, with the nanoseconds that each call took. The first call is timed from the
 * scheduled arrival and the others from the previous reply, so their sum is the latency of the request. */
#ifndef QUIPU_BENCH_CALL_LOAD_H
#define QUIPU_BENCH_CALL_LOAD_H

/* The arguments start with RATE. */
void call_load_run(int count, char **arguments);

#endif
