// SPDX-License-Identifier: Apache-2.0
/* totals: the usage of all meters that match a pattern, read page by page and summed exactly. */
import type { Bucket } from './bars';
import { byName, bytesOf, escaped, shown, type Named } from './names';
import { digitsOf, units } from './numbers';
import { minuteText, periodStart } from './periods';
import { Failure, ask, localRead, nodeTime } from './wire';

const PAGE_MS_MAX = 30_000; // the node may have to ask its peers first

interface Page {
  meters: (Named & { total_string: string; buckets?: Bucket[] })[];
  from: number;
  to: number;
  complete: boolean;
  detail?: string;
  cursor?: string;
  shard?: string;
}

export interface MeterTotal {
  label: string;
  amount: bigint; // in units()
  isComplete: boolean;
}

export interface Totals {
  meters: MeterTotal[]; // largest first
  sum: bigint;
  buckets: Bucket[]; // of all meters together
  from: number;
  to: number;
  incomplete: string; // the reason; empty if every total is complete
  shard: string; // the slots of the only shard that was read; empty without shards
}

/** Throws a Failure. onProgress is told the number of meters so far. */
export async function readTotals(query: string, stop?: AbortSignal, onProgress?: (count: number) => void) {
  const path = localRead(`v1/meters?limit=1000&${query}`);
  const totals: Totals = { meters: [], sum: 0n, buckets: [], from: 0, to: 0, incomplete: '', shard: '' };
  const sums = new Map<number, bigint>();
  let cursor: string | undefined;
  do {
    const signal = AbortSignal.any([AbortSignal.timeout(PAGE_MS_MAX), ...(stop ? [stop] : [])]);
    const page: Page = await ask<Page>(cursor ? `${path}&cursor=${escaped({ name: cursor })}` : path, { signal });
    for (const meter of page.meters) {
      const amount = units(meter.total_string);
      totals.meters.push({ label: shown(meter), amount, isComplete: page.complete });
      totals.sum += amount;
      for (const { start, value_string } of meter.buckets ?? []) {
        sums.set(start, (sums.get(start) ?? 0n) + units(value_string));
      }
    }
    [totals.from, totals.to, cursor] = [page.from, page.to, page.cursor];
    totals.shard = page.shard ?? '';
    totals.incomplete ||= page.detail ?? '';
    onProgress?.(totals.meters.length);
  } while (cursor);
  totals.meters.sort((a, b) => Number(b.amount - a.amount) || byName(a.label, b.label));
  totals.buckets = Array.from(sums, ([start, sum]) => ({ start, value_string: digitsOf(sum) }));
  return totals;
}

let queue: Promise<unknown> = Promise.resolve();

/** A meter's total in this month of UTC; undefined if the node refuses, or it is no longer wanted. A listing does not
 * count as a request for the key. One runs at a time, because a browser has only six connections. */
export function readMonth(meter: Named, isWanted: () => boolean): Promise<string | undefined> {
  const bytes = Array.from(bytesOf(meter), (byte) => String.fromCharCode(byte)).join('');
  const match = escaped({ name_base64: btoa(bytes.replace(/[*?[\\]/g, '\\$&')) });
  const [from, to] = [0, 1].map((offset) => minuteText(periodStart(nodeTime(), 'month', offset)));
  const read = queue.then(() => (isWanted() ? readTotals(`match=${match}&from=${from}&to=${to}`) : undefined));
  return (queue = read.then((totals) => totals && digitsOf(totals.sum), (failure: unknown) => {
    if (!(failure instanceof Failure)) throw failure;
    return undefined;
  }));
}
