# SPDX-License-Identifier: Apache-2.0
"""CPU time of single requests: connections, metrics, batches and the dashboard."""
from workloads import Workload

COST_ROWS: list[Workload] = []
