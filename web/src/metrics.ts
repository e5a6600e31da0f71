// SPDX-License-Identifier: Apache-2.0
/* metrics: parses GET /metrics and computes quantiles from its histograms. */

/** Values by series, with labels as the node writes them. */
export type Metrics = Map<string, number>;

export function parseMetrics(text: string): Metrics {
  return new Map(Array.from(text.matchAll(/^(\w.*) (\S+)$/gm), ([, series = '', value]) => [series, Number(value)]));
}

export function increase(before: Metrics, after: Metrics, series: string): number {
  return (after.get(series) ?? 0) - (before.get(series) ?? 0);
}

/** Covers the observations between two readings, over all labels; null if there were none. Interpolates within a
 * bucket, as Prometheus does. */
export function quantile(before: Metrics, after: Metrics, histogram: string, fraction: number): number | null {
  const counts = new Map<string, number>(); // cumulative, by ascending upper bound
  for (const series of after.keys()) {
    const bound = series.startsWith(`${histogram}_bucket{`) && /le="(.*?)"/.exec(series)?.[1];
    if (bound) counts.set(bound, (counts.get(bound) ?? 0) + increase(before, after, series));
  }
  const rank = fraction * (counts.get('+Inf') ?? 0);
  if (rank <= 0) return null;
  counts.delete('+Inf');
  let [lower, below] = [0, 0];
  for (const [bound, count] of counts) {
    if (count >= rank) return lower + ((Number(bound) - lower) * (rank - below)) / (count - below);
    [lower, below] = [Number(bound), count];
  }
  return lower;
}
