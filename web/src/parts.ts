// SPDX-License-Identifier: Apache-2.0
/* parts: what a value is the sum of, from GET /v1/counters/{name}/explain. */
import { make } from './dom';
import { byName, escaped, type Named } from './names';
import { counted, grouped } from './numbers';
import { ask, localRead } from './wire';

type Amount = number | string;

interface Explanation {
  assigned: Amount | null;
  parts: { replica: string; node: string | null; counts: Amount }[];
}

interface Line {
  label: string;
  text: string;
  amount: number; // NaN: it has no bar
}

const lineOf = (label: string, amount: Amount): Line => ({ label, text: grouped(amount), amount: Number(amount) });

function linesOf({ assigned, parts }: Explanation): Line[] {
  const lines = parts
    .map((part) => lineOf(part.node ?? `former replica ${part.replica.slice(0, 8)}`, part.counts))
    .filter((line) => line.amount !== 0)
    .sort((a, b) => byName(a.label, b.label));
  return assigned === null ? lines : [lineOf('set to', assigned), ...lines];
}

/** Bars are as long as a part is beside the largest one. */
export function drawBars(lines: Line[]): HTMLElement {
  const largest = Math.max(Number.MIN_VALUE, ...lines.map(({ amount }) => Math.abs(amount) || 0));
  const list = make('dl', { class: 'parts' });
  for (const { label, text, amount } of lines) {
    const bar = make('i', { class: amount < 0 ? 'share below' : 'share', 'aria-hidden': 'true' });
    bar.hidden = Number.isNaN(amount);
    bar.style.width = `${(100 * Math.abs(amount)) / largest}%`;
    const cells = make('dd', {}, make('span', {}, bar), make('bdi', {}, text));
    list.append(make('div', {}, make('dt', {}, label), cells));
  }
  return list;
}

/** Throws a Failure. */
export async function partsOf(counter: Named): Promise<HTMLElement> {
  const explanation = await ask<Explanation>(localRead(`v1/counters/${escaped(counter)}/explain`));
  const lines = linesOf(explanation);
  const zero = `${counted(explanation.parts.length, 'node')} wrote to this counter; every contribution is now 0.`;
  return lines.length > 0 ? drawBars(lines) : make('p', { class: 'hint' }, zero);
}
