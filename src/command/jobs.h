/* SPDX-License-Identifier: Apache-2.0 */
/* jobs: the rest of a write to a large collection (keyspace/keys/key_job.h). A write leaves its jobs in the context.
 * The session then holds the reply back, executes nothing else, and calls command_step_jobs once per event loop
 * iteration. Inside an atomic section no job is left, because the section cannot yield. */
#ifndef QUIPU_COMMAND_JOBS_H
#define QUIPU_COMMAND_JOBS_H

#include "command/context.h"

/* Takes over a list of jobs, which may be NULL. Inside an atomic section it finishes them. */
MUST_USE enum err command_adopt_jobs(struct command_context *c, struct key_job *jobs);
/* After a write with this result: logs a refusal, makes the reply depend on the commit, and adopts the job. */
MUST_USE enum err command_conclude_write(struct command_context *c, enum err err, uint64_t commit, struct key_job *job);
/* About a millisecond of work, with the keys locked. ERR_PARTIAL: call again. Any other result means that no job is
 * left; after ERR_NOMEM a part of the write has not been applied. */
MUST_USE enum err command_step_jobs(struct command_context *c);
/* Blocks the worker until no job is left. Commits continue meanwhile. */
MUST_USE enum err command_finish_jobs(struct command_context *c);
/* As command_finish_jobs, for a closing session, which has no client to report an error to. */
void command_release_jobs(struct command_context *c);

#endif
