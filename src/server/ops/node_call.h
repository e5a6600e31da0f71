/* SPDX-License-Identifier: Apache-2.0 */
/* node_call: an asynchronous call from a worker to the node loop: an admin request, a query or a wait for
 * acknowledgements (see service_ops). Each call keeps its worker's loop alive until the node has replied, which it does
 * at the latest when it stops. */
#ifndef QUIPU_SERVER_OPS_NODE_CALL_H
#define QUIPU_SERVER_OPS_NODE_CALL_H

#include "command/service.h"

void *node_call_admin_request(void *worker, enum admin_request_kind kind, struct bytes name, admin_request_done *done,
                              void *context);
void *node_call_query(void *worker, enum admin_request_kind kind, struct bytes question, query_done *done,
                      void *context);
void *node_call_ack(void *worker, const struct ack_wanted *wanted, ack_done *done, void *context);
void node_call_cancel(void *handle);

#endif
