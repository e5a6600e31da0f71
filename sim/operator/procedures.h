/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: the procedures of docs/OPERATING.md, docs/RECOVERY.md, docs/reference/cluster.md and
 * docs/guides/two-regions.md, with a random choice wherever those pages leave one.
 *
 *  (1) The operator goes on to the next node as soon as the last one passes the deployment's probe.
 *  (2) A cluster may refuse only one change: a first --region that arrives with new machines. The operator then undoes
 *      it. Every other procedure has to end without a step that the manual does not list.
 *  (3) An empty node that reaches no peer passes /readyz after ten seconds, as documented. So an operator who relies on
 *      that probe launches the peers of an empty node within a few seconds. With the other probes, any order is
 * allowed.
 */
#ifndef QUIPU_SIM_OPERATOR_PROCEDURES_H
#define QUIPU_SIM_OPERATOR_PROCEDURES_H

#include "sim/operator/deployment.h"

/* Both return once all nodes are members of one cluster. */
void procedure_create_cluster(struct deployment *d);
void procedure_run_any(struct deployment *d);

#endif
