// SPDX-License-Identifier: Apache-2.0
/* parts: what a value is the sum of, from GET /v1/counters/{name}/explain. */
import { make } from './dom';
import { escaped, fitsInPath, type Named } from './names';
import { counted, grouped } from './numbers';
import { ask, inDatabase } from './wire';

interface Part {
  replica: string;
  node: string | null;
  counts: number | string;
}

interface Explanation {
  assigned: number | string | null;
  parts: Part[];
}

interface Line {
  label: string;
  counts: bigint;
}

const size = (value: bigint): bigint => (value < 0n ? -value : value);

function linesOf(explanation: Explanation): Line[] {
  const lines = explanation.parts
    .map((part) => ({ label: part.node ?? `former replica ${part.replica.slice(0, 8)}`, counts: BigInt(part.counts) }))
    .filter((line) => line.counts !== 0n)
    .sort((a, b) => a.label.localeCompare(b.label, 'en', { numeric: true }));
  if (explanation.assigned === null) return lines;
  return [{ label: 'set to', counts: BigInt(explanation.assigned) }, ...lines];
}

/** Bars are as long as a part is beside the largest one. */
export function drawBars(lines: Line[]): HTMLElement {
  const largest = lines.reduce((most, line) => (size(line.counts) > most ? size(line.counts) : most), 1n);
  const list = make('dl', { class: 'parts' });
  for (const { label, counts } of lines) {
    const bar = make('i', { class: counts < 0n ? 'share below' : 'share', 'aria-hidden': 'true' });
    bar.style.width = `${Number((size(counts) * 1000n) / largest) / 10}%`;
    const value = make('span', {}, grouped(counts));
    list.append(make('div', {}, make('dt', {}, label), make('dd', {}, make('span', {}, bar), value)));
  }
  return list;
}

/** Throws a Failure. */
export async function partsOf(counter: Named): Promise<HTMLElement> {
  if (!fitsInPath(counter)) return make('p', { class: 'hint' }, 'Use QUIPU.EXPLAIN: this name is not URL-safe.');
  const explanation = await ask<Explanation>(inDatabase(`v1/counters/${escaped(counter)}/explain`));
  const lines = linesOf(explanation);
  const zero = `${counted(explanation.parts.length, 'node')} wrote to this counter; every contribution is now 0.`;
  return lines.length > 0 ? drawBars(lines) : make('p', { class: 'hint' }, zero);
}
