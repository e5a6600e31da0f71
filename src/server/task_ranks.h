/* SPDX-License-Identifier: Apache-2.0 */
/* task_ranks: the order in which a thread takes the server's tasks (os/task_pool.h). Those that usually end soon come
 * first, so that the same thread can go on to the one that blocks. */
#ifndef QUIPU_SERVER_TASK_RANKS_H
#define QUIPU_SERVER_TASK_RANKS_H

enum task_rank { RANK_NODE, RANK_WORKER, RANK_DISK };

#endif
