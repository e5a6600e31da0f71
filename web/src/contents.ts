// SPDX-License-Identifier: Apache-2.0
/* contents: the value of a string, and the members of a hash, sorted set or set. Both throw a Failure.
 * A rate limit's hash has the node's description in place of its fields. */
import { make } from './dom';
import { shownValue, type Entry, type Valued } from './key';
import { byName, escaped, shown, type Named } from './names';
import { counted, grouped } from './numbers';
import { drawBars } from './parts';
import { ask, localRead } from './wire';

const MEMBERS_MAX = 500;
const TEXT_MAX = 10_000;
const MEMBER_TEXT_MAX = 200;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?$/;

/** One window of a rate limit. */
export interface Limit {
  summary: string;
}

interface Collection extends Entry {
  members?: (Named & Valued)[];
  limits?: Limit[];
}

const cut = (text: string, length: number): string => (text.length > length ? `${text.slice(0, length)} …` : text);

export async function textOf(key: Named): Promise<HTMLElement> {
  const entry = await ask<Entry>(localRead(`v1/keys/${escaped(key)}`));
  return make('div', {}, make('p', { class: 'hint' }, counted(entry.length ?? 0, 'byte')),
    make('p', { class: 'text' }, make('bdi', {}, cut(shownValue(entry), TEXT_MAX))));
}

export function drawLimits(limits: Limit[]): HTMLElement {
  const lines = limits.length > 0 ? limits.map(({ summary }) => summary) : ['nothing is in use'];
  return make('div', { class: 'limits' }, ...lines.map((line) => make('p', {}, line)));
}

/** The node sorts a sorted set. A hash is shown with its largest numbers first. */
export async function membersOf(key: Named): Promise<HTMLElement | Limit[]> {
  const path = localRead(`v1/keys/${escaped(key)}?limit=${MEMBERS_MAX}`);
  const { type, members = [], length = 0, limits } = await ask<Collection>(path);
  if (limits) return limits;
  const lines = members.map((member) => {
    const isNumber = NUMBER.test(member.value ?? '');
    const text = isNumber ? grouped(member.value ?? '') : shownValue(member);
    return { label: shown(member), text: cut(text, MEMBER_TEXT_MAX), amount: isNumber ? Number(member.value) : NaN };
  });
  const rank = ({ amount }: { amount: number }): number => (Number.isNaN(amount) ? -Infinity : amount);
  if (type !== 'zset') lines.sort((a, b) => rank(b) - rank(a) || byName(a.label, b.label));
  const note = `${type === 'zset' ? 'The highest' : 'A sample of'} ${grouped(lines.length)} of ${grouped(length)}.`;
  return make('div', {}, make('p', { class: 'hint' }, lines.length < length ? note : ''), drawBars(lines));
}
