// SPDX-License-Identifier: Apache-2.0
/* changes: what a person does to a counter. Each says how it ended, and returns the counter as the node then showed it,
 * or nothing when it was not done. */
import { isSure, notice } from './dialogs';
import type { Key } from './key';
import { escaped, fitsInPath, inJson, shown, type Named } from './names';
import { counted, grouped } from './numbers';
import type { Value } from './stream';
import { Failure, ask, inDatabase, refusal, send } from './wire';

type Result = Value & { error?: string };

const OTHERS = 'Concurrent increments on other nodes are kept.';

async function attempt<T>(change: () => Promise<T>): Promise<T | undefined> {
  try {
    const done = await change();
    notice('');
    return done;
  } catch (failure) {
    notice(refusal(failure), true);
    return undefined;
  }
}

/** delta in digits. By the route for many: there the name is in the body, where every name fits. Throws a Failure. */
export async function increment(counter: Named, delta: string): Promise<Value> {
  const json = `[{${inJson(counter)},"delta":${delta}}]`;
  const answer = await ask<{ results: Result[] }>(inDatabase('v1/increments'), { method: 'POST', json });
  const [result] = answer.results;
  if (!result || result.error !== undefined) throw new Failure(409, '', result?.error ?? 'no result', false);
  return result;
}

export function add(counter: Named, delta: string): Promise<Value | undefined> {
  return attempt(() => increment(counter, delta));
}

function hasAddress(counter: Named): boolean {
  if (fitsInPath(counter)) return true;
  notice(`Browsers cannot send the name "${shown(counter)}" in a URL. Use quipu set or quipu del.`, true);
  return false;
}

export async function set(counter: Named, from: string, to: string): Promise<Value | undefined> {
  if (!hasAddress(counter)) return undefined;
  const title = `Set ${shown(counter)} to ${grouped(to)}?`;
  const text = `The current value is ${grouped(from)}. This replaces it on all nodes and cannot be undone. ${OTHERS}`;
  if (!(await isSure(title, text, 'Set value'))) return undefined;
  const path = inDatabase(`v1/counters/${escaped(counter)}`);
  return attempt(() => ask<Value>(path, { method: 'PUT', json: `{"value":${to}}` }));
}

/** True when it is gone. */
export async function remove(key: Key): Promise<boolean> {
  if (!hasAddress(key.entry)) return false;
  const [noun, route, state] = key.isHash
    ? ['hash', 'hashes', `It has ${counted(Number(key.digits), 'field')}`]
    : ['counter', 'counters', `The current value is ${grouped(key.digits)}`];
  const text = `${state}. This deletes it on all nodes and cannot be undone. ${OTHERS}`;
  if (!(await isSure(`Delete ${key.label}?`, text, `Delete ${noun}`))) return false;
  const { entry } = key;
  if (!(await attempt(() => send(inDatabase(`v1/${route}/${key.id}`), { method: 'DELETE' })))) return false;
  if (key.entry === entry) key.replace({ ...entry, exists: false }); // the watch has not reported it yet
  return true;
}
