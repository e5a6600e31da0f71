// SPDX-License-Identifier: Apache-2.0
/* list: the table of counters and hashes, with its filter, sort order and pages. */
import { Catalog } from './catalog';
import { arrange, at, setText, tell } from './dom';
import { Filter } from './filter';
import type { Key } from './key';
import { byName, shown } from './names';
import { grouped } from './numbers';
import { showPrefixes } from './prefixes';
import { Row } from './row';
import { selectDatabase } from './wire';

const PAGE = 50;
const DATABASES = 16;
const TYPING_MS = 200;

const largest = (a: Key, b: Key): number => Number(b.digits) - Number(a.digits);
const ORDERS = {
  busiest: (a: Key, b: Key) => Math.abs(b.rate) - Math.abs(a.rate) || largest(a, b),
  largest,
  name: () => 0,
  ttl: (a: Key, b: Key) => (a.expiresAt === b.expiresAt ? 0 : a.expiresAt - b.expiresAt),
};

const filter = at<HTMLInputElement>('prefix');
const database = at<HTMLSelectElement>('database');
const order = at<HTMLSelectElement>('order');
const body = at('list').querySelector('tbody') as Element;

let catalog = new Catalog(new Filter(''), showListing);
let rows = new Map<Key, Row>();
let first = 0; // index of the page's first key

const hasOpenRow = (): boolean => [...rows.values()].some((row) => row.isOpen);

/** Rows must not move while the user points at them or works in one. */
function isInUse(): boolean {
  return hasOpenRow() || (matchMedia('(hover: hover)').matches && body.matches(':hover'));
}

/** Ignores the pointer, which would hold the order of an unfinished listing. */
function showListing(): void {
  render(hasOpenRow());
}

function emptyText(): string {
  if (catalog.error) return `Cannot list the counters: ${catalog.error}.`;
  if (rows.size > 0) return '';
  if (catalog.isLoading) return 'Searching …';
  const text = shown({ name: catalog.filter.text });
  if (catalog.filter.isPattern) return `No counters match the pattern "${text}".`;
  if (text) return `No counters match the prefix "${text}". To search anywhere in the name, type *${text}*`;
  if (database.value !== '0') return `Database ${database.value} is empty.`;
  return `No counters yet. Create one here, or run: quipu incr visits --node ${at('node').textContent}`;
}

function coverageText(): string {
  if (catalog.hasMissedChanges) return 'Changes arrive too fast to follow, so this list is a sample. Filter by prefix.';
  return catalog.isPartial ? 'This list has the active keys and some idle ones. Filter by prefix to find others.' : '';
}

function showRows(page: Key[]): void {
  for (const [key, row] of rows) if (!page.includes(key)) row.close();
  rows = new Map(page.map((key) => [key, rows.get(key) ?? new Row(key, () => render(false))]));
  catalog.visible = page;
  rows.forEach((row) => row.update());
  arrange(body, [...rows.values()].flatMap((row) => row.elements));
}

function render(holdsOrder = isInUse()): void {
  const compare = ORDERS[order.value as keyof typeof ORDERS];
  const keys = [...catalog.keys.values()].filter((key) => key.exists);
  keys.sort((a, b) => compare(a, b) || byName(a.label, b.label));
  first = Math.max(0, Math.min(first, Math.floor((keys.length - 1) / PAGE) * PAGE));
  const held = holdsOrder ? catalog.visible.filter((key) => catalog.keys.get(key.id) === key) : [];
  showRows([...new Set([...held, ...keys.slice(first, first + PAGE)])].slice(0, PAGE));
  const isPartial = catalog.isPartial || catalog.hasMissedChanges;
  showPrefixes(catalog.filter, keys, isPartial, (prefix) => {
    filter.value = prefix;
    search();
  });
  at('list').hidden = rows.size === 0;
  setText(at('held'), held.length > 1 ? '(order paused)' : '');
  setText(at('total'), `${grouped(keys.length)}${isPartial ? '+' : ''}`);
  tell(at('empty'), emptyText());
  tell(at('more'), coverageText());
  at('pages').hidden = keys.length <= PAGE;
  setText(at('range'), `${grouped(first + 1)} to ${grouped(first + rows.size)} of ${grouped(keys.length)}`);
  at<HTMLButtonElement>('back').disabled = first === 0;
  at<HTMLButtonElement>('next').disabled = first + PAGE >= keys.length;
}

/** Call about once a second while the node responds. */
export function refreshList(): void {
  catalog.tick();
  render();
}

/** The next refresh resumes. */
export function stopWatching(): void {
  catalog.stop();
}

function search(): void {
  catalog.stop();
  selectDatabase(database.value);
  catalog = new Catalog(new Filter(filter.value), showListing);
  first = 0;
  refreshList();
}

function goTo(index: number): void {
  first = index;
  render(false);
  at('counters').scrollIntoView({ block: 'start' });
}

database.append(...Array.from({ length: DATABASES }, (_, i) => new Option(String(i))));
database.addEventListener('change', search);
order.addEventListener('change', () => goTo(0));
at('back').addEventListener('click', () => goTo(first - PAGE));
at('next').addEventListener('click', () => goTo(first + PAGE));

let typing = 0;
filter.addEventListener('input', () => {
  clearTimeout(typing);
  typing = window.setTimeout(search, TYPING_MS);
});
