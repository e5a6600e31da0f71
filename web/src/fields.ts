// SPDX-License-Identifier: Apache-2.0
/* fields: the fields of a hash, largest first. */
import { make } from './dom';
import { byName, escaped, fitsInPath, shown, type Named } from './names';
import { grouped } from './numbers';
import { drawBars } from './parts';
import type { Value } from './stream';
import { ask, inDatabase } from './wire';

const FIELDS_MAX = 500;

/** Throws a Failure. */
export async function fieldsOf(hash: Named): Promise<HTMLElement> {
  if (!fitsInPath(hash)) return make('p', { class: 'hint' }, 'Use HGETALL: this name is not URL-safe.');
  const path = inDatabase(`v1/hashes/${escaped(hash)}?limit=${FIELDS_MAX}`);
  const { fields, length } = await ask<{ fields: Value[]; length: number }>(path);
  const lines = fields.map((field) => ({ label: shown(field), counts: BigInt(field.value_string) }));
  lines.sort((a, b) => Number(b.counts - a.counts) || byName(a.label, b.label));
  const note = `A sample of ${grouped(fields.length)} of ${grouped(length)} fields. Use HSCAN to read them all.`;
  return make('div', {}, make('p', { class: 'hint' }, fields.length < length ? note : ''), drawBars(lines));
}
