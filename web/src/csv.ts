// SPDX-License-Identifier: Apache-2.0
/* csv: usage as a file for a spreadsheet. */
import type { Bucket } from './bars';
import { make } from './dom';
import { digitsOf } from './numbers';
import type { Totals } from './totals';

/** A spreadsheet would run these as formulas, or turn them into a number, a date or a boolean. */
const NOT_TEXT = /^[' ]*([=+\-@]|[\d.,:/ eE%+-]+$|(true|false)$)/i;
const KEPT_MS = 60_000; // the download reads the URL later

/** `name` has no control characters. */
const nameCell = (name: string): string => `"${NOT_TEXT.test(name) ? "'" : ''}${name.replaceAll('"', '""')}"`;
const timeCell = (time: number): string => new Date(time).toISOString().replace('.000', '');

function download(title: string, header: string, rows: string[]): void {
  const text = `${header}\n${rows.map((row) => `${row}\n`).join('')}`;
  const mark = /[^\n -~]/.test(text) ? '\ufeff' : ''; // or Excel does not read UTF-8
  const href = URL.createObjectURL(new Blob([mark, text], { type: 'text/csv' }));
  make('a', { href, download: `usage-${title.replace(/[^\w-]+/g, '-').slice(0, 80)}.csv` }).click();
  setTimeout(() => URL.revokeObjectURL(href), KEPT_MS);
}

export function downloadUsage(name: string, buckets: Bucket[]): void {
  const rows = buckets.map(({ start, value_string }) => `${nameCell(name)},${timeCell(start)},${value_string}`);
  download(name, 'name,start,amount', rows);
}

export function downloadTotals({ meters, from, to, shard }: Totals): void {
  const range = `${timeCell(from)},${timeCell(to)}`;
  const rows = meters.map(({ label, amount, isComplete }) => [nameCell(label), digitsOf(amount), range, isComplete]);
  const title = range.replaceAll(':00Z', 'Z').replaceAll(':', '');
  download(shard ? `${title}-shard-${shard}` : title, 'name,amount,from,to,complete', rows.map(String));
}
