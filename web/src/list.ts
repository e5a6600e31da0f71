// SPDX-License-Identifier: Apache-2.0
/* list: the counters that there are, page by page, in the order of their names as far as that can be had.
 *
 * The node keeps no order, and hands out up to 1,000 counters at a time. Such a batch is sorted here and shown in
 * pages: with fewer counters than that, the order is whole. The values on the page that is seen are watched; the others
 * are as old as their batch. */
import { arrange, at, setText, tell } from './dom';
import { escaped, shown } from './names';
import { grouped } from './numbers';
import { Row } from './row';
import { Stream, type Value } from './stream';
import { Failure, ask } from './wire';

const BATCH = 1000;
const PAGE = 50;
const QUERY_BYTES_MAX = 7000; // the node takes targets of 8 KiB
const TYPING_MS = 200;

interface Answer {
  counters: Value[];
  cursor?: string;
}

const order = new Intl.Collator('en', { numeric: true });

let prefix = '';
let cursors = ['']; // where each batch so far began; the last one is shown
let next = ''; // where the one behind it begins; empty: there is none
let batch: Value[] = [];
let first = 0; // of the page within the batch
let rows = new Map<string, Row>();
let stream: Stream | undefined;
let watched = '';
let total = 0;
let turn = 0; // of the newest load: an older one that is still under way gives up

/** The counters on the page, or all of the prefix where their names are too long for one request. */
function watch(): void {
  const names = [...rows.keys()].map((key) => `name=${key}`).join('&');
  const query = names.length < QUERY_BYTES_MAX ? names : `prefix=${escaped({ name: prefix })}`;
  if (query === watched) return;
  stream?.close();
  watched = query;
  const onValue = (value: Value): void => {
    rows.get(escaped(value))?.show(value);
    if (value.exists === false) reloadSoon();
  };
  stream = query ? new Stream(query, onValue, () => query.startsWith('prefix') && void reload()) : undefined;
}

/** While nobody looks, or the node was away. */
export function stopWatching(): void {
  stream?.close();
  stream = undefined;
  watched = '';
}

function emptyText(): string {
  if (batch.length > 0) return '';
  if (prefix) return `No counters match the prefix "${shown({ name: prefix })}".`;
  return `No counters yet. Create one here, or run: quipu incr visits --node ${at('node').textContent}`;
}

function range(): string {
  const end = Math.min(first + PAGE, batch.length);
  const place = `${grouped(first + 1)} to ${grouped(end)}`;
  if (!next && cursors.length === 1) return `${place} of ${grouped(batch.length)}`;
  return `${place} of the ${cursors.length === 1 ? 'first' : 'next'} ${grouped(batch.length)}`;
}

function render(): void {
  const page = batch.slice(first, first + PAGE);
  const before = rows;
  rows = new Map();
  for (const value of page) {
    const key = escaped(value);
    const row = before.get(key) ?? new Row(value, () => void reload());
    row.show(value);
    rows.set(key, row);
  }
  const elements = [...rows.values()].flatMap((row) => (row.isOpen ? [row.element, row.detail] : [row.element]));
  arrange(at('list').querySelector('tbody') as Element, elements);
  at('list').hidden = page.length === 0;
  tell(at('empty'), emptyText());
  at('pages').hidden = batch.length <= PAGE && !next && cursors.length === 1;
  setText(at('range'), range());
  at('more').hidden = !next && cursors.length === 1;
  at<HTMLButtonElement>('back').disabled = first === 0 && cursors.length === 1;
  at<HTMLButtonElement>('next').disabled = first + PAGE >= batch.length && !next;
  watch();
}

/** A batch from its cursor on. The node may answer with few or none and go on behind them. */
async function read(from: string): Promise<{ found: Value[]; cursor: string } | undefined> {
  const mine = ++turn;
  const found: Value[] = [];
  let cursor = from;
  do {
    const query = `prefix=${escaped({ name: prefix })}&limit=${BATCH - found.length}&cursor=${cursor}`;
    const answer = await ask<Answer>(`v1/counters?${query}`);
    if (mine !== turn) return undefined;
    found.push(...answer.counters);
    cursor = answer.cursor ?? '';
    if (found.length === 0 && cursor) tell(at('empty'), 'Searching …');
  } while (cursor && found.length < BATCH);
  found.sort((a, b) => order.compare(shown(a), shown(b)));
  return { found, cursor };
}

/** places: where the batches up to the wanted one begin. Failures are told by the page's own questions. */
async function load(places: string[], page: (count: number) => number): Promise<void> {
  try {
    const answer = await read(places.at(-1) ?? '');
    if (!answer) return;
    cursors = places;
    batch = answer.found;
    next = answer.cursor;
    first = Math.max(0, page(batch.length));
    render();
  } catch (failure) {
    const isOld = failure instanceof Failure && failure.status === 400 && places.length > 1;
    if (isOld) await load([''], () => 0); // cursors end with the node's process
  }
}

const lastPage = (count: number): number => Math.floor((count - 1) / PAGE) * PAGE;

/** The same page with the counters of now. */
export function reload(): Promise<void> {
  return load(cursors, (count) => Math.min(first, lastPage(count)));
}

let waiting = 0;

/** Once for many that go together. */
function reloadSoon(): void {
  clearTimeout(waiting);
  waiting = window.setTimeout(() => void reload(), 500);
}

/** count: of all counters. Those that came or went are seen at once where one batch has all. */
export function noteTotal(count: number): void {
  setText(at('total'), grouped(count));
  const isWhole = !next && cursors.length === 1;
  if (count !== total && isWhole) void reload();
  total = count;
}

function turnPage(step: number): void {
  const wanted = first + step * PAGE;
  if (wanted >= batch.length) void load([...cursors, next], () => 0);
  else if (wanted < 0) void load(cursors.slice(0, -1), lastPage);
  else {
    first = wanted;
    render();
  }
  at('counters').scrollIntoView({ block: 'start' });
}

at('back').addEventListener('click', () => turnPage(-1));
at('next').addEventListener('click', () => turnPage(1));

let typing = 0;
at('prefix').addEventListener('input', () => {
  clearTimeout(typing);
  typing = window.setTimeout(() => {
    prefix = at<HTMLInputElement>('prefix').value;
    void load([''], () => 0);
  }, TYPING_MS);
});
