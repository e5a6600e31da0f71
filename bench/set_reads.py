# SPDX-License-Identifier: Apache-2.0
"""CPU time of commands that read whole sketches and sets."""
from workloads import Workload

SET_ROWS: list[Workload] = []
