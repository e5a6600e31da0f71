/* SPDX-License-Identifier: Apache-2.0 */
/* overlap_warning: after a load, warns if it has added rows without an id to periods that hold other amounts than the
 * file's. Those may be the same rows of an earlier version of the file, which had other derived ids.
 *
 * It compares one total for each meter, from the first to the last period that got such rows, and reads the buckets
 * only if that differs. So it does not notice other amounts that add up to zero. */
#ifndef QUIPU_CLI_METERS_OVERLAP_WARNING_H
#define QUIPU_CLI_METERS_OVERLAP_WARNING_H

#include "cli/meters/meter_sums.h"

void overlap_warn(struct meter_sums *sums, const struct output *out);

#endif
