// SPDX-License-Identifier: Apache-2.0
/* prefixes: buttons that browse key names as a tree, one colon-separated level at a time. */
import { arrange, at, make, setText } from './dom';
import type { Key } from './key';
import { shown } from './names';
import { grouped } from './numbers';
import { ROWS_MAX, type PrefixCount } from './ranking';

const GROUPS_MAX = 8;

let buttons = new Map<string, HTMLElement>();

/** The prefixes one level down among the listed keys. */
export function countPrefixes(prefix: string, keys: Key[]): PrefixCount[] {
  const counts = new Map<string, number>();
  for (const { entry: { name = '' } } of keys) {
    const group = name.startsWith(prefix) && name.slice(0, name.indexOf(':', prefix.length) + 1);
    if (group) counts.set(group, (counts.get(group) ?? 0) + 1);
  }
  return [...counts].map(([name, count]) => ({ name, keys: count, exact: keys.length < ROWS_MAX }));
}

/** Shows the most common ones, in name order. */
export function showPrefixes(prefix: string, counts: PrefixCount[], choose: (prefix: string) => void): void {
  const labels = counts.filter(({ name, keys }) => name && keys > 1).sort((a, b) => b.keys - a.keys)
    .slice(0, GROUPS_MAX)
    .map(({ name = '', keys, exact }): [string, string] =>
      [name, `${shown({ name })} (${grouped(keys)}${exact ? '' : '+'})`])
    .sort();
  if (prefix) labels.unshift([prefix.slice(0, prefix.slice(0, -1).lastIndexOf(':') + 1), '↑ Up']);
  buttons = new Map(labels.map(([target, label]) => {
    const button = buttons.get(target) ?? make('button', { type: 'button', click: () => choose(target) });
    setText(button, label);
    return [target, button];
  }));
  arrange(at('prefixes'), [...buttons.values()]);
}
